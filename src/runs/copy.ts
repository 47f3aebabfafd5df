/**
 * Copies the record of runs to another store. Objects keep their bytes, and so their signatures. Each store has its own
 * objects for the runs that reached it, so only those with unknown runs are copied: the status page would count a run twice.
 */
import { errorDetails } from '../errors.ts';
import type { Store } from '../store/types.ts';
import { orUndefined } from '../util/values.ts';
import { batchKey, decodeBatch, decodeBundle, type StoredBatch } from './format.ts';
import { isBundle, type ListedObject, StoredRecord } from './objects.ts';

export interface CopiedRecord {
  readonly objects: number;
  readonly bytes: number;
}

interface RecordFile {
  readonly key: string;
  readonly body: Buffer;
}

/** @throws the error of a store */
export async function copyRecord(cluster: string, from: Store, to: Store, signal: AbortSignal): Promise<CopiedRecord> {
  const source = new StoredRecord(from, cluster, { trust: undefined, signal });
  const destination = new StoredRecord(to, cluster, { trust: undefined, signal });
  const copied = { objects: 0, bytes: 0 };
  async function put({ key, body }: RecordFile): Promise<void> {
    await destination.request(() => to.put(key, body, { signal })).catch(ignoring('object-exists'));
    copied.objects += 1;
    copied.bytes += body.length;
  }

  const [sourceDays, destinationDays] = await Promise.all([listDays(source), listDays(destination)]);
  for (const [day, objects] of sourceDays) {
    const present = destinationDays.get(day) ?? [];
    const presentKeys = new Set(present.map(({ key }) => key));
    const lacking = objects.filter(({ key }) => !presentKeys.has(key));
    if (lacking.length === 0) continue;
    const known = new KnownRuns(cluster);
    for (const file of await readFiles(destination, present)) known.add(file);
    const files = (await readFiles(source, lacking)).flatMap((file) => known.takeUnknown(file));
    await Promise.all(files.map(put));
  }
  return copied;
}

/** The bundles of a day come before its batches. A batch is removed only after its bundle is stored, so they are listed last. */
async function listDays(record: StoredRecord): Promise<Map<string, ListedObject[]>> {
  const batches = await Array.fromAsync(record.batchesAfter(undefined));
  return Map.groupBy([...(await record.listBundles()), ...batches], ({ day }) => day);
}

/** Fails if a daemon has bundled an object meanwhile. The next copy gets that bundle. */
function readFiles(record: StoredRecord, objects: readonly ListedObject[]): Promise<RecordFile[]> {
  async function read(object: ListedObject): Promise<RecordFile> {
    const body = await record.readBytes(object);
    if (body instanceof Error) throw body;
    return { key: object.key, body };
  }
  return Promise.all(objects.map(read));
}

function ignoring(code: string): (error: unknown) => void {
  return (error) => {
    if (errorDetails(error).code !== code) throw error;
  };
}

/** The runs that the destination has for one day. */
class KnownRuns {
  readonly #cluster: string;
  readonly #runIds = new Set<string>();
  /** The keys of the batches that are objects of their own. A bundle of them takes their place. */
  readonly #batchKeys = new Set<string>();

  constructor(cluster: string) {
    this.#cluster = cluster;
  }

  add(file: RecordFile): void {
    if (!isBundle(file.key)) this.#batchKeys.add(file.key);
    for (const batch of this.#batchesIn(file)) for (const id of this.#runIdsIn(batch)) this.#runIds.add(id);
  }

  /** Returns the file, or only some batches of a bundle. A damaged file is copied, so that `report` keeps its doubt. */
  takeUnknown(file: RecordFile): RecordFile[] {
    const batches = this.#batchesIn(file);
    const unknown = batches.filter((batch) => !this.#isKnown(batch));
    const isCopiedWhole = batches.every((batch) => unknown.includes(batch) || this.#batchKeys.has(batch.key));
    const files = isCopiedWhole ? [file] : unknown;
    for (const each of files) this.add(each);
    return files;
  }

  #isKnown(batch: RecordFile): boolean {
    const ids = this.#runIdsIn(batch);
    return ids.length > 0 && ids.every((id) => this.#runIds.has(id));
  }

  #batchesIn(file: RecordFile): RecordFile[] {
    if (!isBundle(file.key)) return [file];
    const asFile = ({ name, text }: StoredBatch): RecordFile => ({ key: batchKey(this.#cluster, name), body: Buffer.from(text) });
    return orUndefined(() => decodeBundle(file.body, this.#cluster).batches.map(asFile)) ?? [];
  }

  #runIdsIn({ body }: RecordFile): string[] {
    return orUndefined(() => decodeBatch(body.toString(), this.#cluster).map(({ id }) => id)) ?? [];
  }
}
