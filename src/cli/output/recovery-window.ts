/** Formats the point-in-time recovery window. */
import type { StoredChanges } from '../../changes/segments/stored-segments.ts';
import type { RecoveryGap, RecoveryWindow, TimedRevision } from '../../changes/recovery-window.ts';
import type { Text } from './text.ts';

const REASONS: Readonly<Record<RecoveryGap['reason'], string>> = {
  'other-history': 'the cluster was restored or replaced',
  compacted: 'etcd compacted these changes before they were recorded',
};

/** Prints nothing without a change log. */
export function windowText(window: RecoveryWindow | undefined): Text {
  return (
    window && [
      `point-in-time recovery is possible from ${pointInTimeText(window.first)} to ${pointInTimeText(window.last)}`,
      window.gaps.map(
        ({ after, before, reason }) => `except between ${pointInTimeText(after)} and ${pointInTimeText(before)}: ${REASONS[reason]}`,
      ),
    ]
  );
}

/** Names unreachable stores, which can explain gaps. */
export function changeLogNotes(changes: Pick<StoredChanges, 'unreachable'> | undefined): string[] {
  return changes?.unreachable.map(({ store, error }) => `the change log on store ${store} could not be listed: ${error.message}`) ?? [];
}

function pointInTimeText({ timeMs, revision }: TimedRevision): string {
  return `${new Date(timeMs).toISOString().slice(0, 19)}Z (revision ${revision})`;
}
