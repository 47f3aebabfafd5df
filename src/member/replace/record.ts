/**
 * Stores the record of a replacement in progress. It is written to etcd, so that other hosts can find it, and to the
 * state directory, because CORRUPT and NOSPACE block writes exactly when a member must be replaced. Without a record,
 * --peer-urls is required to continue.
 */
import { createHash } from 'node:crypto';
import { statePath } from '../../config/state-directory.ts';
import { ownKeyIn } from '../../etcd/kv/own-keys.ts';
import { asError } from '../../errors.ts';
import type { MaintenanceClient } from '../../etcd/kv/maintenance-client.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { hex } from '../../etcd/ids.ts';
import { readSmallFile, removeSmallFile, replaceSmallFile } from '../../disk/small-file.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { isRecord, tryParseJson } from '../../util/values.ts';
import type { ReplaceRecord } from './types.ts';

export interface ReplaceRecordStore {
  /** Returns the newer of the two copies. */
  read(signal: AbortSignal): Promise<ReplaceRecord | undefined>;
  /** @returns where it was written */
  write(record: ReplaceRecord, signal: AbortSignal): Promise<readonly ('etcd' | 'state')[]>;
  clear(signal: AbortSignal): Promise<void>;
}

const REQUEST_TIMEOUT_MS = 5_000;
const MAX_RECORD_LENGTH = 16 * 1024;

export interface RecordStoreOptions {
  readonly maintenanceClient: Pick<MaintenanceClient, 'readKey' | 'writeKey'>;
  readonly keyPrefix: string;
  readonly stateDir: string;
  readonly cluster: string;
  readonly member: string;
  readonly logger: Logger;
}

export function openRecordStore(options: RecordStoreOptions): ReplaceRecordStore {
  const { maintenanceClient, keyPrefix, stateDir, cluster, member, logger } = options;
  // There is one key per cluster, because only one member is replaced at a time, whether it is given by name or by ID.
  const key = ownKeyIn(keyPrefix, 'replace', cluster);
  const path = recordPathOf({ stateDir, cluster, member });

  async function bestEffort<T>(what: string, signal: AbortSignal, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work();
    } catch (error) {
      signal.throwIfAborted();
      logger.debug({ error: asError(error) }, what);
      return undefined;
    }
  }

  return {
    async read(signal) {
      const [fromEtcd, fromFile] = await Promise.all([
        bestEffort('cannot read the replacement record from etcd', signal, () =>
          maintenanceClient.readKey(key, abortAfter(REQUEST_TIMEOUT_MS, signal)),
        ),
        bestEffort('no replacement record in the state directory', signal, () => readSmallFile(path)),
      ]);
      const records = [fromEtcd, fromFile].flatMap((text) => (text === undefined ? [] : (decodeReplaceRecord(text) ?? [])));
      return records
        .filter(({ name, oldId }) => name === member || hex(oldId) === member)
        .toSorted((a, b) => b.since.localeCompare(a.since))[0];
    },
    async write(record, signal) {
      const text = encodeReplaceRecord(record);
      const file = await bestEffort('cannot write the replacement record to the state directory', signal, async () => {
        await replaceSmallFile(path, text, { synced: true });
        return 'state' as const;
      });
      const inEtcd = await bestEffort('cannot write the replacement record to etcd', signal, async () => {
        await maintenanceClient.writeKey(key, text, abortAfter(REQUEST_TIMEOUT_MS, signal));
        return 'etcd' as const;
      });
      return [inEtcd, file].filter((one) => one !== undefined);
    },
    async clear(signal) {
      await bestEffort('cannot remove the replacement record from the state directory', signal, () => removeSmallFile(path));
      // Writes an empty record, because the etcd user may lack permission to delete.
      await bestEffort('cannot clear the replacement record in etcd', signal, async () => {
        const fromEtcd = await maintenanceClient.readKey(key, abortAfter(REQUEST_TIMEOUT_MS, signal));
        if (fromEtcd !== undefined && decodeReplaceRecord(fromEtcd) !== undefined)
          await maintenanceClient.writeKey(key, '{}', abortAfter(REQUEST_TIMEOUT_MS, signal));
      });
    },
  };
}

type RecordLocation = Pick<RecordStoreOptions, 'stateDir' | 'cluster' | 'member'>;

/** The file name uses a hash, because a member name may contain any character. */
function recordPathOf({ stateDir, cluster, member }: RecordLocation): string {
  return statePath(stateDir, 'replace', `${cluster}-${createHash('sha256').update(member).digest('hex').slice(0, 12)}.json`);
}

/** Reads the copy in the state directory, which needs no etcd. */
export async function readLocalRecord(location: RecordLocation): Promise<ReplaceRecord | undefined> {
  const text = await readSmallFile(recordPathOf(location)).catch(() => undefined);
  return text === undefined ? undefined : decodeReplaceRecord(text);
}

export function encodeReplaceRecord(record: ReplaceRecord): string {
  return JSON.stringify({ ...record, clusterId: hex(record.clusterId), oldId: hex(record.oldId) });
}

export function decodeReplaceRecord(text: string): ReplaceRecord | undefined {
  if (text.length > MAX_RECORD_LENGTH) return undefined;
  const found = tryParseJson(text);
  if (!isRecord(found)) return undefined;
  const { name, clusterId, oldId, peerUrls, clientUrls, learner, since, otherEndpoints } = found;
  if (typeof name !== 'string' || typeof since !== 'string' || Number.isNaN(Date.parse(since)) || typeof learner !== 'boolean')
    return undefined;
  if (!isStringArray(peerUrls) || !isStringArray(clientUrls) || !isId(clusterId) || !isId(oldId)) return undefined;
  const record = { name, clusterId: BigInt(`0x${clusterId}`), oldId: BigInt(`0x${oldId}`), peerUrls, clientUrls, learner, since };
  return isStringArray(otherEndpoints) ? { ...record, otherEndpoints } : record;
}

function isStringArray(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((one) => typeof one === 'string');
}

function isId(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{1,16}$/.test(value);
}
