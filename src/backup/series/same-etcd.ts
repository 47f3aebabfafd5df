/**
 * A cluster name is only a label: `backup --to DIR` stores the etcd of the service as `default`, beside `main`. The backups
 * under one name are a *series*. This decides whether a backup of another series is of the same etcd, and newer. Pure.
 *
 * A cluster ID is not enough. Every etcd with default settings has the same one, and a copied VM has that of its original.
 */
import { isIP } from 'node:net';
import { backupsFor } from '../../catalog/choice.ts';
import { isRestore, pendingAnnouncementOf } from '../../catalog/generations/announcements.ts';
import { type FactOf, factsOfKind } from '../../catalog/generations/facts.ts';
import { successionsOf } from '../../catalog/generations/successions.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { isLoopback } from '../../config/formats/endpoint.ts';
import type { HistoryComparison } from '../../format/history-comparison.ts';
import { graphOf } from '../../format/succession-graph.ts';
import type { Manifest } from '../../format/types.ts';
import { DEFAULT_CLUSTER_ID } from '../../platform/instances/match.ts';
import { hostOf } from '../../util/net/host.ts';
import { MINUTE_MS } from '../../util/units.ts';

type Series = Pick<Catalog, 'backups' | 'facts'>;

/** `maybe-clone`: it has the same history so far, but its member ran at another address. */
export type Kinship = 'same' | 'maybe-clone' | 'other';

/** A backup under another name. */
export interface Compared {
  readonly backup: Backup;
  readonly series: Series;
  /** Its records, compared with the fingerprints of {@link referenceFor}. */
  readonly records: HistoryComparison;
}

const MAX_CLOCK_SKEW_MS = 5 * MINUTE_MS;

/** Returns the own backup to compare with: the last one before it with its cluster ID, or else the first one after it. */
export function referenceFor(own: Series, { manifest, asOfMs }: Backup): Backup | undefined {
  const withId = backupsFor('cluster-data', own.backups).filter((backup) => backup.manifest.clusterId === manifest.clusterId);
  return withId.findLast((backup) => backup.asOfMs <= asOfMs) ?? withId[0];
}

/** Whether the cluster ID, a recovery or the member's address connects the backup to the own ones. */
export function mayBeOfEtcd(own: Series, manifest: Manifest): boolean {
  const family = graphOf(successionsOf(own)).familyByDistanceFrom(manifest.clusterId);
  const isRelated = (backup: Backup): boolean => family.has(backup.manifest.clusterId) || isSamePlace(backup.manifest, manifest);
  return backupsFor('own', own.backups).some(isRelated);
}

export function kinshipOf(own: Series, compared: Compared): Kinship {
  const { backup, series, records } = compared;
  const reference = referenceFor(own, backup);
  // A restore or a recovery has changed the cluster ID.
  if (reference === undefined) return mayBeOfEtcd(withRestoresOf(series, own), backup.manifest) ? 'same' : 'other';
  if (records.kind === 'other' || hasRunAhead(compared, reference)) return 'other';

  const [ours, theirs] = [reference.manifest, backup.manifest];
  const isIdEnough = records.kind === 'same' || theirs.clusterId !== DEFAULT_CLUSTER_ID;
  if (!isIdEnough) return isSamePlace(ours, theirs) ? 'same' : 'other';
  return isMemberElsewhere(ours, theirs) ? 'maybe-clone' : 'same';
}

/** Whether a backup of the same etcd has later data than `latest`. Equal records make the clocks irrelevant. */
export function isNewer(own: Series, latest: Backup, { backup, series, records }: Compared): boolean {
  const { clusterId, revision } = backup.manifest;
  const isLater = backup.asOfMs > latest.asOfMs;
  if (clusterId === latest.manifest.clusterId) {
    const isComparedWithLatest = referenceFor(own, backup)?.generationId === latest.generationId;
    const continuesLatest = records.kind === 'same' && isComparedWithLatest;
    return BigInt(revision) > BigInt(latest.manifest.revision) && (isLater || continuesLatest);
  }
  const known = withRestoresOf(series, own);
  const graph = graphOf(successionsOf(known));
  const isRestoredSince = pendingAnnouncementOf(known, clusterId) !== undefined;
  return isLater && isRestoredSince && !graph.isSuperseded(clusterId);
}

/** Returns the backups of the series that may be of this etcd. Several etcds can share the name `default`. */
export function candidatesIn(series: Series, own: Series): Backup[] {
  const known = withRestoresOf(series, own);
  const byOrigin = new Map<string, boolean>();
  return backupsFor('own', series.backups).filter(({ manifest }) => {
    const origin = JSON.stringify([manifest.clusterId, manifest.member, manifest.host, manifest.dataDir]);
    if (!byOrigin.has(origin)) byOrigin.set(origin, mayBeOfEtcd(known, manifest));
    return byOrigin.get(origin);
  });
}

/** A restore or a recovery is recorded only under the name from which it has read. */
function withRestoresOf(series: Series, own: Series): Series {
  const hosts = new Set(own.backups.map(({ manifest }) => manifest.host));
  const mayConcernOwn = ({ record }: FactOf<'succession'>): boolean => record.predecessor !== DEFAULT_CLUSTER_ID || hosts.has(record.host);
  const restores = [...series.facts.filter(isRestore), ...factsOfKind(series.facts, 'succession').filter(mayConcernOwn)];
  return { backups: own.backups, facts: [...own.facts, ...restores].toSorted((a, b) => a.time.localeCompare(b.time)) };
}

/** Revisions never fall within one history. So a series that was ahead before the reference was taken is of a clone. */
function hasRunAhead({ backup, series }: Compared, { timeMs, manifest: reference }: Backup): boolean {
  const isAhead = ({ generationId, manifest, ...earlier }: Backup): boolean => {
    const skewMs = manifest.host === reference.host ? 0 : MAX_CLOCK_SKEW_MS;
    const isBefore = earlier.timeMs + manifest.timings.totalMs + skewMs < timeMs;
    return generationId === backup.generationId && isBefore && BigInt(manifest.revision) > BigInt(reference.revision);
  };
  return backupsFor('own-reference', series.backups).some(isAhead);
}

/** Whether a member of the same name has sent both backups from the same address or directory. */
function isSamePlace(a: Manifest, b: Manifest): boolean {
  if (a.member === undefined || a.member.name !== b.member?.name) return false;
  const hasSameDirectory = a.host === b.host && a.dataDir !== undefined && a.dataDir === b.dataDir;
  return hasSameDirectory || addressOf(a) === addressOf(b);
}

/**
 * Whether one member ID has responded at two addresses that cannot lead to one process. A DNS name proves nothing, and
 * neither does a host without etcd's data, which may use a tunnel or a load balancer.
 */
function isMemberElsewhere(a: Manifest, b: Manifest): boolean {
  if (a.member === undefined || a.member.id !== b.member?.id || addressOf(a) === addressOf(b)) return false;
  const endpoints = [a.member.endpoint, b.member.endpoint];
  const areLoopback = endpoints.every(isLoopback);
  if (a.host === b.host) return areLoopback;
  const areIpAddresses = endpoints.every((endpoint) => !isLoopback(endpoint) && isIP(hostOf(endpoint)) !== 0);
  return a.dataDir !== undefined && b.dataDir !== undefined && (areLoopback || areIpAddresses);
}

/** A loopback address means another etcd on each host. */
function addressOf({ host, member }: Manifest): string {
  const address = (member?.endpoint ?? '').replace(/^\w+:\/\//, '');
  return isLoopback(address) ? `${host} ${address.replace(/^(?:localhost|\[::1\])/, '127.0.0.1')}` : address;
}
