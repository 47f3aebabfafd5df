// @programs etcd-3.6 zstd
/** Tests how backups resume for a cluster that etcdutl restored. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import { program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { type PlainEtcd, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { run } from '../../support/processes.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { startRestored } from '../../support/restore/recover.ts';
import { initialClusterOf, newSites } from '../../support/restore/restored-cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { dataCommandsIn } from '../../support/screen.ts';

const directory = temporaryDirectory('other-tool');
const store = join(directory, 'store');
const snapshot = join(directory, 'snapshot.db');
afterAll(() => removeDirectory(directory));

async function warden(args: readonly string[], ask?: (question: string) => Promise<boolean>) {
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
  await cluster.etcdctl(['put', '/app/a', 'old']);
  await warden(['backup', '--to', store, '--endpoints', cluster.endpoints[0]!]);
  await warden(['export', 'latest', snapshot, '--from', store]);
});

test('`get latest --put` refuses a value that the restored cluster has replaced before its deletion', async () => {
  await using cluster = await startRestored(snapshot, join(directory, 'written'));
  await cluster.etcdctl(['put', '/app/a', 'new']);
  await cluster.etcdctl(['del', '/app/a']);
  const flags = ['--put', '--yes', '--accept-cluster', '--from', store, '--endpoints', cluster.endpoints[0]!];
  expect(await warden(['get', 'latest', '/app/a', ...flags])).toMatchObject({
    code: 14,
    stderr: expect.stringContaining('undelete /app/a'),
  });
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

test('doctor names what the old cluster has backed up after the acceptance, until the operator accepts that too', async () => {
  const shared = join(directory, 'shared');
  await using old = await startCluster({ minor: '3.6', members: 1 });
  await using rebuilt = await startCluster({ minor: '3.6', members: 1 });
  const ofRebuilt = ['--from', shared, '--endpoints', rebuilt.endpoints[0]!];
  const writeAndBackUp = async (cluster: typeof old, key: string): Promise<string> => {
    await cluster.etcdctl(['put', key, 'value']);
    const { code, stdout } = await warden(['backup', '--json', '--to', shared, '--endpoints', cluster.endpoints[0]!]);
    expect(code, stdout).toBe(0);
    return JSON.parse(stdout).id;
  };
  await writeAndBackUp(old, 'seen');
  expect(await warden(['accept-cluster', ...ofRebuilt])).toMatchObject({ code: 0 });
  const unseen = await writeAndBackUp(old, 'unseen');
  await old.stop();
  await writeAndBackUp(rebuilt, 'new');

  expect((await warden(['doctor', '--json', ...ofRebuilt])).stdout).toContain('writes-left-behind');
  const { loss } = JSON.parse((await warden(['accept-cluster', '--json', ...ofRebuilt])).stdout);
  expect(loss.givenUp).toMatchObject([{ name: unseen }]);
  expect((await warden(['doctor', '--json', ...ofRebuilt])).stdout).not.toContain('writes-left-behind');
});

describe('between an acceptance and the next backup', () => {
  /** Backs up one etcd, and accepts another with the same IDs and five keys. */
  async function acceptRebuilt() {
    const own = temporaryDirectory('accepted');
    let etcd: PlainEtcd | undefined;
    onTestFinished(() => etcd?.stop());
    const rebuild = async (name: string, keys: number): Promise<PlainEtcd> => {
      await etcd?.stop();
      etcd = await startPlainEtcd('3.6', join(own, name));
      await etcd.etcdctl('put', 'name', name);
      await etcd.fill(keys);
      return etcd;
    };
    const json = async (command: string, ...flags: string[]) => {
      const place = [command === 'backup' ? '--to' : '--from', join(own, 'store'), '--endpoints', etcd!.endpoint];
      return JSON.parse((await warden([command, '--json', ...place, ...flags])).stdout);
    };
    await rebuild('original', 20);
    const { id: original } = await json('backup');
    const accepted = await rebuild('accepted', 5);
    await json('accept-cluster');
    return { original, accepted, rebuild, json };
  }

  test.each([
    ['fewer', 0],
    ['more', 10],
  ])('other data with %s revisions is backed up, and stays unaccepted without its first backup', async (_, keys) => {
    const { original, rebuild, json } = await acceptRebuilt();
    await rebuild('other', keys);
    const first = await json('backup');
    expect(first.newGeneration).toMatchObject({ accepted: false, reason: expect.stringContaining('has been replaced since') });
    await json('backup');
    expect(await json('delete', first.id)).not.toHaveProperty('error');
    expect(JSON.stringify(await json('doctor'))).toContain('writes-left-behind');
    expect((await json('accept-cluster')).loss.givenUp).toMatchObject([{ name: original }]);
    expect(JSON.stringify(await json('doctor'))).not.toContain('writes-left-behind');
  });

  test('other data can be accepted at once', async () => {
    const { original, rebuild, json } = await acceptRebuilt();
    await rebuild('other', 10);
    expect((await json('accept-cluster')).loss.givenUp).toMatchObject([{ name: original }]);
    expect((await json('backup')).newGeneration).toMatchObject({ accepted: true });
  });

  test('the acceptance is not repeated, and not renewed for the original data', async () => {
    const { rebuild, json } = await acceptRebuilt();
    expect(await json('accept-cluster')).toMatchObject({ accepted: true, stores: [] });
    await rebuild('original', 0);
    expect(await json('accept-cluster')).toMatchObject({ accepted: true, stores: [] });
  });

  test('accepting the data again, also twice, does not accept the backup of an empty start', async () => {
    const { rebuild, json } = await acceptRebuilt();
    await rebuild('empty', 0);
    await json('backup');
    await rebuild('accepted', 0);
    expect(await json('accept-cluster')).toMatchObject({ accepted: false, next: {}, stores: [{}] });
    expect(await json('accept-cluster')).toMatchObject({ accepted: false, next: {}, stores: [] });
    expect((await json('backup')).newGeneration).toMatchObject({ accepted: true });
  });

  test('writes and a compaction keep the acceptance', async () => {
    const { accepted, json } = await acceptRebuilt();
    await accepted.fill(3);
    await accepted.etcdctl('compact', '10', '--physical');
    expect((await json('backup')).newGeneration).toMatchObject({ accepted: true });
  });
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

test('--replace names both clusters, leaves a store in the data directory in place, and prints the way back', async () => {
  const [site] = await newSites(1, join(directory, 'foreign'));
  const { dataDir } = site!;
  const inside = join(dataDir, 'backups');
  const target = ['--data-dir', dataDir, '--initial-cluster', initialClusterOf([site!])];
  const { clusterId: foreign } = JSON.parse((await warden(['restore', snapshot, ...target, '--json'])).stdout) as { clusterId: string };
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  expect(await warden(['backup', '--to', inside, '--endpoints', cluster.endpoints[0]!])).toMatchObject({ code: 0 });
  await cluster.stop();
  const wal = (): Buffer => readFileSync(join(dataDir, 'member/wal', readdirSync(join(dataDir, 'member/wal'))[0]!)).subarray(0, 4096);
  const before = wal();
  const args = ['restore', 'latest', '--from', inside, ...target, '--replace'];
  const both = new RegExp(`different cluster: it is from\\s+cluster ${foreign}.*is from\\s+cluster \\w+`, 'su');

  const questions: string[] = [];
  expect(await warden(args, (question) => Promise.resolve(questions.push(question) === 0))).toMatchObject({ code: 14 });
  expect(questions).toEqual([expect.stringMatching(both)]);

  const { code, stdout } = await warden(args);
  expect(code).toBe(0);
  expect(stdout).toMatch(both);
  expect(stdout).toContain(`left in place: ${inside}`);
  expect(readdirSync(dataDir)).toEqual(['backups', 'member', expect.stringMatching(/^member\.before-restore-/u)]);
  expect(wal()).not.toEqual(before);
  await run('sh', ['-c', dataCommandsIn(stdout)[0]!], {});
  expect(wal()).toEqual(before);

  // The cluster that a restore of this backup created is related to it.
  await warden(args);
  const again = await warden([...args, '--attempt', '2']);
  expect(again).toMatchObject({ code: 0, stdout: expect.not.stringContaining('different cluster') });
});
