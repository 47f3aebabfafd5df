/** `npm run generate` rewrites the files that are derived from the source: reference pages, alerts, dashboards and manifests. */
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = join(import.meta.dirname, '..');

// The test that keeps a file up to date also writes it, so that the two cannot differ.
const unitTests = globSync(['src/**/*.test.ts', 'test/project/**/*.test.ts'], { cwd: ROOT });
const generators = unitTests.filter((path) => readFileSync(join(ROOT, path), 'utf8').includes('expectGenerated('));
const { status } = spawnSync(process.execPath, ['node_modules/vitest/vitest.mjs', 'run', '--project', 'unit*', ...generators], {
  cwd: ROOT,
  env: { ...process.env, UPDATE_DOCS: '1' },
  stdio: 'inherit',
});

// The chart comes last, because it contains the alerts.
const { writeChartFiles } = await import('./kubernetes/chart.ts');
writeChartFiles();
process.exitCode = status ?? 1;
