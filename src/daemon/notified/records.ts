/** The records of sent notifications of one cluster, and changes to them. Pure. */
import type { SentNotice } from '../../notify/sent-notice.ts';

export interface Entry {
  /** The name of the record, such as `db1` for a timer and `db1/daemon` for a daemon. */
  readonly record: string;
  readonly notice: SentNotice;
}

/** Several processes write to one record, so each writes only its changes. */
export interface Change extends Entry {
  readonly action: 'open' | 'close';
}

export const DAEMON_SUFFIX = '/daemon';

export function isSameEntry(a: Entry, b: Entry): boolean {
  return a.record === b.record && a.notice.receiver === b.notice.receiver && a.notice.code === b.notice.code;
}

export function withChanges(entries: readonly Entry[], changes: readonly Change[]): Entry[] {
  const untouched = entries.filter((entry) => !changes.some((change) => isSameEntry(change, entry)));
  return [...untouched, ...changes.filter(({ action }) => action === 'open')];
}
