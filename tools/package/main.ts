/**
 * `npm run package` builds the release artifacts in the `packages` directory. The arguments `npm`, `x64` and `arm64`
 * (after `--`) select artifacts, and `--sign KEY` signs the checksums with an SSH key.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { version } from '../../src/version.ts';
import { bundle, ROOT, type Bundle } from './bundle.ts';
import { makeDeb } from './deb.ts';
import { makeExecutable } from './executable.ts';
import { licences } from './licences.ts';
import { fetchNode, type Processor } from './node.ts';
import { packForNpm } from './npm-package.ts';
import { makeRpm, setUpRpmbuild } from './rpm.ts';
import { sbom } from './sbom.ts';
import { LICENCES, PARTS, staleFilesOf, type Part } from './stale-files.ts';
import { makeTarball } from './tarball.ts';

const OUTPUT = join(ROOT, 'packages');
/** Maps each CPU architecture to its names in dpkg and rpm. */
const ARCHITECTURES = { x64: { deb: 'amd64', rpm: 'x86_64' }, arm64: { deb: 'arm64', rpm: 'aarch64' } } as const;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  // `--untried` skips the smoke test. It is for tests that run the executables themselves.
  options: { sign: { type: 'string' }, untried: { type: 'boolean', default: false } },
});
const unknown = positionals.filter((arg) => !PARTS.some((part) => part === arg));
if (unknown.length > 0) throw new Error(`unknown package: ${unknown.join(', ')}; valid packages are ${PARTS.join(', ')}`);
const wants = (part: Part): boolean => positionals.length === 0 || positionals.includes(part);

mkdirSync(OUTPUT, { recursive: true });
for (const name of staleFilesOf(readdirSync(OUTPUT), version, PARTS.filter(wants))) rmSync(join(OUTPUT, name), { recursive: true });
const work = mkdtempSync(join(tmpdir(), 'etcd-warden-packages-'));
try {
  if (wants('npm')) writeSbom(`etcd-warden-${version}.tgz`, await packForNpm(join(work, 'npm'), OUTPUT));
  const processors = (['x64', 'arm64'] as const).filter(wants);
  if (processors.length > 0) {
    const hasRpmbuild = setUpRpmbuild();
    if (!hasRpmbuild) process.stderr.write('warning: no RPM is built, because rpmbuild is missing\n');
    const program = await bundle();
    await Promise.all(processors.map((processor) => makeFor(processor, program, hasRpmbuild)));
  }
  writeChecksums();
  if (values.sign !== undefined) sign(resolve(process.env['INIT_CWD'] ?? '.', values.sign));
} finally {
  rmSync(work, { recursive: true, force: true });
}
if (wants('arm64') && !values.untried)
  await (await import('./smoke-test-arm64.ts')).smokeTestArm64(join(OUTPUT, `etcd-warden-${version}-linux-arm64`));

async function makeFor(processor: Processor, { packages, ...program }: Bundle, hasRpmbuild: boolean): Promise<void> {
  const node = fetchNode(processor, work);
  const { deb, rpm } = ARCHITECTURES[processor];
  const executable = join(OUTPUT, `etcd-warden-${version}-linux-${processor}`);
  const files = { node: join(node, 'bin/node'), work: join(work, processor), file: executable };
  await makeExecutable({ bundle: program, runs: processor === process.arch, ...files });
  const text = licences([node, ...packages]);
  writeFileSync(join(OUTPUT, LICENCES), text);
  const contents = { executable, licences: text };
  const builds = [makeDeb({ ...contents, architecture: deb, work, output: OUTPUT }), makeTarball(contents, work)];
  if (hasRpmbuild) builds.push(makeRpm({ ...contents, architecture: rpm, work, output: OUTPUT }));
  const archives = await Promise.all(builds);
  for (const file of [executable, ...archives]) writeSbom(basename(file), packages, node);
}

function writeSbom(name: string, packages: readonly string[], node?: string): void {
  writeFileSync(join(OUTPUT, `${name}.cdx.json`), sbom(name, packages, node));
}

function writeChecksums(): void {
  const sumOf = (name: string): string =>
    createHash('sha256')
      .update(readFileSync(join(OUTPUT, name)))
      .digest('hex');
  const sums = readdirSync(OUTPUT)
    .toSorted()
    .map((name) => `${sumOf(name)}  ${name}\n`)
    .join('');
  writeFileSync(join(OUTPUT, 'SHA256SUMS'), sums);
  process.stdout.write(sums);
}

/** docs/reference/install.md shows how users verify the signature. ssh-keygen prompts if the key has a passphrase. */
function sign(key: string): void {
  execFileSync('ssh-keygen', ['-Y', 'sign', '-n', 'file', '-f', key, join(OUTPUT, 'SHA256SUMS')], { stdio: 'inherit' });
}
