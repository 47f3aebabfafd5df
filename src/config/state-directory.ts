/** Everything that etcd-warden keeps in the state directory. docs/reference/state-directory.md is generated from this table. */
import { join } from 'node:path';

interface StateEntry {
  /** A guard prevents harm. A record cannot be rebuilt, or only in part. A cache can. Temporary files belong to a running process. */
  readonly kind: 'guard' | 'record' | 'cache' | 'temporary';
  /** The directory in `src` that names its files. */
  readonly owner: string;
  readonly content: string;
  readonly ifLost: string;
}

export const STATE_ENTRIES = {
  'given-up': {
    kind: 'guard',
    owner: 'disk',
    content: 'processes that are blocked on a hung disk',
    ifLost: 'the store can be changed while such a process may still delete a backup in it',
  },
  refusals: {
    kind: 'guard',
    owner: 'backup',
    content: "backups of this host that were refused as another cluster's",
    ifLost: "while etcd does not respond, `prune` can apply this cluster's rules to the other's backups",
  },
  stores: {
    kind: 'guard',
    owner: 'store',
    content: 'the backups and the file system of each directory store',
    ifLost: 'the mount point of a missing disk counts as a new store, and gets backups',
  },
  dropped: {
    kind: 'record',
    owner: 'backup',
    content: 'backups that were removed for lack of space',
    ifLost: '`backups-dropped` may clear early',
  },
  'failed-copies': {
    kind: 'record',
    owner: 'backup',
    content: 'why a store did not get the last backup',
    ifLost: '`doctor` does not show that error',
  },
  failures: {
    kind: 'record',
    owner: 'backup',
    content: 'the number of failed scheduled backups, and the last error',
    ifLost: '`status` and `doctor` do not show them until the next failure',
  },
  leaders: {
    kind: 'record',
    owner: 'daemon',
    content: "recent changes of etcd's leader",
    ifLost: 'the count starts again',
  },
  listings: {
    kind: 'record',
    owner: 'backup',
    content: 'the last listing of the stores, and the backups that they have lost',
    ifLost: 'backups that have disappeared up to then are not reported',
  },
  maintenance: {
    kind: 'record',
    owner: 'maintenance',
    content: 'a copy of the maintenance record in etcd',
    ifLost: 'steps that ran under NOSPACE are forgotten, so the next may come sooner',
  },
  members: {
    kind: 'record',
    owner: 'etcd',
    content: 'the discovered members',
    ifLost: 'only the configured endpoints are used, until one of them responds',
  },
  notified: {
    kind: 'record',
    owner: 'daemon',
    content: 'sent notifications, for the time in which etcd cannot store them',
    ifLost: 'a problem may be sent again, or its end may not be sent',
  },
  protection: {
    kind: 'record',
    owner: 'daemon',
    content: 'since when the backups are healthy or unhealthy',
    ifLost: 'that time is estimated from the kept backups',
  },
  replace: {
    kind: 'record',
    owner: 'member',
    content: 'an unfinished `member replace`',
    ifLost: 'if etcd has no copy, the command needs `--peer-urls` to continue',
  },
  results: {
    kind: 'record',
    owner: 'store',
    content: 'check results and dismissals that a read-only store has rejected',
    ifLost: 'the backups count as unchecked, and dismissed clusters are reported again',
  },
  runs: {
    kind: 'record',
    owner: 'runs',
    content: 'entries of the record of runs that a store has not got yet',
    ifLost: '`report` shows a gap',
  },
  samples: {
    kind: 'record',
    owner: 'maintenance',
    content: 'revisions and database sizes over time',
    ifLost: 'forecasts and compaction by time may wait for new samples',
  },
  'watched.json': {
    kind: 'record',
    owner: 'daemon',
    content: 'the names of the watched clusters',
    ifLost: 'a cluster that has lost all its backups is not reported',
  },
  cache: {
    kind: 'cache',
    owner: 'catalog',
    content: 'manifests, checks and runs from the stores, and which backups this host can decrypt',
    ifLost: 'they are read again',
  },
  drills: {
    kind: 'cache',
    owner: 'daemon',
    content: 'the last drills of each store',
    ifLost: 'they are read from the stores',
  },
  schedule: {
    kind: 'cache',
    owner: 'daemon',
    content: 'which scheduled backups have run',
    ifLost: 'the backups in the stores say whether one is due',
  },
  sizes: {
    kind: 'cache',
    owner: 'platform',
    content: 'the size of the last backup',
    ifLost: "until the next backup, other writers leave no room for that backup's spool",
  },
  scratch: {
    kind: 'temporary',
    owner: 'config',
    content: 'working copies of databases',
    ifLost: 'a running command may fail',
  },
  spool: {
    kind: 'temporary',
    owner: 'backup',
    content: 'a backup during its upload, if there is no directory store',
    ifLost: 'a running backup may fail',
  },
} as const satisfies Record<string, StateEntry>;

/** @param names the path below the entry, such as the file of one cluster */
export function statePath(stateDir: string, entry: keyof typeof STATE_ENTRIES, ...names: string[]): string {
  return join(stateDir, entry, ...names);
}
