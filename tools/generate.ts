/** `npm run generate` rewrites the files that are derived from the source: reference pages, alerts, dashboards and manifests. */
import { execFileSync, spawnSync } from 'node:child_process';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Files } from './kubernetes/chart.ts';
import { areManifestsStale, manifestFiles } from './kubernetes/manifests.ts';
import { program } from './programs.ts';

const ROOT = join(import.meta.dirname, '..');

// The test that keeps a file up to date also writes it, so that the two cannot differ.
const unitTests = globSync(['src/**/*.test.ts', 'test/project/**/*.test.ts'], { cwd: ROOT });
const generators = unitTests.filter((path) => readFileSync(join(ROOT, path), 'utf8').includes('expectGenerated('));
const { status } = spawnSync(process.execPath, ['node_modules/vitest/vitest.mjs', 'run', '--project', 'unit*', ...generators], {
  cwd: ROOT,
  env: { ...process.env, UPDATE_DOCS: '1' },
  stdio: 'inherit',
});

// The chart follows, because it contains the alerts. Helm rejects values that its schema does not list.
const { chartFiles } = await import('./kubernetes/chart.ts');
write(chartFiles());
if (areManifestsStale()) write(manifestFiles(findHelm()));
process.exitCode = status ?? 1;

function write(files: Files): void {
  for (const [path, text] of Object.entries(files)) writeFileSync(join(ROOT, path), text);
}

/** The tests need the pinned release, but any Helm 4 renders the same manifests. */
function findHelm(): string {
  const installed = spawnSync('helm', ['version', '--short'], { encoding: 'utf8', timeout: 20_000 });
  if (installed.status === 0 && installed.stdout.startsWith('v4.')) return 'helm';
  execFileSync(process.execPath, ['tools/setup.cjs', 'helm'], { cwd: ROOT, stdio: 'inherit' });
  return program('helm');
}
