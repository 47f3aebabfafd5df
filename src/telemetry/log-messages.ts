/** Log messages that tools/demo follows. Both sides use these constants, so the wording is free to change. */
export const LOG_MESSAGES = {
  memberChosen: 'member chosen',
  snapshotChecked: 'snapshot checked',
  backupPublished: 'backup published',
  backupRemoved: 'backup removed',
  backupSkipped: 'a scheduled backup is skipped because the previous one still runs',
  backupStopped: 'the backup was stopped',
  keyIndexBuilt: 'key index built',
  slotNotRecorded: 'the slot was not recorded in etcd',
  continuingWithoutLock: 'continuing without the lock of the cluster',
  compacted: 'compacted',
  defragStarted: 'defragmenting a member',
  defragFinished: 'a member was defragmented',
  leadershipMoved: 'leadership moved',
  noSpaceDisarmed: 'NOSPACE disarmed',
  maintenanceRefused: 'maintenance is refused',
} as const;
