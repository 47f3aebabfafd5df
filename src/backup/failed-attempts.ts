/**
 * Keeps in the state directory that scheduled backups fail, for `status` and `doctor`. The stores show that only once
 * the newest backup is too old, and the same backup may work in root's shell.
 */
import { join } from 'node:path';
import { asError, errorDetails } from '../errors.ts';
import { integer, onlyTrue, optional, record, text } from '../format/json-readers.ts';
import { sanitizeText } from '../format/manifest.ts';
import { type StateFile, stateFile } from '../disk/state-file.ts';
import type { Logger } from '../telemetry/logger.ts';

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
  return join(stateDir, 'failures', `${cluster}.json`);
}
