/**
 * Suggested commands must work as printed: they must reach the same cluster and stores as the current command. Static
 * messages do not know how the current command was invoked, so the missing flags are added at print time.
 */
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { flagOptions } from '../config/options/flags.ts';
import type { Config } from '../config/types.ts';
import { completeCommand, ETCD_ONLY, type FlagsFor } from '../doctor/advice/commands.ts';
import { configFlagsOf, missesDefaultFile, refusesFile } from '../doctor/rolling/config-flags.ts';
import { etcdctlFlags, unsetConflictingEnv } from '../etcd/client/etcdctl.ts';
import { quote } from '../util/quote.ts';
import { flagOf } from './options.ts';
import { HINT_LABEL } from './output/hint.ts';
import { givenFlags } from './restore/plan-input.ts';

/** These commands do not connect to etcd. */
const STORES_ONLY =
  'accept-cluster accept-store copy delete diff dismiss drill export get history hold import keys list prune release show sign verify'.split(
    ' ',
  );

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

export function flagsOf({ options, config, cluster, directory }: CurrentCommand): FlagsFor {
  const { file, clusters } = config;
  const stores = Object.values(config.stores).map((store) => ({
    name: store.name,
    kind: store.type,
    location: store.type === 'local' ? store.path : '',
  }));
  // Another shell may lack the environment variable that selected the file or the cluster.
  const own = {
    ...options,
    ...(file === undefined || file === DEFAULT_FILE ? {} : { config: file }),
    ...(file !== undefined && cluster !== undefined && Object.keys(clusters).length > 1 ? { cluster } : {}),
  };
  const given = (scope: 'call' | 'store' | 'cluster', names?: readonly string[]): string[] =>
    givenFlags(own, scope, names, { directory, stores });
  const valueOf = (name: string): string[] => (typeof options[name] === 'string' ? [`--${flagOf(name)}`, options[name]] : []);
  const selected = cluster === undefined && Object.keys(clusters).length === 1 ? Object.values(clusters)[0] : clusters[cluster ?? ''];
  return (commandName, present = []) => {
    if (commandName === ETCDCTL) return selected === undefined ? [] : etcdctlFlags(selected);
    if (commandName === ETCDCTL_AS_ROOT) return selected === undefined ? [] : etcdctlFlags({ ...selected, user: 'root' });
    if (file !== undefined && selected !== undefined && refusesFile(commandName, present))
      return configFlagsOf(config, selected)(commandName, present);
    const addsDefaultFile = file === DEFAULT_FILE && options['config'] === undefined && missesDefaultFile(commandName, present, selected);
    const connectionFlags = ETCD_CONNECTION_FLAGS.filter((name) => file === undefined || !refusesFile(commandName, [`--${name}`]));
    const usesStores = !ETCD_ONLY.has(commandName);
    const usesEtcd = !STORES_ONLY.includes(commandName);
    return [
      ...(commandName === 'recover' && 'statefulset' in options ? STATEFULSET_FLAGS.flatMap(valueOf) : []),
      ...(addsDefaultFile ? ['--config', file] : []),
      ...given('call', ['config', 'cluster', ...(usesStores ? ['to', 'from'] : [])]),
      ...(usesStores ? [...given('store', STORE_CONNECTION_FLAGS), ...given('cluster', BACKUP_READ_FLAGS)] : []),
      ...(usesEtcd ? given('cluster', connectionFlags) : []),
    ];
  };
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
