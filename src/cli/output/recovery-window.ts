/** Formats the point-in-time recovery window. */
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterChanges } from '../../changes/cluster-changes.ts';
import type { RecoveryGap, RecoveryWindow, TimedRevision } from '../../changes/recovery-window.ts';
import { lostSegmentNotes } from '../../changes/segments/segments.ts';
import { lackingChanges } from '../../changes/store-bases.ts';
import type { Text } from './text.ts';

const REASONS: Readonly<Record<RecoveryGap['reason'], string>> = {
  'other-history': 'the cluster was restored or replaced',
  compacted: 'etcd compacted these changes before they were recorded, or their segment was lost',
};

/** Prints nothing without a change log. */
export function windowText(window: RecoveryWindow | undefined): Text {
  return (
    window && [
      `point-in-time recovery is possible from ${pointInTimeText(window.first)} to ${pointInTimeText(window.last)}`,
      window.gaps.map(
        ({ after, before, reason }) => `except between ${pointInTimeText(after)} and ${pointInTimeText(before)}: ${REASONS[reason]}`,
      ),
      window.limits?.map(({ message }) => `but ${message}`),
    ]
  );
}

/** Names unreachable stores and damaged segments, which can explain gaps, and stores that cannot restore the window alone. */
export function changeLogNotes(catalog: Catalog, changes: ClusterChanges | undefined, nowMs: number): string[] {
  if (changes === undefined) return [];
  return [
    ...changes.unreachable.map(({ store, error }) => `the change log on store ${store} could not be listed: ${error.message}`),
    ...lostSegmentNotes(changes),
    ...lackingChanges(catalog, changes, nowMs).map(
      ({ store, first, last }) => `only other stores than ${store} have the change log for revisions ${first} to ${last}`,
    ),
  ];
}

function pointInTimeText({ timeMs, revision }: TimedRevision): string {
  return `${new Date(timeMs).toISOString().slice(0, 19)}Z (revision ${revision})`;
}
