/** Tells an operator who defragments that deleted keys and old revisions stay in the file until a compaction. */
import { hasNoHistory, historyBytesOf } from '../../maintenance/planner/live-data.ts';
import type { ClusterState } from '../../maintenance/planner/types.ts';
import type { ActionResult } from '../../maintenance/types.ts';
import { minimum } from '../../util/arrays.ts';
import { formatBytes } from '../../util/units.ts';
import { hintLine } from '../output/hint.ts';
import type { Text } from '../output/text.ts';

/** Less history is the normal state of a cluster that is compacted regularly. */
const NOTABLE_SHARE = 0.25;
const NOTABLE_BYTES = 4 * 1024 * 1024;

/**
 * @param state the cluster before the actions
 * @param actions a defragmented file has no half-empty pages, so its size gives the better estimate
 */
export function historyNoteText(state: ClusterState, actions: readonly ActionResult[] = []): Text {
  if (hasNoHistory(state) || state.alarms.length > 0) return undefined;
  const reported = state.members.filter(({ reachable }) => reachable).map(({ dbSizeInUse }) => dbSizeInUse);
  const defragmented = actions.flatMap(({ afterBytes }) => afterBytes ?? []);
  const inUseBytes = minimum([...reported, ...defragmented]);
  const bytes = historyBytesOf(inUseBytes, state.live);
  if (bytes === undefined || bytes < Math.max(NOTABLE_BYTES, NOTABLE_SHARE * inUseBytes)) return undefined;

  const compact = '`etcd-warden compact --keep 1 --yes` removes all history now, and watches that are behind must then restart';
  return [
    `note: ${defragmented.length > 0 ? 'about' : 'up to'} ${formatBytes(bytes)} of the database is history (deleted keys and old revisions), which a defragmentation frees only after a compaction`,
    hintLine(
      state.kubernetes === true
        ? `Kubernetes compacts it within 10 minutes by default; defragment after that. Or ${compact}`
        : `compact first, then defragment: ${compact}`,
    ),
  ];
}
