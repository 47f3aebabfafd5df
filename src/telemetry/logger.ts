/** The interface of the log, and the messages that tools match. */

/** Pass an error in the field `error`: an Error, or an object with `code` and `message`. */
export interface Logger {
  debug(fields: Readonly<Record<string, unknown>>, message: string): void;
  info(fields: Readonly<Record<string, unknown>>, message: string): void;
  warn(fields: Readonly<Record<string, unknown>>, message: string): void;
  error(fields: Readonly<Record<string, unknown>>, message: string): void;
  child(fields: Readonly<Record<string, unknown>>): Logger;
}

export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => silentLogger,
};

/** Returns the logger of a command without a log. It passes on the warnings that no result repeats, which have `notable: true`. */
export function notableLogger(print: (message: string) => void): Logger {
  const logger: Logger = {
    ...silentLogger,
    warn({ notable, error }, message) {
      if (notable === true) print(error instanceof Error ? `${message} (${error.message})` : message);
    },
    child: () => logger,
  };
  return logger;
}

/** Also passes the path of each new store, which is logged as `createdStore`, to `onCreated`. */
export function observeCreatedStores(logger: Logger, onCreated: (path: string) => void): Logger {
  return {
    debug: (fields, message) => logger.debug(fields, message),
    info(fields, message) {
      if (typeof fields['createdStore'] === 'string') onCreated(fields['createdStore']);
      logger.info(fields, message);
    },
    warn: (fields, message) => logger.warn(fields, message),
    error: (fields, message) => logger.error(fields, message),
    child: (fields) => observeCreatedStores(logger.child(fields), onCreated),
  };
}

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
