/** Loads the configuration of a command, and checks its flags. Falls back to the etcd of this host. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { type Call, type CommandName, hasTask, requirementsOf, traitsOf } from '../../config/command-traits.ts';
import { type Misreading, misreadingOf, misreadWarningOf, showMisread } from '../../config/formats/misread-path.ts';
import { PROTECTION_OPTIONS } from '../../config/load/added-protection.ts';
import { isDefaultFilePutAside } from '../../config/load/choose-file.ts';
import { DEFAULT_FILE } from '../../config/load/default-file.ts';
import { realFiles } from '../../config/load/file-access.ts';
import { type Flags, givenNames, isEmptyList } from '../../config/load/given-values.ts';
import { loadConfig, type LoadedConfig, type LoadInput } from '../../config/load/load.ts';
import { actsOnFlag, SCOPED_OPTIONS } from '../../config/options/flags.ts';
import { asError, refused, usageError } from '../../errors.ts';
import { loadProtectedConfig } from '../../installed/inherit-protection.ts';
import { choosePreference } from '../../installed/preferred-access.ts';
import type { HeartbeatRound } from '../../notify/heartbeat-round.ts';
import { camelCase, plural } from '../../util/words.ts';
import type { LocalEtcd } from '../local-etcd.ts';
import { flagOf } from '../command.ts';
import { printNote } from '../output/terminal.ts';
import { type CommandRequest, type Options, withoutOwnFlags } from './request.ts';

export interface CommandConfig {
  readonly loaded: LoadedConfig;
  readonly flagWarnings: readonly string[];
  readonly local: LocalEtcd;
  /** The flags, with `--config` for a file that is not the default. */
  readonly options: Options;
  /** Loads the configuration again with its stores, so that a command that works without them can look for a recovery. */
  readonly loadWithStores: () => LoadedConfig | undefined;
  /** Set if the command covers several clusters. */
  readonly heartbeats?: HeartbeatRound;
}

/**
 * An etcd of this host is detected only if no connection is configured.
 * @throws ConfigError
 */
export async function loadCommandConfig(given: CommandRequest): Promise<CommandConfig> {
  const preference = await choosePreference(loadInputOf(given));
  const request = { ...given, options: { ...given.options, ...preference.overrides } };
  const input = { ...loadInputOf(request), credentialSources: await findCredentialSources(request) };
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

/** `config` is run before a restart, so it takes each credential from the file that the next start will read. */
async function findCredentialSources({ definition }: CommandRequest): Promise<LoadInput['credentialSources']> {
  if (definition.name !== 'config') return undefined;
  return (await import('../../installed/units.ts')).readCredentialSources();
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
  const { signal } = new AbortController();
  const stale = await findStaleInputs(file, signal);
  const checksExample = definition.name === 'doctor' && file === loaded.config.file;
  const unused = checksExample ? await (await import('../../installed/unused-example.ts')).findUnusedExampleWarnings(file, signal) : [];
  return { ...loaded, warnings: [...loaded.warnings, ...unused, ...stale.map(({ message }) => message)] };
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

// An empty flag usually comes from an environment variable that is not set, so it never turns a protection off.

const ADVICE = 'check whether its environment variable is set';

/**
 * The loader refuses an empty value that is no list.
 * @returns the warnings
 * @throws WardenError `refused`
 */
export function checkEmptyValues({ definition, options }: Pick<CommandRequest, 'definition' | 'options'>): string[] {
  const flags = withoutOwnFlags(definition, options);
  const isEmpty = (flag: string): boolean => {
    const values = flags[camelCase(flag)];
    return Array.isArray(values) && values.some(isEmptyList) && actsOnFlag(definition.name, flag);
  };
  // The gate refuses plain data later, so that the failed backup is reported, and a recovery finishes.
  const isGated = (flag: string): boolean => flag === 'recipients' && traitsOf(definition.name).writesBackups === true;
  const empty = PROTECTION_OPTIONS.flatMap(({ flag }) => flag ?? []).find((flag) => isEmpty(flag) && !isGated(flag));
  if (empty !== undefined && options['acceptLessProtection'] !== true)
    throw refused(`a value of --${empty} is empty`, `${ADVICE}. To do without that key, omit the empty flag`);
  return isEmpty('backup-files') ? [`a value of --backup-files is empty, so it stores no host files: ${ADVICE}`] : [];
}

// Warns about flags that a command accepts, but does not act on.

export function ignoredFlagWarningsOf({ definition, args, options }: Pick<CommandRequest, 'definition' | 'args' | 'options'>): string[] {
  const warningOf = (flags: readonly string[], when: string): string[] =>
    flags.length === 0 ? [] : [`${flags.join(', ')} ${plural(flags.length, 'has', 'have')} no effect ${when}`];

  const ignored = ignoredFlagsOf(definition.name, withoutOwnFlags(definition, options));
  const inMode = definition.ignoresFlags?.(args, options);
  const typed = new Set(Object.entries(options).map(([key, value]) => `${value === false ? 'no-' : ''}${flagOf(key)}`));
  const ignoredInMode = (inMode?.flags ?? []).filter((name) => typed.has(name)).map((name) => `--${name}`);
  return [...warningOf(ignored, `on the command ${definition.name}`), ...warningOf(ignoredInMode, inMode?.when ?? '')];
}

/**
 * @param flags without the command's own flags
 * @returns the given flags that the command does not act on, as they are typed
 */
function ignoredFlagsOf(command: CommandName, flags: Flags): string[] {
  return SCOPED_OPTIONS.flatMap((option) => {
    const [name] = givenNames([option], {}, flags).flags;
    if (name === undefined || actsOnFlag(command, name)) return [];
    return [option.format === 'boolean' && option.default === true ? `--no-${name}` : `--${name}`];
  });
}

// Checks output paths that evidently mean something else, such as `host:/srv/snapshot.db`.

/**
 * @returns warnings about files
 * @throws WardenError `usage` instead of creating such a directory
 */
function checkOutputPaths({ definition, args, options }: CommandRequest): string[] {
  const { files = [], directories = [] } = definition.outputs?.(args, options) ?? {};
  const [directory] = findMisread(directories);
  if (directory !== undefined)
    throw usageError(
      `${showMisread(directory.text)} looks like ${directory.looksLike}, not like a directory`,
      'give a directory on this host or on a mount; for a directory of this name, put ./ before it',
    );
  return findMisread(files.filter((file) => file !== '-')).map((file) => misreadWarningOf(file.text, resolve(file.text), file));
}

function findMisread(paths: readonly (string | undefined)[]): (Misreading & { readonly text: string })[] {
  return paths.flatMap((text = '') => {
    const misreading = misreadingOf(text);
    return misreading === undefined || existsSync(text) ? [] : [{ ...misreading, text }];
  });
}
