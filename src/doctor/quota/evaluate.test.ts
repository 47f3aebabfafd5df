import { describe, expect, test } from 'vitest';
import { clusterOf, fullCluster, MIB, POLICY, TIDY } from '../../../test/support/maintenance/planner.ts';
import type { MemberState } from '../../maintenance/planner/types.ts';
import { ETCD_ALERTS } from '../../../tools/monitoring/alerts-etcd.ts';
import { MAINTENANCE_ALERTS } from '../../../tools/monitoring/alerts-maintenance.ts';
import { isQuotaAssumed, evaluateQuota, LIMITS, quotasAboveDisk } from './evaluate.ts';
import { raisedQuota } from './remedy.ts';
import type { Contents, QuotaFacts } from './types.ts';

const GIB = 1024 * MIB;
const DAY_MS = 86_400_000;

/** Builds three members with these sizes in MiB, and a quota of 2 GiB. */
function facts(dbSize: number, dbSizeInUse: number, changes: Partial<QuotaFacts> = {}, member: Partial<MemberState> = {}): QuotaFacts {
  const state = clusterOf(3, {
    revision: 50_000n,
    each: () => ({ revision: 50_000n, dbSize: dbSize * MIB, dbSizeInUse: dbSizeInUse * MIB, ...member }),
  });
  return {
    state,
    policy: POLICY,
    forecast: undefined,
    contents: undefined,
    compactor: 'etcd',
    maintained: false,
    plan: { refusals: [], complete: true },
    ...changes,
  };
}

function contents(historyBytes: number, nowMs = facts(1, 1).state.nowMs): Contents {
  const prefixes = [{ prefix: '/registry/events/', bytes: 900 * MIB }];
  return { atMs: nowMs - 2 * 3_600_000, liveBytes: 100 * MIB, historyBytes, prefixes };
}

const codes = (given: QuotaFacts): string[] => evaluateQuota(given).map(({ code }) => code);
const first = (given: QuotaFacts) => evaluateQuota(given)[0]!;
const forecastIn = (days: number): QuotaFacts['forecast'] => ({
  member: 'm2',
  bytesPerDay: 100 * MIB,
  reachedMs: facts(1, 1).state.nowMs + days * DAY_MS,
  from: 'samples',
});

describe('a cluster is healthy', () => {
  test.each([
    ['far from its quota', facts(900, 300)],
    ['if its growth leaves time', facts(900, 800, { forecast: forecastIn(20) })],
    ['if maintenance will defragment it', facts(1700, 900, { maintained: true })],
    ['without compaction while it is small', facts(100, 90, { compactor: 'none' })],
    ['if the daemon compacts it', facts(900, 800, { compactor: 'none', maintained: true })],
  ])('%s', (_, given) => {
    expect(codes(given)).toEqual([]);
  });
});

test('the advice to raise a quota names maintenance.quota if that option gives it', () => {
  const remedyWith = (source: 'status' | 'configured') =>
    first(facts(1990, 1980, { contents: contents(0) }, { quota: { bytes: 2 * GIB, source } })).remedy;
  expect(remedyWith('configured')).toMatch(/raise the quota from 2\.00 GiB to 4\.00 GiB; change maintenance\.quota too$/);
  expect(remedyWith('status')).toMatch(/raise the quota from 2\.00 GiB to 4\.00 GiB$/);
});

describe('a quotaShare of 50 %', () => {
  const policy = { ...POLICY, quotaShare: 0.5 };

  test('does not make the remedy delete keys that take 54 %', () => {
    const given = facts(1990, 1100, { policy, contents: contents(0) });
    expect(first(given).remedy).toBe('free up to 890 MiB with the commands below');
  });

  test('asks for no second defragmentation that would end above it', () => {
    const given = facts(1300, 1100, { policy });
    expect(codes(given)).toEqual(['defragmentation-due']);
    const defrag = { atMs: 0, tookMs: 1, beforeBytes: 2 * GIB, afterBytes: 1100 * MIB, inUseBytes: 1100 * MIB };
    const past = { ...given.state.past, defrags: { '1a': defrag, '2a': defrag, '3a': defrag } };
    expect(codes({ ...given, state: { ...given.state, past } })).toEqual([]);
  });
});

describe('the quota', () => {
  test('is critical above 95%, and the remedy states how much space is freed', () => {
    expect(first(facts(1990, 700, { contents: contents(500 * MIB) }))).toMatchObject({
      code: 'quota-near',
      measured: 'm1 uses 97 % of its quota of 2.00 GiB',
      evidence: [
        'a defragmentation of m1 frees 1.26 GiB',
        'the backup from 2h ago has 500 MiB of history',
        'largest prefixes in the backup from 2h ago: /registry/events/ 900 MiB',
      ],
      before: [
        { title: 'compact the history: it frees up to 500 MiB inside the file', args: ['compact', '--keep', '10000', '--yes'] },
        { title: 'defragment: the file of m1 shrinks by up to 1.75 GiB', args: ['defrag', '--all', '--yes'] },
      ],
    });
  });

  test('is relieved by defragmenting the member that came back almost full, even if its quota is small', () => {
    const all = facts(10, 4, {}, { quota: { bytes: 24 * MIB, source: 'status' }, revision: 12n });
    const members = all.state.members.map((member) => (member.name === 'm2' ? { ...member, dbSize: 23 * MIB } : member));
    const found = first({ ...all, state: { ...all.state, members, revision: 12n, compactRevision: 11n } });
    expect(found).toMatchObject({
      code: 'quota-near',
      before: [{ title: 'defragment: the file of m2 shrinks by up to 19.0 MiB', args: ['defrag', '--member', 'm2', '--yes'] }],
    });
  });

  test('has a warning three days before it is reached, for the member that reaches it', () => {
    expect(first(facts(1500, 1450, { forecast: forecastIn(2) }))).toMatchObject({
      code: 'quota-soon',
      subject: 'm2',
      measured: 'm2 uses 73 % of its quota of 2.00 GiB, and at a growth of 100 MiB per day, m2 reaches its quota in 2d',
    });
  });

  test('is raised if live data fills it', () => {
    const found = first(facts(1800, 1790, { compactor: 'kubernetes' }));
    expect(found).toMatchObject({ code: 'full-of-data', before: [], change: [{ flag: 'quota-backend-bytes', value: String(4 * GIB) }] });
    expect(found.remedy).toBe('delete unneeded keys, or raise the quota from 2.00 GiB to 4.00 GiB');
  });

  test('is relieved by a compaction if history fills it, although Kubernetes compacts and the quota is small', () => {
    const given = facts(62, 61, { compactor: 'kubernetes' }, { quota: { bytes: 64 * MIB, source: 'status' }, revision: 10_050n });
    const live = { keys: 1, bytes: 31 * MIB, whole: true };
    const found = first({ ...given, state: { ...given.state, kubernetes: true, revision: 10_050n, compactRevision: 0n, live } });
    expect(found.evidence).toContain('a compaction can free up to 30.0 MiB of history');
    expect(found.before!.map(({ args }) => args.join(' '))).toEqual(['compact --keep 1000 --yes', 'defrag --all --yes']);
    expect(found.change).toBeUndefined();
  });

  test('has no evidence about history that was not measured', () => {
    expect(first(facts(1800, 1790, { compactor: 'kubernetes' })).evidence!.join()).not.toContain('history');
  });

  test('is raised only after a compaction if the history may fill it', () => {
    const found = first(facts(1800, 1790));
    expect(found.remedy).toMatch(/^free space with the first commands below; if the database stays full, delete unneeded keys/);
    expect(found.before!.map(({ args }) => args[0])).toEqual(['compact', 'defrag']);
    expect(found.change).toHaveLength(1);
  });

  test('is not raised if the history fills it', () => {
    const history = { contents: contents(1600 * MIB) };
    expect(codes(facts(1800, 1790, history))).toEqual([]);
    const found = first(facts(1800, 1790, { ...history, compactor: 'none' }));
    expect(found.code).toBe('no-compaction');
    expect(found.before!.map(({ args }) => args[0])).toEqual(['compact', 'defrag']);
  });

  test('is not given a compaction that would have no effect', () => {
    const { state } = facts(1990, 1980);
    const found = first(facts(1, 1, { state: { ...state, revision: 26n, compactRevision: 23n } }));
    expect(found).toMatchObject({ code: 'quota-near', before: [], change: [{ flag: 'quota-backend-bytes' }] });
  });

  test('needs a defragmentation where no daemon does it', () => {
    expect(codes(facts(1700, 900))).toEqual(['defragmentation-due']);
  });

  test('is not given a command that would be refused', () => {
    const state = clusterOf(3, {
      revision: 50_000n,
      each: (number) => ({
        revision: 50_000n,
        dbSize: 1990 * MIB,
        dbSizeInUse: 700 * MIB,
        ...(number === 3 ? { reachable: false, readMs: undefined } : {}),
      }),
    });
    expect(first(facts(1, 1, { state, contents: contents(500 * MIB) })).before!.map(({ args }) => args[0])).toEqual(['compact']);
  });

  test('is not evaluated if it is only a guess', () => {
    const guessed = facts(2100, 2050, {}, { quota: { bytes: 2 * GIB, source: 'default' } });
    expect(codes(guessed)).toEqual([]);
    expect(isQuotaAssumed(guessed)).toBe(true);
  });

  test('that the disk cannot hold is reported, unless it is only a guess', () => {
    function above(freeMib: number, source: 'metrics' | 'default' = 'metrics') {
      const { members } = facts(1024, 800, {}, { quota: { bytes: 8 * GIB, source } }).state;
      return quotasAboveDisk(members, new Map([[members[0]!.id, { freeBytes: freeMib * MIB, copies: [] }]]));
    }
    expect(above(1024)).toEqual([
      {
        code: 'quota-above-disk',
        subject: 'm1',
        measured: 'the disk of m1 is full at a database of 2.00 GiB, below its quota of 8.00 GiB',
      },
    ]);
    expect(above(7 * 1024)).toEqual([]);
    expect(above(1024, 'default')).toEqual([]);
  });

  test('above 8 GiB, or none, is worth a warning', () => {
    expect(first(facts(900, 800, {}, { quota: { bytes: 16 * GIB, source: 'status' } }))).toMatchObject({
      code: 'quota-large',
      measured: 'm1 has a quota of 16.0 GiB, m2 has a quota of 16.0 GiB, m3 has a quota of 16.0 GiB',
    });
    expect(codes(facts(900, 800, {}, { quota: { bytes: undefined, source: 'status' } }))).toEqual(['quota-large']);
    expect(codes(facts(900, 800, {}, { quota: { bytes: 8 * GIB, source: 'status' } }))).toEqual([]);
  });
});

describe('NOSPACE', () => {
  test('is cleared by one command if enough space can be freed', () => {
    const state = { ...fullCluster(3), live: { keys: 5, bytes: 200 * MIB, whole: true } };
    expect(first(facts(1, 1, { state }))).toMatchObject({
      code: 'no-space',
      before: [{ args: ['defrag', '--all', '--yes', '--no-coordinate'] }],
    });
  });

  test('only needs to be disarmed if the space is already free', () => {
    expect(first(facts(1, 1, { state: fullCluster(3, { each: () => TIDY }) }))).toMatchObject({
      remedy: 'enough space is free, so only the alarm must be disarmed',
      before: [{ args: ['disarm', '--yes', '--no-coordinate'] }],
    });
  });

  test('gets the same verdict as from the maintenance rules, regardless of an old backup', () => {
    const full = { live: { keys: 28, bytes: 1900 * MIB, whole: true, largest: [{ prefix: '/bad/', keys: 28, bytes: 1800 * MIB }] } };
    const found = first(facts(1, 1, { state: fullCluster(3, full), contents: contents(1500 * MIB) }));
    expect(found).toMatchObject({ before: [], change: [{}], after: [{}] });
    expect(found.evidence).toContain('largest prefixes in the live data: /bad/ 1.76 GiB');
    const down = (number: number): Partial<MemberState> => (number === 3 ? { reachable: false, stopped: true, readMs: undefined } : {});
    const without = first(facts(1, 1, { state: fullCluster(3, { each: down }) }));
    expect(without.before).toMatchObject([{ args: ['defrag', '--all', '--yes', '--degraded', '--no-coordinate'] }]);
    const apart = first(facts(1, 1, { state: fullCluster(3, { disagreement: { members: ['m1'], reason: 'proved' } }) }));
    expect(apart.remedy).toMatch(/^m1 has different data: proved: find and replace the corrupt member/);
  });

  test('with too much live data is cleared after the quota is raised', () => {
    const state = { ...fullCluster(3, { each: () => ({ dbSizeInUse: 2040 * MIB }) }), live: { keys: 5, bytes: 2000 * MIB, whole: true } };
    expect(first(facts(1, 1, { state }))).toMatchObject({
      before: [],
      change: [{ value: String(4 * GIB) }],
      after: [{ args: ['disarm', '--yes', '--no-coordinate'] }],
    });
  });
});

test('missing compaction is reported with the settings that enable it', () => {
  expect(first(facts(900, 800, { compactor: 'none', contents: contents(600 * MIB) }))).toMatchObject({
    code: 'no-compaction',
    measured: 'etcd keeps the last 45100 changes, which take 600 MiB, and nothing compacts them',
    change: [{ flag: 'auto-compaction-mode' }, { flag: 'auto-compaction-retention', value: '1h' }],
  });
});

test.each([
  [2 * GIB, 1.9 * GIB, 4 * GIB],
  [3 * GIB, 2.5 * GIB, 8 * GIB],
  [6 * GIB, 5.9 * GIB, 8 * GIB],
  [8 * GIB, 7.5 * GIB, 12 * GIB],
  [96 * MIB, 90 * MIB, 256 * MIB],
])('a quota of %i bytes with %i bytes of data is raised to %i', (current, data, raised) => {
  expect(raisedQuota(current, data, POLICY)).toBe(raised);
});

test('the limits are those of the alerts', () => {
  const expr = (name: string): string => [...MAINTENANCE_ALERTS.alerts, ...ETCD_ALERTS.alerts].find((alert) => alert.name === name)!.expr;
  expect(expr('EtcdQuotaNear')).toContain(`> ${LIMITS.near}`);
  expect(expr('EtcdQuotaSoonReached')).toContain(`< ${LIMITS.soonMs / 1000}`);
});

test('with backups off, the evidence does not mention a backup', () => {
  const given = facts(2000, 1990);
  expect(first({ ...given, state: { ...given.state, backupsOff: true } }).evidence).toContain('it is unknown which keys use the space');
});

describe('a larger quota', () => {
  function withQuotas(sizeMib: number, ...quotas: readonly (number | undefined)[]): QuotaFacts {
    const usual = facts(sizeMib, sizeMib);
    const members = usual.state.members.map((member, index) => ({ ...member, quota: { ...member.quota, bytes: quotas[index] } }));
    return { ...usual, state: { ...usual.state, members } };
  }

  test('is that of the other members if it is enough, and they are not restarted', () => {
    expect(first(withQuotas(1, 2 * GIB, 2 * GIB, 8192))).toMatchObject({ change: [{ value: String(2 * GIB) }], unchanged: ['m1', 'm2'] });
  });

  test('is above that of every member otherwise, and a member without a quota gets none', () => {
    expect(first(withQuotas(2000, undefined, 2 * GIB, GIB))).toMatchObject({ change: [{ value: String(4 * GIB) }], unchanged: ['m1'] });
  });
});

describe('a bloated learner', () => {
  const withLearner = (learnerMib: number, voterMib: number, maintained: boolean): QuotaFacts => {
    const each = (number: number): Partial<MemberState> => ({
      voter: number !== 4,
      dbSize: (number === 4 ? learnerMib : voterMib) * MIB,
      dbSizeInUse: 100 * MIB,
    });
    return facts(0, 0, { state: clusterOf(4, { each }), maintained });
  };

  test.each([
    [1760, 'defragmentation-due'],
    [2000, 'quota-near'],
  ])('of %i MiB is reported as %s, although a daemon maintains the cluster', (size, code) => {
    expect(evaluateQuota(withLearner(size, 200, true))).toMatchObject([
      { code, subject: 'm4', remedy: expect.stringContaining('etcdutl defrag') },
    ]);
  });

  test('does not hide a voter that needs defragmentation', () => {
    expect(evaluateQuota(withLearner(1900, 1700, false)).map(({ subject }) => subject)).toEqual(['m1', 'm4']);
  });
});

test.each([
  ['goes by the bytes in use if maintenance leaves its free pages to history', 1990, 1400, true, false],
  ['goes by the file if nothing maintains it', 1990, 1400, false, true],
  ['goes by the file from 99 % on', 2040, 1400, true, true],
  ['is reported if history fills it', 1990, 1980, true, true],
])('the quota of a single member %s', (_, dbSize, dbSizeInUse, maintained, isNear) => {
  const given = facts(dbSize, dbSizeInUse, { maintained });
  const live = { keys: 1000, bytes: 100 * MIB, storedBytes: 100 * MIB, whole: true };
  const state = { ...given.state, members: given.state.members.slice(0, 1), live };
  expect(codes({ ...given, state }).includes('quota-near')).toBe(isNear);
});
