/** Selects records from a database and copies them into a new database. */
import { collectGarbage, createSweeper } from '../../../archive/free-memory.ts';
import { compareBytes, ELEMENT_LENGTH, HEADER_LENGTH, tableLength } from '../../../boltdb/page.ts';
import type { BoltWriter, BucketWriter } from '../../../boltdb/write/writer.ts';
import { createRunningSum } from '../../../mvcc/crc32c/crc32c.ts';
import type { ScannedLeaf, LeafGroup } from '../../../mvcc/integrity-scan/types.ts';
import { keyOf, parseKeyValue } from '../../../mvcc/key-value.ts';
import { isKubernetesKey } from '../../../mvcc/kubernetes.ts';
import { readLeaseIds } from '../../../mvcc/leases.ts';
import { INITIALIZE, isLeaderKey, isSystemIdentifier, PatroniScopes, prefixBefore, STATUS } from '../../../mvcc/patroni.ts';
import { openRecords, type RawRecord } from '../../../mvcc/records.ts';
import { isTombstone, mainOf } from '../../../mvcc/revision.ts';
import { liveRecords, requireRevision } from '../../../mvcc/state.ts';
import { release } from '../../../store/release-buffer.ts';
import { buildMarkerRecords } from './markers.ts';
import { KeySample, MAX_LEADER_KEYS } from './omitted-keys.ts';
import type { Content } from '../types.ts';
import { HOST_ORDER } from './file.ts';
import { mustCompact } from './revision-bump.ts';
import type { Verified } from './verified.ts';

export interface Selection {
  readonly revision: bigint;
  /** Copy only the last change of each key that exists at the revision, without history. */
  readonly live: boolean;
  readonly only: readonly Buffer[];
  readonly without: readonly Buffer[];
  /** The scopes of Patroni whose leader keys are omitted. */
  readonly scopes: PatroniScopes;
  /** The records that follow all others, and replace the key `status` of their scopes. */
  readonly markers: readonly RawRecord[];
  readonly everything: boolean;
}

export function hasPrefixes({ only, without }: Pick<Content, 'only' | 'without'>): boolean {
  return only.length > 0 || without.length > 0;
}

export function excludesKeys(content: Content): boolean {
  return hasPrefixes(content) || content.leaderKeys === 'omit';
}

/**
 * If any keys are excluded, the history of all keys is dropped. With history for only some keys, etcd would return
 * wrong results for reads at earlier revisions.
 */
export async function select(content: Content, verified: Verified, signal: AbortSignal): Promise<Selection> {
  const { head } = verified.scanned;
  const { only, without, revision = head.revision } = content;
  requireRevision(head, revision);
  const live = excludesKeys(content) || mustCompact(content);
  const scopes = new PatroniScopes(content.leaderKeys === 'omit' ? await findScopes(verified, revision, signal) : []);
  const records = readSelectedRecords(verified, { revision, live: false }, signal);
  const markers = scopes.size === 0 ? [] : await buildMarkerRecords(records, scopes, (key) => isWanted(key, content));
  return { revision, live, only, without, scopes, markers, everything: !live && revision === head.revision };
}

async function findScopes(verified: Verified, revision: bigint, signal: AbortSignal): Promise<Set<string>> {
  const scopes = new Set<string>();
  for await (const batch of readSelectedRecords(verified, { revision, live: false }, signal)) {
    for (const record of batch) {
      const prefix = prefixBefore(INITIALIZE, keyOf(record.value));
      if (prefix === undefined) continue;
      if (!isTombstone(record.key) && isSystemIdentifier(parseKeyValue(record.value).value)) scopes.add(prefix);
      else scopes.delete(prefix);
    }
  }
  return scopes;
}

export interface CopiedRecords {
  readonly count: number;
  /** The number of keys that the prefixes exclude. */
  readonly leftOutKeys: number;
  readonly omittedLeaderKeys: KeySample;
  readonly kubernetes: boolean;
  /** HashKV of the copied records, as a member that never compacted computes it. */
  readonly hash: number;
  /** Prefixes in the selection that match no key. */
  readonly unmatched: readonly Buffer[];
}

export interface CopyOptions {
  /** Reads from the source. Each call returns a new buffer. */
  readonly read: (offset: number, length: number) => Promise<Buffer>;
  readonly signal: AbortSignal;
  readonly onRecords: (count: number) => void;
}

export async function copyRecords(
  verified: Verified,
  selection: Selection,
  writer: BoltWriter,
  options: CopyOptions,
): Promise<CopiedRecords> {
  const { read, signal } = options;
  const { scanned } = verified;
  // The integrity scan knows which keys exist only for the newest revision.
  const live = selection.live && selection.revision === scanned.head.revision;
  const groups = selection.live && !live ? undefined : scanned.readLeaves?.(read, { live, signal });
  const copy = new RecordCopier(selection, writer.bucket('key'));
  if (groups === undefined) await copy.walk(verified, options);
  else {
    const found = await groups;
    collectGarbage(); // finding the existing keys took as much memory as the writing will
    await copy.leaves(found, live, options);
  }
  return await copy.end();
}

class RecordCopier {
  readonly #selection: Selection;
  readonly #bucket: BucketWriter;
  readonly #filtered: boolean;
  readonly #hash = createRunningSum();
  #count = 0;
  /** With prefixes, only the last record of each key is read. */
  #leftOutKeys = 0;
  readonly #omittedLeaderKeys = new KeySample(MAX_LEADER_KEYS);
  /** The prefixes of the scopes that get a marker. */
  readonly #marked: ReadonlySet<string | undefined>;
  #kubernetes = false;
  #unmatched: readonly Buffer[];
  /** Only little-endian leaves are passed here. */
  readonly #takesLeaves = HOST_ORDER === 'little-endian';

  constructor(selection: Selection, bucket: BucketWriter) {
    this.#selection = selection;
    this.#bucket = bucket;
    this.#marked = new Set(selection.markers.map(({ value }) => prefixBefore(STATUS, keyOf(value))));
    this.#unmatched = [...selection.only, ...selection.without];
    this.#filtered = hasPrefixes(selection) || selection.scopes.size > 0;
    this.#hash.update(Buffer.from('key'));
  }

  async end(): Promise<CopiedRecords> {
    for (const { key, value } of this.#selection.markers) {
      const both = Buffer.concat([key, value]);
      this.#hash.update(both);
      this.#count += 1;
      await this.#bucket.add(both, 0, key.length, value.length);
    }
    await this.#bucket.end();
    return {
      count: this.#count,
      leftOutKeys: this.#leftOutKeys,
      omittedLeaderKeys: this.#omittedLeaderKeys,
      kubernetes: this.#kubernetes,
      hash: this.#hash.digest(),
      unmatched: this.#unmatched,
    };
  }

  async walk(verified: Verified, { signal, onRecords }: CopyOptions): Promise<void> {
    let seen = 0;
    for await (const batch of readSelectedRecords(verified, this.#selection, signal)) {
      for (const { key, value } of batch) {
        // In every page the value directly follows its key (boltdb/strict.ts).
        const both = Buffer.from(key.buffer, key.byteOffset, key.length + value.length);
        if (!this.#wants(both, key.length, both.length)) {
          this.#leaveOut(value);
          continue;
        }
        this.#hash.update(both);
        const added = this.#bucket.add(both, 0, key.length, value.length);
        this.#count += 1;
        if (added !== undefined) await added;
      }
      seen += batch.length;
      onRecords(seen);
    }
  }

  async leaves(groups: AsyncIterable<LeafGroup>, live: boolean, { onRecords }: CopyOptions): Promise<void> {
    // Exact, because readLeaves returns nothing for revisions beyond 2^53.
    const revision = Number(this.#selection.revision);
    const sweep = createSweeper();
    let seen = 0;
    for await (const group of groups) {
      const { bytes, leaves } = group;
      for (const leaf of leaves) {
        const reaches = leaf.lastMain > revision;
        const whole = !reaches && this.#wantsWhole(group, leaf, live);
        const added = whole ? this.#addWhole(bytes, leaf, live) : this.#addSome(group, leaf, live, reaches ? revision : Infinity);
        if (added !== undefined) await added;
        seen += leaf.size;
      }
      onRecords(seen);
      sweep(bytes.length);
      release(bytes);
      if (leaves.some(({ lastMain }) => lastMain > revision)) return;
    }
  }

  /** Whether all records of a leaf are selected, and the writer can copy the leaf unchanged. */
  #wantsWhole(group: LeafGroup, leaf: ScannedLeaf, live: boolean): boolean {
    const { bytes } = group;
    const { size, firstRecord } = leaf;
    if (!this.#takesLeaves || !this.#bucket.takesLeaf(size, tableLength(size) + leaf.length)) return false;
    if (live) for (let i = 0; i < size; i += 1) if (!group.survives(firstRecord + i)) return false;
    if (this.#kubernetes && !this.#filtered) return true;
    let at = leaf.at + tableLength(size);
    for (let i = 0; i < size; i += 1) {
      const end = endOf(bytes, leaf.at, i);
      if (!this.#wants(bytes, at + bytes.readUInt32LE(leaf.at + HEADER_LENGTH + i * ELEMENT_LENGTH + 8), end)) return false;
      at = end;
    }
    return true;
  }

  /**
   * @param live if true, the hash is that of the scanned bytes, so that `restore --check` detects a disk that returned
   *   different bytes. Otherwise the caller compares the hash of the copied bytes.
   */
  #addWhole(bytes: Buffer, { at, size, crc, length }: ScannedLeaf, live: boolean): void | Promise<void> {
    const table = tableLength(size);
    if (live) this.#hash.append(crc, length);
    else this.#hash.update(bytes.subarray(at + table, at + table + length));
    this.#count += size;
    return this.#bucket.addLeaf(bytes, at, size, table + length);
  }

  async #addSome(group: LeafGroup, leaf: ScannedLeaf, live: boolean, revision: number): Promise<void> {
    const { bytes } = group;
    // Adjacent records are hashed in a single update.
    let [pieceAt, pieceEnd] = [0, 0];
    for (let i = 0; i < leaf.size; i += 1) {
      const element = leaf.at + HEADER_LENGTH + i * ELEMENT_LENGTH;
      const keyAt = element + bytes.readUInt32LE(element + 4);
      const keyLength = bytes.readUInt32LE(element + 8);
      const valueLength = bytes.readUInt32LE(element + 12);
      const end = keyAt + keyLength + valueLength;
      if (live && !group.survives(leaf.firstRecord + i)) continue;
      if (revision !== Infinity && bytes.readUInt32BE(keyAt) * 2 ** 32 + bytes.readUInt32BE(keyAt + 4) > revision) break;
      if (!this.#wants(bytes, keyAt + keyLength, end)) {
        this.#leaveOut(bytes.subarray(keyAt + keyLength, end));
        continue;
      }
      if (keyAt !== pieceEnd) {
        if (pieceEnd > 0) this.#hash.update(bytes.subarray(pieceAt, pieceEnd));
        pieceAt = keyAt;
      }
      pieceEnd = end;
      const added = this.#bucket.add(bytes, keyAt, keyLength, valueLength);
      this.#count += 1;
      if (added !== undefined) await added;
    }
    if (pieceEnd > 0) this.#hash.update(bytes.subarray(pieceAt, pieceEnd));
  }

  #leaveOut(record: Buffer): void {
    const key = keyOf(record);
    if (!isWanted(key, this.#selection)) this.#leftOutKeys += 1;
    else if (isLeaderKey(this.#selection.scopes, key)) this.#omittedLeaderKeys.add(key);
  }

  /** @param at start of the record's KeyValue message, which ends at `end` */
  #wants(bytes: Buffer, at: number, end: number): boolean {
    if (this.#kubernetes && !this.#filtered) return true;
    let [from, to] = [at + 2, at + 2 + (bytes[at + 1] ?? 0)];
    if (bytes[at] !== KEY_TAG || bytes[at + 1]! >= 0x80 || to > end) {
      const key = keyOf(bytes.subarray(at, end));
      from = key.byteOffset - bytes.byteOffset;
      to = from + key.length;
      if (key.length === 0) from = to = at;
    }
    if (this.#unmatched.length > 0 && startsWithAny(bytes, from, to, this.#unmatched))
      this.#unmatched = this.#unmatched.filter((prefix) => !startsWithAny(bytes, from, to, [prefix]));
    if (this.#filtered && !isWantedAt(bytes, from, to, this.#selection)) return false;
    if (this.#filtered && isLeaderKey(this.#selection.scopes, bytes, from, to)) return false;
    if (this.#marked.size > 0 && this.#marked.has(prefixBefore(STATUS, bytes, from, to))) return false;
    this.#kubernetes ||= isKubernetesKey(bytes, from, to);
    return true;
  }
}

/** Returns the end offset of a record in a little-endian leaf. */
function endOf(bytes: Buffer, leaf: number, index: number): number {
  const element = leaf + HEADER_LENGTH + index * ELEMENT_LENGTH;
  return element + bytes.readUInt32LE(element + 4) + bytes.readUInt32LE(element + 8) + bytes.readUInt32LE(element + 12);
}

/** The protobuf tag of the key in a KeyValue (mvcc/key-value.ts). */
const KEY_TAG = 0x0a;

export interface Orphans {
  readonly keys: number;
  readonly leases: ReadonlySet<bigint>;
}

/** Finds the selected keys whose lease is missing: it expired or was revoked after the selected revision. */
export async function findOrphans(verified: Verified, selection: Selection, signal: AbortSignal): Promise<Orphans> {
  const present = new Set<bigint>();
  for await (const id of readLeaseIds(verified.db, signal)) present.add(id);
  const orphans = { keys: 0, leases: new Set<bigint>() };
  for await (const batch of readSelectedRecords(verified, { ...selection, live: true }, signal)) {
    for (const { value } of batch) {
      const { key, lease } = parseKeyValue(value);
      if (lease === 0n || present.has(lease) || !isWanted(key, selection) || isLeaderKey(selection.scopes, key)) continue;
      orphans.keys += 1;
      orphans.leases.add(lease);
    }
  }
  return orphans;
}

async function* readSelectedRecords(
  { db, scanned, scratch }: Verified,
  { revision, live }: Pick<Selection, 'revision' | 'live'>,
  signal: AbortSignal,
): AsyncGenerator<readonly RawRecord[], void, undefined> {
  const source = await openRecords(db, signal);
  if (live) {
    yield* liveRecords(source, scanned.head, revision, { scratch, signal });
    return;
  }
  for await (const batch of source.records({ signal })) {
    const last = batch.at(-1);
    if (last === undefined || mainOf(last.key) <= revision) {
      yield batch;
      continue;
    }
    yield batch.filter(({ key }) => mainOf(key) <= revision);
    return;
  }
}

export function isWanted(key: Buffer, selection: Pick<Selection, 'only' | 'without'>): boolean {
  return isWantedAt(key, 0, key.length, selection);
}

/** Tests a key in place within a larger buffer, because a database has millions of keys. */
function isWantedAt(bytes: Buffer, from: number, to: number, { only, without }: Pick<Selection, 'only' | 'without'>): boolean {
  return (only.length === 0 || startsWithAny(bytes, from, to, only)) && !startsWithAny(bytes, from, to, without);
}

function startsWithAny(bytes: Buffer, from: number, to: number, prefixes: readonly Buffer[]): boolean {
  for (const prefix of prefixes) {
    const end = from + prefix.length;
    if (end <= to && compareBytes(bytes, from, end, prefix, 0, prefix.length) === 0) return true;
  }
  return false;
}
