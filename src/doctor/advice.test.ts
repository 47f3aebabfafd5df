import { describe, expect, test } from 'vitest';
import { memberView, clusterViewOf } from '../../test/support/etcd/membership.ts';
import { fullCluster, POLICY, TIDY } from '../../test/support/maintenance/planner.ts';
import { WardenError } from '../errors.ts';
import { lineOf } from '../step.ts';
import { command } from '../util/quote.ts';
import { remedyWithNote } from '../telemetry/findings/remedy.ts';
import { advise } from './advice.ts';
import { problemsOf } from './problems.ts';
import { nextSteps } from './urgency.ts';
import { evaluateMembers } from './members/evaluate.ts';
import { outageFinding } from './assessment/outage.ts';
import type { Finding } from './types.ts';
import type { AdviceFacts } from './advice/types.ts';

const FLAGS = '--endpoints http://10.0.0.1:2379';
const warden = (...args: readonly string[]): string => `${command('etcd-warden', ...args)} ${FLAGS}`;
const FACTS: AdviceFacts = {
  view: clusterViewOf([memberView(1n), memberView(2n), memberView(3n)]),
  host: undefined,
  endpoints: ['http://10.0.0.1:2379'],
  hasStore: true,
  warden,
  etcdctl: (_, ...words) => command('etcdctl', ...words),
  complete: (line) => line,
};
const SYSTEMD = { platform: 'systemd', reason: '', unit: 'etcd', dataDir: '/var/lib/etcd' } as const;

/** Formats each step as one string. `!` marks a step that needs an operator's decision. */
function stepLines(facts: Partial<AdviceFacts>, more: readonly Finding[] = []): string[] {
  const allFacts = { ...FACTS, ...facts };
  const findings = [...(allFacts.view === undefined ? [] : evaluateMembers(allFacts.view)), ...more];
  return nextSteps(advise(findings, allFacts)).map(
    ({ title, where, commands, decision }) =>
      `${decision === true ? '! ' : ''}${title}${where === undefined ? '' : ` @ ${where}`}${commands.map((line) => `\n  ${lineOf(line)}`).join('')}`,
  );
}

const down = (id: bigint) => ({
  ...memberView(id, { is: 'down' }),
  error: { code: 'unreachable', message: 'down', connection: 'refused' } as const,
});

test('a healthy cluster needs nothing', () => {
  expect(stepLines({})).toEqual([]);
});

describe('without quorum, only the steps that restore it are shown', () => {
  const view = clusterViewOf([memberView(1n, { is: 'deaf' }), down(2n), down(3n)]);
  const others: Finding[] = [
    { code: 'no-compaction', measured: 'nothing compacts the history' },
    { code: 'too-old', measured: 'the newest backup is old' },
    { code: 'no-space', measured: 'NOSPACE is active' },
  ];

  test('the stopped members are started, and the cluster is recovered only if they are lost', () => {
    expect(stepLines({ view, host: SYSTEMD }, others)).toEqual([
      'start member m2 @ m2 (10.0.0.2)\n  systemctl start --no-block etcd',
      'start member m3 @ m3 (10.0.0.3)\n  systemctl start --no-block etcd',
      `! only if the members cannot be started: recover the cluster @ m1 (10.0.0.1)\n  etcd-warden recover ${FLAGS}`,
    ]);
    expect(advise([...evaluateMembers(view), ...others], { ...FACTS, view }).map(({ code }) => code)).not.toContain('no-compaction');
  });

  test('a voter that was added to a single member is started before any restore', () => {
    const [first] = stepLines({ view: clusterViewOf([memberView(1n, { is: 'deaf' }), memberView(2n, { is: 'unstarted' })]) });
    expect(first).toContain('start etcd with the peer URL http://10.0.0.2:2380, --initial-cluster-state=existing');
  });

  test('the restore plan for etcd in pods reads their StatefulSet', () => {
    const host = { platform: 'statefulset', reason: '', unit: 'prod/etcd' } as const;
    expect(stepLines({ view, host }).at(-1)).toContain(
      `\n  kubectl -n prod get statefulset etcd -o yaml | etcd-warden recover --plan --manifest - ${FLAGS}`,
    );
    // The image is unknown here.
    expect(nextSteps(advise(evaluateMembers(view), { ...FACTS, view, host })).at(-1)?.notes).toEqual([expect.stringContaining('--image')]);
  });

  test.each(['rke2', 'k3s'] as const)('%s keeps its plan', (platform) => {
    const lines = stepLines({ view, host: { platform, reason: '' } });
    expect(lines.join()).not.toMatch(/recover(?! --plan)/);
    expect(lines.at(-1)).toContain('etcd-warden recover --plan');
  });

  test.each(['docker', 'plain'] as const)(
    "on %s, `recover` is named without a store too, because a survivor's disk is enough",
    (platform) => {
      expect(stepLines({ view, host: { platform, reason: '', local: [] }, hasStore: false }).at(-1)).toMatch(
        /etcd-warden recover(?! --plan)/,
      );
    },
  );

  test('the newest available data is named, and so are the members that must stay off', () => {
    const newest = { sources: [], best: undefined, open: [], why: 'the data of m1, which still runs, is 3h newer than the backup B' };
    const [step] = nextSteps(advise(evaluateMembers(view), { ...FACTS, view, newest })).slice(-1);
    expect(step?.notes).toEqual([`the newest available data: ${newest.why}`, expect.stringMatching(/--lost m2,m3$/)]);
  });

  test('a backup is not called the only source if no member could be compared', () => {
    const best = { kind: 'backup', name: 'B', place: 'disk', clusterId: 'a', revision: '4', time: undefined, doubts: [] } as const;
    const newest = { sources: [best], best, open: [], why: 'the backup B is the only source' };
    const [step] = nextSteps(advise(evaluateMembers(view), { ...FACTS, view, newest })).slice(-1);
    expect(step?.notes?.[0]).toBe(
      'the newest data that was found: the backup B. No member could be compared, and their disks may have newer data',
    );
  });

  test('starting etcd is a manual step if the platform is unknown', () => {
    expect(stepLines({ view })[0]).toBe('! start member m2 @ m2 (10.0.0.2)');
  });

  test('without the member list, etcd is started at the unreachable endpoints', () => {
    const error = { code: 'unreachable', message: 'no connection' } as const;
    const silent = ['http://10.0.0.2:2379', 'http://10.0.0.3:2379'].map((endpoint) => ({ endpoint, error }));
    const [first, second] = stepLines({ view: clusterViewOf([memberView(1n, { is: 'deaf' })], { listed: undefined, silent }) });
    expect(first).toBe('! start etcd at http://10.0.0.2:2379, http://10.0.0.3:2379');
    expect(second).toContain('only if the members cannot be started');
  });

  test('if all members respond, the network between them is at fault', () => {
    expect(stepLines({ view: clusterViewOf([1n, 2n, 3n].map((id) => memberView(id, { is: 'deaf' }))) })).toEqual([
      '! repair the network between the members\n  etcdctl endpoint status --write-out=table',
    ]);
  });

  test('if no member responds, the endpoints determine where to start etcd', () => {
    expect(stepLines({ view: undefined, hasStore: false }, [{ code: 'no-quorum', measured: 'no member responds' }])).toEqual([
      '! start etcd @ the host of http://10.0.0.1:2379',
      `! only if the members cannot be started: recover the cluster @ the host of one member\n  etcd-warden recover ${FLAGS}`,
    ]);
  });
});

test('if the backups of the only voter are suspect, it is restored, because it cannot be replaced', () => {
  const suspect: Finding = { code: 'newest-suspect', measured: 'a page is damaged', steps: [{ title: 'keep this backup', commands: [] }] };
  expect(stepLines({ view: clusterViewOf([memberView(1n)]), host: SYSTEMD }, [suspect])).toEqual([
    'keep this backup',
    `! only if the next backup is suspect too: restore m1, the only voter, from the newest intact backup @ m1 (10.0.0.1)\n  etcd-warden recover --from-data-dir /var/lib/etcd --onto latest ${FLAGS}`,
    `! or restore it manually\n  etcd-warden restore --latest --plan ${FLAGS}`,
  ]);
  expect(stepLines({ host: SYSTEMD }, [suspect])).toEqual(['keep this backup']);
});

test('if authentication fails because quorum is lost, the members are started', () => {
  const endpoints = ['10.0.0.1:2379', '10.0.0.2:2379', '10.0.0.3:2379'];
  const error = new WardenError('login-needs-quorum', 'user root cannot authenticate: request timed out');
  const finding = outageFinding({ endpoints }, error);
  expect(finding).toEqual({
    code: 'no-quorum',
    measured: 'etcd cannot authenticate users, because the cluster has no quorum: user root cannot authenticate: request timed out',
    summary: 'etcd cannot authenticate users, because the cluster has no quorum',
    cause: 'user root cannot authenticate: request timed out',
  });
  expect(nextSteps(advise([finding], { ...FACTS, view: undefined, endpoints }))[0]).toMatchObject({
    title: 'start etcd',
    notes: expect.arrayContaining([expect.stringContaining('If etcd already runs')]),
    why: 'etcd cannot authenticate users, because the cluster has no quorum',
  });
});

test('an outage on an unknown platform has the usual start command, unless the cluster may be healthy', () => {
  const notesOf = (finding: Finding): string =>
    JSON.stringify(nextSteps(advise([finding], { ...FACTS, view: undefined, host: undefined, docker: undefined })));
  expect(notesOf({ code: 'no-quorum', measured: '' })).toContain('systemctl start etcd');
  expect(notesOf({ code: 'cluster-unreachable', measured: '', isCutOff: true })).not.toContain('systemctl');
});

test('an endpoint that belongs to no member gets a step too', () => {
  const silent = [{ endpoint: 'http://10.0.0.9:2379', error: { code: 'unreachable', message: 'connect ECONNREFUSED' } as const }];
  expect(stepLines({ view: clusterViewOf([memberView(1n), memberView(2n), memberView(3n)], { silent }) })).toEqual([
    '! correct or remove the endpoint http://10.0.0.9:2379 in the configuration',
  ]);
});

test('after the member with the wrong data was replaced, a backup compares the members again', () => {
  const recorded = { members: ['m2'], reason: 'm2 has different data from m1', wrong: [{ id: 'dead', name: 'm2' }] };
  expect(stepLines({ recorded }, [{ code: 'members-disagree', measured: 'm2 has different data from m1' }])).toEqual([
    `take a backup to confirm that the members have the same data again\n  etcd-warden backup ${FLAGS}`,
  ]);
});

test('a backup that falls short is followed by another one, once the cause is fixed', () => {
  const shortfall: Finding = { code: 'backup-failed', isShortfall: true, measured: 'm2 has no quorum' };
  expect(stepLines({}, [shortfall])).toEqual([`take a backup once the cause is fixed\n  etcd-warden backup ${FLAGS}`]);
});

test('no backup is advised if it would fail because etcd-warden cannot connect to the members', () => {
  const unreachable = new WardenError('login-failed', 'etcd rejects the password', { hint: 'correct `auth`' });
  const findings: Finding[] = [outageFinding(FACTS, unreachable), { code: 'no-backup', measured: 'there is none' }];
  const [step, ...others] = nextSteps(advise(findings, { ...FACTS, view: undefined }));
  expect(others).toEqual([]);
  expect(step).toMatchObject({ title: 'correct `auth`', why: 'etcd rejects the password', commands: [], decision: true });
});

test('a restored cluster is accepted with one command', () => {
  expect(stepLines({}, [{ code: 'generation-unaccepted', measured: 'the stored backups are not of this cluster' }])).toEqual([
    `! if you restored or rebuilt this cluster: accept it\n  etcd-warden accept-cluster ${FLAGS}`,
    '! otherwise: correct the endpoints or the store',
  ]);
});

describe('while the newest backup is emptied', () => {
  const emptied = { cluster: 'prod', emptiedId: 'EMPTY', lastGoodId: 'GOOD', mayBeExpiredLeases: false };
  const unaccepted: Finding = { code: 'generation-unaccepted', measured: 'gone', emptied };
  const commandsOf = (findings: Finding[]): string =>
    nextSteps(advise(findings, FACTS))
      .flatMap(({ commands }) => commands)
      .join('\n');

  test('the way back precedes every backup and acceptance, even if the backups are too old', () => {
    expect(commandsOf([{ code: 'too-old', measured: 'old' }, unaccepted])).toMatch(
      /^etcd-warden (recover|restore) GOOD .*\netcd-warden backup --accept-cluster .*\netcd-warden accept-cluster /,
    );
  });

  test('there is one way back, which includes the change log', () => {
    const newerData = { backupId: 'GOOD', revision: '9', args: ['GOOD', '--revision', '9'] };
    const leftBehind: Finding = { code: 'writes-left-behind', subject: 'EMPTY', measured: 'lacks', emptied };
    const commands = commandsOf([{ ...leftBehind, subject: 'GOOD', newerData }, leftBehind, unaccepted]);
    expect(commands.match(/(GOOD|EMPTY)( --revision 9)?/g)).toEqual(['GOOD --revision 9']);
  });

  test('a comparison comes first if only leases may have expired', () => {
    expect(commandsOf([{ ...unaccepted, emptied: { ...emptied, mayBeExpiredLeases: true } }])).toMatch(/^etcd-warden diff GOOD EMPTY/);
  });
});

describe('a member that is down', () => {
  const view = clusterViewOf([memberView(1n), memberView(2n), down(3n)]);

  test('is started first, and replaced only if it is lost', () => {
    expect(stepLines({ view, host: SYSTEMD })).toEqual([
      'start member m3 @ m3 (10.0.0.3)\n  systemctl start --no-block etcd',
      `! only if the data or the host of m3 is lost: replace m3: its data is moved aside, and it resyncs from the other members @ m3 (10.0.0.3)\n  etcd-warden member replace m3 --yes --data-dir /var/lib/etcd --unit etcd.service ${FLAGS}`,
    ]);
  });

  test('is replaced manually only if it is lost, and both steps state that condition', () => {
    expect(stepLines({ view })).toEqual([
      '! start member m3 @ m3 (10.0.0.3)',
      '! only if the data or the host of m3 is lost: stop member m3 and rename its data directory; do not delete anything @ m3 (10.0.0.3)',
      `! then replace m3: its data is moved aside, and it resyncs from the other members\n  etcd-warden member replace m3 --yes --data-moved ${FLAGS}`,
    ]);
  });

  test('is restarted if it may be hung, because a start would have no effect', () => {
    // A paused process still holds its port, but completes no connection.
    for (const code of ['timeout', 'unreachable'] as const) {
      const hung = { ...down(3n), error: { code, message: 'hangs' } };
      expect(stepLines({ view: clusterViewOf([memberView(1n), memberView(2n), hung]), host: SYSTEMD })[0]).toMatch(
        /^restart member m3 .*no defragmentation is blocking it.*\n {2}systemctl restart --no-block etcd$/,
      );
    }
  });

  test('is not replaced while another member is joining', () => {
    const joining = clusterViewOf([...view.members, memberView(4n, { learner: true })]);
    const steps = stepLines({ view: joining });
    expect(steps.filter((step) => step.includes('member replace'))).toEqual([]);
    // The data of m3 may be damaged, so nothing may block its replacement.
    expect(steps[1]).toMatch(/^promote m4 to voter\n {2}etcd-warden member promote m4 /);
  });
});

test('a member of a different cluster is replaced before anything else', () => {
  const stray = { endpoint: 'http://10.0.0.3:2379', clusterId: 0xbadn, memberId: 9n, version: '3.6.1', advertisedBy: 'm3', removed: false };
  const view = clusterViewOf([memberView(1n), memberView(2n), { ...down(3n), askedAt: undefined }], { strays: [stray] });
  const steps = stepLines({ view }, [{ code: 'too-old', measured: 'old' }]);
  expect(steps).toEqual([
    '! stop member m3 and rename its data directory; do not delete anything @ m3 (10.0.0.3)',
    `replace m3: its data is moved aside, and it resyncs from the other members\n  etcd-warden member replace m3 --yes --data-moved ${FLAGS}`,
    `take a backup\n  etcd-warden backup ${FLAGS}`,
  ]);
});

test('a learner is promoted first, because no member is replaced while another is joining', () => {
  const stray = { endpoint: 'http://10.0.0.3:2379', clusterId: 0xbadn, memberId: 9n, version: '3.6.1', advertisedBy: 'm3', removed: false };
  const members = [memberView(1n), memberView(2n), { ...down(3n), askedAt: undefined }, memberView(4n, { learner: true })];
  expect(stepLines({ view: clusterViewOf(members, { strays: [stray] }) }).map((step) => step.split('\n')[0])).toEqual([
    'promote m4 to voter',
    '! remove m4, if it should not become a voter',
    '! replace m3 as soon as no other member is joining: m4 is a learner that has not been promoted yet @ m3 (10.0.0.3)',
  ]);
});

test('promoting a learner does not fail on a data difference that is already known', () => {
  const recorded = { members: ['m1', 'm2'], reason: 'm2 has different data from m1', wrong: [{ id: '2', name: 'm2' }] };
  const view = clusterViewOf([memberView(1n), memberView(2n), memberView(3n), memberView(4n, { learner: true })]);
  expect(stepLines({ view, recorded }, [{ code: 'members-disagree', measured: 'x' }])[0]).toContain('member promote m4 --no-wait');
});

describe('members with different data', () => {
  const alarms = [{ type: 'CORRUPT', memberId: 2n }] as const;
  const view = clusterViewOf([memberView(1n), memberView(2n), memberView(3n)], { alarms });

  test('the member with the wrong data is replaced, if it is known', () => {
    const recorded = { members: ['m1', 'm2'], reason: 'm2 has different data from m1', wrong: [{ id: '2', name: 'm2' }] };
    expect(stepLines({ view, recorded }).at(-1)).toContain('etcd-warden member replace m2 --yes --data-moved');
    expect(stepLines({ view })).toEqual([`find the member with the wrong data\n  etcd-warden doctor ${FLAGS}`]);
  });

  test('the first screen names the alarm only in its title', () => {
    const [problem] = problemsOf(advise(evaluateMembers(view), { ...FACTS, view }));
    expect(problem).toMatchObject({
      headline: 'the CORRUPT alarm is active',
      causes: ['etcd has found different data on its members, and names m2'],
      steps: [{ isRoutine: true }],
    });
  });

  test('no other member is replaced first, because it could copy the wrong data', () => {
    const recorded = { members: ['m1', 'm2'], reason: 'm1 has different data from m2', wrong: [{ id: '1', name: 'm1' }] };
    const degraded = clusterViewOf([memberView(1n), memberView(2n), down(3n)]);
    const steps = stepLines({ view: degraded, recorded }, [{ code: 'members-disagree', measured: 'x' }]);
    expect(steps.filter((step) => step.includes('member replace'))).toEqual([]);
  });

  test('an only member has nothing to be compared with, so the operator chooses between a backup and its data', () => {
    expect(stepLines({ view: clusterViewOf([memberView(2n)], { alarms }) }).join('\n')).toMatch(/recover --latest.*or disarm CORRUPT/s);
  });

  test('the alarm of a removed member remains, and only an operator can decide whether the data is correct', () => {
    expect(stepLines({ view: clusterViewOf([memberView(1n), memberView(3n)], { alarms }) })[0]).toMatch(
      /^! disarm CORRUPT, if all hashes agree.*alarm disarm$/s,
    );
  });
});

describe('NOSPACE', () => {
  const full: Finding = { code: 'no-space', measured: 'NOSPACE is active' };
  const stateOf = (...args: Parameters<typeof fullCluster>) => ({ maintenance: { state: fullCluster(...args), policy: POLICY } });

  test('the printed command is one that the planner accepts', () => {
    expect(stepLines(stateOf(3), [full])).toEqual([expect.stringContaining(`\n  etcd-warden defrag --all --yes --no-coordinate ${FLAGS}`)]);
    const without = stateOf(3, { each: (number) => (number === 3 ? { reachable: false, readMs: undefined } : {}) });
    expect(stepLines(without, [full])).toEqual([
      expect.stringContaining(`\n  etcd-warden defrag --all --yes --degraded --no-coordinate ${FLAGS}`),
    ]);
  });

  test('the only step is to disarm the alarm if the space is already free', () => {
    expect(stepLines(stateOf(1, { each: () => TIDY }), [full])).toEqual([
      `disarm NOSPACE\n  etcd-warden disarm --yes --no-coordinate ${FLAGS}`,
    ]);
  });

  test('a learner that is over the quota must be promoted or removed, because etcd does not defragment learners', () => {
    const members = [1n, 2n, 3n].map((id) => memberView(id));
    const view = clusterViewOf([...members, memberView(4n, { learner: true })], { alarms: [{ type: 'NOSPACE', memberId: 4n }] });
    const { maintenance } = stateOf(4, { each: (number) => (number === 4 ? { voter: false } : { dbSize: 900 * 1024 ** 2 }) });
    expect(stepLines({ view, maintenance }, [full])).toEqual([
      `promote m4 to voter\n  etcd-warden member promote m4 --no-coordinate ${FLAGS}`,
      `! remove m4, if it should not become a voter\n  etcd-warden member remove m4 --yes --no-coordinate ${FLAGS}`,
    ]);
  });

  test('only an operator can delete live keys', () => {
    const live = { keys: 5, bytes: 1700 * 1024 ** 2, whole: true };
    expect(stepLines(stateOf(3, { live }), [full])).toEqual(['! delete unneeded keys, or raise the quota']);
  });
});

test('an urgent finding without steps becomes a step', () => {
  expect(stepLines({}, [{ code: 'store-missing', subject: 's', measured: 'the directory is empty' }])).toEqual(['! mount the disk']);
  expect(stepLines({}, [{ code: 'shared-device', measured: 'the same disk' }])).toEqual([]);
});

test('other findings provide their own steps, which wait until nothing is urgent', () => {
  const renewal: Finding = {
    code: 'certificate-expires-soon',
    measured: 'in 20 days',
    steps: [{ title: 'renew it', commands: ['renew'] }],
  };
  expect(stepLines({}, [renewal])).toEqual(['renew it\n  renew']);
  const backup = [`take a backup\n  etcd-warden backup ${FLAGS}`];
  expect(stepLines({}, [renewal, { code: 'too-old', measured: 'old' }])).toEqual(backup);
  // Re-verifying the damaged backup would only fail again.
  const steps = [{ title: 'locate the first damaged part', commands: ['etcd-warden verify x'] }];
  expect(stepLines({}, [{ code: 'verification-failed', measured: 'x is damaged', steps }])).toEqual(backup);
});

test('a remedy becomes a title and a note at the declared point, whatever its punctuation', () => {
  const step = (remedy: Partial<Finding>) => nextSteps([{ code: 'certificate-expired', measured: 'expired', ...remedy }])[0];
  expect(step(remedyWithNote('Rotate the CA.', 'etcd needs a restart.'))).toMatchObject({
    title: 'rotate the CA',
    notes: ['etcd needs a restart.'],
  });
  expect(step({ remedy: 'CA rotation is due, see e.g. Vault.' })).toMatchObject({ title: 'CA rotation is due, see e.g. Vault', notes: [] });
});

test('the reason to start all members is the summary of the finding, whatever its punctuation', () => {
  const finding: Finding = { code: 'no-quorum', measured: 'down: all members (ECONNREFUSED)', summary: 'down: all members' };
  expect(nextSteps(advise([finding], { ...FACTS, view: undefined }))[0]?.why).toBe('down: all members');
});
