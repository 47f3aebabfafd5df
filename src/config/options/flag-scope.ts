/**
 * Every command accepts every configuration flag, but acts on only some. This table says which, so that a flag without
 * effect gets a warning. Settings in the file and the environment get none, because all commands share them.
 */
import { givenNames, type Flags } from '../load/given-values.ts';
import { flagName, type Option } from './option.ts';
import { OPTIONS } from './table.ts';

/** These run, write or show the whole configuration. */
const WHOLE_CONFIG = ['run', 'init', 'config'];

/** `recover` ends with a backup. */
const TAKE_BACKUPS = ['backup', 'recover'];
const ASSESS = ['status', 'doctor'];
const MAINTAIN = ['maintain', 'compact', 'defrag', 'disarm', 'member'];
const RESTORE = ['restore', 'recover', 'export'];
const INSPECT = ['get', 'keys', 'history', 'changes', 'diff'];
/** These apply the retention rules, or show what the rules decide. */
const RETAIN = [...TAKE_BACKUPS, ...ASSESS, 'prune', 'list', 'show', 'copy', 'delete'];
const CONNECT = [...TAKE_BACKUPS, ...ASSESS, ...MAINTAIN, ...RESTORE, 'get', 'changes', 'diff', 'accept-cluster', 'prune', 'copy'];
const DECRYPT = [...CONNECT, ...INSPECT, 'verify', 'drill', 'import'];
const WRITE_OBJECTS = [...TAKE_BACKUPS, 'import', 'copy', 'verify'];

/** The commands that act on an option, or on a section of options. The longest match applies. Without one, all commands do. */
const COMMANDS_BY_OPTION: Readonly<Record<string, readonly string[]>> = {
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
  'backup.schedule': RETAIN,
  'backup.timeZone': [...RETAIN, ...MAINTAIN],
  'backup.maxAge': RETAIN,
  'backup.jitter': ASSESS,
  'backup.retries': [],
  'backup.retryDelay': [],
  'backup.catchUp': [],
  'backup.heartbeatUrlFile': ['backup'],
  index: [...TAKE_BACKUPS, 'import'],
  kubernetes: [...TAKE_BACKUPS, ...ASSESS, 'restore'],
  proof: [...TAKE_BACKUPS, ...ASSESS],
  changes: [],
  'changes.keep': [...RETAIN, ...MAINTAIN, ...RESTORE, 'accept-cluster'],
  'changes.every': [...RETAIN, ...MAINTAIN, ...RESTORE, 'accept-cluster'],
  'changes.folder': [...RETAIN, ...MAINTAIN, ...RESTORE, 'accept-cluster'],
  retention: RETAIN,
  'encryption.recipients': [...WRITE_OBJECTS, ...ASSESS, 'list'],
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

const SCOPED_OPTIONS: readonly Option[] = [...OPTIONS.daemon, ...OPTIONS.cluster];

/** @returns undefined if every command acts on the flag */
function commandsFor(flag: string): readonly string[] | undefined {
  const path = SCOPED_OPTIONS.find((option) => flagName(option) === flag)?.path;
  if (path === undefined) return undefined;
  return COMMANDS_BY_OPTION[path] ?? COMMANDS_BY_OPTION[path.split('.')[0]!];
}

/** @param flag a name without dashes, and without `no-` */
export function actsOnFlag(command: string, flag: string): boolean {
  return WHOLE_CONFIG.includes(command) || (commandsFor(flag)?.includes(command) ?? true);
}

/**
 * @param flags without the command's own flags
 * @returns the given flags that the command does not act on, as they are typed
 */
export function ignoredFlagsOf(command: string, flags: Flags): string[] {
  return SCOPED_OPTIONS.flatMap((option) => {
    const [name] = givenNames([option], {}, flags).flags;
    if (name === undefined || actsOnFlag(command, name)) return [];
    return [option.format === 'boolean' && option.default === true ? `--no-${name}` : `--${name}`];
  });
}
