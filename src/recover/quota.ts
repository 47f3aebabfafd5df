/** Finds out whether the keys of a source fit into etcd's quota, while the old members still run. */
import { WardenError } from '../errors.ts';
import { knownQuotaOf, sufficientQuotaOf } from '../platform/quota-setting.ts';
import { isWanted } from '../restore/build/database/records.ts';
import { readSourceKeys } from '../restore/prepare/source-keys.ts';
import { hasKeysOutsideDatabase } from '../restore/prepare/leases.ts';
import { withTimeout } from '../util/timeouts.ts';
import { formatBytes } from '../util/units.ts';
import type { RecoverContext } from './context.ts';
import { serviceOf } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import type { ChosenSource } from './source.ts';

const MEASURE_TIMEOUT_MS = 60_000;
/** Each record has a bbolt element of 16 bytes, a revision of 17, and at least 8 bytes of protobuf fields. */
const RECORD_OVERHEAD_BYTES = 41;
/** A defragmented file can be twice as large as its records, because bbolt fills whole pages. */
const MAX_FILE_PER_RECORD_BYTES = 2;

interface QuotaFacts {
  readonly quota: number;
  /** No compaction or defragmentation makes the database smaller than this. */
  readonly liveBytes: number;
  /** Raft entries that were not measured may delete keys. */
  readonly mayShrink: boolean;
}

/**
 * A quota or a size that is unknown is no reason to refuse.
 * @returns warnings
 * @throws WardenError `no-space` if the recovery could not finish
 */
export async function checkQuota(
  chosen: ChosenSource,
  member: LocalMember,
  store: string | undefined,
  context: RecoverContext,
): Promise<string[]> {
  const { request, survivor } = chosen.prepared;
  const quota = knownQuotaOf(await serviceOf(member).readLaunch(context.signal));
  if (quota === undefined || request.source.databaseBytes < quota) return [];

  const liveBytes = await measureLiveBytes(chosen, store, context);
  if (liveBytes === undefined) return [];
  const mayShrink = survivor !== undefined && hasKeysOutsideDatabase(survivor);
  const verdict = quotaVerdictOf({ quota, liveBytes, mayShrink });
  const sizes = `the keys alone take ${formatBytes(liveBytes)}`;
  const remedy = `set quota-backend-bytes to ${sufficientQuotaOf(request.source.databaseBytes)} in the settings of every member`;
  if (verdict === 'exceeds')
    throw new WardenError('no-space', `${sizes}, which exceeds the quota of ${formatBytes(quota)}; nothing was changed`, {
      hint: `${remedy}, then run the same command again`,
    });
  if (verdict === 'fits') return [];
  return [`${sizes}, and may not fit into the quota of ${formatBytes(quota)}. To be safe, first ${remedy}`];
}

function quotaVerdictOf({ quota, liveBytes, mayShrink }: QuotaFacts): 'fits' | 'may-exceed' | 'exceeds' {
  if (liveBytes >= quota && !mayShrink) return 'exceeds';
  return liveBytes * MAX_FILE_PER_RECORD_BYTES >= quota ? 'may-exceed' : 'fits';
}

/** @returns undefined if the keys cannot be read in time */
async function measureLiveBytes(
  { prepared, selector }: ChosenSource,
  store: string | undefined,
  context: RecoverContext,
): Promise<number | undefined> {
  context.progress({ step: 'look', message: 'measuring the keys, because the database exceeds the quota' });
  try {
    return await withTimeout(MEASURE_TIMEOUT_MS, context.signal, async (signal) => {
      let bytes = 0;
      const { source, content } = prepared.request;
      const data = { source, chosen: prepared.chosen, revision: content.revision };
      const keys = readSourceKeys({ source: selector, store }, data, context.inputs, { ...context, signal });
      for await (const { key, valueBytes = 0 } of keys) {
        if (isWanted(key, content)) bytes += key.length + valueBytes + RECORD_OVERHEAD_BYTES;
      }
      return bytes;
    });
  } catch (error) {
    context.signal.throwIfAborted();
    context.logger.debug({ error }, 'could not measure the keys');
    return undefined;
  }
}
