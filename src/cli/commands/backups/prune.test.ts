import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { recordedOutput } from '../../../../test/support/recorded-output.ts';
import { runCli } from '../../../../test/support/run-cli.ts';

const READINGS = '6m means 6 minutes, not 6 months as in restic; write 6mo for months, or 6min for minutes';

let directory = '';
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'periods-'))));
afterEach(() => rmSync(directory, { recursive: true }));

/** At a terminal, the user declines every question. */
async function run(args: readonly string[], { env = {}, terminal = true } = {}) {
  const [output, questions] = [recordedOutput(), [] as string[]];
  const prompt = async (question: string): Promise<boolean> => (questions.push(question), false);
  const code = await runCli(args, { env: { STATE_DIRECTORY: directory, ...env }, output, ...(terminal ? { prompt } : {}) });
  return { code, questions, stderr: output.errLines.join(' ').replaceAll(/\s+/g, ' ') };
}

const prune = (...flags: readonly string[]): string[] => ['prune', '--from', directory, '--cluster', 'prod', ...flags];

test('prune asks at a terminal whether 6m means minutes', async () => {
  expect(await run(prune('--keep-within', '6m'))).toMatchObject({ code: 14, questions: [expect.stringContaining(READINGS)] });
  for (const flags of [['6m', '--yes'], ['6m', '--dry-run'], ['6min'], ['6mo'], ['1y6m']])
    expect(await run(prune('--keep-within', ...flags))).toMatchObject({ code: 0, questions: [] });
});

test('scripts keep working with 6m, and get a warning that names its source', async () => {
  const { code, stderr } = await run(prune(), { env: { ETCD_WARDEN_KEEP_WITHIN: '6m' }, terminal: false });
  expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringContaining(`ETCD_WARDEN_KEEP_WITHIN: ${READINGS}`) });
});

test('both readings are named for the file, and for a period that is too short as minutes', async () => {
  const file = join(directory, 'config.yaml');
  const clusters = { prod: { endpoints: ['etcd.invalid:2379'], retention: { keepWithin: '6m' }, changes: { keep: '1y' } } };
  writeFileSync(file, JSON.stringify({ clusters, stores: { disk: { type: 'local', path: directory } } }));
  expect((await run(['config', 'check', '--config', file])).stderr).toContain(`clusters.prod.retention.keepWithin: ${READINGS}`);
  expect((await run(prune('--changes-keep', '6m'))).stderr).toMatch(/not 6 months as in restic; write 6mo for months\shint/);
});

test('with --json, the warning is also in the document', async () => {
  const output = recordedOutput();
  await runCli(prune('--keep-within', '6m', '--json'), { env: { STATE_DIRECTORY: directory }, output });
  expect(JSON.parse(output.printed.join(''))).toMatchObject({ warnings: [expect.stringContaining(READINGS)] });
});
