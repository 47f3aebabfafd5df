import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { recordedOutput } from '../../../../test/support/recorded-output.ts';
import { runCli } from '../../../../test/support/run-cli.ts';

const READINGS = '6m can mean 6 minutes, or 6 months as in restic; write 6mo for months, or 6min for minutes';

let directory = '';
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'periods-'))));
afterEach(() => rmSync(directory, { recursive: true }));

async function run(args: readonly string[], env = {}) {
  const output = recordedOutput();
  const code = await runCli(args, { env: { STATE_DIRECTORY: directory, ...env }, output });
  return { code, stdout: output.printed.join('\n'), stderr: output.errLines.join(' ').replaceAll(/\s+/g, ' ') };
}

const prune = (...flags: readonly string[]): string[] => ['prune', '--from', directory, '--cluster', 'prod', ...flags];

function writeConfig(cluster: object, store: object = {}): string {
  const file = join(directory, 'config.yaml');
  const clusters = { prod: { endpoints: ['etcd.invalid:2379'], ...cluster } };
  writeFileSync(file, JSON.stringify({ clusters, stores: { disk: { type: 'local', path: directory, ...store } } }));
  return file;
}

test.each([[[]], [['--yes']], [['--dry-run']]])('prune %j fails for 6m, and names both spellings', async (flags) => {
  expect(await run(prune('--keep-within', '6m', ...flags))).toMatchObject({ code: 2, stderr: expect.stringContaining(READINGS) });
});

test.each([
  ['--keep-within', '6min'],
  ['--keep-within', '6mo'],
  ['--keep-within', '1y6m'],
  ['--keep-within', '1h30m'],
  ['--keep-within', '1440m'],
  ['--changes-keep', '90m'],
])('%s %s has only one valid reading', async (...flags) => {
  expect(await run(prune(...flags))).toMatchObject({ code: 0, stderr: expect.not.stringContaining('restic') });
});

test('the error names the environment variable', async () => {
  const { stderr } = await run(prune(), { ETCD_WARDEN_KEEP_WITHIN: '6m' });
  expect(stderr).toContain(`ETCD_WARDEN_KEEP_WITHIN: ${READINGS}`);
});

test.each([
  ['clusters.prod.retention.keepWithin', { retention: { keepWithin: '6m' } }, {}],
  ['stores.disk.retention.keepWithin', {}, { retention: { keepWithin: '6m' } }],
  ['clusters.prod.changes.keep', { changes: { keep: '2d6m' } }, {}],
])('an ambiguous %s fails config check and prune', async (path, cluster, store) => {
  const file = writeConfig(cluster, store);
  for (const args of [['config', 'check'], ['prune']])
    expect(await run([...args, '--config', file])).toMatchObject({ code: 2, stderr: expect.stringContaining(`${path}: 6m can mean`) });
});

test('a period that is too short as minutes suggests only months', async () => {
  expect((await run(prune('--changes-keep', '6m'))).stderr).toMatch(/or 6 months as in restic; write 6mo for months\shint/);
});

test.each(['6min', '6m'])('config print shows %s as it was written', async (keepWithin) => {
  const { stdout } = await run(['config', 'print', '--config', writeConfig({ retention: { keepWithin } })]);
  expect(stdout).toMatch(new RegExp(`keepWithin: ${keepWithin}\\b`));
});
