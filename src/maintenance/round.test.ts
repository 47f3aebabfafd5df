import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { WardenError } from '../errors.ts';
import { compactRequest, DISARM, fullCluster, MIB, ROUTINE, POLICY } from '../../test/support/maintenance/planner.ts';
import { simulatedCluster, type SimulatedCluster } from '../../test/support/maintenance/simulated-cluster.ts';
import { manualClock } from '../../test/support/manual-clock.ts';
import { runRound } from './round.ts';
import type { StepTimings } from './steps/step-context.ts';
import type { ActionResult } from './types.ts';

/** Hangs until the caller aborts. */
function hangUntilAborted(signal: AbortSignal | undefined): Promise<void> {
  return new Promise((_, reject) => signal?.addEventListener('abort', () => reject(new WardenError('interrupted', 'aborted'))));
}

function defragsOf(fake: SimulatedCluster): string[] {
  return fake.calls.filter((call) => call.startsWith('defrag'));
}

describe.concurrent('a successful round', () => {
  test('defragments the followers one at a time, transfers leadership, and defragments the former leader last', async () => {
    const fake = simulatedCluster();
    let inflight = 0;
    fake.onDefrag = async (_, succeed) => {
      expect(++inflight).toBe(1);
      await sleep(3);
      inflight--;
      succeed();
    };
    const result = await runRound(fake.round());
    expect(result).toMatchObject({ outcome: 'done', failure: undefined });
    expect(fake.calls.map((call) => call.split(' ')[0])).toEqual(['defrag', 'defrag', 'move', 'defrag']);
    expect(fake.calls.at(-1)).toBe('defrag 1a');
    expect(result.actions.filter(({ action }) => action === 'defrag')).toEqual(
      ['m2', 'm3', 'm1'].map(() => expect.objectContaining({ beforeBytes: 20 * MIB, afterBytes: 100_000 }) as unknown),
    );
    expect(fake.notes.map(({ kind }) => kind)).toEqual(['defragmented', 'defragmented', 'defragmented']);
  });

  test('does nothing to an unfragmented cluster', async () => {
    const fake = simulatedCluster(3, { each: () => ({ dbSize: 20 * MIB, dbSizeInUse: 20 * MIB }) });
    expect(await runRound(fake.round())).toMatchObject({ outcome: 'nothing', actions: [] });
    expect(fake.notes).toEqual([]);
  });

  test('waits between two members, and probes the cluster again afterwards', { concurrent: false }, async () => {
    manualClock({ msPerRead: 10 });
    const fake = simulatedCluster();
    const round = fake.round({ policy: { settleMs: 200 } });
    fake.onDefrag = async (_, succeed) => {
      succeed();
      // The leader changes during the settle time. The next step must reflect the new state.
      fake.onProbe = () => {
        if (!fake.progress.some(({ step }) => step === 'settle')) return;
        fake.onProbe = undefined;
        fake.lead('3a');
      };
    };
    await runRound(round);
    expect(defragsOf(fake)).toEqual(['defrag 2a', 'defrag 1a', 'defrag 3a']);
    expect(fake.progress.some(({ step, message }) => step === 'settle' && message?.includes('1 s left'))).toBe(true);
  });

  test('waits for transient obstacles after a step', async () => {
    const fake = simulatedCluster();
    let probes = 0;
    fake.onDefrag = async (id, succeed) => {
      succeed();
      if (id === '2a') fake.change('3a', { readMs: undefined });
      fake.onProbe = () => {
        if (++probes === 5) fake.change('3a', { readMs: 2 });
      };
    };
    expect(await runRound(fake.round())).toMatchObject({ outcome: 'done' });
    expect(probes).toBeGreaterThan(4);
  });

  test('records the success after failed rounds', async () => {
    const fake = simulatedCluster();
    const round = fake.round();
    await round.record.note(
      { kind: 'failed', atMs: fake.state.nowMs - 100 * 3_600_000, rule: 'surprise', reason: 'why' },
      round.context.signal,
    );
    expect(await runRound(round)).toMatchObject({ outcome: 'done' });
    expect(fake.notes.at(-1)).toMatchObject({ kind: 'recovered' });
  });
});

describe.concurrent('a round with an unexpected result', () => {
  test.each([
    ['an error from the member', new WardenError('etcd-failed', 'no space left on device'), 'surprise', /no space left on device/],
    ['a missing permission', new WardenError('permission-denied', 'root is needed'), 'permission-denied', /root is needed/],
    ['an unexpected error', new TypeError('x is not a function'), 'surprise', /x is not a function/],
  ])('reports the failure after the pause: %s', async (_, error, code, message) => {
    const fake = simulatedCluster();
    fake.onDefrag = async () => Promise.reject(error);
    const result = await runRound(fake.round());
    expect(result).toMatchObject({ outcome: 'failed', failure: { code, message: expect.stringMatching(message) as string } });
    expect(defragsOf(fake)).toHaveLength(1);
    expect(fake.notes).toMatchObject([{ kind: 'failed', rule: code }]);
  });

  test('keeps the lock after a broken connection until the member responds again', async () => {
    const fake = simulatedCluster();
    fake.onDefrag = async (id, succeed) => {
      fake.change(id, { readMs: undefined, error: 'did not respond within 2000 ms' });
      // The member recovers after the progress message about waiting.
      fake.onProbe = () => {
        if (!fake.progress.some(({ message }) => message?.includes('to respond and catch up'))) return;
        succeed();
        fake.change(id, { readMs: 2, error: undefined });
      };
      return Promise.reject(new WardenError('unreachable', 'read ECONNRESET'));
    };
    expect(await runRound(fake.round())).toMatchObject({ outcome: 'failed', failure: { code: 'surprise' } });
    expect(fake.state.members[1]).toMatchObject({ readMs: 2, dbSize: 100_000 });
    expect(defragsOf(fake)).toHaveLength(1);
  });

  test('reports an overdue call, waits for it, and never sends it again', async () => {
    const fake = simulatedCluster();
    fake.onDefrag = async (id, succeed) => {
      fake.change(id, { readMs: undefined });
      while (fake.errors.length === 0) await sleep(1);
      fake.change(id, { readMs: 2 });
      succeed();
    };
    const result = await runRound(fake.round({ pace: { overdueMs: 5 } }));
    expect(result.outcome).toBe('done');
    expect(fake.errors).toContain('defragmentation is taking much longer than predicted; waiting for the member');
    expect(fake.progress.some(({ overdue }) => overdue === true)).toBe(true);
    expect(result.actions[0]).toMatchObject({ action: 'defrag', overdue: true });
    expect(defragsOf(fake)).toEqual(['defrag 2a', 'defrag 3a', 'defrag 1a']);
  });

  test('ends the round if the member responds to everything but the overdue call', async () => {
    const fake = simulatedCluster();
    let call: AbortSignal | undefined;
    fake.onDefrag = async (_, succeed, signal) => {
      call = signal;
      succeed();
      await hangUntilAborted(signal);
    };
    const result = await runRound(fake.round({ pace: { overdueMs: 5 } }));
    expect(result).toMatchObject({
      outcome: 'failed',
      failure: { code: 'surprise', message: expect.stringContaining('never responded') as string },
    });
    expect(defragsOf(fake)).toHaveLength(1);
    // No timer keeps the process alive.
    expect(call?.aborted).toBe(true);
  });

  test('waits while the metrics show a defragmentation', async () => {
    const fake = simulatedCluster();
    const gauges = fake.state.members[0]!.gauges!;
    let defragmenting = true;
    fake.onDefrag = async (id, succeed, signal) => {
      fake.change(id, { gauges: { ...gauges, defragInflight: true } });
      setTimeout(() => {
        defragmenting = false;
        succeed();
        fake.change(id, { gauges: { ...gauges, defragInflight: false } });
      }, 80);
      await hangUntilAborted(signal);
    };
    const result = await runRound(fake.round({ pace: { overdueMs: 5 } }));
    expect(result.outcome).toBe('failed');
    expect(defragmenting).toBe(false);
  });

  test('gives up on a member that was killed during defragmentation', async () => {
    const fake = simulatedCluster();
    fake.onDefrag = async (id) => {
      fake.change(id, { reachable: false, readMs: undefined, endpoint: '', error: 'connect ECONNREFUSED 127.0.0.1:2379' });
      return Promise.reject(new WardenError('unreachable', 'read ECONNRESET'));
    };
    const result = await runRound(fake.round({ pace: { deadMs: 5 } }));
    expect(result.failure).toMatchObject({
      code: 'surprise',
      message: expect.stringMatching(/m\d is no longer running: connect ECONNREFUSED/),
    });
    expect(fake.notes).toMatchObject([{ kind: 'ended', member: '2a' }, { kind: 'failed' }]);
  });

  test('gives up on a dead member even if a proxy keeps the call open', async () => {
    const fake = simulatedCluster();
    fake.onDefrag = async (id, _well, signal) => {
      fake.change(id, { reachable: false, readMs: undefined, error: 'no connection to http://10.0.0.2:2379 within 2000 ms' });
      await hangUntilAborted(signal);
    };
    const result = await runRound(fake.round({ pace: { overdueMs: 5, deadMs: 5 } }));
    expect(result.failure).toMatchObject({ code: 'surprise', message: expect.stringMatching(/m2 is no longer running: no connection to/) });
  });

  test('waits for a single-member cluster, which fails every probe in the meantime', async () => {
    const fake = simulatedCluster(1);
    let dead = false;
    fake.onProbe = () => {
      if (dead) throw new WardenError('unreachable', 'no member responds', { cause: new WardenError('timeout', 'late') });
    };
    fake.onDefrag = async (_, succeed) => {
      dead = true;
      setTimeout(() => {
        dead = false;
        succeed();
      }, 30);
      return Promise.reject(new WardenError('unreachable', 'cut'));
    };
    const policy = { ...fake.round().policy, allowSingleMember: true };
    expect(await runRound(fake.round({ policy }))).toMatchObject({ outcome: 'failed', failure: { code: 'surprise' } });
    expect(dead).toBe(false);
  });

  test('fails if a member responds but does not catch up', async () => {
    const fake = simulatedCluster();
    fake.onDefrag = async (id, succeed) => {
      succeed();
      fake.change(id, { raftAppliedIndex: 0n });
      fake.change('1a', { raftIndex: 90_000n, raftAppliedIndex: 90_000n });
    };
    expect((await runRound(fake.round({ pace: { recoverMs: 10 } }))).failure?.message).toContain('has not caught up within');
  });

  test('fails if the database has not shrunk', async () => {
    const fake = simulatedCluster();
    fake.onDefrag = async () => {};
    const result = await runRound(fake.round());
    expect(result.failure?.message).toMatch(
      /defragmentation of m\d should have freed 19.9 MiB, but its database size was 20.0 MiB and is now 20.0 MiB/,
    );
    expect(defragsOf(fake)).toHaveLength(1);
    expect(fake.notes).toMatchObject([{ kind: 'failed' }]);
  });

  test('fails if CORRUPT is raised during defragmentation', async () => {
    const fake = simulatedCluster();
    fake.onDefrag = async (_, succeed) => {
      succeed();
      fake.state = { ...fake.state, alarms: [{ type: 'CORRUPT', memberId: '0' }] };
    };
    expect((await runRound(fake.round())).failure?.message).toContain('CORRUPT');
  });

  test('reports a member that becomes the leader during its defragmentation, and waits for it', async () => {
    const fake = simulatedCluster();
    fake.onDefrag = async (id, succeed) => {
      fake.lead(id);
      while (fake.errors.length === 0) await sleep(1);
      succeed();
    };
    await runRound(fake.round());
    expect(fake.errors).toContain('the member being defragmented is the leader, or there is no leader');
  });

  test.each([
    ['refuses', async (): Promise<void> => Promise.reject(new WardenError('timeout', 'no response'))],
    ['accepts the transfer but remains the leader', async (): Promise<void> => {}],
  ])('does not defragment a leader that %s', async (_, onMove) => {
    const fake = simulatedCluster();
    fake.onMove = onMove;
    const result = await runRound(fake.round({ pace: { leaderMs: 10 } }));
    expect(result).toMatchObject({ outcome: 'failed', failure: { code: 'surprise' } });
    expect(result.failure?.message).toMatch(/cannot transfer leadership to m\d: after [\d.]+ s m1 is still the leader/);
    expect(defragsOf(fake)).not.toContain('defrag 1a');
  });

  test.each([
    ['first', new WardenError('refused', 'm1 is not the leader')],
    ['at the same time', new WardenError('timeout', 'm1 did not transfer leadership')],
    ['right afterwards', undefined],
  ])('replans if another process transfers leadership to a third member %s', async (_, error) => {
    const fake = simulatedCluster();
    fake.onMove = async (to) => {
      fake.onMove = undefined;
      fake.lead(to === '2a' ? '3a' : '2a');
      if (error !== undefined) throw error;
    };
    const result = await runRound(fake.round({ pace: { leaderMs: 10 } }));
    expect(result.outcome).toBe('done');
    expect(result.actions.map(({ action }) => action)).toEqual(['defrag', 'defrag', 'defrag']);
  });

  test('replans if the member has just become the leader', async () => {
    const fake = simulatedCluster();
    let moved = false;
    fake.onStatus = (id) => {
      if (moved) return;
      moved = true;
      fake.lead(id);
    };
    const result = await runRound(fake.round());
    expect(result.outcome).toBe('done');
    expect(defragsOf(fake)).toHaveLength(3);
    // m2 was chosen but then became the leader, so it is defragmented last.
    expect(defragsOf(fake).at(-1)).toBe('defrag 2a');
  });

  test('fails if the cluster keeps changing', async () => {
    const fake = simulatedCluster();
    fake.onStatus = (id) => fake.lead(id);
    const result = await runRound(fake.round());
    expect(result).toMatchObject({
      outcome: 'failed',
      failure: { code: 'surprise', message: expect.stringContaining('changed 5 times') as string },
    });
    expect(fake.calls.filter((call) => call.startsWith('defrag'))).toEqual([]);
  });

  test('counts the changes that another process caused when it gives up', async () => {
    const fake = simulatedCluster();
    fake.onStatus = () => {
      throw new WardenError('unreachable', 'connection closed');
    };
    expect((await runRound(fake.round())).failure).toMatchObject({
      code: 'surprise',
      message: expect.stringContaining('changed 64 times') as string,
    });
  });

  test('defragments no member if its endpoint reaches a different member', async () => {
    const fake = simulatedCluster();
    const { clusterId } = fake.state;
    fake.onStatus = () => {
      fake.state = { ...fake.state, clusterId: 'bad' };
    };
    fake.onProbe = () => {
      fake.state = { ...fake.state, clusterId };
    };
    expect((await runRound(fake.round())).failure).toMatchObject({
      code: 'surprise',
      message: expect.stringContaining('reaches a different member'),
    });
    expect(fake.calls).toEqual([]);
  });

  test('stops before the next step if the lock is lost, without a backoff for later rounds', async () => {
    const fake = simulatedCluster();
    let confirmations = 0;
    fake.confirm = async () => {
      if (++confirmations > 1) throw new WardenError('locked', 'another process has the lock');
    };
    const result = await runRound(fake.round());
    expect(result).toMatchObject({ outcome: 'failed', failure: { code: 'locked' } });
    expect(result.actions).toHaveLength(1);
    expect(fake.notes.map(({ kind }) => kind)).toEqual(['defragmented']);
  });

  test('throws the error of the first probe', async () => {
    const fake = simulatedCluster();
    fake.onProbe = () => {
      throw new WardenError('unreachable', 'no member responds');
    };
    await expect(runRound(fake.round())).rejects.toMatchObject({ code: 'unreachable' });
  });
});

describe.concurrent('an aborted round', () => {
  test('reports that a running defragmentation continues, and starts no other step', async () => {
    const fake = simulatedCluster();
    const stop = new AbortController();
    fake.onDefrag = async (_, _well, signal) => {
      setTimeout(() => stop.abort(new WardenError('interrupted', 'stopped by SIGTERM')), 5);
      await hangUntilAborted(signal);
    };
    await expect(runRound(fake.round({}, stop.signal))).rejects.toMatchObject({
      code: 'interrupted',
      message: expect.stringContaining('which continues') as string,
    });
    expect(fake.calls).toHaveLength(1);
    expect(fake.notes).toEqual([]);
  });

  test('ends immediately during the settle time', async () => {
    const fake = simulatedCluster();
    const stop = new AbortController();
    const round = fake.round({ policy: { settleMs: 3_600_000 } }, stop.signal);
    const running = runRound(round);
    setTimeout(() => stop.abort(new WardenError('interrupted', 'stopped by SIGTERM')), 10);
    await expect(running).rejects.toMatchObject({ code: 'interrupted' });
    expect(fake.calls).toHaveLength(1);
  });
});

describe.concurrent('a compaction', () => {
  const request = { ...compactRequest({ revisions: 10 }) };
  function withHistory(): SimulatedCluster {
    const fake = simulatedCluster(3, { revision: 5000n, compactRevision: 100n });
    return fake;
  }
  const round = (fake: SimulatedCluster, pace: Partial<StepTimings> = {}): ReturnType<SimulatedCluster['round']> =>
    fake.round({ request: { ...request, since: fake.state.nowMs }, pace });

  test('ends when every member has finished', async () => {
    const fake = withHistory();
    let waited = false;
    fake.onCompact = async (_, succeed) => {
      succeed();
      fake.change('3a', { compacting: true });
      return 'compacted';
    };
    fake.onMemberCompact = async (id) => {
      if (id !== '3a') return 'already';
      await sleep(10);
      waited = true;
      fake.change('3a', { compacting: false });
      return 'already';
    };
    const result = await runRound(round(fake));
    expect(result).toMatchObject({ outcome: 'done', actions: [{ action: 'compact', revision: '4990' }] });
    expect(waited).toBe(true);
    // The last three revisions are compacted one at a time. Each compaction is a commit, which updates the bytes in use.
    expect(fake.calls).toEqual(['compact 4987', 'compact 4988', 'compact 4989', 'compact 4990']);
    expect(fake.notes).toMatchObject([{ kind: 'compacted', revision: 4990n }]);
  });

  test('compacts the last revisions only after every member has finished', async () => {
    const fake = withHistory();
    const order: string[] = [];
    fake.onCompact = async (revision, succeed) => {
      order.push(`cluster ${revision}`);
      succeed();
      return 'compacted';
    };
    fake.onMemberCompact = async (id) => {
      await sleep(id === '3a' ? 10 : 1);
      order.push(id);
      return 'already';
    };
    expect(await runRound(round(fake))).toMatchObject({ outcome: 'done' });
    expect(order.slice(0, 5)).toEqual(
      ['cluster 4987', '1a', '2a', '3a', 'cluster 4988'].toSorted((a, b) => order.indexOf(a) - order.indexOf(b)),
    );
    expect(order.indexOf('cluster 4988')).toBe(4);
  });

  test('compacts fewer than three revisions one at a time, and reports their number', async () => {
    const fake = simulatedCluster(3, { revision: 5000n, compactRevision: 4988n });
    const result = await runRound(round(fake));
    expect(fake.calls).toEqual(['compact 4989', 'compact 4990']);
    expect(result.actions[0]?.message).toMatch(/^compacted up to revision 4990: removed 2 revisions, /);
  });

  test('waits for sizes to stop falling if a member cannot be queried', async () => {
    const fake = withHistory();
    fake.change('2a', { dbSizeInUse: 19 * MIB });
    let falling = 0;
    fake.onCompact = async (_, succeed) => {
      succeed();
      fake.onProbe = () => {
        if (++falling <= 6) fake.change('2a', { dbSizeInUse: (19 - 2 * falling) * MIB });
      };
      return 'compacted';
    };
    fake.onMemberCompact = async () => Promise.reject(new WardenError('timeout', 'late'));
    await runRound(round(fake));
    expect(falling).toBeGreaterThan(8);
  });

  test('fails if a member does not finish', async () => {
    const fake = withHistory();
    fake.onCompact = async (_, succeed) => {
      succeed();
      fake.change('3a', { compacting: true });
      return 'compacted';
    };
    expect((await runRound(round(fake, { compactMs: 5 }))).failure?.message).toMatch(/^m3 had not finished compacting/);
  });

  test('succeeds after a timeout if the cluster is compacted', async () => {
    const fake = withHistory();
    fake.onCompact = async (_, succeed) => {
      succeed();
      return Promise.reject(new WardenError('timeout', 'late'));
    };
    expect(await runRound(round(fake))).toMatchObject({ outcome: 'done' });
  });

  test('fails after a lost response if the cluster is not compacted, or its compacted revision is unknown', async () => {
    for (const compactRevision of [100n, undefined]) {
      const fake = withHistory();
      fake.onCompact = async () => {
        fake.state = { ...fake.state, compactRevision };
        return Promise.reject(new WardenError('unreachable', 'cut'));
      };
      expect((await runRound(round(fake))).failure?.message).toContain('should be compacted up to revision 4990');
    }
  });

  test('fails with permission-denied, without a backoff for the daemon if an operator started the round', async () => {
    const fake = withHistory();
    fake.onCompact = async () => Promise.reject(new WardenError('permission-denied', 'root is needed'));
    expect((await runRound(round(fake))).failure).toMatchObject({ code: 'permission-denied' });
    expect(fake.notes).toEqual([]);
  });

  test('waits for a compaction by another client', async () => {
    const fake = withHistory();
    let probes = 0;
    fake.onCompact = async (_, succeed) => {
      succeed();
      return 'already';
    };
    // Another client compacts further than this round.
    fake.onProbe = () => {
      probes++;
      fake.change('2a', { compacting: fake.notes.length > 0 && probes < 12 });
    };
    const result = await runRound(round(fake));
    expect(result.actions.map(({ action }) => action)).toEqual(['compact', 'await-compaction']);
  });
});

describe.concurrent('NOSPACE recovery', () => {
  const noSpaceCluster = (members: Partial<Parameters<typeof fullCluster>[1]> = {}): SimulatedCluster => {
    const fake = simulatedCluster();
    const each = { dbSize: 101 * MIB, dbSizeInUse: 100_000, quota: { bytes: 100 * MIB, source: 'status' } } as const;
    fake.state = fullCluster(3, { each: () => each, revision: 50_000n, ...members });
    return fake;
  };

  test('compacts, defragments every member, disarms by member ID, and verifies the result with a put', async () => {
    const fake = noSpaceCluster();
    expect(await runRound(fake.round())).toMatchObject({ outcome: 'done' });
    const kinds = fake.calls.map((call) => call.split(' ')[0]);
    expect(kinds.filter((kind) => kind === 'defrag')).toHaveLength(3);
    expect(fake.calls.slice(-2)).toEqual(['disarm 1a', 'put']);
    expect(fake.notes.map(({ kind }) => kind)).toEqual(['compacted', 'defragmented', 'defragmented', 'defragmented', 'disarmed']);
  });

  test('waits between two members only if a settle time is configured, because the cluster rejects writes', async () => {
    const hour = 3_600_000;
    // The second cluster was already compacted manually.
    for (const compactRevision of [4_900n, 50_000n]) {
      const fake = noSpaceCluster({ compactRevision });
      expect(await runRound(fake.round({ policy: { settleMs: hour } }))).toMatchObject({ outcome: 'done' });
      expect(defragsOf(fake)).toHaveLength(3);
      expect(fake.progress.some(({ step }) => step === 'settle')).toBe(false);
    }

    const bound = noSpaceCluster();
    const stop = new AbortController();
    const running = runRound(bound.round({ policy: { settleMs: hour, binding: { ...POLICY.binding, settle: true } } }, stop.signal));
    while (!bound.progress.some(({ step }) => step === 'settle')) await sleep(1);
    stop.abort(new WardenError('interrupted', 'stopped by SIGTERM'));
    await expect(running).rejects.toMatchObject({ code: 'interrupted' });
    expect(defragsOf(bound)).toHaveLength(1);
  });

  test('continues only when every voter serves a linearizable read again and reports the same leader', async () => {
    const fake = noSpaceCluster();
    let probes = 0;
    fake.onDefrag = async (id, succeed) => {
      succeed();
      if (id !== '2a') return;
      fake.change('3a', { readMs: undefined, leader: '' });
      fake.onProbe = () => {
        if (++probes === 5) fake.change('3a', { readMs: 2, leader: '1a' });
        else if (probes < 5) expect(defragsOf(fake)).toHaveLength(1);
      };
    };
    expect(await runRound(fake.round())).toMatchObject({ outcome: 'done' });
    expect(probes).toBeGreaterThan(4);
  });

  test(
    'waits for a member that another process is defragmenting, probes again, and continues with the next member',
    { concurrent: false },
    async () => {
      const clock = manualClock();
      for (const metrics of [true, false]) {
        const fake = noSpaceCluster();
        const { gauges } = fake.state.members[0]!;
        if (!metrics) for (const id of ['1a', '2a', '3a']) fake.change(id, { gauges: undefined });
        let probes = 0;
        // The other process starts after this round has chosen the same member.
        fake.onStatus = (id) => {
          if (probes > 0 || id !== '2a') return;
          probes = 1;
          fake.change('2a', {
            reachable: false,
            silent: true,
            readMs: undefined,
            gauges: metrics ? { ...gauges!, defragInflight: true } : undefined,
          });
          throw new WardenError('timeout', 'Status timed out');
        };
        fake.onProbe = () => {
          clock.advance(1);
          if (probes > 0 && ++probes === 30)
            fake.change('2a', { reachable: true, silent: false, readMs: 2, dbSize: 100_000, gauges: metrics ? gauges : undefined });
        };
        expect(await runRound(fake.round({ pace: { obstacleTimeoutMs: 5, pollMs: 2 } }))).toMatchObject({
          outcome: 'done',
          failure: undefined,
        });
        expect(defragsOf(fake)).toEqual(['defrag 3a', 'defrag 1a']);
        expect(probes).toBeGreaterThan(29);
      }
    },
  );

  test('continues if another process has just transferred leadership, and ends when that process has disarmed NOSPACE', async () => {
    const fake = noSpaceCluster();
    fake.onMove = async (to) => {
      fake.lead(to);
      throw new WardenError('etcd-failed', 'etcdserver: not leader');
    };
    expect((await runRound(fake.round())).outcome).toBe('done');
    const other = noSpaceCluster();
    other.onDefrag = async (_, succeed) => {
      succeed();
      other.state = { ...other.state, alarms: [] };
    };
    const request = { kind: 'defrag', members: 'all', worthwhile: false, degraded: false, yes: true, since: other.state.nowMs } as const;
    expect((await runRound(other.round({ request }))).outcome).toBe('done');
    expect(defragsOf(other)).toHaveLength(1);
  });

  test('waits for transient obstacles, such as an election, even before the first step', async () => {
    const fake = noSpaceCluster();
    fake.lead('');
    let probes = 0;
    fake.onProbe = () => {
      if (++probes === 4) fake.lead('1a');
    };
    expect(await runRound(fake.round())).toMatchObject({ outcome: 'done' });
  });

  test('waits for a snapshot reader, and then compacts', async () => {
    const fake = noSpaceCluster();
    const gauges = fake.state.members[1]!.gauges!;
    fake.change('2a', { gauges: { ...gauges, snapshotStreams: 1 } });
    let probes = 0;
    fake.onProbe = () => {
      if (++probes < 6) expect(fake.calls).toEqual([]);
      else if (probes === 6) fake.change('2a', { gauges });
    };
    const result = await runRound(fake.round());
    expect(result.actions.map(({ action }) => action).slice(0, 2)).toEqual(['await-snapshot', 'compact']);
    expect(result.outcome).toBe('done');
  });

  test('continues without a member whose snapshot reader never finishes', async () => {
    const fake = noSpaceCluster();
    const gauges = fake.state.members[1]!.gauges!;
    fake.change('2a', { gauges: { ...gauges, snapshotStreams: 1 } });
    // A few milliseconds of the two minutes are left.
    const since = fake.state.nowMs - 2 * 60_000 + 20;
    fake.onProbe = () => {
      fake.state = { ...fake.state, nowMs: fake.state.nowMs + 5 };
    };
    const result = await runRound(fake.round({ request: { ...ROUTINE, since }, pace: { obstacleTimeoutMs: 20 } }));
    expect(defragsOf(fake)).toEqual(['defrag 3a', 'defrag 1a']);
    expect(result).toMatchObject({ outcome: 'refused' });
    expect(result.plan.refusals.some(({ rule, member }) => rule === 'foreign-snapshot' && member === 'm2')).toBe(true);
  });

  test('fails if NOSPACE is raised again immediately, and waits an hour before the next disarm', async () => {
    const fake = noSpaceCluster();
    fake.onDisarm = async () => {};
    const result = await runRound(fake.round());
    expect(result.failure).toMatchObject({ code: 'surprise', message: expect.stringContaining('raised NOSPACE again for m1') });
    expect(fake.notes.slice(-2).map(({ kind }) => kind)).toEqual(['disarmed', 'failed']);
    expect(fake.calls.filter((call) => call.startsWith('disarm'))).toHaveLength(1);
  });

  test.each([
    ['no-space', 'surprise'],
    ['permission-denied', 'permission-denied'],
  ] as const)('a put that is rejected with %s fails the round with %s', async (refusal, code) => {
    const fake = noSpaceCluster();
    fake.onPut = async () => Promise.reject(new WardenError(refusal, 'refused'));
    expect((await runRound(fake.round())).failure?.code).toBe(code);
  });

  test.each([
    ['the alarm returns', { onDisarm: async () => {} }],
    ['the put is rejected', { onPut: async () => Promise.reject(new WardenError('no-space', 'refused')) }],
  ])('if %s, the hint doubts a quota that only the configuration gives', async (_, fault) => {
    const hintWith = async (source: 'status' | 'configured'): Promise<string | undefined> => {
      const each = { dbSize: 50 * MIB, dbSizeInUse: 100_000, quota: { bytes: 100 * MIB, source } };
      const fake = Object.assign(noSpaceCluster({ each: () => each }), fault);
      return (await runRound(fake.round())).failure?.hint;
    };
    expect(await hintWith('configured')).toContain("maintenance.quota is 100 MiB: check that etcd's --quota-backend-bytes is not smaller");
    expect(await hintWith('status')).not.toContain('maintenance.quota');
  });

  test('disarms the alarm of a removed member by its ID, without a test write', async () => {
    const fake = noSpaceCluster({ alarms: [{ type: 'NOSPACE', memberId: 'dead' }] });
    fake.state = { ...fake.state, members: fake.state.members.map((member) => ({ ...member, dbSize: 100_000 })) };
    const result = await runRound(fake.round({ request: { ...DISARM, since: fake.state.nowMs } }));
    expect(result.outcome).toBe('done');
    expect(fake.calls).toEqual(['disarm dead']);
    expect(fake.notes).toEqual([]);
  });
});

test.each([
  ['its metrics show the copy', '3.6.16', true],
  ['it runs etcd 3.8 and has no metrics', '3.8.0', undefined],
])('a long call is neither overdue nor a long pause if the member responds, and %s', async (_, version, defragInflight) => {
  const fake = simulatedCluster(3, { each: (number) => ({ version, dbSize: 20 * MIB, dbSizeInUse: number === 2 ? 100_000 : 20 * MIB }) });
  const { gauges } = fake.state.members[0]!;
  // Time passes only with the reads, so a busy host cannot add a pause.
  const clock = manualClock();
  fake.onRead = () => clock.advance(200);
  fake.onDefrag = async (id, succeed) => {
    fake.change(id, { gauges: defragInflight === undefined ? undefined : { ...gauges!, defragInflight } });
    while (performance.now() < 3_000) await sleep(1);
    fake.change(id, { gauges });
    succeed();
  };
  const { outcome, actions } = await runRound(fake.round({ pace: { overdueMs: 1_000 } }));
  expect({ outcome, errors: fake.errors }).toEqual({ outcome: 'done', errors: [] });
  const [{ tookMs, pausedMs, overdue, message }] = actions as [ActionResult];
  expect([pausedMs, tookMs >= 2_000]).toEqual([200, true]);
  expect([overdue, message]).toEqual([undefined, expect.stringContaining('with a pause of')]);
  expect(fake.state.past.defrags['2a']).toMatchObject({ tookMs, pausedMs });
});
