/**
 * What each command uses and does. The loader, the help, the warnings about flags without effect and the suggested
 * commands all derive their lists from this table.
 */

/** The arguments of a command line, as far as they change its traits. */
export interface Call {
  readonly args: readonly string[];
  /** The flags with their dashes, such as `--put`. */
  readonly flags: ReadonlySet<string>;
}

/** `options/flags.ts` says which options each task acts on. */
export type Task = 'configure' | 'back-up' | 'assess' | 'maintain' | 'restore' | 'retain' | 'decrypt' | 'encrypt';

export interface CommandTraits {
  /**
   * * `required`: its work is on etcd.
   * * `consulted`: it works on the stores, and also queries etcd, for example for the owner of the backups.
   * * `on-request`: it acts on connection flags, but a suggestion inherits them only if `requestsEtcd` says so.
   */
  readonly etcd: 'required' | 'consulted' | 'on-request' | 'unused';
  /** The flag with which its help names a store. Only with `from-and-to` do the two flags differ. */
  readonly stores: 'from' | 'to' | 'from-and-to' | 'unused';
  readonly tasks?: readonly Task[];
  readonly writesBackups?: true;
  /** With one of these flags, it prints steps that take a backup. */
  readonly plansBackupsWith?: readonly string[];
  /** It writes no backups, but signs records about them. Under `signing.trusted`, most unsigned records are ignored. */
  readonly signsRecords?: true;
  /** `--endpoints` overrides the file that `--config` names. Other commands refuse that flag beside a file. */
  readonly takesEndpointsWithFile?: true;
  /** `--cluster` may name a watched cluster below a prefix, as `PREFIX/NAME`. */
  readonly takesClusterPrefix?: true;
  /** It removes backups or decides about a series, so it never infers one of several names in the stores. */
  readonly needsGivenName?: true;
  /** The files and secrets of all sections must exist, also those of the daemon. */
  readonly checksWholeConfig?: true;
  readonly requestsEtcd?: (call: Call) => boolean;
  readonly skipsStoresWith?: readonly string[];
  /** With one of these flags, the command finds the cluster without the configuration of this host. */
  readonly selfContainedWith?: readonly string[];
}

const hasAny = ({ flags }: Call, ...wanted: readonly string[]): boolean => wanted.some((flag) => flags.has(flag));

const CONFIGURES = { etcd: 'required', stores: 'to', tasks: ['configure'], checksWholeConfig: true } as const;
const MAINTAINS = { etcd: 'required', stores: 'unused', tasks: ['maintain'] } as const;
const NEITHER = { etcd: 'unused', stores: 'unused', checksWholeConfig: true } as const;
const STORES_ONLY = { etcd: 'unused', stores: 'from' } as const;

const TRAITS = {
  init: CONFIGURES,
  run: { ...CONFIGURES, writesBackups: true },
  config: CONFIGURES,
  notify: NEITHER,
  completion: NEITHER,
  healthcheck: NEITHER,

  status: { etcd: 'required', stores: 'from', tasks: ['assess'], skipsStoresWith: ['--cluster-only'], takesClusterPrefix: true },
  // `--log` contacts nothing, but passes its connection flags on to the commands that it prints.
  doctor: { etcd: 'required', stores: 'from', tasks: ['assess'], skipsStoresWith: ['--log'] },

  member: MAINTAINS,
  defrag: MAINTAINS,
  compact: MAINTAINS,
  disarm: MAINTAINS,
  maintain: MAINTAINS,

  backup: { etcd: 'required', stores: 'to', tasks: ['back-up'], writesBackups: true, takesEndpointsWithFile: true },
  import: { etcd: 'unused', stores: 'to', tasks: ['decrypt'], writesBackups: true },
  list: { ...STORES_ONLY, tasks: ['retain'], selfContainedWith: ['--statefulset'] },
  show: { ...STORES_ONLY, tasks: ['retain'], takesClusterPrefix: true },
  verify: { ...STORES_ONLY, tasks: ['decrypt', 'encrypt'], signsRecords: true, takesClusterPrefix: true },
  drill: { ...STORES_ONLY, tasks: ['decrypt'], signsRecords: true, takesClusterPrefix: true },
  report: { ...STORES_ONLY, takesClusterPrefix: true },
  prune: { etcd: 'consulted', stores: 'from', tasks: ['retain'], needsGivenName: true },
  copy: { etcd: 'on-request', stores: 'from-and-to', tasks: ['retain', 'encrypt'] },
  delete: { ...STORES_ONLY, tasks: ['retain'], takesClusterPrefix: true, needsGivenName: true },
  hold: { ...STORES_ONLY, signsRecords: true, takesClusterPrefix: true },
  release: { ...STORES_ONLY, signsRecords: true, takesClusterPrefix: true },
  sign: { ...STORES_ONLY, signsRecords: true, needsGivenName: true },
  dismiss: { ...STORES_ONLY, signsRecords: true },
  'accept-store': { ...STORES_ONLY, checksWholeConfig: true },
  'accept-cluster': {
    etcd: 'on-request',
    stores: 'from',
    signsRecords: true,
    takesClusterPrefix: true,
    needsGivenName: true,
    // Without these flags, an acceptance is often for another cluster than the one at the current endpoints.
    requestsEtcd: (call) => hasAny(call, '--cluster-id', '--voters', '--reason'),
  },

  // A recovery ends with a backup.
  recover: { etcd: 'consulted', stores: 'from', tasks: ['restore', 'back-up'], writesBackups: true, selfContainedWith: ['--statefulset'] },
  restore: {
    etcd: 'consulted',
    stores: 'from',
    tasks: ['restore'],
    plansBackupsWith: ['--plan'],
    signsRecords: true,
    selfContainedWith: ['--check'],
  },
  export: { etcd: 'on-request', stores: 'from', tasks: ['restore'] },

  undelete: { etcd: 'required', stores: 'from' },
  get: { etcd: 'on-request', stores: 'from', requestsEtcd: (call) => call.args[0] === 'live' || hasAny(call, '--put', '--put-prefix') },
  diff: { etcd: 'on-request', stores: 'from', requestsEtcd: ({ args }) => args.slice(0, 2).includes('live') },
  changes: { etcd: 'consulted', stores: 'from' },
  keys: { ...STORES_ONLY, tasks: ['decrypt'] },
  history: { ...STORES_ONLY, tasks: ['decrypt'] },
} as const satisfies Readonly<Record<string, CommandTraits>>;

export type CommandName = keyof typeof TRAITS;

export function isCommandName(word: string): word is CommandName {
  return Object.hasOwn(TRAITS, word);
}

export function traitsOf(name: CommandName): CommandTraits {
  return TRAITS[name];
}

export function hasTask({ tasks = [] }: CommandTraits, task: Task): boolean {
  return tasks.includes(task);
}

export function commandsWhere(matches: (traits: CommandTraits) => boolean): CommandName[] {
  const names = Object.keys(TRAITS).filter(isCommandName);
  return names.filter((name) => matches(traitsOf(name)));
}

/**
 * Returns what the work of a command cannot do without.
 * @returns undefined if the command checks the whole configuration instead
 */
export function requirementsOf(name: CommandName): readonly ('etcd' | 'stores')[] | undefined {
  const { etcd, stores, checksWholeConfig } = traitsOf(name);
  if (checksWholeConfig === true) return undefined;
  if (etcd !== 'required') return stores === 'unused' ? [] : ['stores'];
  return stores === 'unused' ? ['etcd'] : ['etcd', 'stores'];
}

export function usesEtcd(name: CommandName, call: Call): boolean {
  const { etcd, requestsEtcd } = traitsOf(name);
  return etcd === 'on-request' ? requestsEtcd?.(call) === true : etcd !== 'unused';
}

export function usesStores(name: CommandName, call: Call): boolean {
  const { stores, skipsStoresWith = [] } = traitsOf(name);
  return stores !== 'unused' && !hasAny(call, ...skipsStoresWith);
}

export function leadsToBackup(name: CommandName, call: Call): boolean {
  const traits = traitsOf(name);
  return traits.writesBackups === true || hasTask(traits, 'assess') || hasAny(call, ...(traits.plansBackupsWith ?? []));
}

export function isSelfContained(name: CommandName, call: Call): boolean {
  return hasAny(call, '--config', ...(traitsOf(name).selfContainedWith ?? []));
}
