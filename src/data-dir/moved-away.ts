/** Matches names such as `etcd.before-restore-20261123T010203Z` and `member.replaced-20261123T010203Z-2`. */
const MOVED_AWAY = /\.(?:before-restore|replaced|rolled-back)-\d{8}T\d{6,9}Z(?:-\d+)?$/;

/** Whether a restore, a member replacement or a rollback of either gave this name to data. */
export function isMovedAway(name: string): boolean {
  return MOVED_AWAY.test(name);
}

/** Returns the time in such a name, for example `20261123T010203Z`. It is sortable and has no colons, as in backup IDs. */
export function stampOf(date: Date): string {
  return date.toISOString().replace(/[-:]|\.\d+/g, '');
}
