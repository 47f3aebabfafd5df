/**
 * Keeps in etcd which problems each receiver was told about, because a Job has no disk that outlives it. The record is
 * a cache: without it, a run sends all current problems again. The state directory has a copy of Alertmanager's part,
 * because those alerts must be resent even while etcd is unreachable.
 */
import { statePath } from '../../config/state-directory.ts';
import { ownKeyIn } from '../../etcd/kv/own-keys.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { fallbackDelayMsOf } from '../../etcd/cluster/known-members-file.ts';
import { KeysClient, keyText } from '../../etcd/kv/keys-client.ts';
import { decodeNotices, readNotices, type SentNotice } from '../../notify/sent-notice.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { orUndefined } from '../../util/values.ts';
import { clusterStateFile } from '../cluster/state-files.ts';

/** Without quorum, a request would otherwise delay the notification by the full request timeout. */
const ETCD_TIMEOUT_MS = 5_000;

type Update = (before: readonly SentNotice[]) => Promise<readonly SentNotice[]>;

/**
 * Calls `update` with the record, and stores what it returns. A failure of etcd or the disk is only logged.
 * @param sender hosts have separate records, because a problem may exist on only one of them
 */
export async function updateSentNotices(cluster: ClusterConfig, sender: string, context: JobContext, update: Update): Promise<void> {
  const { config, logger, now } = context;
  if (!config.notify.receivers.some(({ kind }) => kind === 'alertmanager')) return updateInEtcd(cluster, sender, context, update);
  const path = statePath(config.stateDir, 'notified', `${encodeURIComponent(`${cluster.name}/${sender}`)}.json`);
  const file = clusterStateFile<readonly SentNotice[]>(path, cluster.name, {
    empty: [],
    encode: (alerts) => ({ alerts }),
    decode: ({ alerts }) => orUndefined(() => readNotices(alerts, '')),
  });
  const { state: copied } = await file.read();
  const unexpired = copied.filter(({ untilMs = 0 }) => untilMs > now().getTime());

  return updateInEtcd(cluster, sender, context, async (stored) => {
    const onlyCopied = unexpired.filter(
      (alert) => !stored.some(({ receiver, code }) => receiver === alert.receiver && code === alert.code),
    );
    const after = await update([...stored, ...onlyCopied]);
    const alerts = after.filter(({ receiver }) => receiver === 'alertmanager');
    if (alerts.length > 0 || copied.length > 0)
      await file.write(alerts).catch((error: unknown) => logger.debug({ error: asError(error) }, 'cannot keep a copy of the sent alerts'));
    return after;
  });
}

async function updateInEtcd(cluster: ClusterConfig, sender: string, { logger, signal }: JobContext, update: Update): Promise<void> {
  // Without coordination, the daemon writes no keys either.
  if (!cluster.coordinate) {
    await update([]);
    return;
  }
  const key = Buffer.from(ownKeyIn(cluster.keyPrefix, 'notified', `${cluster.name}/${sender}`));
  const tryInEtcd = async <Result>(call: (keys: KeysClient, deadline: AbortSignal) => Promise<Result>): Promise<Result | undefined> => {
    let keys: KeysClient | undefined;
    try {
      const access = accessOf(cluster);
      keys = new KeysClient(access);
      return await call(keys, abortAfter(ETCD_TIMEOUT_MS + fallbackDelayMsOf(access), signal));
    } catch (error) {
      logger.warn({ error: asError(error) }, 'cannot keep the record of notifications in etcd; the next run may repeat them');
      return undefined;
    } finally {
      keys?.close();
    }
  };

  const found = await tryInEtcd((keys, deadline) => keys.read([key], deadline));
  const stored = found?.get(keyText(key));
  const before = stored === undefined ? [] : decodeNotices(stored.value);
  const after = JSON.stringify(await update(before));

  const isUnchanged = after === JSON.stringify(before);
  if (found === undefined || isUnchanged) return;
  const put = { key, value: Buffer.from(after), modRevision: stored?.modRevision ?? 0n, lease: 0n };
  await tryInEtcd((keys, deadline) => keys.put([put], deadline));
}
