/**
 * Which backup counts? Each purpose says how it treats each mark, so a new mark does not compile until every row names
 * it. Callers name their purpose to a function of selectors.ts. `npm run generate` writes the first rows into the manual. Pure.
 */
import type { Mark } from './marks.ts';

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
