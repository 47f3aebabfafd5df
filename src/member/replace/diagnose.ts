/** Diagnoses what is wrong with a member. */
import { hex } from '../../etcd/ids.ts';
import type { FaultCode } from '../../etcd/log/faults.ts';
import { lastRunOf } from '../../etcd/log/last-run.ts';
import type { Member } from '../../etcd/types.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { DataState, Refusal } from '../../local-data/data-dir.ts';
import { isHealthy } from '../../etcd/cluster/voters.ts';
import type { StartConfig } from './local/start-config.ts';
import type { ReplaceState, Symptom } from './types.ts';
import { isUnknown } from '../../etcd/cluster/presence.ts';
import { divergenceText } from '../../etcd/cluster/divergence.ts';

/** Maps a fault in the etcd log to a symptom. Where the message names no cause, `quotes` appends the logged text. */
const FAULTS: Readonly<Record<FaultCode, Symptom & { readonly quotes?: true }>> = {
  'snapshot-missing': {
    code: 'snapshot-db',
    message: 'its raft snapshot or the database of that snapshot is missing or damaged ("recovering backend from snapshot error")',
  },
  'member-was-removed': { code: 'removed', message: 'it was removed from the cluster, and then started with its old data' },
  'wal-damaged': { code: 'damaged-wal', message: 'its write-ahead log is damaged or missing' },
  'entries-lost': { code: 'entries-lost', message: 'its data is missing entries that it had acknowledged' },
  'database-damaged': { code: 'damaged-db', message: 'its database is damaged' },
  'data-missing': { code: 'disk-gone', message: 'it is in the member list, but its data directory is empty' },
  'corrupt-alarm': { code: 'corrupt', message: 'members report that its data differs from that of the other members' },
  'disk-full': { code: 'disk-full', message: 'its disk is full', quotes: true },
  'disk-errors': { code: 'disk-errors', message: 'its disk is failing', quotes: true },
  'start-failed': { code: 'start-failed', message: 'etcd fails to start', quotes: true },
  'out-of-memory': { code: 'start-failed', message: 'etcd ran out of memory', quotes: true },
  crashed: { code: 'start-failed', message: 'etcd exited', quotes: true },
};
const CLUSTER_ID_MISMATCH: Symptom = {
  code: 'cluster-id-mismatch',
  message: 'the other members reject its messages, because it has a different cluster ID ("cluster ID mismatch")',
};

/** @param lines the etcd log; only lines since the last start count */
export function symptomsOfLog(lines: readonly string[]): Symptom[] {
  const { exit, hasForeignContact } = lastRunOf(lines);
  const foreign = hasForeignContact ? [CLUSTER_ID_MISMATCH] : [];
  if (exit?.followedBy !== 'nothing') return foreign;
  const { code, message, quotes } = FAULTS[exit.code];
  return [...foreign, { code, message: quotes ? `${message}: ${exit.text}` : message }];
}

export interface EditTrial {
  /** The files that would change. */
  readonly paths: readonly string[];
  /** Why they cannot be edited. */
  readonly failure?: string;
  /** The replacement waits for an operator to edit them. */
  readonly isManual?: boolean;
}

/** Evidence is gathered once, before the first step. */
export interface Evidence {
  readonly log: readonly Symptom[];
  /** Whether the member commits raft entries without applying them. */
  readonly dropsWrites?: boolean;
  /** The IDs of voters whose data differs from the majority. Undefined if no comparison was made, or there is no majority. */
  readonly differing: readonly bigint[] | undefined;
  /** Set if members differ, or etcd reports that they do, and nothing indicates which member is correct. */
  readonly uncertainty?: string | undefined;
  /** The settings with which the unit or static pod starts etcd. Undefined if unknown. */
  readonly managed: StartConfig | undefined;
  /** Set if the unit or static pod starts etcd with a different directory than `--data-dir`. */
  readonly otherDataDir?: string | undefined;
  /** The result of trying the edit of these settings in memory. */
  readonly edit?: EditTrial | undefined;
  /** The names in the data directory that stay in place. */
  readonly staying?: readonly string[];
  /** Why this command cannot stop the process or move the data. Empty if it can, or if an operator does it. */
  readonly obstacles: readonly string[];
  /** Why the new member could not start with an empty data directory there, even if an operator moves the old data. */
  readonly freshStartObstacle?: Refusal | undefined;
  /** Why the etcd of this host could not join the other members. */
  readonly joinObstacle?: Refusal | undefined;
}

export function symptomsOf(
  member: Member,
  { view, data }: Pick<ReplaceState, 'view' | 'data'>,
  { log, differing, dropsWrites }: Pick<Evidence, 'log' | 'differing' | 'dropsWrites'>,
): Symptom[] {
  const label = labelOf(member);
  const { clusterId } = view;
  const stray = view.strays.find(({ endpoint }) => member.clientUrls.includes(endpoint));
  const isRunning = member.reachable || member.presence === 'connected';
  const found: Symptom[] = [];
  const add = (code: Symptom['code'], message: string): number => found.push({ code, message });
  if (stray !== undefined) {
    const [what, why] =
      stray.clusterId === clusterId
        ? ['a different etcd with the same cluster ID', 'it was restored on its own, or formed its own cluster']
        : [
            `a member of cluster ${hex(stray.clusterId)}, not ${hex(clusterId)},`,
            'it was started as a new cluster, or restored on its own',
          ];
    add('other-cluster', `${what} responds at ${stray.endpoint}: ${why}`);
  } else if (!member.reachable && !isUnknown(member, view))
    add('down', `${label} does not respond: ${member.error?.message ?? 'the reason is unknown'}`);
  else if (member.reachable && !member.learner && !isHealthy(member))
    add('not-answering', `${label} is running, but does not serve linearizable reads: ${member.error?.message ?? 'timed out'}`);
  // A member that responds has its data at a different path, or on another host.
  if (data?.data === 'none' && member.started && !isRunning) add('disk-gone', missingDataText(data));
  if (data?.identity?.kind === 'known' && data.identity.clusterId !== clusterId && stray === undefined && !isRunning)
    add('other-cluster', `the data in ${data.dataDir} belongs to cluster ${hex(data.identity.clusterId)}, not to ${hex(clusterId)}`);
  for (const [index, damage] of (data?.damage ?? []).entries())
    add(index === 0 && data?.damageCode !== undefined ? FAULTS[data.damageCode].code : 'damaged-db', damage);
  if (view.alarms.some(({ type, memberId }) => type === 'CORRUPT' && memberId === member.id))
    add('corrupt', `the CORRUPT alarm is active for ${label}`);
  // If the member works, any damage in its log has since been repaired.
  // etcd blames its WAL for missing .snap files.
  const logged = data?.damageCode === 'snapshot-missing' ? log.filter(({ code }) => code !== 'damaged-wal') : log;
  for (const symptom of logged)
    if ((symptom.code === 'corrupt' || !isRunning || stray !== undefined) && !found.some(({ code }) => code === symptom.code))
      found.push(symptom);
  if (dropsWrites === true || member.writeFailure === 'dropped') add('drops-writes', `${label} serves reads, but drops every write`);
  if (differing?.includes(member.id) === true)
    add(
      'different-data',
      view.divergence ? divergenceText(view.divergence) : `the data hash of ${label} differs from that of the other members`,
    );
  return found;
}

export function missingDataText({ dataDir, exists }: DataState): string {
  return `${dataDir} ${exists ? 'contains no data' : 'does not exist: is its disk mounted?'}`;
}
