/** Matches names such as `etcd.before-restore-20261123T010203Z` and `member.replaced-20261123T010203Z-2`. */
const MOVED_AWAY = /\.(?:before-restore|replaced)-\d{8}T\d{6,9}Z(?:-\d+)?$/;

/** Whether a restore or a member replacement gave this name to old data. */
export function isMovedAway(name: string): boolean {
  return MOVED_AWAY.test(name);
}
