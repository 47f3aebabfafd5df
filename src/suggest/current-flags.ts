/**
 * Suggested commands must work as printed: they must reach the same cluster and stores as the current command. Static
 * messages do not know how the current command was invoked, so the missing flags are added at print time.
 */
import { flagOptions } from '../config/options/flags.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import { completeCommand, ETCD_ONLY, type FlagsFor } from './complete.ts';
import { configFlagsOf, type FileUse, fileUseOf, takesEndpointsWithFile } from './config-flags.ts';
import { etcdctlFlags, unsetConflictingEnv } from '../etcd/client/etcdctl.ts';
import { quote } from '../util/quote.ts';
import { actsOnFlag } from '../config/options/flag-scope.ts';
import { flagOf } from '../cli/options.ts';
import { HINT_LABEL } from '../cli/output/hint.ts';
import { givenFlags } from '../cli/restore/plan-input.ts';

/**
 * These commands inherit no connection to etcd. `prune` needs it to check the owner of the backups. `accept-cluster`
 * must not get it, because a message often means another cluster than the one at the current endpoints.
 */
const STORES_ONLY =
  'accept-cluster accept-store copy delete diff dismiss drill export get history hold import keys list release show sign verify'.split(' ');

const ETCD_CONNECTION_FLAGS =
  'endpoints discover cacert cert key tls-server-name insecure-skip-tls-verify user password-file metrics-url quota'.split(' ');
const ETCDCTL = 'etcdctl';
/** Only root may change users and roles, and such hints are shown to a user who lacks a permission. */
const ETCDCTL_AS_ROOT = 'etcdctl as root';
const BACKUP_READ_FLAGS = ['identity-file', 'signing-trusted'];
const STATEFULSET_FLAGS = ['statefulset', 'context', 'image', 'baseImage', 'credentials', 'owner'];
/** Proxy flags are omitted, because a proxy URL may contain a password. */
const STORE_CONNECTION_FLAGS = flagOptions('store').flatMap(({ name }) => (name.endsWith('-proxy') ? [] : [name]));

export interface CurrentCommand {
  readonly options: Readonly<Record<string, unknown>>;
  readonly config: Pick<Config, 'file' | 'clusters' | 'stores'>;
  /** The cluster selected by a flag or an environment variable. */
  readonly cluster: string | undefined;
  readonly directory: string;
}

export function flagsOf(current: CurrentCommand): FlagsFor {
  const { config } = current;
  const selected = selectedClusterOf(current);
  return (commandName, present = []) => {
    if (commandName === ETCDCTL) return selected === undefined ? [] : etcdctlFlags(selected);
    if (commandName === ETCDCTL_AS_ROOT) return selected === undefined ? [] : etcdctlFlags({ ...selected, user: 'root' });

    const fileUse = fileUseOf(config.file, selected, commandName, present);
    if (fileUse === 'refused' && selected !== undefined) return configFlagsOf(config, selected)(commandName, present);
    const options = withSelection(current, fileUse);
    return repeatedFlags({ ...current, options }, commandName);
  };
}

function selectedClusterOf({ config: { clusters }, cluster }: CurrentCommand): ClusterConfig | undefined {
  if (cluster !== undefined) return clusters[cluster];
  const all = Object.values(clusters);
  return all.length === 1 ? all[0] : undefined;
}

/** Another shell may lack the environment variable that selected the file or the cluster, so both become options. */
function withSelection({ options, config, cluster }: CurrentCommand, fileUse: FileUse): CurrentCommand['options'] {
  if (fileUse === 'none') return options;
  const completed = { ...options };
  if (fileUse !== 'implied') completed['config'] = config.file;
  const hasSeveralClusters = Object.keys(config.clusters).length > 1;
  if (cluster !== undefined && hasSeveralClusters) completed['cluster'] = cluster;
  return completed;
}

/** Returns those flags of the current command that the suggested one needs too. */
function repeatedFlags({ options, config, directory }: CurrentCommand, commandName: string): string[] {
  const stores = Object.values(config.stores).map((store) => ({
    name: store.name,
    kind: store.type,
    location: store.type === 'local' ? store.path : '',
  }));
  const isUsed = (flag: string): boolean => actsOnFlag(commandName, flag);
  const given = (scope: 'call' | 'store' | 'cluster', names: readonly string[]): string[] =>
    givenFlags(options, scope, names.filter(isUsed), { directory, stores });
  const valueOf = (name: string): string[] => (typeof options[name] === 'string' ? [`--${flagOf(name)}`, options[name]] : []);

  const isInPods = 'statefulset' in options || 'cronjob' in options;
  const listsInPod = commandName === 'list' && isInPods && stores.length === 0;
  if (listsInPod) return ['statefulset', 'cronjob', 'context', 'cluster'].flatMap(valueOf);

  const usesStatefulSet = commandName === 'recover' && 'statefulset' in options;
  const usesStores = !ETCD_ONLY.has(commandName);
  const usesEtcd = !STORES_ONLY.includes(commandName);
  const takesEndpoints = config.file === undefined || takesEndpointsWithFile(commandName);
  const connectionFlags = ETCD_CONNECTION_FLAGS.filter((name) => name !== 'endpoints' || takesEndpoints);
  return [
    ...(usesStatefulSet ? STATEFULSET_FLAGS.flatMap(valueOf) : []),
    ...given('call', ['config', 'cluster', ...(usesStores ? ['to', 'from'] : [])]),
    ...(usesStores ? [...given('store', STORE_CONNECTION_FLAGS), ...given('cluster', BACKUP_READ_FLAGS)] : []),
    ...(usesEtcd ? given('cluster', connectionFlags) : []),
  ];
}

/** Matches etcdctl commands that connect to a cluster. A hint may consist of just such a command. */
const ETCDCTL_COMMAND = new RegExp(`(?<=\`|^${HINT_LABEL})etcdctl (?:alarm|del|get|member|role|user) [^\`\\n]+`, 'gm');

/** Adds the missing flags to each command in backticks. */
export function withFlags(text: string, flagsFor: FlagsFor): string {
  return text
    .replaceAll(/`(etcd-warden [^`]+)`/g, (_, line: string) => `\`${completeCommand(line, flagsFor)}\``)
    .replaceAll(ETCDCTL_COMMAND, (line) => {
      if (line.includes(' --endpoints=')) return line;
      const flags = flagsFor(/^etcdctl (?:role|user) /.test(line) ? ETCDCTL_AS_ROOT : ETCDCTL);
      return unsetConflictingEnv([line, ...flags.map(quote)].join(' '));
    });
}
