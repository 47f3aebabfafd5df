import { describe, expect, test } from 'vitest';
import {
  ABSENT,
  BEFORE,
  built,
  CONFIRMED,
  EMPTY,
  FINISHED,
  OLD_PATH,
  pod,
  RESTORED,
  running,
  STARTED,
  STOPPED,
  three,
  UNKNOWN,
  withData,
  withRebuild,
} from '../../../../test/support/recovery-model/pods/samples.ts';
import { lossLines, unreadable } from '../../../restore/loss/account/account.ts';
import type { OtherHistory } from '../../../restore/loss/account/types.ts';
import { decide } from '../decide.ts';
import { contentOf, reopened } from './progress.ts';
import { NO_LOSS } from './loss.ts';
import { findRivalAtStart } from './recover.ts';
import type { PastPodRun, PodFacts, RebuildVerdict, SetCommand, SetFacts, SetResume, SetUndo, Surroundings, Verdict } from './types.ts';

const AROUND: Surroundings = { clusters: CONFIRMED.rebuild.clusters, reads: [], running: [], successions: [], claims: [], stored: [] };
const SAME = { kind: 'same' } as const;
const REBUILD: RebuildVerdict = {
  action: 'rebuild',
  clusters: AROUND.clusters,
  quorum: 'no',
  histories: CONFIRMED.histories,
  comparisons: { 'etcd-1': SAME, 'etcd-2': SAME },
};
const HEALTHY: Verdict = { action: 'none', broken: [] };
const SKIP: Verdict = { action: 'skip', reason: 'it is damaged' };
/** The journal has no bearing on the command. */
const AFRESH = { action: 'gather', fact: 'verdict' };
const HALFWAY = [built(0), withData(1), withData(2)];
const BY_HAND = three((ordinal) => built(ordinal, { clusterId: 'cc' }));
const FROM_BACKUP = { named: '--latest', source: { kind: 'backup' } } as const;

interface Given extends Partial<SetCommand>, Pick<SetFacts, 'surroundings' | 'written'> {
  readonly replicas?: number;
  /** By ordinal. */
  readonly verdicts?: readonly Verdict[];
}

function recover(journal: PastPodRun | undefined, pods: readonly PodFacts[], given: Given = {}) {
  const { mode = 'recover', named = '', lost = [], wanted, replicas = 0, verdicts = [], ...gathered } = given;
  const set = { name: 'etcd', replicas, deletesPvcs: false, hasGitOps: false };
  const byMember = new Map(verdicts.map((verdict, ordinal) => [`etcd-${ordinal}`, verdict]));
  return decide({ command: { mode, named, lost, wanted }, set, journal, pods, verdicts: byMember, surroundings: AROUND, ...gathered });
}

function undo(journal: PastPodRun, pods: readonly PodFacts[], given: Given = {}) {
  return recover(journal, pods, { mode: 'undo', written: { kind: 'unknown' }, ...given });
}

function lostIn(decision: ReturnType<typeof recover>): string {
  if (!('loss' in decision)) throw new Error(`the decision is ${decision.action}`);
  return lossLines(decision.loss).join('\n');
}

function claimedBy(successor: string): Surroundings {
  return {
    ...AROUND,
    claims: [{ schema: 1, successor, predecessors: ['aa'], serial: 1, time: 'then', clientUrl: 'http://far:2379', isLive: false }],
  };
}

describe('the content of a volume', () => {
  const knowing = (before: object): PastPodRun => ({ ...STOPPED, before: { 'etcd-0': { ...BEFORE, ...before } } });
  test.each([
    ['old', 'as it was found', withData(0), STOPPED],
    ['old', 'beside data that was moved earlier', { ...withData(0), moved: [OLD_PATH] }, knowing({ movedBefore: [OLD_PATH] })],
    ['old', 'of another cluster, as it was found', withData(0, { clusterId: 'cc' }), knowing({ clusterId: 'cc' })],
    ['old', 'before the run has looked', withData(0, { clusterId: 'cc' }), CONFIRMED],
    ['advanced', 'with a longer log', withData(0, { index: '901' }), STOPPED],
    ['foreign', 'with a shorter log', withData(0, { index: '9' }), STOPPED],
    ['foreign', 'of another cluster', withData(0, { clusterId: 'cc' }), STOPPED],
    ['foreign', 'with the old IDs, while the old data is aside', built(0, { clusterId: 'aa', index: '900' }), STOPPED],
    ['foreign', 'on a volume that was empty', withData(0), knowing({ isEmpty: true, index: undefined })],
    ['foreign', 'on a new PVC', withData(1), knowing({})],
    ['none', 'without a write', withData(0, { clusterId: 'cc', revision: '1' }), STOPPED],
  ])('is %s for data %s', (content, _, found, run) => expect(contentOf(found, run)).toBe(content));

  test.each([
    ['old', 'the same records', '900', '800', ['800.0:aaaa']],
    ['old', 'its raft log applied', '900', '802', ['802.0:cccc', '800.0:aaaa']],
    ['old', 'records that cannot be read', '900', '700', []],
    ['advanced', 'later records', '950', '850', ['850.0:cccc', '800.0:aaaa']],
    ['foreign', 'another record at the same raft index', '900', '800', ['800.0:bbbb']],
    ['foreign', 'another record and a longer log', '950', '850', ['850.0:cccc', '800.0:bbbb']],
    ['foreign', 'more revisions than its raft log had', '900', '803', ['803.0:cccc', '800.0:aaaa']],
    ['foreign', 'fewer revisions', '900', '799', ['799.0:cccc']],
  ])('is %s for the old IDs with %s', (content, _, index, revision, fingerprints) => {
    const run = knowing({ history: { revision: '800', unapplied: 2, fingerprints: ['800.0:aaaa'] } });
    const found = withData(0, { index, revision });
    Object.assign(found.volume, { fingerprints });
    expect(contentOf(found, run)).toBe(content);
  });
});

describe('a run whose pods have elected no leader yet', () => {
  const UNUSED = { term: '1', unfit: true } as const;

  test('is continued, so that --undo still leads to the old data', () => {
    const pods = three((ordinal) => built(ordinal, UNUSED));
    expect(recover(STARTED, pods, { replicas: 3 })).toMatchObject({ action: 'resume', again: [] });
    expect(recover(STARTED, pods)).toMatchObject({ action: 'resume', again: ['start-etcd'] });
  });

  test('is given up if most volumes have lost its data', () => {
    const withoutLog = built(1, { ...UNUSED, clusterId: undefined });
    expect(recover(STARTED, [built(0, UNUSED), withoutLog, pod(2, EMPTY)])).toMatchObject(AFRESH);
  });
});

describe('volumes of the new cluster that --force-new-cluster has parted', () => {
  function listing(ordinal: number, memberIds: readonly string[]): PodFacts {
    const found = built(ordinal, { memberId: `a${ordinal}`, revision: '805' });
    return found.volume.kind === 'data' ? { ...found, volume: { ...found.volume, memberIds } } : found;
  }
  const ALL = ['a0', 'a1', 'a2'];
  const parted = [listing(0, ['a0', 'f2']), listing(1, ALL), pod(2, EMPTY)];

  test('are no majority that a resume could wait for', () => {
    expect(recover(STARTED, parted)).toMatchObject(AFRESH);
    expect(recover(STARTED, parted.with(2, listing(2, ALL)))).toMatchObject({ action: 'resume' });
  });

  test('end a build that was interrupted before its start', () => {
    expect(recover(RESTORED, parted)).toMatchObject(AFRESH);
    expect(recover(RESTORED, parted.with(0, listing(0, ALL)))).toMatchObject({ action: 'resume' });
  });

  test('are each named by an undo', () => {
    for (const claim of ['data-etcd-0', 'data-etcd-1']) expect(lostIn(undo(FINISHED, parted))).toContain(claim);
  });

  test('do not include one whose database has no list of its own yet', () => {
    for (const ids of [[], ['e0', 'e1']]) expect(recover(STARTED, parted.with(0, listing(0, ids)))).toMatchObject({ action: 'resume' });
  });
});

describe('a new run', () => {
  test('asks the next volume after one that is damaged, whose history then does not compete', () => {
    const pods = [withData(0, { index: '990', revision: '890' }), withData(1)];
    const decision = recover(undefined, pods, { verdicts: [SKIP, REBUILD] });
    expect(decision).toMatchObject({ action: 'rebuild', member: 'etcd-1', skipped: ['etcd-0'] });
    expect(lostIn(decision)).toContain('data-etcd-0');
    expect(recover(undefined, pods, { verdicts: [SKIP, SKIP] })).toMatchObject({ rule: 'newer-elsewhere' });
  });

  test('leaves the choice between two histories to the operator', () => {
    const pods = [withData(0), withData(1, { clusterId: 'cc' })];
    expect(recover(undefined, pods, { verdicts: [REBUILD, REBUILD] })).toMatchObject({ rule: 'other-history' });
  });

  test.each([pod(0, EMPTY), withData(0, { index: '10', revision: '5' })])(
    'takes no comparison of volumes as evidence about a backup (%#)',
    (builder) => {
      const histories = { ...REBUILD.histories, kept: { kind: 'backup', name: 'b1', revision: '800' } } as const;
      const decision = recover(undefined, [builder, withData(1)], { named: 'b1', wanted: 'etcd-0', verdicts: [{ ...REBUILD, histories }] });
      expect(lostIn(decision)).toContain('unknown whether data-etcd-1');
    },
  );

  test('asks only the volume that the operator names', () => {
    expect(recover(undefined, three(withData), { wanted: ' pvc/DATA-etcd-2' })).toMatchObject({ member: 'etcd-2' });
    expect(recover(undefined, three(withData), { wanted: 'etcd-7' })).toMatchObject({ code: 'usage' });
  });

  test('asks broken members first, and none that works without a readable volume', () => {
    const pods = [withData(0), withData(1), pod(2, UNKNOWN)];
    expect(recover(undefined, pods, { verdicts: [{ action: 'none', broken: ['etcd-2'] }] })).toMatchObject({ member: 'etcd-2' });
    expect(recover(undefined, pods, { verdicts: [HEALTHY] })).toMatchObject({ ...AFRESH, member: 'etcd-1' });
    expect(recover(undefined, pods, { verdicts: [HEALTHY, HEALTHY] })).toMatchObject({ why: 'healthy' });
  });

  test('on a cluster with a quorum needs the undo of an unfinished run that keeps GitOps paused', () => {
    expect(recover({ ...CONFIRMED, paused: ['Flux'] }, [withData(0)], { verdicts: [HEALTHY] })).toMatchObject({ rule: 'unfinished' });
    for (const run of [CONFIRMED, { ...FINISHED, paused: ['Flux'] }])
      expect(recover(run, [withData(0)], { verdicts: [HEALTHY] })).toMatchObject({ why: 'healthy' });
  });

  test.each([
    [true, undefined, three(withData), 0],
    [false, undefined, three(withData), 3],
    [false, CONFIRMED, three(withData), 0],
    [false, undefined, [withData(0), pod(1, EMPTY)], 0],
  ])('suggests a start only for intact volumes that an operator has stopped (%#)', (startMaySuffice, run, pods, replicas) => {
    expect(recover(run, pods, { replicas, verdicts: [REBUILD] })).toMatchObject({ startMaySuffice });
  });

  test.each([
    ['has the same records', withData(1, { waiting: 5 }), REBUILD, /^no write$/],
    ['has only the same IDs', withData(1), { ...REBUILD, comparisons: {} }, /^unknown whether data-etcd-1 /],
    ['has a longer log', withData(1, { index: '905', waiting: 5 }), REBUILD, /data-etcd-1 .*5 raft log entries/],
    ['has more revisions', withData(1, { revision: '805' }), REBUILD, /revisions 801 to 805 in data-etcd-1/],
    ['is empty', pod(1, EMPTY), REBUILD, /etcd-1 .* its data is gone/],
    ['cannot be mounted', pod(1, UNKNOWN), REBUILD, /data-etcd-1 .* its node n2 is not ready/],
    [
      'is damaged',
      withData(1, { unfit: true, revision: undefined, doubts: ['no meta page'] }),
      { ...REBUILD, comparisons: {} },
      /no meta page/,
    ],
    ['is suspect', withData(1, { unfit: true, revision: '805' }), { ...REBUILD, comparisons: {} }, /^at least .* data-etcd-1/],
  ])('accounts for a volume that %s', (_, other, verdict, lost) => {
    expect(lostIn(recover(undefined, [withData(0), other], { named: '--from-data-dir', wanted: 'etcd-0', verdicts: [verdict] }))).toMatch(
      lost,
    );
  });

  test('adds to the account of a repair only a volume that the helper pod lacks', () => {
    const verdicts = [{ action: 'repair', loss: NO_LOSS } as const];
    expect(lostIn(recover(undefined, [withData(0)], { verdicts }))).toBe('no write');
    expect(lostIn(recover(undefined, [pod(0, UNKNOWN)], { verdicts }))).toContain('data-etcd-0');
  });
});

describe('an unfinished run', () => {
  test('is resumed by the same command, and refuses another', () => {
    expect(recover(RESTORED, HALFWAY)).toMatchObject({
      action: 'resume',
      again: expect.arrayContaining(['stop-etcd', 'copy']),
      loss: { verdict: 'none' },
    });
    expect(recover(RESTORED, three(built))).toMatchObject({ again: expect.not.arrayContaining(['copy']) });
    expect(recover(RESTORED, HALFWAY, { named: '--latest' })).toMatchObject({ rule: 'unfinished' });
    expect(recover({ ...STARTED, state: 'undoing' }, three(built))).toMatchObject({ message: 'an undo has not finished' });
  });

  test('has no bearing before it has touched a volume, or after a restore by hand', () => {
    expect(recover(CONFIRMED, three(withData))).toMatchObject(AFRESH);
    for (const run of [RESTORED, STARTED, { ...STARTED, state: 'undoing' as const }]) expect(recover(run, BY_HAND)).toMatchObject(AFRESH);
  });

  test('has no bearing if its new cluster ID is on a volume to which it cannot have copied yet', () => {
    expect(recover(STOPPED, three(built))).toMatchObject(AFRESH);
  });

  test('does not replace data that has arrived since the stop, unless the source was named and the screen shows it', () => {
    const pods = [built(0), withData(1, { index: '901', revision: '801' })];
    expect(recover(RESTORED, pods)).toMatchObject({ rule: 'quorum-returned' });
    expect(lostIn(recover(withRebuild(RESTORED, FROM_BACKUP), pods, FROM_BACKUP))).toMatch(/after revision 800 in data-etcd-1/);
  });

  test('accounts for pods that were started or lost since', () => {
    expect(lostIn(recover(RESTORED, [built(0), running(withData(1)), pod(2, UNKNOWN)]))).toMatch(
      /data-etcd-1.*clients can still.*\n.*data-etcd-2/,
    );
  });

  test('needs the volume of its builder, unless it has yet to read a backup', () => {
    const pods = [pod(0, ABSENT), withData(1)];
    expect(recover(STOPPED, pods)).toMatchObject({ rule: 'unfinished' });
    expect(recover(STOPPED, three(withData))).toMatchObject({ action: 'resume' });
    expect(recover(withRebuild(STOPPED, FROM_BACKUP), pods, FROM_BACKUP)).toMatchObject({ action: 'resume' });
    expect(recover(withRebuild(RESTORED, FROM_BACKUP), pods, FROM_BACKUP)).toMatchObject({ rule: 'unfinished' });
  });

  test('whose pods have started is finished by a plain `recover` too, but not by one with another source', () => {
    const run = withRebuild(STARTED, FROM_BACKUP);
    expect(recover(run, three(built), { replicas: 3 })).toMatchObject({ action: 'resume', touched: [], again: [] });
    expect(recover(run, three(built), FROM_BACKUP)).toMatchObject({ action: 'resume', again: ['start-etcd'] });
    expect(recover(run, three(built), { named: '--at 10:00' })).toMatchObject(AFRESH);
  });

  test('has no bearing on a disaster of its new cluster', () => {
    expect(recover(STARTED, [built(0), built(1, { unfit: true }), pod(2, EMPTY)])).toMatchObject(AFRESH);
    const recorded = { ...STARTED, done: [...STARTED.done, 'record' as const] };
    expect(recover(recorded, three(built))).toMatchObject(AFRESH);
    expect(recover(recorded, three(built).map(running))).toMatchObject({ action: 'resume' });
  });

  test('is refused beside a rival, and supersedes one that is declared lost', () => {
    const surroundings = claimedBy('dd');
    expect(recover(RESTORED, HALFWAY, { surroundings })).toMatchObject({ rule: 'rival', hint: expect.stringContaining('--lost dd') });
    expect(recover(RESTORED, HALFWAY, { surroundings, lost: ['DD'] })).toMatchObject({
      clusters: [{ clusterId: 'aa' }, { clusterId: 'dd' }],
    });
  });

  test('stays a recovery when it is resumed, and repeats the stop', () => {
    expect(reopened(RESTORED, recover(RESTORED, HALFWAY) as SetResume)).toMatchObject({ state: 'running', done: ['restore'] });
  });

  test('still accounts for the writes that an earlier resume has moved aside', () => {
    const journal = withRebuild(RESTORED, FROM_BACKUP);
    const advanced = [built(0), withData(1, { index: '950', revision: '850' }), withData(2)];
    const first = recover(journal, advanced, { named: '--latest' }) as SetResume;
    expect(lostIn(first)).toContain('data-etcd-1');
    for (const pods of [advanced, three(built)])
      expect(lostIn(recover(reopened(journal, first), pods, { named: '--latest' }))).toBe(lostIn(first));
  });

  test('starts its pods beside no claim but its own, and waits only for a rival with a higher ID', () => {
    expect(['bb', 'ab', 'dd'].map((id) => findRivalAtStart(claimedBy(id), RESTORED)?.mayGiveWay)).toEqual([undefined, false, true]);
  });
});

describe('an undo', () => {
  const USED = [built(0), built(1, { index: '9', revision: '805' }), built(2)];
  const cleaned = (ordinal: number): PodFacts => ({ ...built(ordinal), moved: ['data.replaced'] });

  test('is refused after a restore by hand, or only puts the settings back', () => {
    expect(undo(FINISHED, BY_HAND)).toMatchObject({ rule: 'nothing-to-undo' });
    expect(undo({ ...STARTED, paused: ['Flux'] }, BY_HAND)).toMatchObject({ action: 'release', touched: [] });
  });

  test('names the writes of the newest volume, and asks that member for the keys', () => {
    expect(recover(FINISHED, USED, { mode: 'undo' })).toEqual({ action: 'gather', fact: 'written', member: 'etcd-1' });
    const written = { kind: 'counted', omissions: [{ certainty: 'lost', message: 'one key' }] } as const;
    expect(lostIn(undo(FINISHED, USED, { written }))).toMatch(/^one key\nthe writes of revisions 801 to 805 in data-etcd-1[^\n]*$/);
  });

  test('loses nothing if no client has written, or the pods have never started', () => {
    expect(lostIn(undo(FINISHED, USED, { written: { kind: 'counted', omissions: [] } }))).toBe('no write');
    expect(lostIn(recover(RESTORED, [built(0), pod(1, EMPTY)], { mode: 'undo' }))).toBe('no write');
    expect(lostIn(undo(STOPPED, three(withData)))).toBe('no write');
    expect(lostIn(undo(withRebuild(CONFIRMED, FROM_BACKUP), three(withData)))).toBe('no write');
  });

  test('names what only the stores have', () => {
    const backup = (revision: string): OtherHistory => ({
      kind: 'backup',
      name: `at-${revision}`,
      revision,
      evidence: { kind: 'forked', after: '800' },
    });
    const stored = [backup('805'), backup('806'), unreadable('store', 'offsite', 'it is down')];
    const { loss } = undo(FINISHED, USED, { surroundings: { ...AROUND, stored } }) as SetUndo;
    expect(loss.givenUp.map(({ name }) => name)).toEqual(['data-etcd-1', 'at-806', 'offsite']);
  });

  test('names new data that is gone, and a cluster that empty pods have just formed', () => {
    expect(lostIn(undo(FINISHED, [built(0), pod(1, EMPTY)]))).toMatch(/etcd-1 .* its data is gone/);
    expect(lostIn(undo(RESTORED, [built(0), running(withData(1, { revision: '1' }))]))).toContain('whatever clients write to data-etcd-1');
  });

  test('names the source if the old data may lack its writes', () => {
    const histories = { ...FINISHED.histories, kept: { kind: 'backup', name: 'b1', revision: '800' } } as const;
    expect(lostIn(undo({ ...withRebuild(FINISHED, FROM_BACKUP), histories }, three(built)))).toContain('backup b1 ');
    expect(lostIn(undo(FINISHED, [cleaned(0), built(1)]))).toContain('the source on data-etcd-0');
  });

  test.each([{ revision: '800' }, { revision: '1000800', raisedFrom: '800' }])(
    'names a source that got its writes after the confirmation: %o',
    (restoreRecord) => {
      const histories = { ...FINISHED.histories, kept: { ...FINISHED.histories.kept, revision: '1' } };
      const plan = undo({ ...FINISHED, histories, restoreRecord }, [cleaned(0), built(1)]);
      expect(lostIn(plan)).toContain('the source on data-etcd-0 at revision 800');
    },
  );

  test('does not end a cluster that has served if all old data is gone', () => {
    expect(undo(FINISHED, [cleaned(0), pod(1, UNKNOWN)])).toMatchObject({ rule: 'nothing-to-undo' });
    expect(undo(FINISHED, [cleaned(0), built(1), withData(2)])).toMatchObject({ action: 'undo', cleaned: [{ name: 'etcd-0' }] });
    expect(undo(FINISHED, [built(0), pod(1, UNKNOWN)])).toMatchObject({ cleaned: [] });
    for (const run of [RESTORED, { ...FINISHED, state: 'undoing' as const }, { ...FINISHED, oldData: {} }])
      expect(undo(run, [cleaned(0)])).toMatchObject({ action: 'undo' });
  });

  test('starts no pod beside a rival', () => {
    const surroundings = claimedBy('dd');
    expect(undo(FINISHED, USED, { surroundings, replicas: 3 })).toMatchObject({ rule: 'rival' });
    expect(undo({ ...FINISHED, state: 'undoing', done: ['undo-restore'] }, three(withData), { surroundings })).toMatchObject({
      rule: 'rival',
    });
    expect(undo(CONFIRMED, three(withData), { surroundings, replicas: 3 })).toMatchObject({ action: 'undo', touched: [] });
  });

  test('that was killed while it put the data back still accounts for the writes that it has moved aside', () => {
    const first = undo(FINISHED, USED) as SetUndo;
    expect(first.loss.verdict).toBe('lost');
    expect(undo(reopened(FINISHED, first), three(withData))).toMatchObject({ loss: first.loss });
  });

  test('that has put the data back can end whatever has happened since, and shows the same account', () => {
    const first = undo(FINISHED, USED) as SetUndo;
    expect(first.again).not.toContain('undo-withdraw');
    expect(undo({ ...reopened(FINISHED, first), done: ['undo-restore'] }, BY_HAND)).toMatchObject({
      action: 'undo',
      touched: [],
      loss: first.loss,
    });
  });

  test('is repeated only for the stores', () => {
    const undone = { ...FINISHED, state: 'undone' } as const;
    expect(undo(undone, three(withData))).toMatchObject({ why: 'undone' });
    expect(undo({ ...undone, owesStores: true }, three(withData))).toMatchObject({
      touched: [],
      again: expect.arrayContaining(['undo-withdraw']),
    });
  });
});
