// @programs etcd-3.6
import { copyFileSync, existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { Manifest } from '../../../src/format/types.ts';
import type { BackupResult } from '../../../src/backup/backup.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { expireLease, LEADER, readLease, LOCK, occupyLock, shortenLease } from '../../support/etcd/leases.ts';
import { until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { runWarden, startDaemon, startWarden, type Daemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode, messages, text } from '../../support/etcd/protobuf.ts';

/** The database size that the fill below produces. Rates are derived from it so that a stream lasts as long as a test needs. */
const DATABASE_MIB = 3;

let directory: string;
beforeEach(() => {
  const own = (directory = temporaryDirectory('locks'));
  return () => removeDirectory(own);
});

async function startFilledCluster(): Promise<Cluster> {
  const cluster = await startCluster({ minor: '3.6' });
  await cluster.fill({ keys: 300, valueBytes: 10_000, seed: 9, compressible: false });
  return cluster;
}

/** @param seconds the minimum duration of a stream */
function subjectOf(cluster: Cluster, seconds: number, name = 'product'): Product {
  return product({ directory: join(directory, name), cluster, clusterOptions: { backup: { maxRate: rate(seconds) } } });
}

function rate(seconds: number): string {
  return seconds === 0 ? '0' : `${Math.ceil((DATABASE_MIB * 1024) / seconds)}KiB`;
}

function published(disk: string): Manifest[] {
  const main = join(disk, 'main');
  const names = existsSync(main) ? readdirSync(main).filter((name) => name.endsWith('.json')) : [];
  return names.sort().map((name) => JSON.parse(readFileSync(join(main, name), 'utf8')) as Manifest);
}

function leftOver(disk: string): string[] {
  return existsSync(join(disk, '.tmp')) ? readdirSync(join(disk, '.tmp')) : [];
}

/** Avoids etcdctl, which may take longer to start than the lock is held. */
async function readLockHolder(cluster: Cluster): Promise<string> {
  const reply = await cluster.members[0]!.rpc.call('etcdserverpb.KV/Range', encode([1, LOCK]));
  return messages(reply, 2)
    .map((found) => text(found, 5))
    .join('');
}

function locked(holder: string): Record<string, unknown> {
  return {
    code: 'locked',
    message: expect.stringContaining(holder) as string,
    hint: expect.stringContaining('wait until the lock is released') as string,
  };
}

describe('one cluster', () => {
  let cluster: Cluster;
  /** A cluster in which a process was killed while it held the lock. */
  let orphaned: Cluster;
  let orphan: { pid: number; directory: string };
  beforeAll(async () => {
    [cluster, orphaned] = await Promise.all([startFilledCluster(), startFilledCluster()]);
    const home = temporaryDirectory('orphan');
    const subject = product({ directory: home, cluster: orphaned, clusterOptions: { backup: { maxRate: rate(60) } } });
    const killed = startWarden(['backup', '--config', subject.configPath]);
    await until(
      async () => (await readLockHolder(orphaned)) !== '',
      () => `the lock was not acquired:\n${killed.stderr()}`,
    );
    killed.kill('SIGKILL');
    await killed.done;
    orphan = { pid: killed.pid, directory: home };
  });
  afterAll(async () => {
    await cluster?.stop();
    await orphaned?.stop();
    if (orphan !== undefined) removeDirectory(orphan.directory);
  });

  test('a backup waits for the lock of a killed process, and is taken when the lease has expired', async () => {
    expect(await readLockHolder(orphaned)).toContain(`pid ${orphan.pid} `);
    expect(await orphaned.etcdctl(['lease', 'timetolive', (await readLease(orphaned, LOCK))!])).toContain('granted with TTL(30s)');
    // The lease must expire naturally. A lock that disappears earlier looks as if a running process had released it.
    await shortenLease(orphaned, LOCK, 8);
    const subject = subjectOf(orphaned, 0);
    const waiting = runWarden(['backup', '--config', subject.configPath]);
    for (let locked = true; locked;) {
      const early = published(subject.disk);
      locked = (await readLockHolder(orphaned)).includes(`pid ${orphan.pid} `);
      if (locked) expect(early).toEqual([]);
      await delay(25);
    }
    const { code, stdout, stderr } = await waiting;
    expect(code, stderr + stdout).toBe(0);
  });

  test('of two concurrent backups, one always succeeds and the other reports who holds the lock', async () => {
    const subject = subjectOf(cluster, 1);
    for (let round = 1; round <= 5; round++) {
      const results = await Promise.allSettled([subject.backup(), subject.backup()]);
      expect(results.map((result) => result.status).sort()).toEqual(['fulfilled', 'rejected']);
      const refused = results.find((result) => result.status === 'rejected');
      expect(refused?.reason).toMatchObject(locked(`pid ${process.pid} `));
      expect(published(subject.disk)).toHaveLength(round);
    }
  });

  test('the lock is released before the index is built, because the members are no longer involved', async () => {
    const holders = new Map<string, Promise<string>>();
    const progress = ({ step }: { readonly step: string }): void => {
      if (!holders.has(step)) holders.set(step, readLockHolder(cluster));
    };
    expect(await subjectOf(cluster, 1).backup({}, { progress })).toMatchObject({ outcome: 'complete' });
    expect(await holders.get('stream')).toContain(`${process.pid}`);
    expect(await holders.get('index')).toBe('');
  });

  test('of two concurrent commands, one takes the backup, and the other waits for that backup and reports it', async () => {
    const { configPath, disk } = subjectOf(cluster, 4);
    const results = await Promise.all([1, 2].map(() => runWarden(['backup', '--config', configPath, '--json'])));
    expect(results.map(({ code }) => code)).toEqual([0, 0]);
    const reports = results
      .map((result) => result.json<BackupResult>())
      .toSorted((a, b) => Number('takenBy' in a) - Number('takenBy' in b));
    const [own, other] = reports;
    expect(own).not.toHaveProperty('takenBy');
    expect(other).toMatchObject({ id: own!.id, outcome: 'complete', takenBy: expect.stringContaining('(backup of main)') as string });
    expect(published(disk)).toHaveLength(1);
    expect(leftOver(disk)).toEqual([]);
  });

  test('a command that waited takes its own backup if the other backup lacks newer data', async () => {
    const { configPath, disk } = subjectOf(cluster, 4);
    const first = startWarden(['backup', '--config', configPath]);
    await until(async () => (await readLockHolder(cluster)).includes(`pid ${first.pid} `), first.stderr);
    // Once the first bytes arrive, the content of the snapshot is fixed.
    await until(
      () => leftOver(disk).some((name) => (statSync(join(disk, '.tmp', name), { throwIfNoEntry: false })?.size ?? 0) > 0),
      first.stderr,
    );
    await cluster.etcdctl(['put', '/newer', 'x']);
    const second = await runWarden(['backup', '--config', configPath, '--json']);
    expect(second.json()).not.toHaveProperty('takenBy');
    expect([(await first.done).code, second.code]).toEqual([0, 0]);
    expect(published(disk)).toHaveLength(2);
  });

  test('a slot is served once, regardless of concurrent attempts and retries', async () => {
    const subject = subjectOf(cluster, 0);
    for (let round = 0; round < 4; round++) {
      const slot = new Date().toISOString();
      const outcomes = await Promise.all([serve(subject, slot), serve(subject, slot), serve(subject, slot)]);
      expect(outcomes.sort()).toEqual(['complete', 'skipped', 'skipped']);
    }
    expect(published(subject.disk)).toHaveLength(4);
  });

  test('a lock without a lease costs no backup and no proof; it stays, and the warning explains how to remove it', async () => {
    const subject = subjectOf(cluster, 0);
    await cluster.etcdctl(['put', LOCK], { input: Buffer.from([0xff, 0x00, 0x7b]) });
    expect(await subject.backup()).toMatchObject({ outcome: 'complete' });
    await cluster.etcdctl(['put', LOCK, 'maintenance, ask Ada']);
    const { warnings } = await subject.backup();
    expect(warnings).toContainEqual({
      code: 'no-lock',
      message: expect.stringMatching(`no lease.*ask Ada.*etcdctl del ${LOCK}`) as string,
    });
    expect(published(subject.disk).map(({ proof }) => proof?.members)).toEqual([['m1'], ['m1']]);
    expect(await readWorkStatus({ configFile: subject.configPath })).toMatchObject({ lock: 'maintenance, ask Ada' });
    await cluster.etcdctl(['del', LOCK]);
  });

  test('under NOSPACE, a lock acquired earlier still excludes others and is released, and the next backup runs without the lock and warns', async () => {
    const subject = subjectOf(cluster, 3);
    const running = subject.backup({ slot: new Date().toISOString() });
    await until(async () => (await readLockHolder(cluster)) !== '', 'the lock was not acquired');
    await cluster.raiseAlarm('NOSPACE', cluster.members[0]!);
    try {
      await expect(subject.backup()).rejects.toMatchObject(locked('(backup of main)'));
      expect(await running).toMatchObject({ outcome: 'complete' });
      expect(await readLockHolder(cluster)).toBe('');
      const without = await subjectOf(cluster, 0).backup();
      expect(without.outcome).toBe('complete');
      expect(without.warnings).toContainEqual({ code: 'no-lock', message: expect.stringContaining('NOSPACE is active') as string });
    } finally {
      await running.catch(() => undefined);
      await cluster.disarmAlarms();
    }
  });
});

// These tests mostly wait, so they run concurrently, each with its own cluster and directory.
describe.concurrent('two at a time', () => {
  test('a running snapshot is aborted when another process holds the lock, but not when the lock was merely lost', async () => {
    const own = temporaryDirectory('running');
    const [one, other] = await Promise.all([startFilledCluster(), startFilledCluster()]);
    await using _one = one;
    await using _other = other;
    // A lock is renewed after ten seconds, which is when its loss is detected.
    const subjectIn = (cluster: Cluster, name: string): Product =>
      product({ directory: join(own, name), cluster, clusterOptions: { backup: { maxRate: rate(15) } } });
    const [lost, taken] = [subjectIn(one, 'lost'), subjectIn(other, 'taken')];
    const results = Promise.allSettled([lost.backup(), taken.backup()]);
    for (const each of [one, other]) {
      await until(async () => (await readLockHolder(each)).includes(`pid ${process.pid} `), 'the lock was not acquired');
      await expireLease(each, LOCK);
    }
    await occupyLock(other, 'somebody else');
    await until(async () => (await readLockHolder(one)).includes(`pid ${process.pid} `), 'the lock was not reacquired');
    const [kept, aborted] = await results;
    expect(kept).toMatchObject({ status: 'fulfilled', value: { outcome: 'complete' } });
    expect(aborted).toMatchObject({
      status: 'rejected',
      reason: { code: 'locked', message: expect.stringContaining('is now held by somebody else') as string },
    });
    expect(published(taken.disk)).toEqual([]);
    expect(leftOver(taken.disk)).toEqual([]);
    removeDirectory(own);
  });

  function startDaemonPair(cluster: Cluster, disk: string, options: { schedule: string; seconds: number }): Promise<Daemon[]> {
    const config = {
      clusters: {
        main: {
          endpoints: cluster.endpoints,
          backup: { schedule: options.schedule, maxRate: rate(options.seconds), retries: 0 },
        },
      },
      stores: { disk: { type: 'local', path: disk } },
      daemon: { grace: '5s' },
    };
    return Promise.all([startDaemon(config), startDaemon(config)]);
  }

  async function waitForRoles(daemons: readonly Daemon[]): Promise<{ leader: Daemon; standby: Daemon }> {
    const leading = async (daemon: Daemon): Promise<boolean> => (await daemon.metric('etcd_warden_leader', { cluster: 'main' })) === 1;
    let leader: Daemon | undefined;
    await until(
      async () => {
        const leads = await Promise.all(daemons.map(leading));
        leader = daemons.find((_, index) => leads[index]);
        return leads.filter(Boolean).length === 1;
      },
      () => `no daemon became active:\n${daemons.map((daemon) => daemon.output()).join('\n')}`,
    );
    return { leader: leader!, standby: daemons.find((daemon) => daemon !== leader)! };
  }

  test('with two daemons, no slot is backed up twice, and the standby logs its role and takes over when the active daemon is killed', async () => {
    await using cluster = await startFilledCluster();
    const disk = temporaryDirectory('shared');
    const daemons = await startDaemonPair(cluster, disk, { schedule: '*/3 * * * * *', seconds: 0 });
    try {
      const { leader, standby } = await waitForRoles(daemons);
      // Each backup starts a process, and slots that fall due in the meantime are skipped.
      await until(() => published(disk).length >= 3, leader.output, { timeoutMs: 150_000 });
      expect(await Promise.all(daemons.map(async (daemon) => (await daemon.get('/healthz')).status))).toEqual([200, 200]);
      expect(standby.output()).toContain('standby: another daemon takes the backups');
      expect(standby.output()).not.toContain('backup complete');
      expectOncePerSlot(disk, 3_000);
      expect(await readWorkStatus(standby)).toMatchObject({
        elected: expect.stringContaining(` pid ${leader.pid} `) as string,
        error: null,
      });

      leader.kill('SIGKILL');
      await leader.done;
      await expireLease(cluster, LEADER, LOCK);
      await until(() => standby.output().includes('backup complete'), standby.output, { timeoutMs: 120_000, everyMs: 100 });
      expect((await waitForRoles([standby])).leader).toBe(standby);
      expectOncePerSlot(disk, 3_000);
      const configFile = join(disk, 'config.yaml');
      copyFileSync(standby.configFile, configFile);
      expect((await standby.stop()).code).toBe(0);
      expect((await runWarden(['status', '--config', configFile])).stdout).toContain('\ndaemon: NONE IS ACTIVE');
    } finally {
      await Promise.all(daemons.map((daemon) => daemon[Symbol.asyncDispose]()));
      removeDirectory(disk);
    }
  });

  test('with two daemons, SIGTERM stops the active one before its backup is complete, its run leaves nothing behind, and the other takes over', async () => {
    await using cluster = await startFilledCluster();
    const disk = temporaryDirectory('shared');
    const daemons = await startDaemonPair(cluster, disk, { schedule: '*/2 * * * * *', seconds: 60 });
    try {
      const { leader, standby } = await waitForRoles(daemons);
      await until(() => leader.output().includes('member chosen'), leader.output);
      const exit = await leader.stop();
      expect(exit.code, leader.output()).toBe(0);
      await until(() => standby.output().includes('member chosen'), standby.output);
      expect(standby.output()).not.toContain('another process holds the cluster lock');
      expect((await standby.stop()).code).toBe(0);
      expect(published(disk)).toEqual([]);
      expect(leftOver(disk)).toEqual([]);
      expect(await readLockHolder(cluster)).toBe('');
    } finally {
      await Promise.all(daemons.map((daemon) => daemon[Symbol.asyncDispose]()));
      removeDirectory(disk);
    }
  });
});

/** Returns what `status` reports about other processes. */
async function readWorkStatus({ configFile }: Pick<Daemon, 'configFile'>): Promise<unknown> {
  const result = await runWarden(['status', '--config', configFile, '--json']);
  return result.json<{ work: unknown }>().work;
}

/** Retries until the lock is free, as a daemon does. */
async function serve(subject: Product, slot: string): Promise<BackupResult['outcome']> {
  for (;;) {
    try {
      return (await subject.backup({ slot })).outcome;
    } catch (error) {
      if ((error as { code?: string }).code !== 'locked') throw error;
      await delay(50);
    }
  }
}

/** A run that starts late causes the next slot to be skipped, so the start time of a backup identifies its slot. */
function expectOncePerSlot(disk: string, everyMs: number): void {
  const slots = published(disk).map((manifest) => Math.floor(Date.parse(manifest.time) / everyMs));
  expect(slots).toEqual([...new Set(slots)]);
}
