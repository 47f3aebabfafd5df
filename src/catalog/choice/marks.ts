/** The marks that can keep a backup from being chosen. purposes.ts says where each one does. Pure. */
import { hasFailedUnderOtherName, isComplete } from '../copies.ts';
import { type Backup, type Copy, isImported } from '../types.ts';

interface MarkDefinition {
  /** The explanation in the manual. */
  readonly meaning: string;
  readonly isOn: (backup: Backup) => boolean;
  /** Completes "ID is newer, but …" for a backup that has the mark. */
  readonly describe: (backup: Backup) => string;
}

/** A message names only the first mark of a backup, so a cause comes before the marks that it implies. */
export const MARKS = {
  imported: {
    meaning: 'It is a [snapshot from another tool](backups.md#imported-snapshots), and can be of any cluster.',
    isOn: isImported,
    describe: () => 'it was imported',
  },
  clone: {
    meaning: 'It is of a [clone](../guides/backups.md#clones) whose original kept running. It is also superseded.',
    isOn: ({ clone }) => clone === true,
    describe: ({ manifest }) => `it is from a clone (cluster ${manifest.clusterId}), beside which the original kept running`,
  },
  superseded: {
    meaning: 'When it was taken, another cluster counted instead of its own, as after a [recovery](../guides/recovery.md).',
    isOn: ({ supersededBy }) => supersededBy !== undefined,
    describe: ({ manifest, supersededBy }) => `its cluster ${manifest.clusterId} is superseded by cluster ${supersededBy}`,
  },
  suspect: {
    meaning: 'Its [content may be wrong](backups.md#backup-states-in-list). It is also unverified.',
    isOn: ({ suspect }) => suspect !== undefined,
    describe: ({ suspect }) => `it is suspect: ${suspect}`,
  },
  emptied: {
    meaning: 'It was taken after the cluster [lost its data](../guides/backups.md#a-cluster-that-started-empty).',
    isOn: ({ emptiedAfter }) => emptiedAfter !== undefined,
    describe: ({ emptiedAfter }) => `its cluster lacks many keys of backup ${emptiedAfter}`,
  },
  lagging: {
    meaning: 'It has a lower revision than an earlier backup, because a member without quorum had missed writes.',
    isOn: ({ behind }) => behind !== undefined,
    describe: ({ manifest, behind }) => `its revision ${manifest.revision} is lower than that of the earlier backup ${behind}`,
  },
  damaged: {
    meaning: 'No listed store has an intact copy. It is also unverified.',
    isOn: ({ state }) => state === 'damaged',
    describe: describeUnverified,
  },
  unverified: {
    meaning: 'No copy is known to be good: its content was never read, a check has failed, or the stores have different manifests.',
    isOn: ({ copies }) => !copies.some(({ verified }) => verified),
    describe: describeUnverified,
  },
} as const satisfies Record<string, MarkDefinition>;

export type Mark = keyof typeof MARKS;

export const MARK_NAMES = Object.keys(MARKS) as readonly Mark[];

function describeUnverified(backup: Backup): string {
  if (backup.manifestsDiffer === true) return 'its manifest differs between the stores';
  const failed = backup.copies.find(({ check }) => check?.outcome === 'failed');
  if (failed !== undefined) return describeFailure(failed);
  return isComplete(backup) ? 'it was never verified' : 'no store has a complete copy of it';
}

function describeFailure(copy: Copy): string {
  const { store, reason } = copy.check ?? {};
  const where = hasFailedUnderOtherName(copy)
    ? ` in a store named ${store} (if this is a mirror of it, verify this copy, which may be intact)`
    : '';
  return `its verification failed${where}${reason === undefined ? '' : `: ${reason}`}`;
}
