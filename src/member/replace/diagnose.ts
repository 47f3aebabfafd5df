/** Diagnoses what is wrong with a member. */
import { hex } from '../../etcd/ids.ts';
import type { FaultCode } from '../../etcd/log/faults.ts';
import { lastRunOf } from '../../etcd/log/diagnosis.ts';
import type { ClusterView, Member, Stray } from '../../etcd/types.ts';
import { divergenceText, labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { DataState, Refusal } from '../../data-dir/data-dir.ts';
import { isHealthy, isUnknown } from '../../etcd/cluster/voters.ts';
import type { StartConfig } from './start-config.ts';
import type { ReplaceState, Symptom } from './types.ts';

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
  const found = [...symptomsAtEndpoint(member, view), ...symptomsOnDisk(member, view, data)];

  const hasCorruptAlarm = view.alarms.some(({ type, memberId }) => type === 'CORRUPT' && memberId === member.id);
  if (hasCorruptAlarm) found.push({ code: 'corrupt', message: `the CORRUPT alarm is active for ${label}` });

  for (const symptom of currentSymptomsIn(log, member, { view, data })) {
    const isKnown = found.some(({ code }) => code === symptom.code);
    if (!isKnown) found.push(symptom);
  }

  if (dropsWrites === true || member.writeFailure === 'dropped')
    found.push({ code: 'drops-writes', message: `${label} serves reads, but drops every write` });
  if (differing?.includes(member.id) === true) {
    const hashDiffers = `the data hash of ${label} differs from that of the other members`;
    found.push({ code: 'different-data', message: view.divergence ? divergenceText(view.divergence) : hashDiffers });
  }
  return found;
}

function symptomsAtEndpoint(member: Member, view: ClusterView): Symptom[] {
  const label = labelOf(member);
  const stray = strayAt(member, view);
  if (stray !== undefined) return [{ code: 'other-cluster', message: strayText(stray, view) }];
  if (!member.reachable) {
    if (isUnknown(member, view)) return [];
    return [{ code: 'down', message: `${label} does not respond: ${member.error?.message ?? 'the reason is unknown'}` }];
  }
  if (member.learner || isHealthy(member)) return [];
  const reason = member.error?.message ?? 'timed out';
  return [{ code: 'not-answering', message: `${label} is running, but does not serve linearizable reads: ${reason}` }];
}

function symptomsOnDisk(member: Member, view: ClusterView, data: ReplaceState['data']): Symptom[] {
  if (data === undefined) return [];
  const { dataDir, identity, damage, damageCode } = data;
  const found: Symptom[] = [];
  // Missing or foreign data says nothing about a running member: that has its data at a different path, or on another host.
  if (!isRunning(member)) {
    if (data.data === 'none' && member.started) found.push({ code: 'disk-gone', message: missingDataText(data) });
    const isForeign = identity?.kind === 'known' && identity.clusterId !== view.clusterId;
    if (isForeign && strayAt(member, view) === undefined) {
      const message = `the data in ${dataDir} belongs to cluster ${hex(identity.clusterId)}, not to ${hex(view.clusterId)}`;
      found.push({ code: 'other-cluster', message });
    }
  }
  for (const [index, message] of damage.entries()) {
    const hasOwnCode = index === 0 && damageCode !== undefined;
    found.push({ code: hasOwnCode ? FAULTS[damageCode].code : 'damaged-db', message });
  }
  return found;
}

function currentSymptomsIn(
  log: readonly Symptom[],
  member: Member,
  { view, data }: Pick<ReplaceState, 'view' | 'data'>,
): readonly Symptom[] {
  // If the member works, any damage in its log has since been repaired.
  const works = isRunning(member) && strayAt(member, view) === undefined;
  if (works) return log.filter(({ code }) => code === 'corrupt');
  // etcd blames its WAL for missing .snap files.
  if (data?.damageCode === 'snapshot-missing') return log.filter(({ code }) => code !== 'damaged-wal');
  return log;
}

function isRunning({ reachable, presence }: Member): boolean {
  return reachable || presence === 'connected';
}

/** Returns the etcd that responds at the member's address, but is not part of the cluster. */
function strayAt({ clientUrls }: Member, { strays }: ClusterView): Stray | undefined {
  return strays.find(({ endpoint }) => clientUrls.includes(endpoint));
}

function strayText({ clusterId, endpoint }: Stray, view: ClusterView): string {
  if (clusterId === view.clusterId)
    return `a different etcd with the same cluster ID responds at ${endpoint}: it was restored on its own, or formed its own cluster`;
  const stranger = `a member of cluster ${hex(clusterId)}, not ${hex(view.clusterId)}`;
  return `${stranger}, responds at ${endpoint}: it was started as a new cluster, or restored on its own`;
}

export function missingDataText({ dataDir, exists }: DataState): string {
  return `${dataDir} ${exists ? 'contains no data' : 'does not exist: is its disk mounted?'}`;
}
