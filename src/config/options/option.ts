import type { SecretValidator } from '../formats/secret-validators.ts';

export type FormatName =
  | 'text'
  | 'secret'
  | 'choice'
  | 'boolean'
  | 'count'
  | 'percent'
  | 'history'
  | 'duration'
  | 'period'
  | 'size'
  | 'rate'
  | 'cron'
  | 'window'
  | 'timezone'
  | 'listen'
  | 'endpoints'
  | 'member'
  | 'url'
  | 'file'
  | 'folder'
  | 'names'
  | 'hosts'
  | 'labels'
  | 'recipients'
  | 'public-keys'
  | 'paths'
  | 'initial-cluster'
  | 'bucket'
  | 'container'
  | 'prefix'
  | 'key-prefix'
  | 'user';

export const LISTS: ReadonlySet<FormatName> = new Set([
  'endpoints',
  'names',
  'hosts',
  'labels',
  'recipients',
  'public-keys',
  'paths',
  'initial-cluster',
]);

/** A value from a file, an environment variable or a flag, before it is parsed. */
export type RawValue = string | number | boolean | readonly string[];

export type Origin =
  | { readonly kind: 'default' }
  /** Line and column start at 1. Line 0 means the whole file. A cluster inherits a value from `clusterDefaults`. */
  | { readonly kind: 'file'; readonly path: string; readonly line: number; readonly column?: number; readonly isInherited?: true }
  | { readonly kind: 'environment'; readonly name: string }
  /** A systemd credential. */
  | { readonly kind: 'credential'; readonly name: string }
  /** The name has no leading dashes. */
  | { readonly kind: 'flag'; readonly name: string };

/**
 * The parts of the configuration that a command uses. Files and secrets of other parts may be missing: reading backups
 * must work after the cluster's certificates are lost, and an invalid heartbeat URL must not prevent a manual backup.
 */
export type Use = 'etcd' | 'stores' | 'daemon';

export interface Option {
  /** The path within its section (the top level, a cluster or a store), such as `backup.maxAge`. */
  readonly path: string;
  readonly format: FormatName;
  /**
   * Protection follows the data: a call with flags inherits it from the default file, and an environment variable can add it
   * beside a file. `data` marks the keys of the backups, and `history` the limits of compaction.
   */
  readonly protects?: 'data' | 'history' | false;
  /** The default, as a user would write it. */
  readonly default?: RawValue;
  /** Describes a default that the code computes. */
  readonly computed?: string;
  /** Loading always computes a default, so the value is never undefined. */
  readonly filled?: true;
  /**
   * Setting the option to its default differs from leaving it out. For example, NOSPACE recovery overrides a default,
   * but not a value that the user has set. The references and `config print` show such a default as unset.
   */
  readonly meansMoreIfSet?: true;
  readonly choices?: readonly string[];
  /** Inclusive bounds, as a user would write them. */
  readonly min?: string;
  readonly max?: string;
  readonly doc: string;
  /** Replaces `doc` in --help, such as for the `--no-…` flag of a boolean that is true by default. */
  readonly help?: string;
  readonly example?: string;
  /** The flag name without dashes. The name of the environment variable is derived from it. */
  readonly flag?: string;
  /** The environment variable of an option that has no flag. */
  readonly env?: string;
  /** The placeholder for the value in --help. Default: the placeholder of the format. */
  readonly argument?: string;
  /** The etcdctl environment variable that sets this option when there is no configuration file. */
  readonly etcdctl?: string;
  readonly required?: true;
  /** A missing file is not a configuration error: the code that reads the file reports it. */
  readonly mayBeMissing?: true;
  readonly validate?: SecretValidator;
  /** The name of the secret's systemd credential. Default: the flag name. */
  readonly credential?: string;
  /** The part of the configuration that needs the secret. Default: that of its section. */
  readonly use?: Use;
}

/** Every option of a cluster must say whether it is protection. */
export type ClusterOption = Option & Required<Pick<Option, 'protects'>>;

/** Describes the default for a reference table, in Markdown. A default that users must not copy is shown as unset. */
export function describeDefault({ default: value, computed, required, meansMoreIfSet }: Option): string {
  if (computed !== undefined) return computed;
  if (required === true) return 'required';
  if (value === undefined || value === '' || Array.isArray(value)) return '';
  const code = `\`${String(value)}\``;
  return meansMoreIfSet === true ? `unset (${code})` : code;
}

export function envName(option: Option): string | undefined {
  return option.env ?? (option.flag === undefined ? undefined : envNameOfFlag(option.flag));
}

export function envNameOfFlag(flag: string): string {
  return `ETCD_WARDEN_${flag.toUpperCase().replaceAll('-', '_')}`;
}

/** A secret has no flag, because every user on the host can read the command line. */
export function flagName(option: Option): string | undefined {
  return option.format === 'secret' ? undefined : option.flag;
}

/** Adds `passwordFile` (`--password-file`) to a secret option such as `password`. */
export function withSecretFiles(options: readonly Option[]): readonly Option[] {
  return options.flatMap((option): readonly Option[] => {
    if (option.format !== 'secret') return [option];
    const [firstSentence = ''] = option.doc.split(/\.(?: |$)/);
    return [
      option,
      {
        path: `${option.path}File`,
        format: 'file',
        protects: option.protects ?? false,
        doc: `File that contains \`${option.path}\`.`,
        // The help has no line for the secret itself.
        help: `File with the ${uncapitalized(firstSentence)}`,
        ...(option.flag === undefined ? {} : { flag: `${option.flag}-file` }),
      },
    ];
  });
}

/** Acronyms and the one name that starts a description keep their capital. */
export function uncapitalized(text: string): string {
  return text.replace(/^(?!Alertmanager)[A-Z](?=[a-z])/, (letter) => letter.toLowerCase());
}
