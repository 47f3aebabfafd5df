/**
 * Parses etcd settings from flags, environment variables or a configuration file. With a configuration file, etcd
 * ignores the other two.
 */
import { boundedTokensOf } from '../util/yaml-limits.ts';

export interface Setting {
  readonly name: string;
  readonly value: string;
  /** `variable` is an environment variable, and `file` is the `--config-file`. */
  readonly source: 'flag' | 'variable' | 'file';
}

/** An etcd flag without its dashes, and its new value. */
export interface NewSetting {
  readonly flag: string;
  readonly value: string;
}

export interface UsedSettings {
  readonly settings: readonly Setting[];
  /** False if this user may not read the environment or the configuration file. */
  readonly complete: boolean;
  /** Set if the record of `init` supplies those of `RECORDED_SETTINGS` that this user may not read. */
  readonly isRecorded?: true;
}

/** A file from which a unit takes etcd settings. */
export interface SettingsFile {
  readonly kind: 'unit' | 'drop-in' | 'environment' | 'config';
  /** The path relative to the root. */
  readonly path: string;
  /** The content without comments. */
  readonly text: string;
}

export function variableOf(flag: string): string {
  return `ETCD_${flag.toUpperCase().replaceAll('-', '_')}`;
}

/** Returns the settings both as flags and as environment variables. etcd rejects a setting that is given in both forms. */
export function writtenSettings(settings: readonly (readonly [flag: string, value: string])[]): {
  readonly flags: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
} {
  return {
    flags: settings.map(([flag, value]) => `--${flag}=${value}`),
    environment: Object.fromEntries(settings.map(([flag, value]) => [variableOf(flag), value])),
  };
}

/**
 * Returns the value that etcd uses. If a flag is repeated, the last one wins.
 * @returns undefined for etcd's default
 */
export function settingOf({ settings }: Pick<UsedSettings, 'settings'>, name: string): string | undefined {
  return configFileOf(settings) === undefined ? latest(settings, name) : valueFrom('file', settings, name);
}

export function isSet(used: Pick<UsedSettings, 'settings'>, name: string): boolean {
  return isTrue(settingOf(used, name));
}

/** Accepts what Go's flags and YAML 1.1 take for true. */
export function isTrue(value: string | undefined): boolean {
  return /^(?:1|t|true|y|yes|on)$/i.test(value ?? '');
}

/** etcd ignores --auto-tls and --peer-auto-tls if it is given a certificate. */
export function usesAutoTls(used: Pick<UsedSettings, 'settings'>, side: 'client' | 'peer'): boolean {
  const prefix = side === 'peer' ? 'peer-' : '';
  return isSet(used, `${prefix}auto-tls`) && !settingOf(used, `${prefix}cert-file`);
}

export function configFileOf(settings: readonly Setting[]): string | undefined {
  return latest(settings, 'config-file') || undefined;
}

/** Flags take precedence over environment variables. */
function latest(settings: readonly Setting[], name: string): string | undefined {
  return valueFrom('flag', settings, name) ?? valueFrom('variable', settings, name);
}

function valueFrom(source: Setting['source'], settings: readonly Setting[], name: string): string | undefined {
  return settings.findLast((one) => one.name === name && one.source === source)?.value;
}

/**
 * @param args the arguments of etcd
 * @param environment lines of the form `NAME=value`
 */
export function givenSettings(args: readonly string[], environment: Iterable<string>): Setting[] {
  return [...settingsInArgs(args), ...settingsInVariables(environment)];
}

/** Accepts `--flag value`, `--flag=value` and `--flag`, with one or two dashes, as Go's flag package does. */
function settingsInArgs(args: readonly string[]): Setting[] {
  return args.flatMap((arg, index): Setting[] => {
    const [, name, value] = /^--?([a-z][^=]*)(?:=(.*))?$/s.exec(arg) ?? [];
    if (name === undefined) return [];
    const next = args[index + 1] ?? '-';
    return [{ name, value: value ?? (next.startsWith('-') ? 'true' : next), source: 'flag' }];
  });
}

function settingsInVariables(environment: Iterable<string>): Setting[] {
  return Array.from(environment).flatMap((line): Setting[] => {
    const [, name, value = ''] = /^ETCD_([A-Z0-9_]+)=(.*)$/s.exec(line) ?? [];
    return name === undefined ? [] : [{ name: name.toLowerCase().replaceAll('_', '-'), value, source: 'variable' }];
  });
}

/**
 * Adds the settings from the configuration file, if there is one.
 * @param read returns undefined for a file that this user may not read
 */
export async function withConfigFile(
  given: readonly Setting[],
  read: (path: string) => Promise<string | undefined>,
): Promise<UsedSettings> {
  const file = configFileOf(given);
  if (file === undefined) return { settings: given, complete: true };
  const content = await read(file);
  const found = content === undefined ? undefined : await settingsInFile(content);
  // etcd still rejects unknown flags.
  return {
    settings: [...(found ?? []), ...given.filter(({ name, source }) => source === 'flag' || name === 'config-file')],
    complete: found !== undefined,
  };
}

/** The nested settings of the configuration file are read under their key, with the prefix of their section. */
export const SECTION_PREFIXES: ReadonlyMap<string, string> = new Map([
  ['client-transport-security', ''],
  ['peer-transport-security', 'peer-'],
  ['socket-options', 'socket-'],
]);

/**
 * The file is YAML or JSON.
 * @returns undefined if it is neither
 */
async function settingsInFile(content: string): Promise<Setting[] | undefined> {
  const found = await parseYaml(content);
  if (found === undefined) return undefined;
  // etcd converts the file to JSON, and Go matches JSON keys in any case.
  return Object.entries(found).flatMap(([key, value]: [string, unknown]): Setting[] => {
    const name = key.toLowerCase();
    const prefix = SECTION_PREFIXES.get(name);
    const entries = typeof prefix === 'string' && typeof value === 'object' && value !== null ? Object.entries(value) : [];
    const nested = entries.map(([flag, text]) => [`${prefix}${flag.toLowerCase()}`, text] as const);
    return [[name, value] as const, ...nested].map(([flag, text]) => ({ name: flag, value: plain(text), source: 'file' }));
  });
}

/**
 * Parses a file as etcd and the kubelet do: only the first document counts, and a repeated key overrides the earlier one.
 * @returns undefined unless it is a mapping
 */
export async function parseYaml(content: string): Promise<object | undefined> {
  const yaml = await import('yaml');
  try {
    const composer = new yaml.Composer({ uniqueKeys: false, merge: true, logLevel: 'silent' });
    const [document] = composer.compose(boundedTokensOf(content, yaml));
    const found: unknown = document?.errors.length === 0 ? document.toJS() : undefined;
    return typeof found === 'object' && found !== null && !Array.isArray(found) ? found : undefined;
  } catch {
    return undefined;
  }
}

function plain(value: unknown): string {
  if (Array.isArray(value)) return value.map(plain).join(',');
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean' ? String(value) : '';
}
