/** Finds the keys that a restore leaves out, and those with a lease that it brings back. */
import type { JobContext } from '../../context.ts';
import { count } from '../../util/plural.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { isWanted } from '../build/database/records.ts';
import { KeySample } from '../plan/key-sample.ts';
import { type LeaseAdvice, LeasedKeys, UNKNOWN_LEASES_WARNING } from '../plan/lease-warning.ts';
import { hasKeysOutsideDatabase, isOwnKey } from '../prepare/leases.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from '../prepare/prepare.ts';
import { readSourceKeys } from './source-keys.ts';

/** Without a key index, the search reads the entire database. */
const SEARCH_TIMEOUT_MS = 30_000;
const MAX_LEFT_OUT_NAMES = 5;

export interface KeyFindings extends LeaseAdvice {
  /** Says which keys `--only` and `--without` leave out. */
  readonly leftOutNotes: readonly string[];
}

export const NO_KEY_FINDINGS: KeyFindings = { warnings: [], keysToDelete: [], leftOutNotes: [] };

interface Search extends Pick<RestoreOptions, 'source' | 'store'> {
  /** The build counts the keys that it leaves out, so a search for them is useful only if the operator can still cancel. */
  readonly canCancel: boolean;
}

/** @throws only when the signal aborts */
export async function searchKeys(
  search: Search,
  prepared: PreparedRestore,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<KeyFindings> {
  const { source, content } = prepared.request;
  // Kubernetes elects no leader by an etcd lease.
  const wantsLeases = source.kubernetes !== true && prepared.mayHaveLeases;
  const wantsLeftOut = search.canCancel && content.only.length + content.without.length > 0;
  if (!wantsLeases && !wantsLeftOut) return NO_KEY_FINDINGS;
  try {
    const found = await withTimeout(SEARCH_TIMEOUT_MS, context.signal, (signal) =>
      readKeys(search, prepared, inputs, { ...context, signal }),
    );
    return { ...(wantsLeases ? found : NO_KEY_FINDINGS), leftOutNotes: wantsLeftOut ? found.leftOutNotes : [] };
  } catch (error) {
    context.signal.throwIfAborted();
    context.logger.debug({ err: error }, 'could not search the keys of the data');
    return { ...NO_KEY_FINDINGS, warnings: wantsLeases ? [UNKNOWN_LEASES_WARNING] : [] };
  }
}

async function readKeys(search: Search, prepared: PreparedRestore, inputs: RestoreInputs, context: JobContext): Promise<KeyFindings> {
  const { request, survivor } = prepared;
  context.progress({ step: 'look', message: 'searching the keys' });
  // A member's raft log is left out: a lock in its last entries belongs to the current holder.
  const hasSeenAll = survivor === undefined || !hasKeysOutsideDatabase(survivor);
  const leased = new LeasedKeys();
  const leftOut = new KeySample(MAX_LEFT_OUT_NAMES);
  for await (const { key, lease } of readSourceKeys(search, prepared, inputs, context)) {
    const isRestored = isWanted(key, request.content);
    leased.add(key, { isLeased: lease !== 0n && !isOwnKey(key, context.config), isRestored });
    if (!isRestored) leftOut.add(key);
  }
  const note = `the prefixes leave out ${hasSeenAll ? '' : 'about '}${count(leftOut.size, 'key')}: ${leftOut.text()}`;
  const advice = hasSeenAll ? leased.advice() : leased.adviceForLiveData();
  return { ...advice, leftOutNotes: leftOut.size === 0 ? [] : [note] };
}
