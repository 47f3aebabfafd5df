/** Finds the last state of Kubernetes objects before their deletion began, and what the cluster lacks of it. */
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { REGISTRY } from '../../kubernetes/resources.ts';
import { type DeletedGroup, findEarlierDeletions } from '../before-deletion/contents-search.ts';
import type { DeletionGroup } from '../before-deletion/deletion-groups.ts';
import { KeySearch } from '../before-deletion/key-search.ts';
import { findKeyFate, type KeyFate } from '../before-deletion/object-search.ts';
import { Past, type ReadablePoint } from '../before-deletion/past.ts';
import type { Deletion } from '../before-deletion/timeline.ts';
import { type DiffSide, snapshotSide } from '../diff.ts';
import { listMissingObjects, type MissingObjects } from '../objects/missing.ts';
import { DEFAULT_NAMESPACE, type ObjectSelection } from '../objects/registry.ts';
import { onlyKey } from '../range.ts';
import type { KeyDirectory, KeyRange } from '../types.ts';
import { type DeletionSelection, findDeletions, type FoundDeletions } from './deletions.ts';
import { lastSeenAt, mayBeOlderThan, type Staleness } from './doubts.ts';
import { type DecryptedCluster, findRanges, findRangesInHistory, type NamedObject, undefinedIfNotFound } from './locate-in-history.ts';
import { pastOf, type Stored, type StoredBackups, tryBriefly, type Unread, unreadOf } from './stored.ts';

export interface ObjectSearch extends DecryptedCluster {
  readonly stored: Stored;
  /** Opens a backup at a revision. The caller provides it, because `restore` replays the change log. */
  readonly withRecoveryPoint: (
    point: { readonly sources: StoredBackups['sources']; readonly backup: Backup; readonly revision: bigint },
    read: (directory: KeyDirectory) => Promise<MissingObjects>,
  ) => Promise<MissingObjects>;
}

/** A deletion, and the last point before it that can be read. */
export interface LastState {
  readonly past: Past;
  readonly deletion: Deletion;
  readonly point: ReadablePoint;
}

export interface Preview extends LastState {
  readonly objects: MissingObjects;
  /** The namespace of the objects, if it was deleted too. */
  readonly deletedNamespace: string | undefined;
}

interface DeletedContents {
  /** The objects that were deleted shortly before their namespace, and the last point that has them. */
  readonly before: readonly (DeletedGroup & { readonly point: ReadablePoint | undefined })[];
  readonly isBeforeComplete: boolean;
}

export interface ObjectPreview extends Preview, DeletedContents {
  readonly kind: 'deleted';
  readonly isTerminating: boolean;
}

/** No source has the object from before its deletion. */
export interface NoState {
  readonly kind: 'no-state';
  readonly isTerminating: boolean;
  /** The oldest revision that is known. */
  readonly until: bigint;
  readonly unread: Unread;
}

/** Whether etcd's history has the last state of the object. */
export async function isObjectSettledInEtcd({ signal }: JobContext, cluster: DecryptedCluster, object: NamedObject): Promise<boolean> {
  const fate = await findFateInEtcd(cluster, object, signal).catch(undefinedIfNotFound);
  return fate?.deletion !== undefined && fate.deletion.intact.last >= cluster.running.history.held.first;
}

/** A namespace comes back with its objects, even if it has been created again. */
export async function previewObject(
  { signal }: JobContext,
  search: ObjectSearch,
  object: NamedObject,
): Promise<ObjectPreview | NoState | { readonly kind: 'exists' }> {
  const { running, stored, keyring } = search;
  const { key, registry, isNamespace } = object;
  const past = pastOf(running, stored);
  const fate = await findKeyFate(past, { key, keyring, isNamespace }, signal);
  const exists = fate.present.kind === 'intact';
  const isTerminating = fate.present.kind === 'terminating';

  const state = lastStateOf(fate, past);
  if (state === undefined) {
    if (exists) return { kind: 'exists' };
    const oldest = past.historiesFrom(past.live.held.last).at(-1)!;
    return { kind: 'no-state', isTerminating, until: oldest.held.first, unread: unreadOf(running, stored, past) };
  }

  const wanted = isNamespace ? { kinds: [], name: undefined, namespace: object.name, registry } : [onlyKey(key)];
  const objects = await readObjects(search, state.point, { wanted, isReplaced: isTerminating }, signal);
  const contents = await findDeletedContents(search, object, state, signal);
  const lacksNothing = exists && objects.missing.size === 0 && contents.before.length === 0;
  if (lacksNothing) return { kind: 'exists' };

  const deletedNamespace = await findDeletedNamespace(search, registry, object.namespace, signal);
  return { kind: 'deleted', ...state, ...contents, objects, deletedNamespace, isTerminating };
}

/** The deleted objects of a kind. The state is that before the oldest deletion. */
interface DeletedKind {
  readonly kind: 'deleted';
  readonly objects: ObjectSelection;
  readonly ranges: readonly KeyRange[];
  readonly found: FoundDeletions;
  readonly group: DeletionGroup;
  readonly state: LastState;
  readonly mayBeBeforeSince: boolean;
}

/** Chooses among the objects of a kind as among the keys of a prefix. */
export async function findDeletedKind(
  context: JobContext,
  search: ObjectSearch,
  objects: ObjectSelection,
  selection: DeletionSelection,
): Promise<DeletedKind | { readonly kind: 'nothing'; readonly found: FoundDeletions }> {
  const { signal } = context;
  const { running, stored, keyring } = search;
  const ranges = await findRangesInHistory(search, objects, signal);
  const keys = await KeySearch.start(running.history, { ranges, own: () => false, last: selection.last }, signal);
  const found = await findDeletions(context, { selection, running, stored, search: keys, isSingleKey: false });
  const { past, deletion: group } = found;
  if (group === undefined) return { kind: 'nothing', found };

  const oldest = found.keys.at(-1)!;
  const fate = await findKeyFate(past, { key: oldest.key, keyring, isNamespace: false }, signal);
  const state = lastStateOf(fate, past);
  if (state === undefined) return { kind: 'nothing', found };
  return { kind: 'deleted', objects, ranges, found, group, state, mayBeBeforeSince: mayBeOlderThan(selection.sinceMs, group, past) };
}

interface KindPreview extends Preview {
  /** Set if only this object was deleted. */
  readonly singleKey: Buffer | undefined;
  /** The deleted keys that were created after the point, which therefore lacks them. */
  readonly createdLater: readonly Buffer[];
}

export async function previewKind({ signal }: JobContext, search: ObjectSearch, deleted: DeletedKind): Promise<KindPreview> {
  const { found, state } = deleted;
  const { registry = REGISTRY, namespace } = deleted.objects;
  const { revision } = state.point;
  const singleKey = found.keys.length === 1 ? found.keys[0]!.key : undefined;
  const wanted = singleKey === undefined ? deleted.ranges : [onlyKey(singleKey)];
  const objects = await readObjects(search, state.point, { wanted, isReplaced: false }, signal);
  const createdLater = found.keys.filter(({ put }) => put.main > revision && put.createRevision > revision).map(({ key }) => key);
  const deletedNamespace = await findDeletedNamespace(search, registry, namespace, signal);
  return { ...state, objects, deletedNamespace, singleKey, createdLater };
}

/** Reads the times around the deletion. Returns undefined if the state is that of the revision just before it. */
export async function findStaleness(
  { signal }: JobContext,
  { running, stored }: ObjectSearch,
  { past, deletion, point: { revision } }: LastState,
): Promise<Staleness | undefined> {
  await tryBriefly((limited) => past.readMarksNear(deletion.by, limited), signal);
  if (revision + 1n === deletion.by) return undefined;
  return { revision, seenMs: lastSeenAt(revision, past), unread: unreadOf(running, stored, past) };
}

function lastStateOf({ deletion }: KeyFate, past: Past): LastState | undefined {
  if (deletion === undefined) return undefined;
  const point = past.lastPointIn(deletion.intact);
  return point && { past, deletion, point };
}

async function findDeletedContents(
  { keyring }: ObjectSearch,
  { isNamespace, registry, name }: NamedObject,
  { past, deletion, point }: LastState,
  signal: AbortSignal,
): Promise<DeletedContents> {
  if (!isNamespace) return { before: [], isBeforeComplete: true };
  const query = { registry, namespace: name, keyring, deletion, revision: point.revision };
  const { groups, isComplete } = await findEarlierDeletions(past, query, signal);
  const before = groups.map((group) => ({ ...group, point: past.lastPointIn(group.deletion.intact) }));
  return { before, isBeforeComplete: isComplete };
}

interface WantedObjects {
  readonly wanted: readonly KeyRange[] | ObjectSelection;
  /** Whether the present objects will be gone before the old ones are applied. */
  readonly isReplaced: boolean;
}

async function readObjects(
  { running, stored, keyring, withRecoveryPoint }: ObjectSearch,
  { backup, revision }: ReadablePoint,
  { wanted, isReplaced }: WantedObjects,
  signal: AbortSignal,
): Promise<MissingObjects> {
  const { directory, held } = running.history;
  const now = isReplaced ? undefined : snapshotSide(directory, held.last);
  async function list(keys: DiffSide): Promise<MissingObjects> {
    const before = keyring.decrypting(keys);
    const isNamed = !('kinds' in wanted);
    const ranges = isNamed ? wanted : await findRanges(wanted, before, signal);
    return listMissingObjects({ before, now, ranges, onlyNeeded: !isNamed, signal });
  }
  if (backup === undefined || stored.kind === 'none') return list(snapshotSide(directory, revision));
  return withRecoveryPoint({ sources: stored.sources, backup, revision }, (opened) => {
    opened.expect?.({});
    return list(snapshotSide(opened, revision));
  });
}

async function findDeletedNamespace(
  cluster: DecryptedCluster,
  registry: string,
  name: string | undefined,
  signal: AbortSignal,
): Promise<string | undefined> {
  // Kubernetes refuses to delete the default namespace.
  if (name === undefined || name === DEFAULT_NAMESPACE) return undefined;
  const key = Buffer.from(`${registry}/namespaces/${name}`);
  const { present } = await findFateInEtcd(cluster, { key, isNamespace: false }, signal);
  return present.kind === 'intact' ? undefined : name;
}

function findFateInEtcd(
  { running, keyring }: DecryptedCluster,
  { key, isNamespace }: Pick<NamedObject, 'key' | 'isNamespace'>,
  signal: AbortSignal,
): Promise<KeyFate> {
  return findKeyFate(new Past(running.history, undefined), { key, keyring, isNamespace }, signal);
}
