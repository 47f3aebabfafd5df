/**
 * Which backup counts? Each purpose says how it treats each mark, so a new mark does not compile until every row names
 * it. Callers name their purpose to one of the functions below. `npm run generate` writes the first rows into the manual. Pure.
 */
import { hasFailedUnderOtherName, isComplete } from './copies.ts';
import { confirmedIdsOf, isAccepted } from './generations/states.ts';
import { type Backup, type Catalog, type Copy, isImported } from './types.ts';

/** A backup with the mark counts. */
export const YES = 'yes';
/** A backup with the mark never counts. */
export const NO = 'no';
/** A backup with the mark counts, but is the newest only if every backup that counts has such a mark. */
export const LAST = 'last resort';

export type Tolerance = typeof YES | typeof NO | typeof LAST;

interface PurposeDefinition {
  /** What the backups are chosen for. */
  readonly use: string;
  /** The reason for what differs from similar rows. */
  readonly why: string;
  readonly marks: Readonly<Record<Mark, Tolerance>>;
}

export const PURPOSES = {
  // What a command means by "latest".
  restore: {
    use: '`restore` and `recover` without an ID, and the base backups of the recovery window',
    why: 'They replace data, so only an operator may choose a backup with a mark.',
    marks: { imported: NO, clone: NO, superseded: NO, suspect: NO, emptied: NO, lagging: NO, damaged: NO, unverified: NO },
  },
  'read-latest': {
    use: '`latest` in `export`, `copy`, `show`, `hold`, `get` and similar commands',
    why: 'They change no cluster, so a doubtful backup is better than none.',
    marks: { imported: NO, clone: NO, superseded: NO, suspect: LAST, emptied: NO, lagging: NO, damaged: NO, unverified: LAST },
  },
  'read-by-time': {
    use: 'a time instead of an ID in those commands, and `latest` if all backups are imported or damaged',
    why: 'An imported snapshot can be the only backup of that time.',
    marks: { imported: YES, clone: NO, superseded: NO, suspect: LAST, emptied: NO, lagging: NO, damaged: NO, unverified: LAST },
  },
  verify: {
    use: '`verify latest`, on each store',
    why: 'A damaged backup counts, or a second run would verify an older one and report success. With a lagging backup, it also verifies the one that a restore uses.',
    marks: { imported: LAST, clone: YES, superseded: YES, suspect: YES, emptied: YES, lagging: YES, damaged: YES, unverified: YES },
  },
  drill: {
    use: 'a drill without an ID, on each store',
    why: 'It tests the backup that a restore should use. A damaged backup counts, or the drill would restore an older one and report success.',
    marks: { imported: NO, clone: NO, superseded: NO, suspect: NO, emptied: NO, lagging: NO, damaged: YES, unverified: YES },
  },
  status: {
    use: '`latest` in `status`, among the backups of the running cluster',
    why: 'Only a verified backup with the newest data protects the cluster. A running clone or superseded cluster has its own.',
    marks: { imported: NO, clone: YES, superseded: YES, suspect: NO, emptied: YES, lagging: NO, damaged: NO, unverified: NO },
  },
  'scheduled-verify': {
    use: 'the copy that every scheduled verification includes, on each store',
    why: 'A restore uses neither an imported nor a lagging backup.',
    marks: { imported: LAST, clone: YES, superseded: YES, suspect: YES, emptied: YES, lagging: LAST, damaged: YES, unverified: YES },
  },
  'upgrade-check': {
    use: "the member list that `doctor --upgrade` compares, among the backups with the cluster's ID",
    why: 'It reads a few pages, and needs the newest list.',
    marks: { imported: NO, clone: YES, superseded: YES, suspect: LAST, emptied: YES, lagging: NO, damaged: NO, unverified: LAST },
  },
  'quota-report': {
    use: "the largest prefixes in `doctor`, among the backups with the cluster's ID",
    why: 'Approximate sizes are enough.',
    marks: { imported: NO, clone: YES, superseded: YES, suspect: YES, emptied: YES, lagging: YES, damaged: NO, unverified: YES },
  },

  // Which backups belong to the cluster.
  own: {
    use: 'the backups that etcd-warden took: for `--at`, drill schedules and lost protection',
    why: 'Another tool had its own schedule and settings.',
    marks: { imported: NO, clone: YES, superseded: YES, suspect: YES, emptied: YES, lagging: YES, damaged: YES, unverified: YES },
  },
  current: {
    use: 'the backups of the running cluster, and the unsigned part of the recovery window',
    why: 'A backup of another cluster does not protect this one. A cluster that is identified as a clone or an earlier generation has the backups of that generation instead.',
    marks: { imported: NO, clone: NO, superseded: NO, suspect: YES, emptied: YES, lagging: YES, damaged: YES, unverified: YES },
  },
  related: {
    use: 'the backups of a running cluster that was part of a recovery, among those with its ID',
    why: 'The superseded cluster is backed up for as long as it runs.',
    marks: { imported: NO, clone: NO, superseded: YES, suspect: YES, emptied: YES, lagging: YES, damaged: YES, unverified: YES },
  },
  generations: {
    use: 'the generations that `--revision` searches, and the number of voters before a restore',
    why: 'Only the generation matters, not the state of the backup.',
    marks: { imported: YES, clone: NO, superseded: NO, suspect: YES, emptied: YES, lagging: YES, damaged: YES, unverified: YES },
  },
  limits: {
    use: 'the backup whose warnings `status`, `doctor` and the daemon report',
    why: 'Its manifest shows the present settings, whatever its content is.',
    marks: { imported: NO, clone: NO, superseded: NO, suspect: YES, emptied: YES, lagging: YES, damaged: NO, unverified: YES },
  },

  // What the stores have.
  intact: {
    use: "the daemon's newest backup, which serves a slot of the schedule, and the encryption keys that backups need",
    why: 'A backup that exists needs no repeat, and can be restored by its ID.',
    marks: { imported: YES, clone: YES, superseded: YES, suspect: YES, emptied: YES, lagging: YES, damaged: NO, unverified: YES },
  },
  restorable: {
    use: 'the age of verified backups, the guards of pruning and maintenance, and the base backups of a given generation',
    why: 'An operator can restore any verified backup by its ID.',
    marks: { imported: YES, clone: YES, superseded: YES, suspect: NO, emptied: YES, lagging: YES, damaged: NO, unverified: NO },
  },
  readable: {
    use: 'the backups that get a key index, and the one after which the change log starts',
    why: 'The revision of a suspect backup may be wrong. Its index may be impossible to build, and would be retried forever.',
    marks: { imported: YES, clone: YES, superseded: YES, suspect: NO, emptied: YES, lagging: YES, damaged: NO, unverified: YES },
  },

  // What a backup shows about the history of its cluster.
  reference: {
    use: 'comparisons with a cluster or another backup, proofs, and the times of revisions',
    why: 'The manifest is enough. The revision and the raft state of a suspect backup may be as damaged as its data.',
    marks: { imported: YES, clone: YES, superseded: YES, suspect: NO, emptied: YES, lagging: YES, damaged: YES, unverified: YES },
  },
  'own-reference': {
    use: 'the last stored writes of a cluster, among the backups with its ID',
    why: 'As for comparisons, but no generation is given, and an imported snapshot can be of any history.',
    marks: { imported: NO, clone: YES, superseded: YES, suspect: NO, emptied: YES, lagging: YES, damaged: YES, unverified: YES },
  },
  'cluster-data': {
    use: 'the newest data of a given cluster or generation',
    why: 'It shows what the cluster had, even if it was never verified, or the cluster is superseded.',
    marks: { imported: NO, clone: YES, superseded: YES, suspect: NO, emptied: YES, lagging: NO, damaged: NO, unverified: YES },
  },
  'lost-writes': {
    use: 'the stored writes that a restore or a recovery gives up',
    why: 'The writes of a superseded cluster are already given up.',
    marks: { imported: NO, clone: NO, superseded: NO, suspect: NO, emptied: YES, lagging: NO, damaged: NO, unverified: YES },
  },
  'data-loss': {
    use: 'whether the cluster has lost its data, so that `latest` is refused',
    why: 'It is the backup that a restore would use, if it were not emptied.',
    marks: { imported: NO, clone: NO, superseded: NO, suspect: NO, emptied: YES, lagging: NO, damaged: NO, unverified: NO },
  },

  // What a change log or a raft log can continue.
  'point-in-time': {
    use: 'the generation that a time belongs to, and the times of the recovery window',
    why: 'The time marks of a backup count even if its data cannot be used.',
    marks: { imported: NO, clone: NO, superseded: NO, suspect: YES, emptied: NO, lagging: YES, damaged: YES, unverified: YES },
  },
  'store-base': {
    use: 'the base backups that each store with the change log needs',
    why: 'The change log can only be applied to verified data.',
    marks: { imported: NO, clone: NO, superseded: NO, suspect: NO, emptied: YES, lagging: YES, damaged: NO, unverified: NO },
  },
  'raft-base': {
    use: "the backup that replaces a member's damaged database, before its raft log is replayed",
    why: 'The log of a lagging member may continue no backup but its own.',
    marks: { imported: NO, clone: NO, superseded: NO, suspect: NO, emptied: NO, lagging: YES, damaged: NO, unverified: NO },
  },
} as const satisfies Record<string, PurposeDefinition>;

export type Purpose = keyof typeof PURPOSES;

// The marks that can keep a backup from being chosen. PURPOSES says where each one does.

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
    meaning: 'It is of a [clone](backups.md#clones-with-the-same-name) whose original kept running. It is also superseded.',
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

// Chooses backups for a purpose. All lists are oldest first, like the catalog.

export function countsFor(purpose: Purpose, backup: Backup): boolean {
  return excludingMarkOf(purpose, backup) === undefined;
}

export function backupsFor(purpose: Purpose, backups: readonly Backup[]): Backup[] {
  return backups.filter((backup) => countsFor(purpose, backup));
}

/**
 * Returns the newest backup that counts, and a last resort only if there is no other.
 * @param matches a condition on anything but marks, such as the generation
 */
export function newestFor(
  purpose: Purpose,
  backups: readonly Backup[],
  matches: (backup: Backup) => boolean = () => true,
): Backup | undefined {
  const counts = (backup: Backup): boolean => matches(backup) && countsFor(purpose, backup);
  const isLastResort = (backup: Backup): boolean => firstMarkOf(backup, purpose, LAST) !== undefined;
  return backups.findLast((backup) => counts(backup) && !isLastResort(backup)) ?? backups.findLast(counts);
}

/** @returns undefined if the backup counts */
export function excludingMarkOf(purpose: Purpose, backup: Backup): Mark | undefined {
  return firstMarkOf(backup, purpose, NO);
}

export function isRestorableFrom(store: string, backup: Backup): boolean {
  return countsFor('restorable', backup) && backup.copies.some((copy) => copy.store === store && copy.verified);
}

/** Returns the backups that `verify latest` checks. If the newest is lagging, a restore uses the one that it lags behind. */
export function latestToVerify(backups: readonly Backup[]): Backup[] {
  const newest = newestFor('verify', backups);
  return backups.filter((backup) => backup === newest || backup.id === newest?.behind);
}

function firstMarkOf(backup: Backup, purpose: Purpose, tolerance: Tolerance): Mark | undefined {
  const { marks } = PURPOSES[purpose];
  return MARK_NAMES.find((mark) => marks[mark] === tolerance && MARKS[mark].isOn(backup));
}

/** @returns why the backup is restored only when specified by ID; undefined for a good backup */
export function defectOf(backup: Backup): string | undefined {
  const mark = excludingMarkOf('restore', backup);
  return mark === undefined ? undefined : MARKS[mark].describe(backup);
}

export function isEligible(backup: Backup): boolean {
  return countsFor('restore', backup);
}

/**
 * Returns the backup that guards compare a cluster with. A schedule backs up whatever runs at the endpoints, so the
 * backup of an unaccepted cluster is no evidence that this cluster is the right one.
 */
export function newestAcceptedBackup(catalog: Pick<Catalog, 'backups' | 'generations'>): Backup | undefined {
  return newestFor('restore', acceptedBackups(catalog));
}

/** Whether the newest accepted backup is of a generation that only precedes a confirmed one. */
export function isNewestAcceptedUnconfirmed(catalog: Pick<Catalog, 'backups' | 'generations' | 'facts'>): boolean {
  const backup = newestAcceptedBackup(catalog);
  return backup !== undefined && !confirmedIdsOf(catalog.backups, catalog.facts).has(backup.generationId);
}

export function acceptedBackups({ backups, generations }: Pick<Catalog, 'backups' | 'generations'>): Backup[] {
  const unaccepted = new Set(generations.filter((each) => !isAccepted(each)).map(({ id }) => id));
  return backups.filter((backup) => !unaccepted.has(backup.generationId));
}
