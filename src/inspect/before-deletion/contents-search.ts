/** Searches for objects that were deleted shortly before their namespace, as Helm and Flux do. */
import { chooseSegments, type RevisionRange, type StoredSegment } from '../../changes/segments/segments.ts';
import { objectsOf } from '../../kubernetes/json.ts';
import { isUninstallingRelease, type KubernetesObject } from '../../kubernetes/objects.ts';
import { locationOfKey, OPENSHIFT_KUBERNETES } from '../../kubernetes/resources.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import { compareBigints, maxOf, minOf } from '../../util/values.ts';
import { snapshotSide } from '../diff.ts';
import type { Keyring } from '../keyring.ts';
import { isSkippedOnApply } from '../objects/apply.ts';
import { findResourceRanges } from '../objects/find.ts';
import { deletionTimeOf, readObject } from '../objects/reader.ts';
import { findApiServers } from '../objects/registry.ts';
import type { KeyDirectory, KeyEntry, KeyRange } from '../types.ts';
import { type ObjectState, type LostObject, LostObjects } from './lost-objects.ts';
import type { Keep, KeysWithHistory, Past } from './past.ts';
import { type Deletion, isExact } from './timeline.ts';

export interface ContentsQuery {
  readonly registry: string;
  readonly namespace: string;
  readonly keyring: Keyring;
  readonly deletion: Deletion;
  /** The last revision before it that can be read. */
  readonly revision: bigint;
}

export interface DeletedGroup {
  readonly names: readonly string[];
  readonly deletion: Deletion;
}

export interface EarlierDeletions {
  /**
   * The objects whose deletion revision is known, and then those that went missing between two backups. The state before
   * the latter can be much older, so they are a group of their own.
   */
  readonly groups: readonly DeletedGroup[];
  readonly isComplete: boolean;
}

/** Helm and Flux wait up to five minutes for each release, and an operator may delete the namespace some minutes later. */
const SHORTLY_BEFORE_MS = 15 * 60_000;
/** These come and go all the time, and no manifest includes them. */
const IGNORED_KINDS: ReadonlySet<string> = new Set(['events', 'leases.coordination.k8s.io']);

export async function findEarlierDeletions(past: Past, query: ContentsQuery, signal: AbortSignal): Promise<EarlierDeletions> {
  let objects: LostObjects | undefined;
  let isComplete = false;
  async function search(limited: AbortSignal): Promise<void> {
    const since = await findStart(past, query.deletion, limited);
    objects = new LostObjects({ first: since + 1n, last: query.revision });
    await new ContentsSearch(past, query, objects).walkBack(since, limited);
    isComplete = true;
  }
  await past.attempt(search, signal);
  return { groups: groupsOf(objects?.lost ?? [], query.deletion.intact.first), isComplete };
}

/** Returns the last revision that is known to be too early. */
async function findStart(past: Past, deletion: Deletion, signal: AbortSignal): Promise<bigint> {
  const { after, before } = past.timeOf(deletion);
  const time = deletion.time ?? after ?? before;
  const tooEarly = time === undefined ? 0n : await past.findRevisionAt(Date.parse(time) - SHORTLY_BEFORE_MS, signal);
  return maxOf(tooEarly, deletion.intact.first);
}

/** @param created the revision that created the namespace. Older objects belong to an earlier one with the same name */
function groupsOf(lost: readonly LostObject[], created: bigint): DeletedGroup[] {
  const deleted = lost
    .filter(({ intactUntil }) => intactUntil >= created)
    .toSorted((a, b) => compareBigints(a.by, b.by))
    .map(({ name, intactUntil, by }) => ({ name, deletion: { intact: { first: created, last: intactUntil }, by } }));
  const groups = [deleted.filter(({ deletion }) => isExact(deletion)), deleted.filter(({ deletion }) => !isExact(deletion))];
  return groups.flatMap((group) => (group.length === 0 ? [] : [{ names: group.map(({ name }) => name), deletion: group[0]!.deletion }]));
}

class ContentsSearch {
  readonly #past: Past;
  readonly #query: ContentsQuery;
  readonly #objects: LostObjects;

  constructor(past: Past, query: ContentsQuery, objects: LostObjects) {
    this.#past = past;
    this.#query = query;
    this.#objects = objects;
  }

  /** Reads the change log and the backups in turn, from the namespace's last state back to a revision. */
  async walkBack(since: bigint, signal: AbortSignal): Promise<void> {
    let until = this.#query.revision;
    for (const { held, read } of this.#past.historiesFrom(until)) {
      const recent = { first: maxOf(held.last, since) + 1n, last: until };
      const segments = await this.#findSegments(recent, signal);
      this.#objects.goBack(segments === undefined ? { first: held.last + 1n, last: until } : undefined);
      await this.#readChangeLog(segments ?? [], recent, signal);
      await read((keys) => this.#readBackup(keys, minOf(held.last, until), signal), signal);
      until = held.first;
      if (until > since) continue;
      if (!this.#objects.hasPending) return;
      // This part of the change log can be long. It matters only for a deleted object that is newer than the backup.
      const earlier = { first: held.last + 1n, last: since };
      return this.#readChangeLog((await this.#findSegments(earlier, signal)) ?? [], earlier, signal);
    }
  }

  /** @returns undefined if the change log lacks one of these revisions */
  async #findSegments({ first, last }: RevisionRange, signal: AbortSignal): Promise<StoredSegment[] | undefined> {
    return chooseSegments(await this.#past.listSegments(first - 1n, last, signal), first - 1n, last);
  }

  async #readChangeLog(segments: readonly StoredSegment[], { first, last }: RevisionRange, signal: AbortSignal): Promise<void> {
    const keep: Keep<ObjectState> = ({ main, tombstone }, { key, value }) => {
      const name = first <= main && main <= last ? this.#nameOf(key) : undefined;
      if (name === undefined) return undefined;
      return tombstone ? absentState(name, main) : this.#stateOf(name, main, key, value);
    };
    for await (const { changes } of this.#past.readChanges(segments.toReversed(), keep, signal)) {
      if (changes === undefined) throw new Error('a segment of the change log cannot be read');
      for (const state of changes.toReversed()) this.#objects.add(state);
    }
  }

  async #readBackup(keys: KeysWithHistory, until: bigint, signal: AbortSignal): Promise<void> {
    for (const range of await this.#findRanges(keys, signal))
      for await (const entry of keys.directory.entries(range, signal)) await this.#readEntry(keys.directory, entry, until, signal);
  }

  async #readEntry(directory: KeyDirectory, entry: KeyEntry, until: bigint, signal: AbortSignal): Promise<void> {
    const name = this.#nameOf(entry.key);
    if (name === undefined) return;
    const objects = this.#objects;
    for (const revision of entry.revisions.filter(({ main }) => main <= until).toReversed()) {
      const { main, tombstone } = revision;
      if (tombstone) objects.add(absentState(name, main));
      else if (objects.needsValue(name)) objects.add(this.#stateOf(name, main, entry.key, await directory.value(entry, revision, signal)));
      else objects.add({ name, main, kind: 'intact', counts: false });
    }
  }

  /** The definition of a custom resource may have been deleted together with its objects, so the oldest revision counts too. */
  async #findRanges({ directory, held }: KeysWithHistory, signal: AbortSignal): Promise<KeyRange[]> {
    const { registry, namespace } = this.#query;
    const ranges = new Map<string, KeyRange>();
    for (const revision of [held.first, minOf(held.last, this.#query.revision)]) {
      const [server] = await findApiServers({ registry }, snapshotSide(directory, revision), signal);
      const found = await findResourceRanges({ kinds: [], name: undefined, namespace }, server!, '', signal);
      for (const { range } of found) ranges.set(String(range.from), range);
    }
    return [...ranges.values()];
  }

  #nameOf(key: Buffer): string | undefined {
    const { registry, namespace } = this.#query;
    if (!key.includes(`/${namespace}/`)) return undefined;
    // OpenShift has a second prefix, for its own kinds.
    const location = locationOfKey(key, registry === OPENSHIFT_KUBERNETES ? undefined : registry);
    if (location?.namespace !== namespace || IGNORED_KINDS.has(location.kind)) return undefined;
    return `${location.kind}/${key.toString().split('/').at(-1)}`;
  }

  #stateOf(name: string, main: bigint, key: Buffer, value: Buffer): ObjectState {
    const plain = this.#query.keyring.plainOf(key, value);
    const object = readObject(plain);
    // The owners of an encrypted object are unknown.
    if (object === undefined) return { name, main, kind: 'intact', counts: isEncryptedAtRest(plain) };
    const { metadata }: KubernetesObject = object.data;
    const hasOwner = objectsOf(metadata?.ownerReferences).length > 0;
    const kind = deletionTimeOf(object) !== undefined || isUninstallingRelease(object) ? 'terminating' : 'intact';
    return { name, main, kind, counts: !hasOwner && !isSkippedOnApply(object) };
  }
}

function absentState(name: string, main: bigint): ObjectState {
  return { name, main, kind: 'absent', counts: false };
}
