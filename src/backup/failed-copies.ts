/**
 * Keeps in the state directory which stores the last partial backup has failed on, for `doctor`. A listing cannot tell a
 * failed upload from one that still runs.
 */
import { join } from 'node:path';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { id, list, record, text } from '../format/json-readers.ts';
import { sanitizeText } from '../format/manifest.ts';
import { type StateFile, stateFile } from '../disk/state-file.ts';
import type { BackupResult } from './take/manifest.ts';

export interface FailedCopies {
  readonly id: string;
  readonly stores: readonly { readonly store: string; readonly message: string }[];
}

const MAX_STORES = 64;

const readFields = record<FailedCopies>({
  id,
  stores: list(record<FailedCopies['stores'][number]>({ store: text, message: text }), MAX_STORES),
});

/** @returns undefined also if the file is unreadable or damaged */
export async function readFailedCopies(stateDir: string, cluster: string): Promise<FailedCopies | undefined> {
  const { state } = await copiesFile(stateDir, cluster).read();
  return state;
}

/** Never rejects. The record names its backup, so a later one need not remove it. */
export async function recordFailedCopies(result: BackupResult, { config, logger }: Pick<JobContext, 'config' | 'logger'>): Promise<void> {
  // A slow store has not failed: the daemon goes on to copy the backup there.
  const stores = result.stores.flatMap(({ store, error }) =>
    error === undefined || error.code === 'store-slow' ? [] : [{ store, message: sanitizeText(error.message) }],
  );
  if (stores.length === 0) return;
  try {
    await copiesFile(config.stateDir, result.cluster).write({ id: result.id, stores });
  } catch (error) {
    logger.debug({ error: asError(error) }, 'cannot save the failed stores of the backup for `doctor`');
  }
}

function copiesFile(stateDir: string, cluster: string): StateFile<FailedCopies | undefined> {
  return stateFile<FailedCopies | undefined>(join(stateDir, 'failed-copies', `${cluster}.json`), {
    empty: undefined,
    synced: false,
    encode: (copies) => copies,
    decode: (value) => readFields(value, ''),
  });
}
