/** Decides whether `--to offsite` means a store of the default file, or a directory. */
import { resolve } from 'node:path';
import { withoutLineBreaks } from '../../util/line-breaks.ts';
import { listText } from '../../util/plural.ts';
import { closest } from '../../util/suggestions.ts';
import { OPTIONS } from '../options/table.ts';
import { namedFile } from './choose-file.ts';
import { DEFAULT_FILE } from './default-file.ts';
import { type FileAccess, readFailure, realFiles } from './file-access.ts';
import { givenNames } from './given-values.ts';
import { loadConfig, type LoadedConfig, type LoadInput, ONE_RUN_FLAGS } from './load.ts';
import { ConfigError } from './problems.ts';
import { readYaml } from './yaml-file.ts';

interface NamedStores {
  /** The configuration of the default file, if the words name its stores. */
  readonly loaded?: LoadedConfig;
  /** Why words that may be meant as names are directories. */
  readonly warnings: readonly string[];
}

interface Word {
  readonly flag: string;
  readonly text: string;
  readonly directory: string;
  readonly exists: boolean;
}

export function loadNamedStores(input: LoadInput): NamedStores {
  const { flags = {}, env = process.env, files = realFiles } = input;
  if (namedFile(flags, env) !== undefined) return { warnings: [] };
  const words = findBareWords(input);
  if (words.length === 0 || files.stat(DEFAULT_FILE) === undefined) return { warnings: [] };

  const { names, failure } = readStoreNames(files);
  const named = words.filter(({ text }) => names.includes(text));
  if (named.length === 0) return { warnings: words.flatMap((word) => possibleNameWarningOf(word, names, failure) ?? []) };

  const asDirectories = (reason: string): NamedStores => ({
    warnings: named.map(
      (word) =>
        `${meaningOf(word)}, not the store ${word.text} of ${DEFAULT_FILE}, because ${reason}. For the store, use --config ${DEFAULT_FILE}; for the directory, write ./${word.text}`,
    ),
  });
  const existing = named.find(({ exists }) => exists);
  if (existing !== undefined) return asDirectories(`./${existing.text} exists`);
  const settings = clusterSettingsOf(input);
  if (settings.length > 0) return asDirectories(`the cluster is configured by ${listText(settings)}`);
  try {
    return { loaded: loadConfig({ ...input, flags: { ...flags, config: DEFAULT_FILE } }), warnings: [] };
  } catch (error) {
    if (error instanceof ConfigError) return asDirectories('that file does not load for this command');
    throw error;
  }
}

function findBareWords({ flags = {}, cwd = process.cwd(), files = realFiles }: LoadInput): Word[] {
  return ['from', 'to'].flatMap((flag) => {
    const values = [flags[flag]].flat().filter((value) => typeof value === 'string');
    const words = values.map(withoutLineBreaks).filter((text) => /^\w[\w-]*$/.test(text));
    return words.map((text) => {
      const directory = resolve(cwd, text);
      return { flag, text, directory, exists: files.stat(directory)?.kind === 'directory' };
    });
  });
}

/** An invalid file may still show its store names. */
function readStoreNames(files: FileAccess): { readonly names: readonly string[]; readonly failure?: string } {
  try {
    const { readable, stores } = readYaml(files.read(DEFAULT_FILE), DEFAULT_FILE, []);
    return readable ? { names: [...stores.keys()] } : { names: [], failure: 'it is invalid' };
  } catch (error) {
    return { names: [], failure: readFailure(error) };
  }
}

function possibleNameWarningOf(word: Word, names: readonly string[], failure: string | undefined): string | undefined {
  if (word.exists) return undefined;
  if (failure !== undefined) return `${meaningOf(word)}. ${DEFAULT_FILE} may have a store of this name, but ${failure}`;
  const similar = closest(word.text, names);
  return similar === undefined ? undefined : `${meaningOf(word)}; did you mean the store ${similar} of ${DEFAULT_FILE}?`;
}

function meaningOf({ flag, text, directory }: Word): string {
  return `--${flag} ${text} means the directory ${directory}`;
}

/** Returns the flags and environment variables that the file would refuse or ignore. */
function clusterSettingsOf({ flags = {}, env = process.env }: LoadInput): string[] {
  const refusedOptions = OPTIONS.cluster.filter((option) => !ONE_RUN_FLAGS.includes(option));
  return [
    ...givenNames(refusedOptions, {}, flags).flags.map((name) => `--${name}`),
    ...givenNames(OPTIONS.cluster, env, {}).variables,
    ...OPTIONS.cluster.flatMap(({ etcdctl }) => etcdctl ?? []).filter((name) => (env[name] ?? '') !== ''),
  ];
}
