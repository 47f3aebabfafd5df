/** What the active daemon publishes about its configuration, in its leader key. A file on disk may have changed since. */
import { isRecord } from '../../util/values.ts';

export interface DaemonSettings {
  /** The backup schedule; undefined if it is off. */
  readonly cron: string | undefined;
  readonly timeZone: string;
  /** The configuration file and its digest; undefined without a file. */
  readonly file: string | undefined;
  readonly digest: string | undefined;
}

/** Returns undefined for a key without settings, such as one that was written manually. */
export function parseDaemonSettings(value: unknown): DaemonSettings | undefined {
  const { cron, timeZone, file, digest } = isRecord(value) ? value : {};
  if (typeof timeZone !== 'string') return undefined;
  return { cron: textOf(cron), timeZone, file: textOf(file), digest: textOf(digest) };
}

type Scheduled = Pick<DaemonSettings, 'cron'>;

/** Whether scheduled backups stop if `candidate` is active instead of `other`. Unknown settings decide nothing. */
export function wouldStopBackups(candidate: Scheduled | undefined, other: Scheduled | undefined): boolean {
  if (candidate === undefined || other === undefined) return false;
  return candidate.cron === undefined && other.cron !== undefined;
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined;
}
