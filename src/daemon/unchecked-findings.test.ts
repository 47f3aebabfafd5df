/**
 * Follows every finding through obstacles that may hide it. The oracle does not read the `behavior` of a finding. It
 * assumes that an obstacle hides whole topics, and names each exception with its reason. A new finding therefore counts
 * as hidden until someone explains why it is not.
 */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { clusterConfig, clusterStatus, inventoryResult, recordingLogger, settle } from '../../test/support/daemon-fakes.ts';
import { clusterViewOf, memberView } from '../../test/support/etcd/membership.ts';
import { type AdvisoryStep, failureOf, uncheckedOf } from '../backup/advisory.ts';
import { uncheckedCodesOf } from '../doctor/assessment/unchecked.ts';
import { Notifier } from '../notify/notifier.ts';
import type { Condition } from '../notify/types.ts';
import { FINDING_TOPICS, type FindingCode, FINDINGS } from '../telemetry/findings/findings.ts';
import { createMetrics } from '../telemetry/metrics.ts';
import type { ClusterStatus } from './cluster/controller.ts';
import { FindingMetrics } from './status/finding-metrics.ts';
import { uncheckedIn } from './status/unchecked.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');
const MINUTE = 60_000;
const CODES = Object.keys(FINDINGS) as FindingCode[];

function topics(...names: string[]): string[] {
  return names.flatMap((name) => Object.keys(FINDING_TOPICS[name]!));
}

function except(codes: readonly string[], visible: Readonly<Record<string, readonly string[]>>): string[] {
  const exceptions = Object.values(visible).flat();
  return codes.filter((code) => !exceptions.includes(code));
}

const ABOUT_ETCD = [
  ...topics('Leadership', 'Members', 'After a recovery', 'Size and quota', 'Certificates', 'Upgrades'),
  // These compare the stores with the running cluster.
  'shared-device',
  'writes-left-behind',
  'generation-unaccepted',
  // The election shows these.
  'backups-stopped',
  'retention-differs',
];
const HIDDEN_WITHOUT_QUORUM = except(ABOUT_ETCD, { 'the probe itself shows whether etcd can be queried': ['cluster-unreachable'] });

const HIDDEN_WITHOUT_VOTER = except(ABOUT_ETCD, {
  'the other members show the state of the cluster': [
    'no-quorum',
    'cluster-unreachable',
    'corrupt-alarm',
    'leader-changes',
    'leader-changed',
    'patroni-waiting',
    'writes-left-behind',
    'generation-unaccepted',
    'backups-stopped',
    'retention-differs',
  ],
  'the member list shows it': ['member-unstarted', 'learner-left', 'even-voters'],
  'it is about an etcd outside this cluster, or the records of a recovery': [
    'foreign-member',
    'removed-member',
    ...topics('After a recovery'),
  ],
  'the members that run decide whether etcd accepts writes': except(topics('Size and quota'), {
    'it is about the disk of one member': ['defrag-lacks-space', 'defrag-paused'],
  }),
  'the settings of a stopped member are read too': ['force-new-cluster-set'],
  'only a manual `doctor --upgrade` reports it': [
    'member-returns',
    'member-demoted',
    'not-ready-for-upgrade',
    'upgrade-unfinished',
    'minor-skipped',
    'upgrade-bugs',
    'setting-refused',
    'setting-ignored',
    'v2-api-used',
    'v2-data-left',
    'passwords-at-risk',
  ],
});

const HIDDEN_WITHOUT_STORES = except(topics('Backups'), { 'only an attempt shows whether backups fail': ['backup-failed'] });

const HIDDEN_WITHOUT_ONE_STORE = except(HIDDEN_WITHOUT_STORES, {
  'the other store has a complete backup': ['no-backup', 'backups-unknown', 'too-old', 'future-backup', 'newest-suspect'],
  'the newest backups show it, and each store gets those': [
    'backups-dropped',
    'backup-unproved',
    'signing-stopped',
    'host-files-stopped',
    'encryption-key-missing',
    'encryption-keys-untried',
    'v2-data-not-backed-up',
    'etcd-too-new',
    'store-ephemeral',
    'files-incomplete',
    'files-stale',
    'control-plane-keys-missing',
    'files-of-other-cluster',
    'members-disagree',
    'generation-unaccepted',
  ],
  'it does not come from a listing': ['changes-behind', 'shared-device'],
  'only a manual `doctor` reports it': ['store-refuses', 'root-role-missing'],
});

const HIDDEN_WITHOUT_DOCTOR = [
  ...except(topics('Leadership', 'Members', 'Size and quota', 'Certificates', 'Upgrades', 'The host of a member', 'etcd logs'), {
    'each probe shows it': [
      'no-quorum',
      'cluster-unreachable',
      'corrupt-alarm',
      'no-space',
      'members-diverged',
      'writes-time-out',
      'foreign-member',
    ],
    'a maintenance round finds it': ['defrag-lacks-space', 'defrag-paused'],
  }),
  // No listing shows these problems of the backups.
  'store-refuses',
  'root-role-missing',
  'writes-left-behind',
  'backups-hidden',
  'old-versions-stay',
  'default-event-hold',
  'shared-device',
];

interface World {
  readonly downVoters?: number;
  readonly unlisted?: readonly string[];
  readonly failedSteps?: readonly AdvisoryStep[];
  readonly hasNoDoctorRun?: true;
  readonly isFirstScanPending?: true;
  readonly isDiskProbePending?: true;
}

interface Obstacle {
  readonly name: string;
  readonly world: World;
  readonly hides: readonly string[];
}

const NO_OBSTACLE: Obstacle = { name: 'nothing is in the way', world: {}, hides: [] };

/** The obstacles of one group exclude each other. */
const GROUPS: readonly (readonly Obstacle[])[] = [
  [
    { name: 'a voter is down', world: { downVoters: 1 }, hides: HIDDEN_WITHOUT_VOTER },
    { name: 'there is no quorum', world: { downVoters: 2 }, hides: HIDDEN_WITHOUT_QUORUM },
    { name: 'etcd is down', world: { downVoters: 3 }, hides: [...HIDDEN_WITHOUT_QUORUM, 'maintenance-failed', 'maintenance-refused'] },
  ],
  [
    { name: 'one store cannot be listed', world: { unlisted: ['bucket'] }, hides: HIDDEN_WITHOUT_ONE_STORE },
    { name: 'no store can be listed', world: { unlisted: ['disk', 'bucket'] }, hides: HIDDEN_WITHOUT_STORES },
  ],
  [
    {
      name: 'the advisory steps of a backup fail',
      world: { failedSteps: ['v2-data', 'host-files', 'encryption-keys', 'space-forecast', 'volumes'] },
      hides: [
        'v2-data-not-backed-up',
        'files-incomplete',
        'control-plane-keys-missing',
        'files-of-other-cluster',
        'encryption-key-missing',
        'encryption-key-removed',
        'store-filling',
        'store-ephemeral',
      ],
    },
  ],
  [{ name: 'no doctor run has finished', world: { hasNoDoctorRun: true }, hides: HIDDEN_WITHOUT_DOCTOR }],
  [{ name: 'the stores were not scanned for clusters yet', world: { isFirstScanPending: true }, hides: ['watch-incomplete'] }],
  [{ name: 'the disks of the stores were not probed yet', world: { isDiskProbePending: true }, hides: ['store-hangs'] }],
];

function statusOf({ downVoters = 0, unlisted = [], failedSteps = [], hasNoDoctorRun }: World): ClusterStatus {
  const members = [1, 2, 3].map((id) => memberView(BigInt(id), { is: id > 3 - downVoters ? 'down' : 'healthy' }));
  const view = downVoters === members.length ? undefined : clusterViewOf(members);
  const error = { code: 'store-unavailable', message: 'the store is down' } as const;
  const stores = ['disk', 'bucket'].map((store) => ({
    store,
    newestVerifiedMs: NOW,
    missing: 0,
    ...(unlisted.includes(store) && { error }),
  }));
  const inventory = inventoryResult(NOW, { stores });
  const doctorRun = { cluster: 'prod', atMs: NOW, checks: [], memory: { learned: {} }, unchecked: uncheckedCodesOf(view) };
  return clusterStatus(unlisted.length === stores.length ? undefined : NOW, {
    inventory,
    newest: { ...inventory.newest!, ...uncheckedOf(failedSteps.map((step) => failureOf(step, 'it timed out'))) },
    observation: view && { view, members: [], alarms: [], crossings: [] },
    failedProbe: view === undefined ? { endpoints: [], error: new Error('connection refused') } : undefined,
    doctorRun: hasNoDoctorRun ? undefined : doctorRun,
  });
}

/** The daemon's notifier, with a chat, and its metrics. */
function startReporting() {
  let nowMs = NOW;
  const announced = new Set<string>();
  const resolved = new Set<string>();
  const metrics = createMetrics();
  const findingMetrics = new FindingMetrics(metrics);
  const chat = { kind: 'slack', url: { origin: 'test', read: () => 'http://127.0.0.1:1' }, secret: undefined } as const;
  const notifier = new Notifier(
    { receivers: [chat], afterMs: MINUTE, repeatMs: 24 * 60 * MINUTE },
    {
      clock: { now: () => nowMs, monotonicMs: () => nowMs },
      logger: recordingLogger().logger,
      metrics,
      signal: new AbortController().signal,
      sender: 'host a',
      fetchFiringAlerts: () => Promise.resolve([]),
      send: (_receiver, notices) => {
        for (const notice of notices) (notice.resolved ? resolved : announced).add(notice.code);
        return Promise.resolve();
      },
    },
  );
  const clusters = { prod: clusterConfig({ doctor: { schedule: { cron: '0 * * * *', timeZone: 'UTC', jitterMs: 0 } } }) };
  return {
    open: (): FindingCode[] => CODES.filter((code) => announced.has(code) && !resolved.has(code)),
    async exported(): Promise<FindingCode[]> {
      const text = await metrics.text();
      return CODES.filter((code) => text.includes(`code="${code}"`));
    },
    /** For three minutes, the daemon finds those problems that no obstacle hides. */
    async pass(problems: readonly FindingCode[], obstacles: readonly Obstacle[]): Promise<void> {
      const world: World = Object.assign({}, ...obstacles.map((obstacle) => obstacle.world));
      const found = problems.filter((code) => !obstacles.some(({ hides }) => hides.includes(code)));
      const conditions = found.map((code): Condition => ({ cluster: 'prod', code, severity: 'warning', text: code }));
      const isUnchecked = uncheckedIn([statusOf(world)], { clusters, ...world });
      for (let minute = 0; minute < 3; minute += 1) {
        nowMs += MINUTE;
        notifier.update({ conditions, isUnchecked, isCheckedByStandby: () => false, roles: new Map([['prod', 'active']]) });
        findingMetrics.update(new Map([['prod', found.map((code) => ({ code, measured: code }))]]), isUnchecked);
        await settle();
      }
    },
  };
}

test('no finding is resolved while its problem lasts, whatever hides it, and each is resolved once it is fixed', async () => {
  const phase = fc.tuple(...GROUPS.map((group) => fc.constantFrom(NO_OBSTACLE, ...group)));
  const property = fc.asyncProperty(fc.array(phase, { minLength: 1, maxLength: 4 }), async (history) => {
    const daemon = startReporting();
    await daemon.pass(CODES, []);
    for (const obstacles of history) {
      await daemon.pass(CODES, obstacles);
      expect(daemon.open()).toEqual(CODES);
      expect(await daemon.exported()).toEqual(CODES);
    }
    await daemon.pass([], []);
    expect(daemon.open()).toEqual([]);
    expect(await daemon.exported()).toEqual([]);
  });
  await fc.assert(property, { seed: 7, numRuns: 40 });
});

test.each(GROUPS.flat())('while $name, a fix resolves exactly the findings that are not hidden', async (obstacle) => {
  const daemon = startReporting();
  await daemon.pass(CODES, []);
  await daemon.pass([], [obstacle]);
  expect(daemon.open()).toEqual(CODES.filter((code) => obstacle.hides.includes(code)));
});
