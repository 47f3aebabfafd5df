/** Finds out whether a put from a backup would fill a gap with an old value, while a newer one is known. */
import type { Backup } from '../../catalog/types.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { KeysClient } from '../../etcd/kv/keys-client.ts';
import { ownKey, ownKeys } from '../../etcd/kv/own-keys.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { findNewerValues, type NewerValues } from '../before-deletion/newer-values.ts';
import { type KeysWithHistory, Past, type PastSources } from '../before-deletion/past.ts';
import type { Change, PutPlan } from '../put/plan.ts';
import { checkSameEtcd, hasClusterId, type SameEtcd } from '../same-etcd.ts';
import type { KeyRange } from '../types.ts';
import { withRunningCluster } from './running-cluster.ts';

interface BackupPut {
  readonly config: ClusterConfig;
  readonly view: ClusterView;
  readonly same: SameEtcd;
  readonly sources: PastSources;
  readonly backup: Backup;
  readonly opened: KeysWithHistory;
  readonly range: KeyRange;
  /** Undefined for a prefix. */
  readonly onlyKey: Buffer | undefined;
  readonly plan: PutPlan;
  /** Called if the history of etcd cannot be read. */
  readonly onUnread: (reason: string) => void;
}

/** Only missing keys count, because a put that reverts an overwritten key is meant to write an older value. */
export async function findValuesNewerThanPut(context: JobContext, put: BackupPut): Promise<NewerValues | undefined> {
  const added = put.plan.changes.filter(({ kind }) => kind === 'added');
  if (added.length === 0) return undefined;
  if (!(await continuesBackup(put, context.signal))) return undefined;
  try {
    return await searchNewerValues(context, put, added);
  } catch (error) {
    context.signal.throwIfAborted();
    // A user may have permissions for the keys of the backup, but not for their whole prefix.
    if (!(error instanceof WardenError) || error.code !== 'permission-denied') throw error;
    put.onUnread(error.message);
    return undefined;
  }
}

/** The revisions of an unrelated cluster say nothing about which value is newer. A restored one has another ID, but is related. */
async function continuesBackup({ config, view, same, backup, opened }: BackupPut, signal: AbortSignal): Promise<boolean> {
  if (hasClusterId(backup, view)) return same.kind !== 'other';
  const live = new KeysClient(accessOf(config));
  const identity = Buffer.from(ownKey(config.keyPrefix, 'identity'));
  const request = { directory: opened.directory, revision: opened.held.last, live, identity, signal };
  return (await checkSameEtcd(request).finally(() => live.close())).kind === 'same';
}

function searchNewerValues(context: JobContext, put: BackupPut, added: readonly Change[]): Promise<NewerValues | undefined> {
  const { config, view, sources, backup, opened, range, onlyKey } = put;
  return withRunningCluster(context, { config, range, onlyKey, view }, ({ history, scratch }) => {
    if (history.obstacle !== undefined) put.onUnread(history.obstacle);
    const stored = { ...sources, backup, range, scratchDirectory: scratchDirectory(context.config) };
    const query = { stored, directory: opened.directory, added, own: ownKeys(config.keyPrefix), scratch, signal: context.signal };
    // The change log of the cluster before a restore has writes that this one never had.
    return findNewerValues(new Past(history, hasClusterId(backup, view) ? stored : undefined), query);
  });
}
