/** Resolves what `undelete` names, although it may no longer exist. */
import type { JobContext } from '../../context.ts';
import { WardenError } from '../../errors.ts';
import { REGISTRY } from '../../kubernetes/resources.ts';
import { type DiffSide, snapshotSide } from '../diff.ts';
import type { Keyring } from '../keyring.ts';
import { findResourceRanges, type FoundObject } from '../objects/find.ts';
import { isNamespace, locate, type Located, type Target } from '../objects/locate.ts';
import { findApiServers, type ObjectSelection, onlyApiServer } from '../objects/registry.ts';
import type { KeyRange } from '../types.ts';
import type { RunningCluster } from './running-cluster.ts';

const SOURCE = 'the cluster';

export interface DecryptedCluster {
  readonly running: RunningCluster;
  readonly keyring: Keyring;
}

export interface NamedObject {
  readonly kind: 'object';
  readonly key: Buffer;
  readonly resource: FoundObject['resource'];
  readonly registry: string;
  readonly name: string;
  /** Undefined for a cluster-scoped object. */
  readonly namespace: string | undefined;
  readonly isNamespace: boolean;
}

type Subject =
  | NamedObject
  | { readonly kind: 'plain-key'; readonly key: Buffer }
  | { readonly kind: 'objects'; readonly selection: ObjectSelection };

/** The definition of a custom resource may have been deleted too, so the oldest revision counts as well. */
export async function locateInHistory({ signal }: JobContext, cluster: DecryptedCluster, given: Target): Promise<Subject> {
  const { directory, held } = cluster.running.history;
  const target = withNamespaceAsObject(given);
  const mayBePlainKey = target.key !== undefined && !target.certain;
  if (mayBePlainKey && (await directory.find(target.key, signal)) !== undefined) return { kind: 'plain-key', key: target.key };
  const locateAt = (revision: bigint): Promise<Located> => locate(target, sideAt(cluster, revision), SOURCE, signal);
  const now = await locateAt(held.last).catch(undefinedIfNotFound);
  const isResolved = now?.selection !== undefined;
  return subjectOf(isResolved ? now : await locateAt(held.first));
}

/** `-n shop` alone means `namespace/shop`. */
function withNamespaceAsObject(target: Target): Target {
  const { selection } = target;
  if (selection?.kinds.length !== 0) return target;
  return { ...target, selection: { ...selection, kinds: ['namespace'], name: selection.namespace } };
}

function subjectOf(located: Located): Subject {
  if (located.key === undefined) return { kind: 'objects', selection: located.selection };
  const { key, object, selection } = located;
  if (object === undefined) return { kind: 'plain-key', key };
  const { resource } = object;
  return {
    kind: 'object',
    key,
    resource,
    registry: resource.registry ?? REGISTRY,
    name: selection!.name!,
    namespace: resource.namespaced ? selection!.namespace : undefined,
    isNamespace: isNamespace(located),
  };
}

/** Like {@link locateInHistory}, it falls back to the oldest revision. */
export async function findRangesInHistory(cluster: DecryptedCluster, selection: ObjectSelection, signal: AbortSignal): Promise<KeyRange[]> {
  const { held } = cluster.running.history;
  const now = await findRanges(selection, sideAt(cluster, held.last), signal).catch(undefinedIfNotFound);
  return now ?? findRanges(selection, sideAt(cluster, held.first), signal);
}

export async function findRanges(selection: ObjectSelection, side: DiffSide, signal: AbortSignal): Promise<KeyRange[]> {
  const servers = await findApiServers(selection, side, signal);
  if (servers.length === 0) throw new WardenError('nothing-found', `${SOURCE} has no Kubernetes objects`);
  const ranges = await findResourceRanges(selection, onlyApiServer(servers, SOURCE), SOURCE, signal);
  return ranges.map(({ range }) => range);
}

function sideAt({ running, keyring }: DecryptedCluster, revision: bigint): DiffSide {
  return keyring.decrypting(snapshotSide(running.history.directory, revision));
}

export function undefinedIfNotFound(error: unknown): undefined {
  if (error instanceof WardenError && error.code === 'nothing-found') return undefined;
  throw error;
}
