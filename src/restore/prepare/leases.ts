/** Finds the keys with a lease that a restore would bring back, and decides whether it omits leader keys. */
import type { Config } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { ownKeys } from '../../etcd/kv/own-keys.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { hasLeaderName } from '../build/database/leader-keys.ts';
import { hasPrefixes, isWanted } from '../build/database/records.ts';
import type { Survivor } from '../from-member/survivor.ts';
import { adviceWithoutSearch, type LeaseAdvice, LeasedKeys, type LeaseRequest } from './lease-advice.ts';
import type { OpenedSource } from './open-source.ts';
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
  // Kubernetes elects no leader by an etcd lease.
  const isNeeded = !isConfirmed && opened.source.kubernetes !== true && mayHaveLeases(opened, context.config);
  if (!isNeeded) return { leaderKeys: content.leaderKeys, notes: [], warnings: [] };

  const isMemberData = opened.survivor !== undefined;
  const request: LeaseRequest = {
    isMemberData,
    keepsLeaderKeys: isMemberData || content.leaderKeys === 'keep',
    hasHistory: content.bump === 'none' && !hasPrefixes(content),
  };
  // An omission changes the token, so it must not depend on the speed of a host. The reads have their own deadlines.
  const signal = request.keepsLeaderKeys ? abortAfter(ADVISORY_SEARCH_MS, context.signal) : context.signal;
  const leased = new LeasedKeys();
  try {
    for await (const { key, lease } of readSourceKeys(options, opened, inputs, { ...context, signal })) {
      if (lease !== 0n && !isOwnKey(key, context.config)) leased.add(key, { isRestored: isWanted(key, content) });
    }
  } catch (error) {
    context.signal.throwIfAborted();
    context.logger.debug({ error }, 'could not search the keys of the data');
    return adviceWithoutSearch(request);
  }
  return leased.advice(request);
}

/** Returns true if it is unknown. Our own leases do not count: nearly every backup contains the lock under which it was taken. */
function mayHaveLeases(opened: OpenedSource, config: Config): boolean {
  const leasedKeys = opened.summary?.leasedKeys;
  if (leasedKeys === undefined || mayDifferFromSummary(opened)) return true;
  return !leasedKeys.every((key) => isOwnKey(key, config));
}

/** Hosts may differ in their configuration, so it has no say in what a leader key is. */
function isOwnKey(key: Buffer, { clusters }: Config): boolean {
  if (hasLeaderName(key)) return false;
  return Object.values(clusters).some(({ keyPrefix }) => ownKeys(keyPrefix)(key));
}

/** The summary describes the newest revision of the database, without a change log or a raft log. */
function mayDifferFromSummary({ revision, chosen, survivor }: OpenedSource): boolean {
  if (revision !== undefined || chosen?.recoveryPoint !== undefined) return true;
  if (survivor === undefined) return false;
  const isSalvaged = survivor.reconstruction?.loss !== undefined;
  return isSalvaged || hasPendingWrites(survivor);
}

/** Whether the data restored from a member may differ from what its database file has now. */
export function hasKeysOutsideDatabase(survivor: Survivor): boolean {
  return survivor.reconstruction !== undefined || hasPendingWrites(survivor);
}

function hasPendingWrites({ usedBy, log }: Survivor): boolean {
  const isRunning = usedBy !== undefined;
  return isRunning || log?.unapplied !== 0;
}
