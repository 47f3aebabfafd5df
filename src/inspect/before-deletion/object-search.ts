/** Searches for the last state of a Kubernetes object before its deletion began. */
import type { StoredSegment } from '../../changes/segments/segments.ts';
import { WardenError } from '../../errors.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import type { Keyring } from '../keyring.ts';
import { deletionTimeOf, readObject } from '../objects/reader.ts';
import { changeAt } from '../revisions.ts';
import type { Keep, KeysWithHistory, Past } from './past.ts';
import { type Deletion, isExact, type KeyState, Timeline } from './timeline.ts';

export interface KeyQuery {
  readonly key: Buffer;
  readonly keyring: Keyring;
  /** The key of a namespace is deleted after its objects, so its tombstone does not say when the deletion began. */
  readonly isNamespace: boolean;
}

export interface KeyFate {
  /** The state in the running cluster. */
  readonly present: KeyState;
  readonly deletion: Deletion | undefined;
}

/** A key that exists was rarely deleted before, so only this many backups before its creation are searched. */
const BACKUPS_BEFORE_CREATION = 3;

/**
 * The key indexes of the backups narrow down which part of the change log is worth reading. The search goes on for a
 * namespace that exists, because it may have been created again without its objects.
 */
export async function findKeyFate(past: Past, query: KeyQuery, signal: AbortSignal): Promise<KeyFate> {
  const search = new ObjectSearch(past, query);
  await search.readBackup(past.live, signal);
  const present = search.timeline.newest()!;
  if (present.kind === 'intact' && !query.isNamespace) return { present, deletion: undefined };
  await search.readOlderBackups(present, signal);
  await past.attempt((limited) => search.readChangeLog(present, limited), signal);
  return { present, deletion: search.lastDeletion() };
}

class ObjectSearch {
  readonly timeline = new Timeline();
  readonly #past: Past;
  readonly #query: KeyQuery;
  readonly #readSegments = new Set<StoredSegment>();
  #lastTombstone: bigint | undefined;

  constructor(past: Past, query: KeyQuery) {
    this.#past = past;
    this.#query = query;
  }

  /** If no earlier value was seen, a tombstone still proves that the key existed just before. */
  lastDeletion(): Deletion | undefined {
    const by = this.#query.isNamespace ? undefined : this.#lastTombstone;
    return this.timeline.lastDeletion() ?? (by === undefined ? undefined : { intact: { first: by - 1n, last: by - 1n }, by });
  }

  async readBackup({ directory, held }: KeysWithHistory, signal: AbortSignal): Promise<void> {
    const { key } = this.#query;
    const entry = (await directory.find(key, signal)) ?? { key, revisions: [] };
    const oldest = changeAt(entry, held.first);
    const first = oldest?.main ?? held.first;
    const states = oldest === undefined ? [absentAt(first)] : [];
    // A deletion cannot be taken back, so the values before an intact one need not be read.
    let intactSince: bigint | undefined;
    for (const revision of entry.revisions.filter(({ main }) => first <= main && main <= held.last).toReversed()) {
      if (revision.createRevision === intactSince) continue;
      const state = this.#stateOf(revision, revision.tombstone ? undefined : await directory.value(entry, revision, signal));
      states.push(state);
      if (state.kind !== 'intact') continue;
      intactSince = state.createRevision;
      const isLastBeforeDeletion = revision !== changeAt(entry, held.last);
      if (isLastBeforeDeletion) break;
    }
    this.timeline.add({ first, last: held.last }, states);
  }

  async readOlderBackups(present: KeyState, signal: AbortSignal): Promise<void> {
    if (this.timeline.lastDeletion() !== undefined) return;
    const exists = present.kind === 'intact';
    let remaining = exists ? BACKUPS_BEFORE_CREATION : Infinity;
    const visit = async (keys: KeysWithHistory, limited: AbortSignal): Promise<boolean> => {
      await this.readBackup(keys, limited);
      remaining -= 1;
      return remaining === 0 || this.timeline.lastDeletion() !== undefined;
    };
    await this.#past.visitBackups(exists ? present.createRevision : this.#past.live.held.last, visit, signal);
  }

  /** Reads the part around a known deletion first, because the time may not suffice for the rest. */
  async readChangeLog(present: KeyState, signal: AbortSignal): Promise<void> {
    const { held } = this.#past.live;
    const known = this.timeline.lastDeletion();
    if (known !== undefined) await this.#readBetween(known.intact.last, known.by, signal);
    // A key can come and go between two backups.
    if (present.kind !== 'intact') await this.#readBetween(known?.by ?? 0n, held.first, signal);
  }

  async #readBetween(after: bigint, until: bigint, signal: AbortSignal): Promise<void> {
    const { key } = this.#query;
    const end = this.#past.live.held.last;
    const isSelected = (revision: bigint): boolean => revision <= end;
    const keep: Keep<KeyState> = ({ main, tombstone }, record) => {
      if (!isSelected(main) || !record.key.equals(key)) return undefined;
      return this.#stateOf({ main, createRevision: record.createRevision }, tombstone ? undefined : record.value);
    };
    const listed = await this.#past.listSegments(after, until, signal);
    const unread = listed.filter((segment) => !this.#readSegments.has(segment) && !this.#isSettledAfter(segment.last));
    for await (const { segment, changes } of this.#past.readChanges(unread, keep, signal)) {
      const { first, last } = segment;
      this.#readSegments.add(segment);
      if (changes !== undefined) this.timeline.add({ first, last: isSelected(last) ? last : end }, changes);
      if (this.#isSettledAfter(first - 1n)) return;
    }
  }

  /** Whether the changes up to this revision can no longer alter the result. */
  #isSettledAfter(revision: bigint): boolean {
    const deletion = this.timeline.lastDeletion();
    return deletion !== undefined && isExact(deletion) && deletion.by > revision;
  }

  /** @param value undefined for a tombstone */
  #stateOf({ main, createRevision }: Pick<KeyState, 'main' | 'createRevision'>, value: Buffer | undefined): KeyState {
    if (value === undefined) {
      if (main > (this.#lastTombstone ?? 0n)) this.#lastTombstone = main;
      return absentAt(main);
    }
    const { key, keyring, isNamespace } = this.#query;
    const plain = keyring.plainOf(key, value);
    if (isNamespace && isEncryptedAtRest(plain))
      throw new WardenError(
        'nothing-found',
        `cannot tell when the deletion began: the namespace is encrypted, and ${keyring.obstacleOf(key, value).reason}`,
        {
          hint: 'run this command as root on a control-plane node, or add --encryption-config',
        },
      );
    const object = readObject(plain);
    const deletionTime = object && deletionTimeOf(object);
    if (deletionTime === undefined) return { main, createRevision, kind: 'intact' };
    // The timestamp of other kinds is the end of a grace period.
    return { main, createRevision, kind: 'terminating', deletionTime: isNamespace ? deletionTime : undefined };
  }
}

function absentAt(main: bigint): KeyState {
  return { main, kind: 'absent', createRevision: 0n };
}
