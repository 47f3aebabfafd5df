/**
 * Completes a suggested command as a command and as the daemon would, and gives it to the real parser and loader. It
 * must reach the same cluster and stores in each installation, unless it names others. This tests the message, so the
 * flags of the printed command are replaced. `protection.ts` checks those as they were printed.
 */
import { isDeepStrictEqual } from 'node:util';
import { CommanderError } from 'commander';
import { ignoredFlagWarningsOf, loadInputOf } from '../../../src/cli/lifecycle/configure.ts';
import type { CommandRequest } from '../../../src/cli/lifecycle/request.ts';
import {
  type Call,
  isCommandName,
  isSelfContained,
  leadsToBackup,
  traitsOf,
  usesEtcd,
  usesStores,
} from '../../../src/config/command-traits.ts';
import { loadConfig, type LoadedConfig } from '../../../src/config/load/load.ts';
import { actsOnFlag, type FlagOption, flagOptions } from '../../../src/config/options/flags.ts';
import { storeAddressOf } from '../../../src/config/store-locations.ts';
import { secretsOf } from '../../../src/config/store-secrets.ts';
import type { StoreConfig } from '../../../src/config/types.ts';
import { asError } from '../../../src/errors.ts';
import { completeCommand, type FlagsFor, splitCommand } from '../../../src/suggest/complete.ts';
import { configFlagsOf } from '../../../src/suggest/config-flags.ts';
import { suggestionsOf } from '../../../src/suggest/current-flags.ts';
import { command } from '../../../src/util/quote.ts';
import { CLUSTER, type Installation, INSTALLATIONS } from './installations.ts';
import { parse } from './parse.ts';

/** A printed command does not show whether its message or the completion has added these flags, so both are tried. */
const SELECTORS: Readonly<Record<string, string>> = {
  '--cluster': CLUSTER,
  '--endpoints': 'https://10.0.0.9:2379',
  '--from': '/mnt/source',
  '--to': '/mnt/destination',
};
const CONFIG_FLAGS = (['call', 'daemon', 'cluster', 'store'] as const).flatMap((scope) => flagOptions(scope));

interface Setup {
  readonly intended: LoadedConfig;
  readonly completions: readonly FlagsFor[];
}

const setups = new Map<Installation, Promise<Setup>>();

/** @param printed the arguments of a command, with or without the flags that it has inherited */
export async function findSuggestionFaults(printed: readonly string[]): Promise<string[]> {
  if (!isCommandName(printed[0] ?? '')) return [];
  let request: CommandRequest;
  try {
    request = await parse(printed);
  } catch (error) {
    // Sentences mention commands without their arguments, and may go on after them.
    const isUnknownFlag = error instanceof CommanderError && error.code === 'commander.unknownOption';
    const isSentence = printed.some((word) => /[,.:]$/.test(word));
    return isUnknownFlag && !isSentence ? [`\`${command('etcd-warden', ...printed)}\`: ${error.message}`] : [];
  }
  const bare = withoutConfigFlags(printed, request);
  if (request.skipsConfig || isSelfContained(request.definition.name, callOf(request, bare))) return [];

  const selectors = Object.entries(SELECTORS).filter(([flag]) => printed.includes(flag) && !bare.includes(flag));
  const forms = [bare, ...selectors.map((selector) => [...bare, ...selector])];
  const faults = await Promise.all(INSTALLATIONS.flatMap((installation) => forms.map((form) => follow(form, installation))));
  return faults.flat();
}

function withoutConfigFlags(words: readonly string[], { definition }: CommandRequest): string[] {
  const own = (definition.options ?? []).flatMap((flag) => (typeof flag === 'string' ? [] : flag[0].split(' ')));
  const configFlagOf = (word = ''): FlagOption | undefined =>
    own.includes(word) ? undefined : CONFIG_FLAGS.find(({ flags }) => flags.split(' ')[0] === word.split('=')[0]);
  const takesValue = (word = ''): boolean => !word.includes('=') && configFlagOf(word)?.flags.includes('<') === true;
  return words.filter((word, index) => configFlagOf(word) === undefined && !takesValue(words[index - 1]));
}

async function follow(args: readonly string[], installation: Installation): Promise<string[]> {
  if (!setups.has(installation)) setups.set(installation, setUp(installation));
  const { intended, completions } = await setups.get(installation)!;
  const lines = new Set(completions.map((flagsFor) => completeCommand(command('etcd-warden', ...args), flagsFor)));
  const faults = [...lines].map(async (line) => {
    const problems = await findProblems(args, line, intended, installation).catch((error: unknown) => [asError(error).message]);
    return problems.map((problem) => `with ${installation.name}, \`${line}\` is suggested: ${problem}`);
  });
  return (await Promise.all(faults)).flat();
}

async function setUp(installation: Installation): Promise<Setup> {
  const status = await parse(['status', ...installation.flags]);
  const intended = load(status, installation);
  const { config } = intended;
  const inCommand = suggestionsOf({ options: status.options, config, cluster: CLUSTER, directory: '/' }).flagsFor;
  const inDaemon = configFlagsOf(config, config.clusters[CLUSTER]!);
  return { intended, completions: [inCommand, inDaemon] };
}

async function findProblems(args: readonly string[], line: string, intended: LoadedConfig, installation: Installation): Promise<string[]> {
  const request = await parse(splitCommand(line).words.slice(1));
  const ownWarnings = ignoredFlagWarningsOf(await parse(args));
  const inheritedWarnings = ownWarnings.length > 0 ? [] : ignoredFlagWarningsOf(request);
  const call = callOf(request, args);
  const wanted = reachOf(intended, request, call);
  const reached = reachOf(load(request, installation), request, call);
  const lost = Object.keys(wanted).filter((part) => !isDeepStrictEqual(reached[part], wanted[part]));
  return [...inheritedWarnings, ...lost.map((part) => `${part} is ${JSON.stringify(reached[part])}, not ${JSON.stringify(wanted[part])}`)];
}

/** Returns the settings that the call uses, without those that it names itself. */
function reachOf({ config, selected }: LoadedConfig, { definition: { name } }: CommandRequest, call: Call): Record<string, unknown> {
  const needsEtcd = usesEtcd(name, call);
  const needsStores = usesStores(name, call);
  if (!needsEtcd && !needsStores) return {};
  const needsProtection = leadsToBackup(name, call);
  const signs = needsProtection || traitsOf(name).signsRecords === true;
  const servesAllClusters = name === 'run' && !call.flags.has('--once') && config.file !== undefined;
  const clusterName = selected.cluster ?? (servesAllClusters ? CLUSTER : Object.keys(config.clusters).join());
  const cluster = config.clusters[clusterName]!;
  const namesStores = call.flags.has('--from') || call.flags.has('--to');
  const stores = cluster.backup.stores.map((store) => config.stores[store]!);
  return {
    cluster: clusterName,
    ...(needsEtcd && !call.flags.has('--endpoints') && { endpoints: cluster.endpoints }),
    ...(needsEtcd && { tls: cluster.tls, user: cluster.user, password: cluster.password?.read(), keyPrefix: cluster.keyPrefix }),
    ...(needsStores && { trusted: cluster.signing.trusted }),
    ...(needsStores && actsOnFlag(name, 'identity-file') && { identity: cluster.encryption.identity?.origin }),
    ...(needsStores && signs && { signingKey: cluster.signing.key?.origin }),
    ...(needsStores && needsProtection && { recipients: cluster.encryption.recipients }),
    ...(needsStores && needsProtection && actsOnFlag(name, 'backup-files') && { files: cluster.backup.files }),
    ...(needsStores && !namesStores && { stores: stores.map(accessOf) }),
  };
}

function accessOf(store: StoreConfig): unknown[] {
  const service = store.type === 's3' ? [store.endpoint, store.region] : [];
  return [storeAddressOf(store), ...service, ...secretsOf(store).map(({ secret }) => secret.read())];
}

function callOf({ args }: CommandRequest, words: readonly string[]): Call {
  return { args, flags: new Set(words.filter((word) => word.startsWith('--'))) };
}

function load(request: CommandRequest, { files }: Pick<Installation, 'files'>): LoadedConfig {
  return loadConfig({ ...loadInputOf(request), files, cwd: '/', uid: 0 });
}
