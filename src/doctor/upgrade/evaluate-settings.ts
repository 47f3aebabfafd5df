/** Evaluates what the members use today and a later release removes: settings, the v2 API and a password format. */
import { findV2Leftovers, type V2Leftovers } from '../../data-dir/v2-data.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { type Setting, variableOf } from '../../platform/settings.ts';
import { command } from '../../restore/plan/step.ts';
import type { Step } from '../../step.ts';
import { maximum } from '../../util/values.ts';
import { count, plural } from '../../util/words.ts';
import type { LocalMembers } from '../local-members.ts';
import type { Finding } from '../types.ts';
import { namesOf, type UpgradeFacts } from './evaluate-members.ts';
import { recommendedRelease, releaseOf } from './releases.ts';

export function evaluateSettings({ view, target, settings }: UpgradeFacts): Finding[] {
  const found = new Map<string, { readonly used: Setting; readonly removed: RemovedSetting; readonly members: Member[] }>();
  for (const member of view.members) {
    const from = releaseOf(member.status?.version ?? '')?.minor ?? target.minor;
    const own = settings.get(member.id)?.settings ?? [];
    const reported = new Set<Setting>();
    for (const removed of removedBetween(from, target.minor)) {
      const used = own.find(({ name, value }) => name === removed.flag && (removed.value === undefined || removed.value === value));
      // One release may remove a value, and a later one the whole setting. The first matters.
      if (used === undefined || reported.has(used)) continue;
      reported.add(used);
      const key = `${removed.flag} ${removed.minor} ${used.source}`;
      const entry = found.get(key) ?? { used, removed, members: [] };
      entry.members.push(member);
      found.set(key, entry);
    }
  }
  return Array.from(found.values(), ({ used, removed, members }) => {
    const written = writtenAs(removed.flag, used.source);
    const { minor, instead } = removed;
    const values = removed.value === undefined ? '' : ` with the value ${removed.value}`;
    return {
      code: isRefused(used, removed) ? 'setting-refused' : 'setting-ignored',
      subject: written,
      measured: `${namesOf(members)} ${plural(members.length, 'uses', 'use')} ${written}${values}, which etcd 3.${minor} no longer supports`,
      remedy: `${instead === undefined ? 'remove it' : `use ${writtenAs(instead, used.source)} instead`} when you install etcd 3.${minor}`,
    };
  });
}

/**
 * etcd ignores unknown environment variables and unknown keys in its configuration file, but rejects an invalid value
 * of a known variable.
 */
function isRefused({ source }: Setting, { value, refusedInFile }: RemovedSetting): boolean {
  return source === 'flag' || refusedInFile === true || (source === 'variable' && value !== undefined);
}

/** @param setting a name, or a name and its value */
function writtenAs(setting: string, source: Setting['source']): string {
  const [, name = '', value = ''] = /^([^=]*)(.*)$/s.exec(setting) ?? [];
  if (source === 'flag') return `--${setting}`;
  return source === 'file' ? `${name}:${value.replace(/^=/, ' ')}`.replace(/:$/, '') : `${variableOf(name)}${value}`;
}

export function evaluateV2Api({ view, v2, target, settings }: UpgradeFacts): Finding[] {
  const serving = view.members.filter(({ id }) => v2.has(id));
  if (serving.length === 0 || target.minor < 6) return [];
  const entries = maximum(serving.map(({ id }) => v2.get(id)?.entries ?? 0));
  const content = serving.some(({ id }) => v2.get(id)?.entries === undefined)
    ? 'its data cannot be read without authentication'
    : entries === 0
      ? 'it shows no keys'
      : `it has ${count(entries, 'top-level entry', 'top-level entries')}`;
  // Use the real data directory, because a different directory would pass the check.
  const directories = new Set(
    serving.map(({ id }) => settings.get(id)?.settings.find(({ name }) => name === 'data-dir')?.value ?? 'DATA_DIR'),
  );
  return [
    {
      code: 'v2-api-used',
      measured: `${namesOf(serving)} ${plural(serving.length, 'serves', 'serve')} the v2 API; ${content}`,
      steps: [
        {
          title: `on each member, stop etcd and check for v2 data with etcdutl ${recommendedRelease(5)} or later`,
          commands: Array.from(directories, (directory) => command('etcdutl', 'check', 'v2store', '--data-dir', directory)),
        },
        FORGET_REQUESTS,
      ],
    },
  ];
}

export function evaluateAuth({ view, auth, target }: UpgradeFacts): Finding[] {
  const old = view.members.filter(({ status }) => (releaseOf(status?.version ?? '')?.minor ?? 5) < 5);
  if (!auth || old.length === 0 || target.minor < 5) return [];
  return [
    {
      code: 'passwords-at-risk',
      measured: `authentication is enabled, and ${namesOf(old)} ${plural(old.length, 'runs', 'run')} etcd 3.4 or older`,
      evidence: ["etcd's upgrade guide supports a rolling upgrade from this release only with authentication disabled"],
    },
  ];
}

// Settings that etcd releases have removed, taken from the flag sets in the source of 3.4.45, 3.5.35, 3.6.16 and 3.7.3,
// and of the main branch after 3.8.0-alpha.0.

export interface RemovedSetting {
  readonly flag: string;
  /** The first minor version without the setting. */
  readonly minor: number;
  /** Set if only this value was removed. */
  readonly value?: string;
  /** Set if etcd also rejects the setting in a configuration file, where it ignores other unknown settings. */
  readonly refusedInFile?: true;
  /** The replacement. Undefined if the setting must just be removed. */
  readonly instead?: string;
}

/** Since 3.6, these are feature gates. */
const GATES = {
  'compact-hash-check-enabled': 'CompactHashCheck',
  'enable-lease-checkpoint': 'LeaseCheckpoint',
  'enable-lease-checkpoint-persist': 'LeaseCheckpointPersist',
  'initial-corrupt-check': 'InitialCorruptCheck',
  'stop-grpc-service-on-defrag': 'StopGRPCServiceOnDefrag',
  'txn-mode-write-with-shared-buffer': 'TxnModeWriteWithSharedBuffer',
} as const;

/** Since 3.6, these have the same name without `experimental-`. */
const GRADUATED = [
  'bootstrap-defrag-threshold-megabytes',
  'compact-hash-check-time',
  'compaction-batch-limit',
  'compaction-sleep-interval',
  'corrupt-check-time',
  'distributed-tracing-address',
  'distributed-tracing-instance-id',
  'distributed-tracing-sampling-rate',
  'distributed-tracing-service-name',
  'downgrade-check-time',
  'enable-distributed-tracing',
  'memory-mlock',
  'peer-skip-client-san-verification',
  'snapshot-catchup-entries',
  'warning-apply-duration',
  'warning-unary-request-duration',
  'watch-progress-notify-interval',
];

const PROXY = ['proxy', 'proxy-dial-timeout', 'proxy-failure-wait', 'proxy-read-timeout', 'proxy-refresh-interval', 'proxy-write-timeout'];

export const REMOVED_SETTINGS: readonly RemovedSetting[] = [
  { flag: 'debug', minor: 5, instead: 'log-level=debug' },
  { flag: 'log-output', minor: 5, instead: 'log-outputs' },
  { flag: 'log-package-levels', minor: 5, instead: 'log-level' },
  { flag: 'logger', value: 'capnslog', minor: 5, instead: 'logger=zap', refusedInFile: true },
  { flag: 'experimental-backend-bbolt-freelist-type', minor: 5, instead: 'backend-bbolt-freelist-type' },
  { flag: 'next-cluster-version-compatible', minor: 5 },
  { flag: 'enable-v2', minor: 6 },
  { flag: 'experimental-enable-v2v3', minor: 6 },
  { flag: 'v2-deprecation', value: 'not-yet', minor: 6 },
  ...PROXY.map((flag) => ({ flag, minor: 6 })),
  { flag: 'discovery', minor: 7 },
  { flag: 'discovery-proxy', minor: 7 },
  ...GRADUATED.map((name) => ({ flag: `experimental-${name}`, minor: 7, instead: name })),
  ...Object.entries(GATES).map(([name, gate]) => ({ flag: `experimental-${name}`, minor: 7, instead: `feature-gates=${gate}=` })),
  { flag: 'max-snapshots', minor: 8 },
  { flag: 'v2-deprecation', minor: 8 },
];

/** @param from the minor version that is running now */
export function removedBetween(from: number, to: number): readonly RemovedSetting[] {
  return REMOVED_SETTINGS.filter(({ minor }) => minor > from && minor <= to);
}

// Finds v2 data that outlasts `--enable-v2`. No API shows it, so only the files of a member on this host can.

/** The last minor version with the v2 API, and whose effective member list is not the one in its database. */
export const LAST_WITH_V2 = 5;
const READ_TIMEOUT_MS = 60_000;

/** By the name of each member that still runs a release with v2. */
export type V2Files = ReadonlyMap<string, V2Leftovers | 'unread'>;

export async function readV2Files({ members }: ClusterView, local: LocalMembers, signal: AbortSignal): Promise<V2Files> {
  const found = new Map<string, V2Leftovers | 'unread'>();
  for (const member of members) {
    const minor = releaseOf(member.status?.version ?? '')?.minor ?? 0;
    if (minor > LAST_WITH_V2) continue;
    const paths = local.members.find(({ name }) => name === member.name)?.instance.effective.readAt;
    const reading = paths && withDiskTimeout(paths.dataDir, () => findV2Leftovers(paths, signal), { signal, timeoutMs: READ_TIMEOUT_MS });
    const leftovers = (await reading?.catch(() => undefined)) ?? 'unread';
    signal.throwIfAborted();
    // Health checks add more reads until the member runs 3.5, and the plan checks again then.
    found.set(labelOf(member), leftovers === 'reads' && minor < LAST_WITH_V2 ? 'none' : leftovers);
  }
  return found;
}

export function namesWith(files: V2Files, wanted: V2Leftovers | 'unread'): string[] {
  return [...files].filter(([, state]) => state === wanted).map(([name]) => name);
}

const DELETE_KEYS: Step = {
  title: 'serve the v2 API on one member, copy the v2 keys that you need to the v3 API, and delete all v2 keys, users and roles',
  commands: ['etcd-warden member restart --set enable-v2=true'],
  notes: ['with etcdctl 3.5 or older, `ETCDCTL_API=2 etcdctl ls -r /` lists the keys, and `ETCDCTL_API=2 etcdctl rm -r KEY` deletes them'],
  decision: true,
};

/** etcd 3.6 also exits at a v2 request in the WAL, even a deletion. It reads the WAL only from the last raft snapshot. */
const FORGET_REQUESTS: Step = {
  title: 'with the v2 API off and no v2 key left, make each member write a raft snapshot, one at a time',
  where: "each member's host",
  commands: ['etcd-warden member restart --set enable-v2= --set snapshot-count=1', 'etcd-warden member restart --set snapshot-count='],
  notes: ['if you had set snapshot-count, give the second command that value'],
  decision: true,
};

export function evaluateV2Files(files: V2Files): Finding[] {
  const [keys, writes, reads] = [namesWith(files, 'keys'), namesWith(files, 'writes'), namesWith(files, 'reads')];
  const parts = [
    ...(keys.length === 0 ? [] : [`the raft snapshot of ${keys.join(', ')} has v2 keys from an earlier --enable-v2`]),
    ...(writes.length === 0 ? [] : [`the WAL of ${writes.join(', ')} has v2 writes from an earlier --enable-v2`]),
    ...(reads.length === 0 ? [] : [`the WAL of ${reads.join(', ')} has v2 reads, such as the health checks of etcd 3.4`]),
  ];
  if (parts.length === 0) return [];
  const finding = { code: 'v2-data-left', measured: parts.join('; ') } as const;
  const mayHaveKeys = keys.length + writes.length > 0;
  if (mayHaveKeys) return [{ ...finding, steps: [DELETE_KEYS, FORGET_REQUESTS] }];
  return [{ ...finding, remedy: 'make each member write a raft snapshot', steps: [FORGET_REQUESTS] }];
}
