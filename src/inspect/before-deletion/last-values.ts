/** Gathers the last values of deleted keys from their sources, as one directory for the writer. */
import type { Backup } from '../../catalog/types.ts';
import { readSegments } from '../../changes/segments/read-segments.ts';
import { refused, WardenError } from '../../errors.ts';
import { keyText } from '../../etcd/kv/keys-client.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { parseRevision } from '../../mvcc/revision.ts';
import type { Scratch, ScratchFile } from '../../mvcc/scratch.ts';
import { mayBeObject } from '../display/kubernetes.ts';
import { displayKey } from '../display/text.ts';
import { MAX_CHANGES, tooManyChanges } from '../put/plan.ts';
import { RecordDirectory } from '../record-directory.ts';
import type { KeyDirectory, KeyEntry, KeyRange, KeyRevision } from '../types.ts';
import { readValues, type UnreadValue, unreadValueOf } from '../values.ts';
import type { DeletedKey } from './deleted-keys.ts';
import type { Past } from './past.ts';

export interface LastValuesRequest {
  readonly past: Past;
  readonly range: KeyRange;
  readonly scratch: Scratch;
  /** Opens a backup as `get --put` does, which includes the check of its signature. */
  readonly withBackup: (backup: Backup, read: (directory: KeyDirectory) => Promise<void>) => Promise<void>;
  /** Whether a Kubernetes object gets its last state before its deletion began, instead of its last value. */
  readonly skipsTerminating: boolean;
  readonly signal: AbortSignal;
}

/**
 * The caller closes the directory.
 * @throws WardenError `refused` for too many keys, and the errors of reading a source
 */
export async function readLastValues(keys: readonly DeletedKey[], request: LastValuesRequest): Promise<KeyDirectory> {
  if (keys.length > MAX_CHANGES) throw tooManyChanges(MAX_CHANGES);
  const values = new LastValues(request);
  try {
    const origins = Map.groupBy(keys, ({ source }) => (source.kind === 'backup' ? source.backup : source.kind));
    for (const [origin, own] of origins) {
      if (origin === 'etcd') await values.readSnapshot(request.past.live.directory, own);
      else if (origin === 'change-log') await values.readChangeLog(own);
      else await request.withBackup(origin, (directory) => values.readSnapshot(directory, own));
    }
    return values;
  } catch (error) {
    await values.close();
    throw error;
  }
}

/** Further values go to a scratch file. */
const MAX_MEMORY_BYTES = 32 * 2 ** 20;

type Wanted = ReadonlyMap<string, DeletedKey>;

class LastValues extends RecordDirectory {
  readonly #request: LastValuesRequest;
  #file: ScratchFile | undefined;
  #bytes = 0;

  constructor(request: LastValuesRequest) {
    super();
    this.#request = request;
  }

  async readSnapshot(directory: KeyDirectory, keys: readonly DeletedKey[]): Promise<void> {
    const { range, signal } = this.#request;
    const wanted = byName(keys);
    async function* listValues(): AsyncGenerator<UnreadValue & { readonly entry: KeyEntry; readonly put: KeyRevision }> {
      for await (const entry of directory.entries(range, signal)) {
        const main = wanted.get(keyText(entry.key))?.put.main;
        const put = entry.revisions.findLast((change) => change.main === main && !change.tombstone);
        if (put !== undefined) yield { entry, put, ...unreadValueOf(directory, entry, put) };
      }
    }
    for await (const [{ entry, put }, value] of readValues(listValues(), signal)) {
      if (await this.#isTerminating(value)) await this.#keepIntactState(directory, entry, put);
      else await this.#keep(entry.key, put, value);
    }
    await this.#requireAll(keys);
  }

  async readChangeLog(keys: readonly DeletedKey[]): Promise<void> {
    const { past, signal } = this.#request;
    const wanted = byName(keys);
    const segments = new Set(keys.flatMap(({ source }) => (source.kind === 'change-log' ? [source.segment] : [])));
    for await (const entry of readSegments([...segments], past.readOptionsFor(signal))) {
      if (entry.kind !== 'record') continue;
      const revision = parseRevision(entry.key);
      const { key, value } = parseKeyValue(entry.value);
      const deleted = wanted.get(keyText(key));
      if (deleted === undefined || revision?.main !== deleted.put.main || revision.tombstone) continue;
      if (await this.#isTerminating(value)) throw terminatingError(deleted.key);
      await this.#keep(deleted.key, deleted.put, Buffer.from(value));
    }
    await this.#requireAll(keys);
  }

  override async close(): Promise<void> {
    await super.close();
    await this.#file?.close();
  }

  async #keepIntactState(directory: KeyDirectory, entry: KeyEntry, last: KeyRevision): Promise<void> {
    const earlier = entry.revisions.filter(({ main, createRevision }) => main < last.main && createRevision === last.createRevision);
    for (const put of earlier.toReversed()) {
      const value = Buffer.from(await directory.value(entry, put, this.#request.signal));
      if (!(await this.#isTerminating(value))) return this.#keep(entry.key, put, value);
    }
    throw terminatingError(entry.key);
  }

  async #isTerminating(value: Buffer): Promise<boolean> {
    if (!this.#request.skipsTerminating || !mayBeObject(value)) return false;
    const { deletionTimeOf, readObject } = await import('../objects/reader.ts');
    const object = readObject(value);
    return object !== undefined && deletionTimeOf(object) !== undefined;
  }

  async #keep(
    key: Buffer,
    { main, sub, tombstone, createRevision, version, lease, valueBytes }: KeyRevision,
    value: Buffer,
  ): Promise<void> {
    const put = { main, sub, tombstone, createRevision, version, lease, valueBytes };
    this.#bytes += value.length;
    if (this.#bytes <= MAX_MEMORY_BYTES) return this.add(key, put, value);
    const file = (this.#file ??= await this.#request.scratch.create());
    const offset = file.size;
    await file.append(value);
    this.add(key, put, readerOf(file, offset, valueBytes));
  }

  async #requireAll(keys: readonly DeletedKey[]): Promise<void> {
    for (const { key } of keys)
      if ((await this.find(key)) === undefined)
        throw new WardenError('changed-meanwhile', `the source of ${displayKey(key)} changed while etcd-warden was reading it`);
  }
}

function readerOf(file: ScratchFile, offset: number, length: number): () => Promise<Buffer> {
  return () => file.read(offset, length);
}

function byName(keys: readonly DeletedKey[]): Wanted {
  return new Map(keys.map((deleted) => [keyText(deleted.key), deleted]));
}

function terminatingError(key: Buffer): WardenError {
  return refused(
    `the last value of ${displayKey(key)} has a deletion timestamp, so Kubernetes would delete it again`,
    'name the object as in kubectl, such as deployment/web -n shop, and omit --kubernetes',
  );
}
