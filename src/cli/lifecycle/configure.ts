/** Loads the configuration of a command, and falls back to the etcd of this host. */
import { type Call, hasTask, requirementsOf, traitsOf } from '../../config/command-traits.ts';
import { DEFAULT_FILE } from '../../config/load/default-file.ts';
import { realFiles } from '../../config/load/file-access.ts';
import { isDefaultFilePutAside } from '../../config/load/choose-file.ts';
import { loadConfig, type LoadedConfig, type LoadInput } from '../../config/load/load.ts';
import { asError } from '../../errors.ts';
import type { LocalEtcd } from '../local-etcd.ts';
import { flagOf } from '../options.ts';
import { printNote } from '../output/terminal.ts';
import { ignoredFlagWarningsOf } from './ignored-flags.ts';
import { type CommandRequest, type Options, withoutOwnFlags } from './request.ts';
import { checkOutputPaths } from './output-paths.ts';
import { loadProtectedConfig } from '../../installed/inherit-protection.ts';
import { choosePreference } from '../../installed/preferred-access.ts';
import { checkEmptyValues } from './empty-values.ts';

export interface CommandConfig {
  readonly loaded: LoadedConfig;
  readonly flagWarnings: readonly string[];
  readonly local: LocalEtcd;
  /** The flags, with `--config` for a file that is not the default. */
  readonly options: Options;
  /** Loads the configuration again with its stores, so that a command that works without them can look for a recovery. */
  readonly loadWithStores: () => LoadedConfig | undefined;
}

/**
 * An etcd of this host is detected only if no connection is configured.
 * @throws ConfigError
 */
export async function loadCommandConfig(given: CommandRequest): Promise<CommandConfig> {
  const preference = await choosePreference(loadInputOf(given));
  const request = { ...given, options: { ...given.options, ...preference.overrides } };
  const input = loadInputOf(request);
  const emptyValueWarnings = checkEmptyValues(request);
  let local: LocalEtcd = {};
  const configured = await loadProtectedConfig({ ...callOf(request), name: request.definition.name }, input, async (draft) => {
    local = await detectEtcd(request, draft);
    return local.found?.connection;
  });
  const loaded = await followService(configured, request);
  const options = withConfigFlag(request, loaded.config.file);
  return {
    loaded,
    flagWarnings: [...preference.warnings, ...ignoredFlagWarningsOf(request), ...emptyValueWarnings, ...checkOutputPaths(request)],
    local,
    options,
    loadWithStores: () => loadWithStores({ ...request, options }, loaded),
  };
}

/** Gives a command of root the environment of the service. Commands that report on health also say what the service has not received. */
async function followService(loaded: LoadedConfig, { definition, env }: CommandRequest): Promise<LoadedConfig> {
  const file = loaded.hasHostStore === true ? DEFAULT_FILE : loaded.config.file;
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

/** Makes suggested commands name the file. Another shell may lack the environment variable that selected it, or export other endpoints. */
function withConfigFlag({ options, env }: CommandRequest, file: string | undefined): Options {
  const isImplied = file === DEFAULT_FILE && !isDefaultFilePutAside(options, env);
  return file === undefined || isImplied ? options : { ...options, config: options['config'] ?? file };
}

function loadWithStores({ definition, options, env, output }: CommandRequest, { local }: LoadedConfig): LoadedConfig | undefined {
  try {
    return loadConfig({ flags: withoutOwnFlags(definition, options), env, uses: ['etcd', 'stores'], clusterScope: 'selected', local });
  } catch (error) {
    printNote(output, `cannot look for a recovery in the stores: ${asError(error).message}`, 'warning');
    return undefined;
  }
}
