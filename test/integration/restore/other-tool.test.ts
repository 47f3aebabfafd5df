// @programs etcd-3.6
/** Tests how backups resume for a cluster that etcdutl restored. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { runCli } from '../../../src/cli/run.ts';
import { program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { run } from '../../support/processes.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { initialClusterOf, newSites } from '../../support/restore/restored-cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('other-tool');
const store = join(directory, 'store');
const snapshot = join(directory, 'snapshot.db');
afterAll(() => removeDirectory(directory));

async function warden(args: readonly string[], ask?: () => Promise<boolean>) {
  const output = recordedOutput();
  const env = { PATH: process.env['PATH'] };
  const code = await runCli([...args, '--state-dir', join(directory, 'state')], {
    env,
    output,
    ...(ask === undefined ? {} : { prompt: ask }),
  });
  return { code, stdout: output.printed.join('\n'), stderr: output.errLines.join('\n') };
}

beforeAll(async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  await cluster.fill({ keys: 20, valueBytes: 50 });
  await warden(['backup', '--to', store, '--endpoints', cluster.endpoints[0]!]);
  await warden(['export', 'latest', snapshot, '--from', store]);
});

test('backups of a cluster that etcdutl restored are refused until accept-cluster, which needs no backup of the new cluster', async () => {
  const dataDir = join(directory, 'restored');
  const { peer } = (await newSites(1, join(directory, 'ports')))[0]!;
  const flags = ['--name=m1', `--initial-cluster=m1=${peer}`, `--initial-advertise-peer-urls=${peer}`, `--data-dir=${dataDir}`];
  await run(program('etcdutl', '3.6'), ['snapshot', 'restore', snapshot, ...flags], {});
  await using cluster = await startCluster({ minor: '3.6', members: 1, dataDir });
  const endpoints = ['--endpoints', cluster.endpoints[0]!];
  expect((await warden(['backup', '--to', store, ...endpoints])).code).toBe(14);
  const accepted = await warden(['accept-cluster', '--from', store, ...endpoints]);
  expect(accepted).toMatchObject({ code: 0, stdout: expect.stringMatching(/^the running cluster \w+ is accepted/) });
  expect(await warden(['backup', '--to', store, ...endpoints])).toMatchObject({ code: 0 });
  expect((await warden(['accept-cluster', '--from', store, ...endpoints])).stdout).toContain('is already accepted');
});

test('in a terminal, `restore --json --replace` needs --yes; without a terminal, --replace is enough', async () => {
  const [site] = await newSites(1, join(directory, 'sites'));
  mkdirSync(join(site!.dataDir, 'member'), { recursive: true });
  writeFileSync(join(site!.dataDir, 'member', 'old'), 'old');
  const args = ['restore', snapshot, '--data-dir', site!.dataDir, '--initial-cluster', initialClusterOf([site!]), '--replace', '--json'];
  const ask = (): Promise<boolean> => Promise.reject(new Error('a script cannot respond to a prompt'));
  const refused = await warden(args, ask);
  expect(refused.code).toBe(14);
  expect(JSON.parse(refused.stdout)).toMatchObject({ error: { code: 'refused', hint: 'check the plan with --plan, then add --yes' } });
  expect(readdirSync(join(site!.dataDir, 'member'))).toEqual(['old']);
  // Include the output of the restore in the assertion message.
  const agreed = await warden([...args, '--yes'], ask);
  expect(agreed.code, agreed.stdout + agreed.stderr).toBe(0);
  const unattended = await warden(args);
  expect(unattended.code, unattended.stdout + unattended.stderr).toBe(0);
});
