/** The command-line flags, in the form that commander expects. */
import { STORE_ADDRESSES } from '../formats/store-address.ts';
import { envName, envNameOfFlag, flagName, type FormatName, type Option } from './option.ts';
import { OPTIONS } from './table.ts';
import { FORMATS } from '../formats/value-formats.ts';

export type FlagScope = 'call' | 'daemon' | 'cluster' | 'store';

export interface FlagOption {
  /** The name without leading dashes. */
  readonly name: string;
  /** The key in commander's `opts()`. */
  readonly key: string;
  /** `--schedule <cron>` or `--no-discover`. */
  readonly flags: string;
  readonly description: string;
  /** The flag may be repeated to make a list. */
  readonly repeatable: boolean;
  readonly env: string | undefined;
}

/** Flags that select the configuration, the cluster and the store. */
const CALL_FLAGS: readonly { name: string; argument?: string; description: string; repeatable?: true }[] = [
  { name: 'config', argument: 'path', description: 'configuration file (default: /etc/etcd-warden/config.yaml if it exists)' },
  {
    name: 'cluster',
    argument: 'name',
    description: 'name of a cluster in the configuration file; without a file, the name to give the cluster (default: default)',
  },
  {
    name: 'to',
    argument: 'store',
    description: `store: a configured name, ${STORE_ADDRESSES}`,
    repeatable: true,
  },
  { name: 'from', argument: 'store', description: 'another name for --to; in `copy`, the store to read from', repeatable: true },
  { name: 'include-deleted', description: 'also read deleted and overwritten backups that a store keeps as old versions' },
];

export function flagOptions(scope: FlagScope): readonly FlagOption[] {
  if (scope === 'call') {
    return CALL_FLAGS.map(({ name, argument, description, repeatable }) => ({
      name,
      key: camelCase(name),
      flags: argument === undefined ? `--${name}` : `--${name} <${argument}>`,
      description,
      repeatable: repeatable === true,
      env: argument === undefined ? undefined : envNameOfFlag(name),
    }));
  }
  const options = scope === 'store' ? [...OPTIONS.s3, ...OPTIONS.azure] : OPTIONS[scope];
  return options.flatMap((option) => {
    const name = flagName(option);
    return name === undefined
      ? []
      : [
          {
            name,
            key: camelCase(name),
            flags: spelling(name, option),
            description: description(option),
            repeatable: isList(option),
            env: envName(option),
          },
        ];
  });
}

/** Converts a flag name to its key in commander's `opts()`. */
export function camelCase(flag: string): string {
  return flag.replaceAll(/-([a-z0-9])/g, (_, letter: string) => letter.toUpperCase());
}

/** Placeholders for the value in --help. A format that is not listed is its own placeholder. */
const PLACEHOLDERS: Partial<Record<FormatName, string>> = {
  boolean: 'true|false',
  endpoints: 'urls',
  file: 'path',
  folder: 'path',
  hosts: 'names',
  'key-prefix': 'prefix',
  listen: 'host:port',
  member: 'choice',
  period: 'duration',
  'public-keys': 'keys',
  recipients: 'keys',
  timezone: 'zone',
  user: 'name',
  window: 'cron',
};

export function placeholder({ argument, format }: Option): string {
  return argument ?? PLACEHOLDERS[format] ?? format;
}

function spelling(name: string, option: Option): string {
  if (option.format !== 'boolean' || option.default === undefined) return `--${name} <${placeholder(option)}>`;
  return option.default === true ? `--no-${name}` : `--${name}`;
}

function description(option: Option): string {
  const doc = (option.help ?? option.doc).replaceAll('`', '');
  const fallback =
    option.computed?.replaceAll('`', '') ??
    (option.default === undefined || option.format === 'boolean' || isList(option) ? undefined : String(option.default));
  const end = fallback === undefined || fallback === '' ? '' : ` (default: ${fallback})`;
  return `${doc.replace(/\.$/, '')}${end}`;
}

function isList(option: Option): boolean {
  return Array.isArray(FORMATS[option.format].coerce?.('a,b'));
}
