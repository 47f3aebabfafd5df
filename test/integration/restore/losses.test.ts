// @programs etcd-3.6
/** What `doctor`, `accept-cluster`, `restore` and `member replace` say about writes that the kept history lacks. */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { LossAccount } from '../../../src/restore/loss/account/types.ts';
import { readAccount } from '../../../src/restore/loss/compare.ts';
import { readDiskCopy, readMemberCopy } from '../../../src/restore/loss/copies.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { until } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const signal = new AbortController().signal;

async function lossOf(...args: string[]): Promise<LossAccount> {
  const result = await runInProcess([...args, '--json']);
  expect(result).toMatchObject({ stdout: expect.stringContaining('"loss"') });
  return result.json<{ loss: LossAccount }>().loss;
}

test.concurrent('a cluster that was rolled back and has passed its old revision is unhealthy until its loss is accepted', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const [member] = cluster.members as [Member];
  const directory = temporaryDirectory('losses');
  const [store, saved] = [join(directory, 'store'), join(directory, 'vm')];
  const both = ['--endpoints', member.endpoint, '--from', store];
  await member.stop();
  cpSync(member.dataDir, saved, { recursive: true });
  await member.restart();
  await cluster.etcdctl(['put', 'precious', 'value']);
  const { id } = (await runInProcess(['backup', '--endpoints', member.endpoint, '--to', store, '--json'])).json<{ id: string }>();
  await member.stop();
  rmSync(member.dataDir, { recursive: true });
  cpSync(saved, member.dataDir, { recursive: true });
  await member.restart();
  for (let count = 0; count < 12; count++) await cluster.etcdctl(['put', 'other', 'value']);

  const status = await runInProcess(['status', ...both]);
  expect(status.code).toBe(1);
  expect(status.stdout).toMatch(new RegExp(`^problem: .*may have lost.*etcd-warden (recover|restore) ${id}`, 's'));
  // The stores would look the same if a copied VM had taken that backup.
  expect(status.stdout).toMatch(
    new RegExp(`step 1: make sure that backup ${id}.*etcd-warden diff.*host ${hostname()} took ${id}.*step 2: `, 's'),
  );
  {
    const off = { schedule: 'off' };
    const schedules = { doctor: { schedule: '*/15 * * * *' }, backup: off, verify: off, drill: off, maintenance: { enabled: false } };
    await using daemon = await startDaemon({
      stateDir: join(directory, 'state'),
      clusters: { default: { endpoints: cluster.endpoints, ...schedules } },
      stores: { local: { type: 'local', path: store } },
    });
    const isReported = async () => (await daemon.metric('etcd_warden_finding', { cluster: 'default', code: 'writes-left-behind' })) === 1;
    await until(isReported, () => daemon.output(), { everyMs: 250, timeoutMs: 120_000 });
    await daemon.stop();
  }
  const doctor = await runInProcess(['doctor', ...both]);
  expect(doctor.code).toBe(15);
  expect(doctor.stdout).toMatch(new RegExp(`^problem: .*etcd-warden (recover|restore) ${id}.*accept-cluster`, 's'));
  expect(await lossOf('accept-cluster', '--dry-run', ...both)).toMatchObject({ verdict: 'lost', givenUp: [{ kind: 'backup', name: id }] });
  expect(await runInProcess(['accept-cluster', ...both])).toMatchObject({ code: 0, stderr: expect.stringMatching(`^lost .*${id}`) });
  expect((await runInProcess(['doctor', '--json', ...both])).stdout).not.toContain('writes-left-behind');
  expect(await runInProcess(['status', ...both])).toMatchObject({ code: 0 });
  expect(await lossOf('backup', '--accept-cluster', '--endpoints', member.endpoint, '--to', store)).toMatchObject({ verdict: 'lost' });
});

test.concurrent('a restore over newer data names its revisions, and the moved data can be exported under any name', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const [member] = cluster.members as [Member];
  const directory = temporaryDirectory('losses');
  const store = join(directory, 'store');
  const backup = await runInProcess(['backup', '--endpoints', member.endpoint, '--to', store, '--json']);
  await cluster.etcdctl(['put', 'precious', 'value']);
  const range = { after: backup.json()['revision'], until: String(await cluster.revision()) };
  await member.stop();
  cpSync(member.dataDir, join(directory, 'copy'), { recursive: true });

  const target = ['--member', 'm1', '--initial-cluster', `m1=${member.peer}`, '--data-dir', member.dataDir, '--platform', 'plain'];
  const restored = await runInProcess([
    'restore',
    '--latest',
    '--replace',
    '--json',
    '--from',
    store,
    '--endpoints',
    member.endpoint,
    ...target,
  ]);
  const { loss, warnings, targets } = restored.json<{ loss: LossAccount; warnings: string[]; targets: [{ kept: [string] }] }>();
  expect(warnings.join()).toContain(`etcd-warden export ${targets[0].kept[0]} old.db`);
  expect(loss.givenUp).toMatchObject([{ certainty: 'lost', kind: 'disk', name: member.dataDir, ...range }, { certainty: 'unknown' }]);

  const [moved, file] = [join(directory, 'member.before-restore-20260101T000000Z'), join(directory, 'old.db')];
  renameSync(join(directory, 'copy', 'member'), moved);
  expect(await runInProcess(['export', moved, file])).toMatchObject({ code: 0 });
  expect((await runInProcess(['get', file, 'precious'])).stdout).toContain('value');
});

test.concurrent('a replacement promises that no write is lost only after it has compared the records', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const [m1, m2, m3] = cluster.members as [Member, Member, Member];
  const onM1 = (...args: string[]) => cluster.etcdctl(args, { endpoints: [m1.endpoint] });
  const replace = (...args: string[]) => lossOf('member', 'replace', 'm3', '--dry-run', '--endpoints', m1.endpoint, ...args);
  for (const key of ['a', 'b', 'c']) await onM1('put', key, 'value');
  await cluster.etcdctl(['del', 'a'], { endpoints: [m3.endpoint] });
  await onM1('compact', '3');
  expect(await replace('--healthy')).toMatchObject({ verdict: 'none' });
  await m3.stop();
  await onM1('put', 'later', 'value');
  expect(await replace()).toMatchObject({ verdict: 'unknown', givenUp: [{ name: 'm3' }] });
  expect(await replace('--data-dir', m3.dataDir)).toMatchObject({ verdict: 'none' });

  // A member without a quorum can be compared too.
  await m2.kill();
  await until(async () => (await m1.status()).leader === 0n, 'm1 still has a leader');
  const disk = await readDiskCopy({ dataDir: m3.dataDir, walDir: undefined }, signal);
  const running = await readMemberCopy('m1', cluster.access(), m1.endpoint, signal);
  expect((await readAccount(disk, [running], signal)).givenUp).toMatchObject([{ certainty: 'lost', after: '5', until: '6' }]);

  await m2.restart();
  await onM1('compact', '6');
  expect(await replace('--data-dir', m3.dataDir)).toMatchObject({ verdict: 'unknown' });
});

test.concurrent('transactions that differ only after their first key are different histories', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const [member] = cluster.members as [Member];
  const dataDir = join(temporaryDirectory('losses'), 'copy');
  const order = (name: string) => cluster.etcdctl(['txn'], { input: `\nput counter 1\nput order ${name}\n\n\n` });
  const compare = async () => {
    const running = await readMemberCopy('m1', cluster.access(), member.endpoint, signal);
    return (await readAccount(running, [await readDiskCopy({ dataDir, walDir: undefined }, signal)], signal)).verdict;
  };
  await order('first');
  await member.stop();
  cpSync(member.dataDir, dataDir, { recursive: true });
  await member.restart();
  expect(await compare()).toBe('none');

  await member.stop();
  rmSync(member.dataDir, { recursive: true });
  await member.restart();
  await order('second');
  expect(await compare()).toBe('lost');
});
