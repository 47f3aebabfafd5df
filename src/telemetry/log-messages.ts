/** Log messages that tools/demo matches. Both sides use these constants, so the wording is free to change. */
export const LOG_MESSAGES = {
  memberChosen: 'member chosen',
  snapshotChecked: 'snapshot checked',
  backupPublished: 'backup published',
  backupRemoved: 'backup removed',
  backupSkipped: 'scheduled backup skipped because the previous backup is still running',
  backupStopped: 'backup stopped',
  keyIndexBuilt: 'key index built',
  slotNotRecorded: 'schedule slot was not recorded in etcd',
  continuingWithoutLock: 'continuing without the cluster lock',
  compacted: 'compacted',
  defragStarted: 'defragmenting member',
  defragFinished: 'member defragmented',
  leadershipMoved: 'leadership transferred',
  noSpaceDisarmed: 'NOSPACE disarmed',
  maintenanceRefused: 'maintenance refused',
} as const;
