/**
 * Keeps in etcd which problems each receiver was told about, because a Job has no disk that outlives it. The record is
 * a cache: without it, a run sends all current problems again.
 */
import { ownKeyIn } from '../../etcd/kv/own-keys.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { KeysClient, keyText } from '../../etcd/kv/keys-client.ts';
import { integer, list, oneOf, record, text } from '../../format/json-readers.ts';
import type { Condition } from '../../notify/types.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { orUndefined } from '../../util/fallback.ts';

/** It has no text, because messages name paths and addresses that etcd's other users need not see. */
export interface SentNotice {
  readonly receiver: string;
  readonly code: string;
  readonly severity: Condition['severity'];
  /** This time and the next are in Unix milliseconds. */
  readonly sinceMs: number;
  readonly sentMs: number;
}

/** Without quorum, a request would otherwise delay the notification by the full request timeout. */
const ETCD_TIMEOUT_MS = 5_000;
const MAX_NOTICES = 1_000;

const readNotices = list(
  record<SentNotice>({ receiver: text, code: text, severity: oneOf('critical', 'warning'), sinceMs: integer, sentMs: integer }),
  MAX_NOTICES,
);

/**
 * Calls `update` with the record, and stores what it returns. A failure of etcd is only logged.
 * @param sender hosts have separate records, because a problem may exist on only one of them
 */
export async function updateSentNotices(
  cluster: ClusterConfig,
  sender: string,
  { logger, signal }: Pick<JobContext, 'logger' | 'signal'>,
  update: (before: readonly SentNotice[]) => Promise<readonly SentNotice[]>,
): Promise<void> {
  // Without coordination, the daemon writes no keys either.
  if (!cluster.coordinate) {
    await update([]);
    return;
  }
  const key = Buffer.from(ownKeyIn(cluster.keyPrefix, 'notified', `${cluster.name}/${sender}`));
  const tryInEtcd = async <Result>(call: (keys: KeysClient, deadline: AbortSignal) => Promise<Result>): Promise<Result | undefined> => {
    let keys: KeysClient | undefined;
    try {
      keys = new KeysClient(accessOf(cluster));
      return await call(keys, abortAfter(ETCD_TIMEOUT_MS, signal));
    } catch (error) {
      logger.warn({ error: asError(error) }, 'cannot keep the record of notifications in etcd; the next run may repeat them');
      return undefined;
    } finally {
      keys?.close();
    }
  };

  const found = await tryInEtcd((keys, deadline) => keys.read([key], deadline));
  const stored = found?.get(keyText(key));
  const before = stored === undefined ? [] : decode(stored.value);
  const after = JSON.stringify(await update(before));

  const isUnchanged = after === JSON.stringify(before);
  if (found === undefined || isUnchanged) return;
  const put = { key, value: Buffer.from(after), modRevision: stored?.modRevision ?? 0n, lease: 0n };
  await tryInEtcd((keys, deadline) => keys.put([put], deadline));
}

function decode(value: Buffer): readonly SentNotice[] {
  return orUndefined(() => readNotices(JSON.parse(value.toString()), '')) ?? [];
}
