/** Finds the leader keys of Patroni and the keys with a lease, and decides whether a restore omits the former. */
import type { JobContext } from '../../context.ts';
import { ownKeys } from '../../etcd/kv/own-keys.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { INITIALIZE } from '../../mvcc/patroni.ts';
import { hasPrefixes, isWanted } from '../build/database/records.ts';
import type { Survivor } from '../from-member/survivor.ts';
import { adviceWithoutSearch, FoundKeys, type LeaseAdvice, type LeaseRequest } from './lease-advice.ts';
import type { OpenedSource } from './open-source.ts';
import { isPlan } from './purpose.ts';
import { ADVISORY_SEARCH_MS, readSourceKeys } from './source-keys.ts';
import type { RestoreInputs, RestoreOptions } from './types.ts';

/** @throws only when the signal aborts */
export async function searchLeases(
  options: RestoreOptions,
  opened: OpenedSource,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<LeaseAdvice> {
  const { content, purpose } = options;
  const isConfirmed = purpose.kind === 'recovery' && purpose.isConfirmed === true;
  if (isConfirmed) return { leaderKeys: content.leaderKeys, notes: [], warnings: [] };

  const isMemberData = opened.survivor !== undefined;
  const isKubernetes = opened.source.kubernetes === true;
  const keepsLeaderKeys = isMemberData || content.leaderKeys === 'keep';
  // Kubernetes elects no leader by an etcd lease, and rarely shares its etcd with Patroni. Only an omission is worth a search.
  if (isKubernetes && keepsLeaderKeys) return { leaderKeys: 'keep', notes: [], warnings: [] };
  const request: LeaseRequest = { isMemberData, keepsLeaderKeys, hasHistory: content.bump === 'none' && !hasPrefixes(content) };
  // An omission changes the token, so it must not depend on the speed of a host. The reads have their own deadlines.
  const signal = keepsLeaderKeys ? abortAfter(ADVISORY_SEARCH_MS, context.signal) : context.signal;
  const ownKeyTests = Object.values(context.config.clusters).map(({ keyPrefix }) => ownKeys(keyPrefix));
  const found = new FoundKeys((key) => isWanted(key, content));
  const neededSuffix = isKubernetes || isFreeOfLeases(opened) ? INITIALIZE : undefined;
  const hasNothingToFind = neededSuffix !== undefined && opened.source.recordedScan?.mayHavePatroni === false;
  if (hasNothingToFind) return found.advice(request);
  try {
    for await (const each of readSourceKeys(options, opened, inputs, { ...context, signal }, neededSuffix)) {
      const { key, lease } = each;
      const isLeased = lease !== 0n && !isKubernetes && !ownKeyTests.some((isOwn) => isOwn(key));
      await found.add(key, { isLeased, read: () => each.value(signal) });
    }
  } catch (error) {
    context.signal.throwIfAborted();
    context.logger.debug({ error }, 'could not search the keys of the data');
    // The host of a plan may lack the key of the backup. The restores of that plan search again.
    return isKubernetes && isPlan(purpose) ? { leaderKeys: undefined, notes: [], warnings: [] } : adviceWithoutSearch(request);
  }
  return found.advice(request);
}

/** A manifest counts the leases at the revision of its backup. */
function isFreeOfLeases({ source, revision, chosen }: OpenedSource): boolean {
  const isBackupRevision = revision === undefined && chosen?.recoveryPoint === undefined;
  return isBackupRevision && source.backup?.manifest.leases === 0;
}

/** Whether the data restored from a member may differ from what its database file has now. */
export function hasKeysOutsideDatabase(survivor: Survivor): boolean {
  return survivor.reconstruction !== undefined || hasPendingWrites(survivor);
}

function hasPendingWrites({ usedBy, log }: Survivor): boolean {
  const isRunning = usedBy !== undefined;
  return isRunning || log?.unapplied !== 0;
}
