/** Safety checks and warnings before keys are put back to a cluster. */
import type { Backup } from '../../catalog/types.ts';
import { refused, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { count, plural } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import { displayKey } from '../display/text.ts';
import type { SameEtcd } from '../same-etcd.ts';
import type { OpenedSnapshot } from '../types.ts';
import { leaseAfter, type PutPlan } from './plan.ts';

export interface Permissions {
  /** Allows putting keys into a cluster other than the backup's. */
  readonly acceptCluster: boolean;
  /** Allows putting the keys of a Kubernetes API server. */
  readonly kubernetes: boolean;
}

export function clusterProblem(view: ClusterView, backup: Backup | undefined, { acceptCluster }: Permissions): WardenError | undefined {
  const live = hex(view.clusterId);
  if (!view.quorum)
    return new WardenError('no-quorum', `cluster ${live} has no quorum and accepts no writes`, { hint: 'see `etcd-warden status`' });
  if (view.proxy?.namespaced === true)
    return refused(
      `${view.proxy.endpoint} is an etcd grpc-proxy with --namespace, which would add its prefix to the keys`,
      'specify members, or a proxy without --namespace, with --endpoints',
    );
  if (view.alarms.some(({ type }) => type === 'CORRUPT'))
    return refused(
      'the etcd CORRUPT alarm is active: the members have diverged, so new writes may be lost',
      'replace the corrupt member, then disarm the alarm',
    );
  if (view.alarms.some(({ type }) => type === 'NOSPACE'))
    return refused('the etcd NOSPACE alarm is active: etcd accepts no writes', 'compact, defragment and disarm the alarm first');
  const from = clusterOfBackup(backup);
  if (from === undefined || from === live || acceptCluster) return undefined;
  return refused(
    differentClusters(from, live),
    'check --endpoints; if they are correct, for example after a restore, add --accept-cluster',
  );
}

/** Checks a backup and a cluster that have the same cluster ID. */
export function historyProblem(
  same: SameEtcd,
  { name, backup }: Pick<OpenedSnapshot, 'name' | 'backup'>,
  { acceptCluster }: Permissions,
): WardenError | undefined {
  if (acceptCluster || clusterOfBackup(backup) === undefined) return undefined;
  if (isDenied(same)) return comparisonDenied(name, same.identity);
  if (same.kind !== 'other') return undefined;
  return refused(
    `${name} and the endpoints have the same cluster ID but belong to different etcd clusters: ${same.reason}`,
    'check --endpoints; if they are correct, add --accept-cluster',
  );
}

function isDenied(same: SameEtcd): boolean {
  return same.kind === 'unknown' && same.cause === 'denied';
}

function comparisonDenied(source: string, identity: Buffer | undefined): WardenError {
  const keys = identity === undefined ? ['--prefix=true', ''] : [identity.toString()];
  const grant = command('etcdctl', 'role', 'grant-permission', 'ROLE', 'read', ...keys);
  const compared = identity === undefined ? 'keys of any prefix' : displayKey(identity);
  return new WardenError(
    'permission-denied',
    `cannot check that ${source} is a backup of this etcd cluster: the check compares ${compared}, which this user may not read`,
    { hint: `if you are sure of the endpoints, add --accept-cluster. Or let root allow the check for your role: \`${grant}\`` },
  );
}

export function keysProblem({ kubernetes: { keys } }: PutPlan, { kubernetes }: Permissions): WardenError | undefined {
  if (keys === 0 || kubernetes) return undefined;
  return refused(
    `${plural(keys, 'a key belongs', `${keys} keys belong`)} to a Kubernetes API server`,
    `${KUBERNETES}; to put ${plural(keys, 'it', 'them')} anyway, add --kubernetes`,
  );
}

/** The manifest of an imported snapshot has cluster ID 0. */
function clusterOfBackup(backup: Backup | undefined): string | undefined {
  const id = backup?.manifest.clusterId;
  return id === '0' ? undefined : id;
}

function differentClusters(from: string, live: string): string {
  return `the backup is from cluster ${from}, but the endpoints belong to cluster ${live}`;
}

export const UNREADABLE_CONSEQUENCE =
  'listing that kind fails for the whole cluster, as in `kubectl get secrets -A`. kubectl cannot delete the object, and a restarted API server stays unready';

const KUBERNETES =
  'a restored object has its old UID, so owners and controllers may not recognize it and the garbage collector may delete it. It gets a new resourceVersion, and no admission or validation runs';

export function warningsOf(
  { changes, kubernetes, own }: PutPlan,
  view: ClusterView,
  backup: Backup | undefined,
  { withLease, same }: { readonly withLease: boolean; readonly same: SameEtcd },
): string[] {
  const live = hex(view.clusterId);
  const from = clusterOfBackup(backup);
  const leased = changes.filter((change) => change.lease === 'keep' && change.liveLease !== 0n).length;
  const permanent = changes.filter((change) => change.revision.lease !== 0n && leaseAfter(change) === 0n).length;
  const newLeases = withLease && changes.some(({ lease }) => lease !== 'keep' && lease !== 0n);
  const warnings: readonly (readonly [applies: boolean, text: string])[] = [
    [from === undefined && same.kind !== 'same', `the snapshot does not name its cluster; the endpoints belong to cluster ${live}`],
    [from !== undefined && from !== live, differentClusters(from ?? '', live)],
    [from === live && same.kind === 'other', 'the backup and the endpoints have the same cluster ID but belong to different etcd clusters'],
    [
      from === live && same.kind === 'unknown' && !isDenied(same),
      'the backup may be from a different etcd cluster: all compared keys have changed since the backup',
    ],
    [isDenied(same), 'the backup may be from a different etcd cluster: this user may not read the keys that would show it'],
    [backup?.suspect !== undefined, `the backup is suspect: ${backup?.suspect}`],
    [kubernetes.keys > 0, `Kubernetes: ${KUBERNETES}`],
    [
      kubernetes.encrypted > 0,
      `the API server has encrypted ${kubernetes.encrypted} of the values. It can read them only with the same EncryptionConfiguration and keys. If any API server lacks a key, ${UNREADABLE_CONSEQUENCE}`,
    ],
    [permanent > 0, `${count(permanent, 'key')} had a lease, and will never expire`],
    [own > 0, `${count(own, 'key')} belonging to etcd-warden, such as its lock, will not be put back`],
    [leased > 0, `${count(leased, 'key')} will be deleted when the lease in the live cluster expires`],
    [newLeases, 'keys with a restored lease will be deleted when that lease expires'],
  ];
  return warnings.filter(([applies]) => applies).map(([, text]) => text);
}
