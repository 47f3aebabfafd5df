// @programs etcd etcd-3.6
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openCoordination } from '../../../src/etcd/coordination/coordination.ts';
import { maintain, previewMaintenance } from '../../../src/maintenance/maintain.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { STABLE_LEADER, startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { ALL, expectHealthy, expectOutcome, maintained, makeGarbage, ROUTINE } from '../../support/maintenance/maintenance.ts';

describe.each(minorsUnderTest())('etcd %s with three members', (minor) => {
  let cluster: Cluster;
  let directory: string;

  beforeAll(async () => {
    cluster = await startCluster({ minor, members: 3, flags: STABLE_LEADER });
    directory = mkdtempSync(join(tmpdir(), 'warden-round-'));
  });
  afterAll(async () => {
    await cluster?.stop();
    if (directory !== undefined) rmSync(directory, { recursive: true, force: true });
  });

  test('a routine round compacts, defragments the followers, transfers leadership and defragments the old leader last', async () => {
    await makeGarbage(cluster);
    await writeHistory(cluster);
    const leader = await cluster.leader();
    const subject = maintained({ directory, cluster, maintenance: { compaction: 'on', keep: 10 } });
    const writer = cluster.writer();
    const preview = await previewMaintenance({ cluster: 'main', work: ROUTINE, elected: false }, subject.context());
    const result = await subject.maintain(ROUTINE);
    const { failed } = await writer.stop();

    expectOutcome(result, 'done');
    const kinds = result.actions.map(({ action }) => action);
    expect(kinds).toEqual(['compact', 'defrag', 'defrag', 'move-leader', 'defrag']);
    expect(preview.plan.steps[0]?.action.kind).toBe('compact');
    // A proposal that is in flight during a leadership transfer may be dropped. A client with all endpoints tries the next one.
    expect(failed).toBeLessThanOrEqual(2);
    const defrags = result.actions.filter(({ action }) => action === 'defrag');
    expect(new Set(defrags.map(({ member }) => member))).toEqual(new Set(['m1', 'm2', 'm3']));
    expect(defrags.at(-1)?.member).toBe(leader.name);
    for (const { beforeBytes = 0, afterBytes = 0 } of defrags) expect(afterBytes).toBeLessThan(beforeBytes * 0.7);
    expect(subject.progress.map(({ step }) => step)).toEqual(expect.arrayContaining(['look', 'compact', 'move-leader', 'defrag']));
    // The results are stored in etcd for other daemons, and the lock is released.
    expect(Object.keys((await readRecord(cluster)).defrags)).toHaveLength(3);
    expect(await readValue(cluster, '/etcd-warden/lock')).toBe('');
    // Nothing is left to do, so the lock is not requested.
    expectOutcome(await subject.maintain(ROUTINE), 'nothing');
    await expectHealthy(cluster);
  });
});

describe('one round at a time', () => {
  let cluster: Cluster;
  let directory: string;

  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3 });
    directory = mkdtempSync(join(tmpdir(), 'warden-rounds-'));
  });
  afterAll(async () => {
    await cluster?.stop();
    if (directory !== undefined) rmSync(directory, { recursive: true, force: true });
  });

  test('of two concurrent rounds, one does all the work and the other learns who holds the lock', async () => {
    await makeGarbage(cluster, { seed: 10 });
    const rounds = await Promise.allSettled(
      ['a', 'b'].map((name) => maintained({ directory: join(directory, name), cluster }).maintain(ALL)),
    );
    const [done, refused] = [rounds.find(({ status }) => status === 'fulfilled'), rounds.find(({ status }) => status === 'rejected')];
    expect(done).toMatchObject({ value: { outcome: 'done' } });
    expect(refused).toMatchObject({ reason: { code: 'locked', message: expect.stringContaining('maintenance of main') as string } });
    await expectHealthy(cluster);
  });

  test('no round starts while a backup or a proof holds the lock, and no backup starts during a round', async () => {
    const subject = maintained({ directory, cluster });
    const other = openCoordination(cluster.access(), { keyPrefix: '/etcd-warden' });
    const held = await other.lock('backup of main');
    await expect(subject.maintain(ALL)).rejects.toMatchObject({
      code: 'locked',
      message: expect.stringContaining('backup of main') as string,
    });
    if (held.outcome === 'held') await held.lock.release();

    let backup: Promise<unknown> = Promise.resolve();
    let backupStarted = false;
    const round = await subject.maintain(ALL, {
      progress: ({ step }) => {
        if (step !== 'defrag' || backupStarted) return;
        backupStarted = true;
        backup = subject.backup().then(
          () => undefined,
          (error: unknown) => error,
        );
      },
    });
    expectOutcome(round, 'done');
    expect(await backup).toMatchObject({ code: 'locked', message: expect.stringContaining('maintenance of main') as string });
    await subject.backup();
    await other.close();
  });

  test('a round that loses its lock to another process stops before the next step, and does not record a cluster failure', async () => {
    const subject = maintained({ directory, cluster, maintenance: { settle: '5s' } });
    const other = openCoordination(cluster.access(), { keyPrefix: '/etcd-warden' });
    let takeover: Promise<unknown> | undefined;
    const round = await subject.maintain(ALL, {
      progress: ({ step }) => {
        if (step !== 'settle') return;
        takeover ??= cluster.etcdctl(['del', '/etcd-warden/lock']).then(() => other.lock('another process'));
      },
    });
    expect(await takeover).toMatchObject({ outcome: 'held' });
    expectOutcome(round, 'failed');
    expect(round.failure).toMatchObject({ code: 'locked', message: expect.stringContaining('(another process)') as string });
    expect(round.actions).toHaveLength(1);
    await other.close();
    expect((await readRecord(cluster)).failure).toBeUndefined();
    await expectHealthy(cluster);
  });

  test('compact keeps the requested number of revisions on every member', async () => {
    await writeHistory(cluster);
    const subject = maintained({ directory, cluster });
    const work = { kind: 'compact', keep: { revisions: 50 }, yes: true } as const;
    const result = await subject.maintain(work);
    expectOutcome(result, 'done');
    expect(result.actions.map(({ action }) => action)).toEqual(['compact']);
    const compacted = Number(result.actions[0]!.revision);
    for (const { endpoint } of cluster.members) {
      const at = (revision: number): Promise<string> =>
        cluster.etcdctl(['get', '/history/00000000', `--rev=${revision}`, '--keys-only'], { endpoints: [endpoint] });
      expect(await at(compacted)).toContain('/history/00000000');
      await expect(at(compacted - 1)).rejects.toThrow('has been compacted');
    }
    expect((await readRecord(cluster)).compaction).toMatchObject({ revision: String(compacted) });
  });

  test('a member is found by name, ID or address, and an unknown member is reported before anything is changed', async () => {
    const subject = maintained({ directory, cluster });
    const [first] = await cluster.followers();
    const id = (await first!.status()).memberId.toString(16);
    for (const given of [first!.name, id, first!.endpoint, first!.endpoint.replace('http://', '')]) {
      const work = { kind: 'defrag', members: [given], worthwhile: false, degraded: false, yes: true } as const;
      const { plan } = await previewMaintenance({ cluster: 'main', work, elected: false }, subject.context());
      expect(plan.action).toMatchObject({ kind: 'defrag', member: id });
    }
    const work = { kind: 'defrag', members: ['m9'], worthwhile: false, degraded: false, yes: true } as const;
    await expect(maintain({ cluster: 'main', work, elected: false }, subject.context())).rejects.toMatchObject({
      code: 'usage',
      hint: expect.stringContaining('m1') as string,
    });
  });

  test('a round that is aborted between two members stops immediately and defragments no other member', async () => {
    const subject = maintained({ directory, cluster, maintenance: { settle: '1h' } });
    const stop = new AbortController();
    const round = subject.maintain(ALL, {
      signal: stop.signal,
      progress: ({ step }) => {
        if (step === 'settle') stop.abort(new Error('enough'));
      },
    });
    await expect(round).rejects.toThrow('enough');
    expect(await readValue(cluster, '/etcd-warden/lock')).toBe('');
    await expectHealthy(cluster);
  });
});

/** Writes more revisions than a routine compaction requires. */
async function writeHistory(cluster: Cluster): Promise<void> {
  const worker = async (first: number): Promise<void> => {
    for (let turn = 0; turn < 140; turn++) await cluster.fill({ keys: 1, first, valueBytes: 1000, seed: turn, prefix: '/history/' });
  };
  await Promise.all(Array.from({ length: 8 }, (_, first) => worker(first)));
}

async function readValue(cluster: Cluster, key: string): Promise<string> {
  return (await cluster.etcdctl(['get', '--print-value-only', key])).trim();
}

async function readRecord(cluster: Cluster): Promise<{ defrags: object; compaction?: object; failure?: object }> {
  return JSON.parse(await readValue(cluster, '/etcd-warden/maintenance/main')) as { defrags: object };
}
