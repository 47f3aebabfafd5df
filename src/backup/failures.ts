/** Keeps in the state directory which backups and stores have failed, for `status` and `doctor`. */
import { statePath } from '../config/state-directory.ts';
import type { JobContext } from '../context.ts';
import { type StateFile, stateFile } from '../disk/state-file.ts';
import { asError, errorDetails } from '../errors.ts';
import { id, integer, list, onlyTrue, optional, record, text } from '../format/json-readers.ts';
import { sanitizeText } from '../format/manifest.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { BackupResult } from './take/manifest.ts';

// Keeps in the state directory that scheduled backups fail, for `status` and `doctor`. The stores show that only once
// the newest backup is too old, and the same backup may work in root's shell.

export interface FailedAttempts {
  /** The number of failures since the last success. The other fields describe the last one. */
  readonly count: number;
  readonly atMs: number;
  readonly code: string;
  readonly message: string;
  readonly hint?: string | undefined;
  /** It ran in a systemd unit. */
  readonly isService?: true | undefined;
}

interface Attempt {
  readonly stateDir: string;
  readonly cluster: string;
  readonly atMs: number;
  readonly isService: boolean;
  /** Undefined after a success. */
  readonly error: Error | undefined;
}

/** A shutdown or another process's lock only postpones a backup. */
const POSTPONING_CODES: ReadonlySet<string> = new Set(['interrupted', 'locked']);

const readFields = record<FailedAttempts>({
  count: integer,
  atMs: integer,
  code: text,
  message: text,
  hint: optional(text),
  isService: optional(onlyTrue),
});

/** @returns undefined also if the file is unreadable or damaged */
export async function readFailedAttempts(stateDir: string, cluster: string): Promise<FailedAttempts | undefined> {
  const { state } = await attemptsFile(pathOf(stateDir, cluster)).read();
  return state;
}

/** Never rejects. */
export async function recordAttempt({ stateDir, cluster, atMs, isService, error }: Attempt, logger: Logger): Promise<void> {
  const failure = error && errorDetails(error);
  if (failure !== undefined && POSTPONING_CODES.has(failure.code)) return;
  const path = pathOf(stateDir, cluster);
  const file = attemptsFile(path);
  const { state: before } = await file.read();
  // A run in root's shell says nothing about the service.
  if (before?.isService === true && !isService) return;

  try {
    if (failure !== undefined) {
      const after: FailedAttempts = {
        count: (before?.count ?? 0) + 1,
        atMs: Math.round(atMs),
        code: failure.code,
        message: sanitizeText(failure.message),
        hint: failure.hint && sanitizeText(failure.hint),
        isService: isService || undefined,
      };
      await file.write(after);
    } else if (before !== undefined) await file.remove();
  } catch (thrown) {
    logger.warn({ path, error: asError(thrown) }, 'cannot save the outcome of the backup for `status` and `doctor`');
  }
}

function attemptsFile(path: string): StateFile<FailedAttempts | undefined> {
  return stateFile<FailedAttempts | undefined>(path, {
    empty: undefined,
    synced: false,
    encode: (attempts) => attempts,
    decode: (value) => readFields(value, ''),
  });
}

function pathOf(stateDir: string, cluster: string): string {
  return statePath(stateDir, 'failures', `${cluster}.json`);
}

// Keeps in the state directory which stores the last partial backup has failed on, for `doctor`. A listing cannot tell a
// failed upload from one that still runs.

export interface FailedCopies {
  readonly id: string;
  readonly stores: readonly { readonly store: string; readonly message: string }[];
}

const MAX_STORES = 64;

const readCopyFields = record<FailedCopies>({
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
  return stateFile<FailedCopies | undefined>(statePath(stateDir, 'failed-copies', `${cluster}.json`), {
    empty: undefined,
    synced: false,
    encode: (copies) => copies,
    decode: (value) => readCopyFields(value, ''),
  });
}
