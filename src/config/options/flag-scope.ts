/**
 * Every command accepts every configuration flag, but acts on only some. This table says which, so that a flag without
 * effect gets a warning. Settings in the file and the environment get none, because all commands share them.
 */
import { type CommandName, commandsWhere, hasTask, type Task, traitsOf } from '../command-traits.ts';
import { flagName, type Option } from './option.ts';
import { OPTIONS } from './table.ts';

const commandsWith = (task: Task): CommandName[] => commandsWhere((traits) => hasTask(traits, task));

const TAKE_BACKUPS = commandsWith('back-up');
const ASSESS = commandsWith('assess');
const MAINTAIN = commandsWith('maintain');
const RESTORE = commandsWith('restore');
/** These apply the retention rules, or show what the rules decide. */
const RETAIN = [...TAKE_BACKUPS, ...ASSESS, ...commandsWith('retain')];
const CONNECT = commandsWhere(({ etcd }) => etcd !== 'unused');
const DECRYPT = [...CONNECT, ...commandsWith('decrypt')];
const WRITE_BACKUPS = commandsWhere(({ writesBackups }) => writesBackups === true);
/** These pass the flags that protect a backup on to the steps that they print. */
const PLAN_BACKUPS = commandsWhere(({ plansBackupsWith }) => plansBackupsWith !== undefined);
const ENCRYPT = [...WRITE_BACKUPS, ...commandsWith('encrypt')];

/** The commands that act on an option, or on a section of options. The longest match applies. Without one, all commands do. */
const COMMANDS_BY_OPTION: Readonly<Record<string, readonly CommandName[]>> = {
  http: [],
  'http.listen': ['healthcheck', ...ASSESS, ...MAINTAIN],
  api: [],
  daemon: [],
  'daemon.sweepAge': [...TAKE_BACKUPS, 'prune', 'delete', 'drill'],
  notify: ['backup', 'notify'],
  'notify.after': [],
  'notify.repeat': ['backup'],

  endpoints: CONNECT,
  tls: CONNECT,
  user: CONNECT,
  passwordFile: CONNECT,
  discover: CONNECT,
  dialTimeout: CONNECT,
  requestTimeout: CONNECT,
  streamIdleTimeout: CONNECT,
  keyPrefix: CONNECT,
  coordinate: [...TAKE_BACKUPS, ...ASSESS, ...MAINTAIN],
  member: TAKE_BACKUPS,
  dataDir: [...TAKE_BACKUPS, ...ASSESS, ...MAINTAIN, 'drill'],

  backup: [...TAKE_BACKUPS, ...ASSESS],
  'backup.files': [...TAKE_BACKUPS, ...ASSESS, ...PLAN_BACKUPS],
  'backup.schedule': [...RETAIN, 'report'],
  'backup.timeZone': [...RETAIN, ...MAINTAIN, 'report'],
  'backup.maxAge': [...RETAIN, 'report'],
  'backup.jitter': ASSESS,
  'backup.retries': [],
  'backup.retryDelay': [],
  'backup.catchUp': [],
  'backup.heartbeatUrlFile': ['backup'],
  index: WRITE_BACKUPS,
  kubernetes: [...TAKE_BACKUPS, ...ASSESS, 'restore'],
  proof: [...TAKE_BACKUPS, ...ASSESS],
  changes: [],
  'changes.keep': [...RETAIN, ...MAINTAIN, ...RESTORE, 'accept-cluster'],
  'changes.every': [...RETAIN, ...MAINTAIN, ...RESTORE, 'accept-cluster'],
  'changes.folder': [...RETAIN, ...MAINTAIN, ...RESTORE, 'accept-cluster'],
  retention: RETAIN,
  runs: ['backup', 'prune'],
  'encryption.recipients': [...ENCRYPT, ...ASSESS, ...PLAN_BACKUPS, 'list'],
  'encryption.identityFile': DECRYPT,

  maintenance: [...MAINTAIN, ...ASSESS],
  'maintenance.schedule': ASSESS,
  'maintenance.quota': CONNECT,
  'maintenance.metricsUrl': CONNECT,
  'maintenance.metricsCaFile': CONNECT,
  'maintenance.metricsCertFile': CONNECT,
  'maintenance.metricsKeyFile': CONNECT,
  doctor: [],
  verify: ASSESS,
  restore: [...RESTORE, ...ASSESS, 'member'],
  drill: ['drill'],
  'drill.schedule': ASSESS,
  'drill.maxAge': ASSESS,
  'drill.etcd': ['drill', ...RESTORE],
  'drill.folder': ['drill', ...RESTORE],
};

export const SCOPED_OPTIONS: readonly Option[] = [...OPTIONS.daemon, ...OPTIONS.cluster];

/** @returns undefined if every command acts on the flag */
function commandsFor(flag: string): readonly CommandName[] | undefined {
  const path = SCOPED_OPTIONS.find((option) => flagName(option) === flag)?.path;
  if (path === undefined) return undefined;
  return COMMANDS_BY_OPTION[path] ?? COMMANDS_BY_OPTION[path.split('.')[0]!];
}

/** @param flag a name without dashes, and without `no-` */
export function actsOnFlag(command: CommandName, flag: string): boolean {
  const usesWholeConfig = hasTask(traitsOf(command), 'configure');
  return usesWholeConfig || (commandsFor(flag)?.includes(command) ?? true);
}
