import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { WardenError } from '../errors.ts';
import { compactRequest, DISARM, fullCluster, MIB, ROUTINE, POLICY } from '../../test/support/planner.ts';
import { playedCluster, type Played } from '../../test/support/played-cluster.ts';
import { runRound } from './round.ts';
import type { Pace } from './steps/setting.ts';

/** Hangs until the caller aborts. */
function forever(signal: AbortSignal | undefined): Promise<void> {
  return new Promise((_, reject) => signal?.addEventListener('abort', () => reject(new WardenError('interrupted', 'aborted'))));
}

function defragsOf(played: Played): string[] {
  return played.calls.filter((call) => call.startsWith('defrag'));
}

describe.concurrent('a successful round', () => {
  test('defragments the followers one at a time, transfers leadership, and defragments the former leader last', async () => {
    const played = playedCluster();
    let inflight = 0;
    played.onDefrag = async (_, well) => {
      expect(++inflight).toBe(1);
      await sleep(3);
      inflight--;
      well();
    };
    const result = await runRound(played.round());
    expect(result).toMatchObject({ outcome: 'done', failure: undefined });
    expect(played.calls.map((call) => call.split(' ')[0])).toEqual(['defrag', 'defrag', 'move', 'defrag']);
    expect(played.calls.at(-1)).toBe('defrag 1a');
    expect(result.actions.filter(({ action }) => action === 'defrag')).toEqual(
      ['m2', 'm3', 'm1'].map(() => expect.objectContaining({ beforeBytes: 20 * MIB, afterBytes: 100_000 }) as unknown),
    );
    expect(played.notes.map(({ kind }) => kind)).toEqual(['defragmented', 'defragmented', 'defragmented']);
  });

  test('does nothing to an unfragmented cluster', async () => {
    const played = playedCluster(3, { each: () => ({ dbSize: 20 * MIB, dbSizeInUse: 20 * MIB }) });
    expect(await runRound(played.round())).toMatchObject({ outcome: 'nothing', actions: [] });
    expect(played.notes).toEqual([]);
  });

  test('waits between two members, and probes the cluster again afterwards', async () => {
    const played = playedCluster();
    const round = played.round({ policy: { settleMs: 200 } });
    played.onDefrag = async (_, well) => {
      well();
      // The leader changes during the settle time. The next step must reflect the new state.
      played.onLook = () => {
        if (!played.progress.some(({ step }) => step === 'settle')) return;
        played.onLook = undefined;
        played.lead('3a');
      };
    };
    await runRound(round);
    expect(defragsOf(played)).toEqual(['defrag 2a', 'defrag 1a', 'defrag 3a']);
    expect(played.progress.some(({ step, message }) => step === 'settle' && message?.includes('1 s left'))).toBe(true);
  });

  test('waits for transient obstacles after a step', async () => {
    const played = playedCluster();
    let looks = 0;
    played.onDefrag = async (id, well) => {
      well();
      if (id === '2a') played.change('3a', { readMs: undefined });
      played.onLook = () => {
        if (++looks === 5) played.change('3a', { readMs: 2 });
      };
    };
    expect(await runRound(played.round())).toMatchObject({ outcome: 'done' });
    expect(looks).toBeGreaterThan(4);
  });

  test('records the success after failed rounds', async () => {
    const played = playedCluster();
    const round = played.round();
    await round.record.note(
      { kind: 'failed', atMs: played.state.nowMs - 100 * 3_600_000, rule: 'surprise', reason: 'why' },
      round.setting.signal,
    );
    expect(await runRound(round)).toMatchObject({ outcome: 'done' });
    expect(played.notes.at(-1)).toMatchObject({ kind: 'recovered' });
  });
});

describe.concurrent('a round with an unexpected result', () => {
  test.each([
    ['an error from the member', new WardenError('etcd-failed', 'no space left on device'), 'surprise', /no space left on device/],
    ['a missing permission', new WardenError('permission-denied', 'root is needed'), 'permission-denied', /root is needed/],
    ['an unexpected error', new TypeError('x is not a function'), 'surprise', /x is not a function/],
  ])('reports the failure after the pause: %s', async (_, error, code, message) => {
    const played = playedCluster();
    played.onDefrag = async () => Promise.reject(error);
    const result = await runRound(played.round());
    expect(result).toMatchObject({ outcome: 'failed', failure: { code, message: expect.stringMatching(message) as string } });
    expect(defragsOf(played)).toHaveLength(1);
    expect(played.notes).toMatchObject([{ kind: 'failed', rule: code }]);
  });

  test('keeps the lock after a broken connection until the member responds again', async () => {
    const played = playedCluster();
    played.onDefrag = async (id, well) => {
      played.change(id, { readMs: undefined, error: 'did not respond within 2000 ms' });
      // The member recovers after the progress message about waiting.
      played.onLook = () => {
        if (!played.progress.some(({ message }) => message?.includes('to respond and catch up'))) return;
        well();
        played.change(id, { readMs: 2, error: undefined });
      };
      return Promise.reject(new WardenError('unreachable', 'read ECONNRESET'));
    };
    expect(await runRound(played.round())).toMatchObject({ outcome: 'failed', failure: { code: 'surprise' } });
    expect(played.state.members[1]).toMatchObject({ readMs: 2, dbSize: 100_000 });
    expect(defragsOf(played)).toHaveLength(1);
  });

  test('reports an overdue call, waits for it, and never sends it again', async () => {
    const played = playedCluster();
    played.onDefrag = async (id, well) => {
      played.change(id, { readMs: undefined });
      while (played.errors.length === 0) await sleep(1);
      played.change(id, { readMs: 2 });
      well();
    };
    const result = await runRound(played.round({ pace: { alarmMs: 5 } }));
    expect(result.outcome).toBe('done');
    expect(played.errors).toContain('defragmentation is taking much longer than predicted; waiting for the member');
    expect(played.progress.some(({ overdue }) => overdue === true)).toBe(true);
    expect(result.actions[0]).toMatchObject({ action: 'defrag', overdue: true });
    expect(defragsOf(played)).toEqual(['defrag 2a', 'defrag 3a', 'defrag 1a']);
  });

  test('ends the round if the member responds to everything but the overdue call', async () => {
    const played = playedCluster();
    let call: AbortSignal | undefined;
    played.onDefrag = async (_, well, signal) => {
      call = signal;
      well();
      await forever(signal);
    };
    const result = await runRound(played.round({ pace: { alarmMs: 5 } }));
    expect(result).toMatchObject({
      outcome: 'failed',
      failure: { code: 'surprise', message: expect.stringContaining('never responded') as string },
    });
    expect(defragsOf(played)).toHaveLength(1);
    // No timer keeps the process alive.
    expect(call?.aborted).toBe(true);
  });

  test('waits while the metrics show a defragmentation', async () => {
    const played = playedCluster();
    const gauges = played.state.members[0]!.gauges!;
    let frozen = true;
    played.onDefrag = async (id, well, signal) => {
      played.change(id, { gauges: { ...gauges, defragInflight: true } });
      setTimeout(() => {
        frozen = false;
        well();
        played.change(id, { gauges: { ...gauges, defragInflight: false } });
      }, 80);
      await forever(signal);
    };
    const result = await runRound(played.round({ pace: { alarmMs: 5 } }));
    expect(result.outcome).toBe('failed');
    expect(frozen).toBe(false);
  });

  test('gives up on a member that was killed during defragmentation', async () => {
    const played = playedCluster();
    played.onDefrag = async (id) => {
      played.change(id, { reachable: false, readMs: undefined, endpoint: '', error: 'connect ECONNREFUSED 127.0.0.1:2379' });
      return Promise.reject(new WardenError('unreachable', 'read ECONNRESET'));
    };
    const result = await runRound(played.round({ pace: { deadMs: 5 } }));
    expect(result.failure?.message).toMatch(/m\d is no longer running: connect ECONNREFUSED/);
    expect(played.notes).toMatchObject([{ kind: 'ended', member: '2a' }, { kind: 'failed' }]);
  });

  test('gives up on a dead member even if a proxy keeps the call open', async () => {
    const played = playedCluster();
    played.onDefrag = async (id, _well, signal) => {
      played.change(id, { reachable: false, readMs: undefined, error: 'no connection to http://10.0.0.2:2379 within 2000 ms' });
      await forever(signal);
    };
    const result = await runRound(played.round({ pace: { alarmMs: 5, deadMs: 5 } }));
    expect(result.failure?.message).toMatch(/m2 is no longer running: no connection to/);
  });

  test('waits for a single-member cluster, which fails every probe in the meantime', async () => {
    const played = playedCluster(1);
    let dead = false;
    played.onLook = () => {
      if (dead) throw new WardenError('unreachable', 'no member responds', { cause: new WardenError('timeout', 'late') });
    };
    played.onDefrag = async (_, well) => {
      dead = true;
      setTimeout(() => {
        dead = false;
        well();
      }, 30);
      return Promise.reject(new WardenError('unreachable', 'cut'));
    };
    const policy = { ...played.round().policy, allowSingleMember: true };
    expect(await runRound(played.round({ policy }))).toMatchObject({ outcome: 'failed', failure: { code: 'surprise' } });
    expect(dead).toBe(false);
  });

  test('fails if a member responds but does not catch up', async () => {
    const played = playedCluster();
    played.onDefrag = async (id, well) => {
      well();
      played.change(id, { raftAppliedIndex: 0n });
      played.change('1a', { raftIndex: 90_000n, raftAppliedIndex: 90_000n });
    };
    expect((await runRound(played.round({ pace: { recoverMs: 10 } }))).failure?.message).toContain('has not caught up within');
  });

  test('fails if the database has not shrunk', async () => {
    const played = playedCluster();
    played.onDefrag = async () => {};
    const result = await runRound(played.round());
    expect(result.failure?.message).toMatch(
      /defragmentation of m\d should have freed 19.9 MiB, but its database size was 20.0 MiB and is now 20.0 MiB/,
    );
    expect(defragsOf(played)).toHaveLength(1);
    expect(played.notes).toMatchObject([{ kind: 'failed' }]);
  });

  test('fails if CORRUPT is raised during defragmentation', async () => {
    const played = playedCluster();
    played.onDefrag = async (_, well) => {
      well();
      played.state = { ...played.state, alarms: [{ type: 'CORRUPT', memberId: '0' }] };
    };
    expect((await runRound(played.round())).failure?.message).toContain('CORRUPT');
  });

  test('reports a member that becomes the leader during its defragmentation, and waits for it', async () => {
    const played = playedCluster();
    played.onDefrag = async (id, well) => {
      played.lead(id);
      while (played.errors.length === 0) await sleep(1);
      well();
    };
    await runRound(played.round());
    expect(played.errors).toContain('the member being defragmented is the leader, or there is no leader');
  });

  test.each([
    ['refuses', async (): Promise<void> => Promise.reject(new WardenError('timeout', 'no response'))],
    ['accepts the transfer but remains the leader', async (): Promise<void> => {}],
  ])('does not defragment a leader that %s', async (_, onMove) => {
    const played = playedCluster();
    played.onMove = onMove;
    const result = await runRound(played.round({ pace: { leaderMs: 10 } }));
    expect(result).toMatchObject({ outcome: 'failed', failure: { code: 'surprise' } });
    expect(result.failure?.message).toMatch(/cannot transfer leadership to m\d: after [\d.]+ s m1 is still the leader/);
    expect(defragsOf(played)).not.toContain('defrag 1a');
  });

  test.each([
    ['first', new WardenError('refused', 'm1 is not the leader')],
    ['at the same time', new WardenError('timeout', 'm1 did not transfer leadership')],
    ['right afterwards', undefined],
  ])('replans if another process transfers leadership to a third member %s', async (_, answer) => {
    const played = playedCluster();
    played.onMove = async (to) => {
      played.onMove = undefined;
      played.lead(to === '2a' ? '3a' : '2a');
      if (answer !== undefined) throw answer;
    };
    const result = await runRound(played.round({ pace: { leaderMs: 10 } }));
    expect(result.outcome).toBe('done');
    expect(result.actions.map(({ action }) => action)).toEqual(['defrag', 'defrag', 'defrag']);
  });

  test('replans if the member has just become the leader', async () => {
    const played = playedCluster();
    let moved = false;
    played.onStatus = (id) => {
      if (moved) return;
      moved = true;
      played.lead(id);
    };
    const result = await runRound(played.round());
    expect(result.outcome).toBe('done');
    expect(defragsOf(played)).toHaveLength(3);
    // m2 was chosen but then became the leader, so it is defragmented last.
    expect(defragsOf(played).at(-1)).toBe('defrag 2a');
  });

  test('fails if the cluster keeps changing', async () => {
    const played = playedCluster();
    played.onStatus = (id) => played.lead(id);
    const result = await runRound(played.round());
    expect(result).toMatchObject({
      outcome: 'failed',
      failure: { code: 'surprise', message: expect.stringContaining('changed 5 times') as string },
    });
    expect(played.calls.filter((call) => call.startsWith('defrag'))).toEqual([]);
  });

  test('defragments no member if its endpoint reaches a different member', async () => {
    const played = playedCluster();
    const { clusterId } = played.state;
    played.onStatus = () => {
      played.state = { ...played.state, clusterId: 'bad' };
    };
    played.onLook = () => {
      played.state = { ...played.state, clusterId };
    };
    expect((await runRound(played.round())).failure?.message).toContain('reaches a different member');
    expect(played.calls).toEqual([]);
  });

  test('stops before the next step if the lock is lost, without a backoff for later rounds', async () => {
    const played = playedCluster();
    let asked = 0;
    played.confirm = async () => {
      if (++asked > 1) throw new WardenError('locked', 'another process has the lock');
    };
    const result = await runRound(played.round());
    expect(result).toMatchObject({ outcome: 'failed', failure: { code: 'locked' } });
    expect(result.actions).toHaveLength(1);
    expect(played.notes.map(({ kind }) => kind)).toEqual(['defragmented']);
  });

  test('throws the error of the first probe', async () => {
    const played = playedCluster();
    played.onLook = () => {
      throw new WardenError('unreachable', 'no member responds');
    };
    await expect(runRound(played.round())).rejects.toMatchObject({ code: 'unreachable' });
  });
});

describe.concurrent('an aborted round', () => {
  test('reports that a running defragmentation continues, and starts no other step', async () => {
    const played = playedCluster();
    const stop = new AbortController();
    played.onDefrag = async (_, _well, signal) => {
      setTimeout(() => stop.abort(new WardenError('interrupted', 'stopped by SIGTERM')), 5);
      await forever(signal);
    };
    await expect(runRound(played.round({}, stop.signal))).rejects.toMatchObject({
      code: 'interrupted',
      message: expect.stringContaining('which continues') as string,
    });
    expect(played.calls).toHaveLength(1);
    expect(played.notes).toEqual([]);
  });

  test('ends immediately during the settle time', async () => {
    const played = playedCluster();
    const stop = new AbortController();
    const round = played.round({ policy: { settleMs: 3_600_000 } }, stop.signal);
    const running = runRound(round);
    setTimeout(() => stop.abort(new WardenError('interrupted', 'stopped by SIGTERM')), 10);
    await expect(running).rejects.toMatchObject({ code: 'interrupted' });
    expect(played.calls).toHaveLength(1);
  });
});

describe.concurrent('a compaction', () => {
  const request = { ...compactRequest({ revisions: 10 }) };
  function withHistory(): Played {
    const played = playedCluster(3, { revision: 5000n, compactRevision: 100n });
    return played;
  }
  const round = (played: Played, pace: Partial<Pace> = {}): ReturnType<Played['round']> =>
    played.round({ request: { ...request, since: played.state.nowMs }, pace });

  test('ends when every member has finished', async () => {
    const played = withHistory();
    let waited = false;
    played.onCompact = async (_, well) => {
      well();
      played.change('3a', { compacting: true });
      return 'compacted';
    };
    played.onMemberCompact = async (id) => {
      if (id !== '3a') return 'already';
      await sleep(10);
      waited = true;
      played.change('3a', { compacting: false });
      return 'already';
    };
    const result = await runRound(round(played));
    expect(result).toMatchObject({ outcome: 'done', actions: [{ action: 'compact', revision: '4990' }] });
    expect(waited).toBe(true);
    // The last three revisions are compacted one at a time. Each compaction is a commit, which updates the bytes in use.
    expect(played.calls).toEqual(['compact 4987', 'compact 4988', 'compact 4989', 'compact 4990']);
    expect(played.notes).toMatchObject([{ kind: 'compacted', revision: 4990n }]);
  });

  test('compacts the last revisions only after every member has finished', async () => {
    const played = withHistory();
    const order: string[] = [];
    played.onCompact = async (revision, well) => {
      order.push(`cluster ${revision}`);
      well();
      return 'compacted';
    };
    played.onMemberCompact = async (id) => {
      await sleep(id === '3a' ? 10 : 1);
      order.push(id);
      return 'already';
    };
    expect(await runRound(round(played))).toMatchObject({ outcome: 'done' });
    expect(order.slice(0, 5)).toEqual(
      ['cluster 4987', '1a', '2a', '3a', 'cluster 4988'].toSorted((a, b) => order.indexOf(a) - order.indexOf(b)),
    );
    expect(order.indexOf('cluster 4988')).toBe(4);
  });

  test('compacts fewer than three revisions one at a time, and reports their number', async () => {
    const played = playedCluster(3, { revision: 5000n, compactRevision: 4988n });
    const result = await runRound(round(played));
    expect(played.calls).toEqual(['compact 4989', 'compact 4990']);
    expect(result.actions[0]?.message).toMatch(/^compacted up to revision 4990: removed 2 revisions, /);
  });

  test('waits for sizes to stop falling if a member cannot be queried', async () => {
    const played = withHistory();
    played.change('2a', { dbSizeInUse: 19 * MIB });
    let falling = 0;
    played.onCompact = async (_, well) => {
      well();
      played.onLook = () => {
        if (++falling <= 6) played.change('2a', { dbSizeInUse: (19 - 2 * falling) * MIB });
      };
      return 'compacted';
    };
    played.onMemberCompact = async () => Promise.reject(new WardenError('timeout', 'late'));
    await runRound(round(played));
    expect(falling).toBeGreaterThan(8);
  });

  test('fails if a member does not finish', async () => {
    const played = withHistory();
    played.onCompact = async (_, well) => {
      well();
      played.change('3a', { compacting: true });
      return 'compacted';
    };
    expect((await runRound(round(played, { compactMs: 5 }))).failure?.message).toMatch(/^m3 had not finished compacting/);
  });

  test('succeeds after a timeout if the cluster is compacted', async () => {
    const played = withHistory();
    played.onCompact = async (_, well) => {
      well();
      return Promise.reject(new WardenError('timeout', 'late'));
    };
    expect(await runRound(round(played))).toMatchObject({ outcome: 'done' });
  });

  test('fails after a lost response if the cluster is not compacted, or its compacted revision is unknown', async () => {
    for (const compactRevision of [100n, undefined]) {
      const played = withHistory();
      played.onCompact = async () => {
        played.state = { ...played.state, compactRevision };
        return Promise.reject(new WardenError('unreachable', 'cut'));
      };
      expect((await runRound(round(played))).failure?.message).toContain('should be compacted up to revision 4990');
    }
  });

  test('fails with permission-denied, without a backoff for the daemon if an operator started the round', async () => {
    const played = withHistory();
    played.onCompact = async () => Promise.reject(new WardenError('permission-denied', 'root is needed'));
    expect((await runRound(round(played))).failure).toMatchObject({ code: 'permission-denied' });
    expect(played.notes).toEqual([]);
  });

  test('waits for a compaction by another client', async () => {
    const played = withHistory();
    let looks = 0;
    played.onCompact = async (_, well) => {
      well();
      return 'already';
    };
    // Another client compacts further than this round.
    played.onLook = () => {
      looks++;
      played.change('2a', { compacting: played.notes.length > 0 && looks < 12 });
    };
    const result = await runRound(round(played));
    expect(result.actions.map(({ action }) => action)).toEqual(['compact', 'await-compaction']);
  });
});

describe.concurrent('NOSPACE recovery', () => {
  const cured = (members: Partial<Parameters<typeof fullCluster>[1]> = {}): Played => {
    const played = playedCluster();
    const each = { dbSize: 101 * MIB, dbSizeInUse: 100_000, quota: { bytes: 100 * MIB, source: 'status' } } as const;
    played.state = fullCluster(3, { each: () => each, revision: 50_000n, ...members });
    return played;
  };

  test('compacts, defragments every member, disarms by member ID, and verifies the result with a put', async () => {
    const played = cured();
    expect(await runRound(played.round())).toMatchObject({ outcome: 'done' });
    const kinds = played.calls.map((call) => call.split(' ')[0]);
    expect(kinds.filter((kind) => kind === 'defrag')).toHaveLength(3);
    expect(played.calls.slice(-2)).toEqual(['disarm 1a', 'put']);
    expect(played.notes.map(({ kind }) => kind)).toEqual(['compacted', 'defragmented', 'defragmented', 'defragmented', 'disarmed']);
  });

  test('waits between two members only if a settle time is configured, because the cluster rejects writes', async () => {
    const hour = 3_600_000;
    // The second cluster was already compacted manually.
    for (const compactRevision of [4_900n, 50_000n]) {
      const played = cured({ compactRevision });
      expect(await runRound(played.round({ policy: { settleMs: hour } }))).toMatchObject({ outcome: 'done' });
      expect(defragsOf(played)).toHaveLength(3);
      expect(played.progress.some(({ step }) => step === 'settle')).toBe(false);
    }

    const bound = cured();
    const stop = new AbortController();
    const running = runRound(bound.round({ policy: { settleMs: hour, binding: { ...POLICY.binding, settle: true } } }, stop.signal));
    while (!bound.progress.some(({ step }) => step === 'settle')) await sleep(1);
    stop.abort(new WardenError('interrupted', 'stopped by SIGTERM'));
    await expect(running).rejects.toMatchObject({ code: 'interrupted' });
    expect(defragsOf(bound)).toHaveLength(1);
  });

  test('continues only when every voter serves a linearizable read again and reports the same leader', async () => {
    const played = cured();
    let looks = 0;
    played.onDefrag = async (id, well) => {
      well();
      if (id !== '2a') return;
      played.change('3a', { readMs: undefined, leader: '' });
      played.onLook = () => {
        if (++looks === 5) played.change('3a', { readMs: 2, leader: '1a' });
        else if (looks < 5) expect(defragsOf(played)).toHaveLength(1);
      };
    };
    expect(await runRound(played.round())).toMatchObject({ outcome: 'done' });
    expect(looks).toBeGreaterThan(4);
  });

  test('waits for a member that another process is defragmenting, probes again, and continues with the next member', async () => {
    for (const metrics of [true, false]) {
      const played = cured();
      const { gauges } = played.state.members[0]!;
      if (!metrics) for (const id of ['1a', '2a', '3a']) played.change(id, { gauges: undefined });
      let looks = 0;
      // The other process starts after this round has chosen the same member.
      played.onStatus = (id) => {
        if (looks > 0 || id !== '2a') return;
        looks = 1;
        played.change('2a', {
          reachable: false,
          silent: true,
          readMs: undefined,
          gauges: metrics ? { ...gauges!, defragInflight: true } : undefined,
        });
        throw new WardenError('timeout', 'Status timed out');
      };
      played.onLook = () => {
        if (looks > 0 && ++looks === 30)
          played.change('2a', { reachable: true, silent: false, readMs: 2, dbSize: 100_000, gauges: metrics ? gauges : undefined });
      };
      expect(await runRound(played.round({ pace: { patienceMs: 5, pollMs: 2 } }))).toMatchObject({ outcome: 'done', failure: undefined });
      expect(defragsOf(played)).toEqual(['defrag 3a', 'defrag 1a']);
      expect(looks).toBeGreaterThan(29);
    }
  });

  test('continues if another process has just transferred leadership, and ends when that process has disarmed NOSPACE', async () => {
    const played = cured();
    played.onMove = async (to) => {
      played.lead(to);
      throw new WardenError('etcd-failed', 'etcdserver: not leader');
    };
    expect((await runRound(played.round())).outcome).toBe('done');
    const other = cured();
    other.onDefrag = async (_, well) => {
      well();
      other.state = { ...other.state, alarms: [] };
    };
    const request = { kind: 'defrag', members: 'all', worthwhile: false, degraded: false, yes: true, since: other.state.nowMs } as const;
    expect((await runRound(other.round({ request }))).outcome).toBe('done');
    expect(defragsOf(other)).toHaveLength(1);
  });

  test('waits for transient obstacles, such as an election, even before the first step', async () => {
    const played = cured();
    played.lead('');
    let looks = 0;
    played.onLook = () => {
      if (++looks === 4) played.lead('1a');
    };
    expect(await runRound(played.round())).toMatchObject({ outcome: 'done' });
  });

  test('waits for a snapshot reader, and then compacts', async () => {
    const played = cured();
    const gauges = played.state.members[1]!.gauges!;
    played.change('2a', { gauges: { ...gauges, snapshotStreams: 1 } });
    let looks = 0;
    played.onLook = () => {
      if (++looks < 6) expect(played.calls).toEqual([]);
      else if (looks === 6) played.change('2a', { gauges });
    };
    const result = await runRound(played.round());
    expect(result.actions.map(({ action }) => action).slice(0, 2)).toEqual(['await-snapshot', 'compact']);
    expect(result.outcome).toBe('done');
  });

  test('continues without a member whose snapshot reader never finishes', async () => {
    const played = cured();
    const gauges = played.state.members[1]!.gauges!;
    played.change('2a', { gauges: { ...gauges, snapshotStreams: 1 } });
    // A few milliseconds of the two minutes are left.
    const since = played.state.nowMs - 2 * 60_000 + 20;
    played.onLook = () => {
      played.state = { ...played.state, nowMs: played.state.nowMs + 5 };
    };
    const result = await runRound(played.round({ request: { ...ROUTINE, since }, pace: { patienceMs: 20 } }));
    expect(defragsOf(played)).toEqual(['defrag 3a', 'defrag 1a']);
    expect(result).toMatchObject({ outcome: 'refused' });
    expect(result.plan.refusals.some(({ rule, member }) => rule === 'foreign-snapshot' && member === 'm2')).toBe(true);
  });

  test('fails if NOSPACE is raised again immediately, and waits an hour before the next disarm', async () => {
    const played = cured();
    played.onDisarm = async () => {};
    const result = await runRound(played.round());
    expect(result.failure?.message).toContain('raised NOSPACE again for m1');
    expect(played.notes.slice(-2).map(({ kind }) => kind)).toEqual(['disarmed', 'failed']);
    expect(played.calls.filter((call) => call.startsWith('disarm'))).toHaveLength(1);
  });

  test.each([
    ['no-space', 'surprise'],
    ['permission-denied', 'permission-denied'],
  ] as const)('a put that is rejected with %s fails the round with %s', async (refusal, code) => {
    const played = cured();
    played.onPut = async () => Promise.reject(new WardenError(refusal, 'refused'));
    expect((await runRound(played.round())).failure?.code).toBe(code);
  });

  test('disarms the alarm of a removed member by its ID, without a test write', async () => {
    const played = cured({ alarms: [{ type: 'NOSPACE', memberId: 'dead' }] });
    played.state = { ...played.state, members: played.state.members.map((member) => ({ ...member, dbSize: 100_000 })) };
    const result = await runRound(played.round({ request: { ...DISARM, since: played.state.nowMs } }));
    expect(result.outcome).toBe('done');
    expect(played.calls).toEqual(['disarm dead']);
    expect(played.notes).toEqual([]);
  });
});
