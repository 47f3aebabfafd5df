/** Reads the default file for a call with `--to`, `--from` or `--endpoints`. A mistake in it costs only what it hides. */
import { isDenied } from '../../util/permission.ts';
import { closest } from '../../util/suggestions.ts';
import { OPTIONS } from '../options/table.ts';
import { storeAddressOf } from '../store-locations.ts';
import type { ClusterConfig, Config, Secret } from '../types.ts';
import { PROTECTION_OPTIONS } from './added-protection.ts';
import { DEFAULT_FILE } from './default-file.ts';
import { type FileAccess, readFailure } from './file-access.ts';
import type { Environment, Flags } from './given-values.ts';
import { loadDespiteErrors } from './load.ts';
import type { ConfigProblem } from './problems.ts';
import type { Entry, Given, GivenValue } from './schema.ts';

/** A mistake in one of these sections may hide protection. With their keys, which may be misplaced. */
const SECTIONS = {
  encryption: ['encryption', 'recipients', 'identityFile'],
  signing: ['signing', 'trusted'],
  maintenance: ['maintenance', 'compaction', 'emergencyKeep'],
} as const;
type ProtectionSection = keyof typeof SECTIONS;

/** Parts of the names and values of a section with keys. A text with none of them has no such key. */
const SIGNS_OF_KEY = { encryption: /crypt|recip|ident|\bage1|age-secret/i, signing: /sign|trust|ed25519/i } as const;

export interface HostCluster {
  readonly settings: ClusterConfig;
  readonly storeAddresses: readonly string[];
  /** The protection that can be read. */
  readonly protection: Given;
  readonly unread: readonly ProtectionSection[];
}

export interface HostFile {
  /** Undefined if no cluster can be read. */
  readonly config?: Config;
  readonly clusters: readonly HostCluster[];
  readonly storeNames: readonly string[];
  /** If no cluster can be read, any etcd may have this protection. */
  readonly unread: readonly ProtectionSection[];
}

const UNREADABLE: HostFile = { clusters: [], storeNames: [], unread: ['encryption', 'signing'] };

/** A file that this user may not read counts as absent, with a warning unless `--quiet` is given. */
export function readHostFile(files: FileAccess, env: Environment, flags: Flags, warnings: string[]): HostFile | undefined {
  if (files.stat(DEFAULT_FILE) === undefined) return undefined;
  let text: string;
  try {
    text = files.read(DEFAULT_FILE);
  } catch (error) {
    if (!isDenied(error)) return UNREADABLE;
    if (flags['quiet'] !== true) warnings.push(`${DEFAULT_FILE} is not used: ${readFailure(error)}`);
    return undefined;
  }
  if (text.includes('\0')) return UNREADABLE;
  const { config, entries, problems } = loadDespiteErrors({ env, files, uses: [] });
  if (config === undefined) return unreadFileOf(text);
  if (Object.keys(config.clusters).length === 0 && problems.some(({ origin }) => origin.kind === 'file')) return unreadFileOf(text);
  const clusters = Object.values(config.clusters).map((settings) => ({
    settings,
    storeAddresses: settings.backup.stores.flatMap((name) => config.stores[name] ?? []).map(storeAddressOf),
    protection: protectionOf(settings, entries),
    unread: unreadSectionsOf(settings.name, problems).filter((section) => section === 'maintenance' || mayHaveKey(text, section)),
  }));
  const invalidStores = problems.flatMap(({ path }) => /^stores\.([^.]+)/.exec(path)?.[1] ?? []);
  return { config, clusters, storeNames: [...Object.keys(config.stores), ...invalidStores], unread: [] };
}

/** Keys are never taken from such a text, because it does not show whose they are. Any word that is no option may name a store. */
function unreadFileOf(text: string): HostFile {
  const code = text.replaceAll(/(^|\s)#.*/g, '');
  const optionKeys = Object.values(OPTIONS).flatMap((options) => options.flatMap(({ path }) => path.split('.')));
  const withKeys = (['encryption', 'signing'] as const).filter((section) => mayHaveKey(text, section));
  const mayLimitHistory = /compaction|emergencyKeep|maintenance[^]*\b(?:keep|enabled)\b/.test(code);
  return {
    clusters: [],
    storeNames: keysIn(code).filter((key) => !optionKeys.includes(key)),
    unread: mayLimitHistory ? [...withKeys, 'maintenance'] : withKeys,
  };
}

function keysIn(code: string): string[] {
  return Array.from(code.matchAll(/([\w-]+)["']?:(?![\d/])/g), ([, key]) => key!);
}

/** A misspelled name is a sign too. Comments are none, but a `#` in quotes starts no comment. */
function mayHaveKey(text: string, section: keyof typeof SIGNS_OF_KEY): boolean {
  const code = text.replaceAll(/^((?:[^#"'\n]|"[^"\n]*"|'[^'\n]*')*)(?<!\S)#.*/gm, '$1');
  return SIGNS_OF_KEY[section].test(code) || keysIn(code).some((key) => closest(key, SECTIONS[section]) !== undefined);
}

function protectionOf({ name, encryption, signing }: ClusterConfig, entries: readonly Entry[]): Given {
  const prefix = `clusters.${name}.`;
  const secrets: Readonly<Record<string, Secret | undefined>> = { 'encryption.identity': encryption.identity, 'signing.key': signing.key };
  const protection = new Map<string, GivenValue>();
  for (const { option, path, value, given, origin } of entries) {
    const isOfHost = origin.kind === 'file' || origin.kind === 'credential';
    if (!path.startsWith(prefix) || !PROTECTION_OPTIONS.includes(option) || !isOfHost || value === undefined) continue;
    const raw = option.path === 'signing.trusted' ? signing.trusted : (given ?? (value as string));
    protection.set(option.path, { value: raw, origin, secret: secrets[option.path.replace(/File$/, '')] });
  }
  return protection;
}

function unreadSectionsOf(cluster: string, problems: readonly ConfigProblem[]): ProtectionSection[] {
  const keys = problems.flatMap(({ path, origin }) => {
    const [first, name] = path.split('.');
    const isOfOthers = first === 'stores' || first === 'watched' || (first === 'clusters' && name !== cluster && !isSectionKey(name));
    return origin.kind === 'file' && !isOfOthers ? path.split('.') : [];
  });
  const sections = Object.keys(SECTIONS) as ProtectionSection[];
  // Misspelled defaults may have any protection.
  const hidesDefaults = problems.some(({ path }) => closest(path, ['clusterDefaults']) !== undefined);
  return sections.filter((section) => hidesDefaults || keys.some((key) => closest(key, SECTIONS[section]) !== undefined));
}

/** A section that is indented too little reads as a cluster. */
function isSectionKey(name = ''): boolean {
  return Object.hasOwn(SECTIONS, name);
}
