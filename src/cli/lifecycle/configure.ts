/** Loads the configuration of a command, and falls back to the etcd of this host. */
import { type Call, hasTask, leadsToBackup, requirementsOf, traitsOf } from '../../config/command-traits.ts';
import { DEFAULT_FILE } from '../../config/load/default-file.ts';
import { realFiles } from '../../config/load/file-access.ts';
import { findHostFile, withHostIdentity, withSecondNameWarning } from '../../config/load/host-config.ts';
import { loadConfig, type LoadedConfig, type LoadInput } from '../../config/load/load.ts';
import { asError } from '../../errors.ts';
import type { LocalEtcd } from '../local-etcd.ts';
import { flagOf } from '../options.ts';
import { printNote } from '../output/terminal.ts';
import { ignoredFlagWarningsOf } from './ignored-flags.ts';
import { type CommandRequest, type Options, withoutOwnFlags } from './request.ts';
import { checkOutputPaths } from './output-paths.ts';
import { loadNamedStores } from '../../config/load/host-store-names.ts';
import { findUncheckedSignatureWarning, withHostProtection, withHostTrust } from '../../installed/lost-protection.ts';
import { choosePreference } from '../../installed/preferred-access.ts';
import { emptyValueWarningsOf } from './empty-values.ts';

export interface CommandConfig {
  readonly loaded: LoadedConfig;
  readonly flagWarnings: readonly string[];
  readonly local: LocalEtcd;
  /** The flags, with `--config` for a file that is not the default. */
  readonly options: Options;
  /** Loads the configuration again with its stores, so that a command that works without them can look for a recovery. */
  readonly loadWithStores: () => LoadedConfig | undefined;
  readonly findSignatureWarning: (cluster: string) => string | undefined;
}

/**
 * Flags override environment variables, which override the file. With a file, most cluster and store flags are errors,
 * and their environment variables are ignored. An etcd of this host is detected only if no connection is configured.
 * @throws ConfigError
 */
export async function loadCommandConfig(given: CommandRequest): Promise<CommandConfig> {
  const preference = await choosePreference(loadInputOf(given));
  const request = { ...given, options: { ...given.options, ...preference.overrides } };
  const input = loadInputOf(request);
  const named = loadNamedStores(input);
  const configured = named.loaded ?? loadConfig(input);
  const local = await detectEtcd(request, configured);
  const connected = local.found === undefined ? configured : loadConfig({ ...input, local: local.found.connection });
  const { name } = request.definition;
  const takesBackups = request.isDaemon || name === 'backup';
  const restoresAndBacksUp = hasTask(traitsOf(name), 'restore') && leadsToBackup(name, callOf(request));
  const readsBackups = traitsOf(name).stores === 'from';
  const use = { areRecipientsForNewBackup: restoresAndBacksUp, isToASource: readsBackups };
  const onHost = takesBackups ? withSecondNameWarning(connected, input) : withHostIdentity(connected, input, use);
  const storesBackups = traitsOf(name).writesBackups === true || name === 'copy';
  const inherited = storesBackups ? await withHostProtection(name, onHost, input) : onHost;
  const trusting = readsBackups ? withHostTrust(inherited, input) : inherited;
  const loaded = await followService(trusting, input, request);
  // A reload and the suggested commands must use the file too, whatever their directory and environment.
  const options = named.loaded === undefined ? request.options : { ...request.options, config: DEFAULT_FILE };
  return {
    loaded,
    flagWarnings: [
      ...preference.warnings,
      ...named.warnings,
      ...ignoredFlagWarningsOf(request),
      ...emptyValueWarningsOf(request),
      ...checkOutputPaths(request),
    ],
    local,
    options: withConfigFlag(options, loaded.config.file),
    loadWithStores: () => loadWithStores({ ...request, options }, loaded),
    findSignatureWarning: (cluster) => findUncheckedSignatureWarning(name, loaded, cluster, input),
  };
}

/** Gives a command of root the environment of the service. Commands that report on health also say what the service has not received. */
async function followService(loaded: LoadedConfig, input: LoadInput, { definition, env }: CommandRequest): Promise<LoadedConfig> {
  const file = findHostFile(loaded, input);
  if (file === undefined) return loaded;
  const { borrowServiceEnvironment } = await import('../../installed/borrow-environment.ts');
  await borrowServiceEnvironment(file, loaded, env);
  if (!['status', 'doctor', 'config'].includes(definition.name)) return loaded;
  const { findStaleInputs } = await import('../../installed/stale-inputs.ts');
  // The command handles no signals yet, so they end the process.
  const stale = await findStaleInputs(file, new AbortController().signal);
  return { ...loaded, warnings: [...loaded.warnings, ...stale.map(({ message }) => message)] };
}

export function loadInputOf({ definition, args, options, env, isDaemon, skipsConfig }: CommandRequest): LoadInput {
  const traits = traitsOf(definition.name);
  const uses = requirementsOf(definition.name);
  const needs = {
    copy: traits.stores === 'from-and-to',
    createsStores: definition.createsStores?.(args, options) === true,
    prunes: options['prune'] === true || options['once'] === true,
    followsSchedule: isDaemon && options['once'] !== true,
    maintenanceFlags: hasTask(traits, 'maintain'),
    endpointsFlag: traits.takesEndpointsWithFile === true,
    ...(uses !== undefined && { uses }),
    clusterScope: uses !== undefined ? 'selected' : options['once'] === true ? 'selected-or-all' : 'all',
  } as const;
  if (!skipsConfig) return { ...needs, flags: withoutOwnFlags(definition, options), env };
  const withoutDefaultFile = { ...realFiles, stat: () => undefined };
  return { ...needs, flags: {}, env: {}, files: withoutDefaultFile };
}

/** Searches this host for an etcd, if the command needs one and none is configured. */
async function detectEtcd(request: CommandRequest, loaded: LoadedConfig): Promise<LocalEtcd> {
  const lacksConnection = findsLocalEtcd(request) && !request.skipsConfig && !loaded.hasConnection;
  const mayDetect = request.detectsEtcd === true && loaded.config.detectEtcd;
  if (!lacksConnection || !mayDetect) return {};
  const { findLocalEtcd } = await import('../local-etcd.ts');
  return findLocalEtcd(loaded);
}

function findsLocalEtcd({ definition, args, options }: CommandRequest): boolean {
  if (definition.findsLocalEtcd !== undefined) return definition.findsLocalEtcd(args, options);
  if (requirementsOf(definition.name)?.includes('etcd') === true) return true;
  return traitsOf(definition.name).requestsEtcd?.(callOf({ args, options })) === true;
}

export function callOf({ args, options }: Pick<CommandRequest, 'args' | 'options'>): Call {
  const givenKeys = Object.keys(options).filter((key) => options[key] !== false);
  return { args, flags: new Set(givenKeys.map((key) => `--${flagOf(key)}`)) };
}

/** Makes suggested commands name the file. Another shell may lack the environment variable that selected it. */
function withConfigFlag(options: Options, file: string | undefined): Options {
  if (file === undefined || file === DEFAULT_FILE) return options;
  return { config: file, ...options };
}

function loadWithStores({ definition, options, env, output }: CommandRequest, { local }: LoadedConfig): LoadedConfig | undefined {
  try {
    return loadConfig({ flags: withoutOwnFlags(definition, options), env, uses: ['etcd', 'stores'], clusterScope: 'selected', local });
  } catch (error) {
    printNote(output, `cannot look for a recovery in the stores: ${asError(error).message}`, 'warning');
    return undefined;
  }
}
