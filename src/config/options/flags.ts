/** The command-line flags, in the form that commander expects, and the commands that act on each. */
import { camelCase } from '../../util/words.ts';
import { type CommandName, commandsWhere, hasTask, type Task, traitsOf } from '../command-traits.ts';
import { STORE_ADDRESSES } from '../formats/store-address.ts';
import { FORMATS } from '../formats/value-formats.ts';
import { envName, envNameOfFlag, flagName, type FormatName, type Option, uncapitalized } from './option.ts';
import { STORE_TYPES } from './store.ts';
import { OPTIONS } from './table.ts';

export type FlagScope = 'call' | 'daemon' | 'cluster' | 'store';

export interface FlagOption {
  /** The name without leading dashes. */
  readonly name: string;
  /** The key in commander's `opts()`. */
  readonly key: string;
  /** `--schedule <cron>` or `--no-discover`. */
  readonly flags: string;
  /** The first part of the option's path, such as `backup`; else `call`, `daemon`, `etcd` or the type of a store. */
  readonly section: string;
  readonly describe: () => string;
  readonly repeatable: boolean;
  readonly env: string | undefined;
}

/** Flags that select the configuration, the cluster and the store. */
const CALL_FLAGS: readonly { name: string; argument?: string; description: string; repeatable?: true }[] = [
  { name: 'config', argument: 'path', description: 'configuration file (default: /etc/etcd-warden/config.yaml if it exists)' },
  { name: 'no-config', description: 'ignore /etc/etcd-warden/config.yaml, also its keys and its limits of compaction' },
  {
    name: 'cluster',
    argument: 'name',
    description: 'the cluster, if the configuration file or the store has several',
  },
  { name: 'from', argument: 'store', description: `the store: a configured name, ${STORE_ADDRESSES}`, repeatable: true },
  {
    name: 'to',
    argument: 'store',
    description: `the store to write to: a configured name, ${STORE_ADDRESSES}; can be repeated`,
    repeatable: true,
  },
  { name: 'include-deleted', description: 'also read deleted and overwritten backups that a store keeps as old versions' },
];

export function flagOptions(scope: FlagScope): readonly FlagOption[] {
  if (scope === 'call') {
    return CALL_FLAGS.map(({ name, argument, description, repeatable }) => ({
      name,
      key: camelCase(name),
      flags: argument === undefined ? `--${name}` : `--${name} <${argument}>`,
      section: scope,
      describe: () => description,
      repeatable: repeatable === true,
      env: argument === undefined ? undefined : envNameOfFlag(name),
    }));
  }
  return (scope === 'store' ? STORE_TYPES : [scope]).flatMap((table) =>
    OPTIONS[table].flatMap((option) => {
      const name = flagName(option);
      if (name === undefined) return [];
      const section = (scope === 'store' ? undefined : /^\w+(?=\.)/.exec(option.path)?.[0]) ?? (table === 'cluster' ? 'etcd' : table);
      const describe = (): string => description(option, [...OPTIONS[table], ...OPTIONS.cluster, ...OPTIONS.daemon]);
      return {
        name,
        key: camelCase(name),
        flags: spelling(name, option),
        section,
        describe,
        repeatable: isList(option),
        env: envName(option),
      };
    }),
  );
}

/** Placeholders for the value in --help. A format that is not listed is its own placeholder. */
const PLACEHOLDERS: Partial<Record<FormatName, string>> = {
  boolean: 'true|false',
  endpoints: 'urls',
  file: 'path',
  folder: 'path',
  hosts: 'names',
  'key-prefix': 'prefix',
  labels: 'name=value',
  listen: 'host:port',
  member: 'choice',
  period: 'duration',
  'public-keys': 'keys',
  recipients: 'keys',
  timezone: 'zone',
  user: 'name',
  window: 'cron',
};

export function placeholder({ argument, format }: Option): string {
  return argument ?? PLACEHOLDERS[format] ?? format;
}

function spelling(name: string, option: Option): string {
  if (option.format !== 'boolean' || option.default === undefined) return `--${name} <${placeholder(option)}>`;
  return option.default === true ? `--no-${name}` : `--${name}`;
}

/** Turns the text of the reference into that of the help: a lower-case phrase, with flags instead of the keys of `others`. */
function description(option: Option, others: readonly Option[]): string {
  const hasPlainDefault = option.default !== undefined && option.format !== 'boolean' && !isList(option);
  const fallback = option.computed ?? (hasPlainDefault ? String(option.default) : '');
  const doc = uncapitalized((option.help ?? option.doc).replace(/\.$/, ''));
  const label = hasPlainDefault && option.meansMoreIfSet === true ? 'if unset' : 'default';
  const text = fallback === '' || doc.includes('(default: ') ? doc : `${doc} (${label}: ${fallback})`;
  return text.replaceAll(/`([^`]+)`/g, (_, key: string) => {
    const named = others.find(({ path, format }) => format !== 'secret' && (path === key || path === `${key}File`));
    return named?.flag === undefined ? key : spelling(named.flag, named).split(' ')[0]!;
  });
}

function isList(option: Option): boolean {
  return Array.isArray(FORMATS[option.format].coerce?.('a,b'));
}

// Every command accepts every configuration flag, but acts on only some. This table says which, so that a flag without
// effect gets a warning. Settings in the file and the environment get none, because all commands share them.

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
