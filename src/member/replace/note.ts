/**
 * Stores the record of a replacement in progress. It is written to etcd, so that other hosts can find it, and to the
 * state directory, because CORRUPT and NOSPACE block writes exactly when a member must be replaced. Without a record,
 * --peer-urls is required to continue.
 */
import { createHash } from 'node:crypto';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { asError } from '../../errors.ts';
import type { Upkeep } from '../../etcd/upkeep.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { hex } from '../../etcd/ids.ts';
import { replaceSmallFile } from '../../store/local/small-file.ts';
import type { ReplaceNote } from './types.ts';

export interface NoteStore {
  /** Returns the newer of the two copies. */
  read(signal: AbortSignal): Promise<ReplaceNote | undefined>;
  /** @returns where it was written */
  write(note: ReplaceNote, signal: AbortSignal): Promise<readonly ('etcd' | 'state')[]>;
  clear(signal: AbortSignal): Promise<void>;
}

const PATIENCE_MS = 5_000;
const LONGEST = 16 * 1024;

export interface NoteOptions {
  readonly upkeep: Pick<Upkeep, 'readKey' | 'writeKey'>;
  readonly keyPrefix: string;
  readonly stateDir: string;
  readonly cluster: string;
  readonly member: string;
  readonly logger: Logger;
}

export function openNote({ upkeep, keyPrefix, stateDir, cluster, member, logger }: NoteOptions): NoteStore {
  // There is one key per cluster, because only one member is replaced at a time, whether it is given by name or by ID.
  const key = `${keyPrefix.replace(/\/+$/, '')}/replace/${cluster}`;
  // The file name uses a hash, because a member name may contain any character.
  const path = join(stateDir, 'replace', `${cluster}-${createHash('sha256').update(member).digest('hex').slice(0, 12)}.json`);

  async function quietly<T>(what: string, signal: AbortSignal, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work();
    } catch (error) {
      signal.throwIfAborted();
      logger.debug({ err: asError(error) }, what);
      return undefined;
    }
  }
  const soon = (signal: AbortSignal): AbortSignal => AbortSignal.any([signal, AbortSignal.timeout(PATIENCE_MS)]);

  return {
    async read(signal) {
      const [there, here] = await Promise.all([
        quietly('cannot read the replacement record from etcd', signal, () => upkeep.readKey(key, soon(signal))),
        quietly('no replacement record in the state directory', signal, () => readFile(path, 'utf8')),
      ]);
      const notes = [there, here].flatMap((text) => (text === undefined ? [] : (decodeNote(text) ?? [])));
      return notes
        .filter(({ name, oldId }) => name === member || hex(oldId) === member)
        .toSorted((a, b) => b.since.localeCompare(a.since))[0];
    },
    async write(note, signal) {
      const text = encodeNote(note);
      const file = await quietly('cannot write the replacement record to the state directory', signal, async () => {
        await replaceSmallFile(path, text, { synced: true });
        return 'state' as const;
      });
      const inEtcd = await quietly('cannot write the replacement record to etcd', signal, async () => {
        await upkeep.writeKey(key, text, soon(signal));
        return 'etcd' as const;
      });
      return [inEtcd, file].filter((one) => one !== undefined);
    },
    async clear(signal) {
      await quietly('cannot remove the replacement record from the state directory', signal, () => rm(path, { force: true }));
      // Writes an empty record, because the etcd user may lack permission to delete.
      await quietly('cannot clear the replacement record in etcd', signal, async () => {
        const there = await upkeep.readKey(key, soon(signal));
        if (there !== undefined && decodeNote(there) !== undefined) await upkeep.writeKey(key, '{}', soon(signal));
      });
    },
  };
}

export function encodeNote(note: ReplaceNote): string {
  return JSON.stringify({ ...note, clusterId: hex(note.clusterId), oldId: hex(note.oldId) });
}

export function decodeNote(text: string): ReplaceNote | undefined {
  if (text.length > LONGEST) return undefined;
  try {
    const found = JSON.parse(text) as Readonly<Record<string, unknown>>;
    const { name, clusterId, oldId, peerUrls, clientUrls, learner, since } = found;
    if (typeof name !== 'string' || typeof since !== 'string' || Number.isNaN(Date.parse(since)) || typeof learner !== 'boolean')
      return undefined;
    if (!isTexts(peerUrls) || !isTexts(clientUrls) || !isId(clusterId) || !isId(oldId)) return undefined;
    return { name, clusterId: BigInt(`0x${clusterId}`), oldId: BigInt(`0x${oldId}`), peerUrls, clientUrls, learner, since };
  } catch {
    return undefined;
  }
}

function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((one) => typeof one === 'string');
}

function isId(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{1,16}$/.test(value);
}
