/** The configuration of a section. Its type is derived from the option table, so that each option is defined only once. */
import type { SecretValidator } from './formats/secret-validators.ts';
import type { FormatName, Option, RawValue } from './options/option.ts';
import type { HistoryLimit } from '../util/units.ts';

/** A secret is re-read for each use, so that changed files take effect. Never print it. */
export interface Secret {
  /** For messages: `file /etc/x`, `environment ETCDCTL_PASSWORD`, `credential etcd-password`. */
  readonly origin: string;
  /** The path, if the user named a file. Not set for a systemd credential. */
  readonly file?: string | undefined;
  /** The file or the credential, if a printed command may name it. */
  readonly printablePath?: string | undefined;
  readonly variable?: string | undefined;
  /** A warning, if this process can read the credential, but the running service has not received it. */
  readonly undelivered?: string | undefined;
  /** Set if another process can read the secret from the same file. */
  readonly source?: SecretSource | undefined;
  /** @throws WardenError `config-invalid` if the secret is missing or unusable */
  read(): string;
}

/** The file of a secret, and how to interpret its content. */
export interface SecretSource {
  readonly path: string;
  readonly validate?: SecretValidator | undefined;
  readonly trimSpaces?: boolean | undefined;
}

export interface Schedule {
  /** Undefined if the schedule is off. */
  readonly cron: string | undefined;
  readonly timeZone: string;
  readonly jitterMs: number;
}

/** A period that starts on a schedule. */
export interface TimeWindow {
  readonly cron: string;
  readonly timeZone: string;
  readonly lengthMs: number;
}

/** The value type of each format. All other formats are strings. */
interface Types {
  boolean: boolean;
  count: number;
  /** A fraction from 0 to 1. */
  percent: number;
  history: HistoryLimit;
  /** In milliseconds. */
  duration: number;
  period: number;
  /** In bytes. */
  size: number;
  /** In bytes per second. */
  rate: number;
  secret: Secret;
  cron: Schedule;
  window: TimeWindow | undefined;
  /** Undefined if the listener is off. */
  listen: string | undefined;
  endpoints: readonly string[];
  names: readonly string[];
  hosts: readonly string[];
  labels: readonly string[];
  recipients: readonly string[];
  'public-keys': readonly string[];
  paths: readonly string[];
}

/** `{ backup: { retries: number, timeoutMs: number } }` for the options `backup.retries` and `backup.timeout`. */
export type Values<Table extends readonly Option[]> = Tree<{
  [O in Table[number] as O['format'] extends 'duration' | 'period' ? `${O['path']}Ms` : O['path']]: O extends
    | { readonly default: RawValue }
    | { readonly required: true }
    | { readonly filled: true }
    ? Value<O>
    : Value<O> | undefined;
}>;

type Value<O extends Option> = O extends { readonly choices: readonly (infer Choice)[] }
  ? Choice
  : O['format'] extends keyof Types
    ? Types[O['format']]
    : string;

type Tree<Flat> = {
  readonly [Path in keyof Flat as Path extends `${infer Group}.${string}` ? Group : Path]: Path extends `${infer Group}.${string}`
    ? Tree<{ [Inner in keyof Flat as Inner extends `${Group}.${infer Rest}` ? Rest : never]: Flat[Inner] }>
    : Flat[Path];
};

export function fieldOf({ path, format }: { readonly path: string; readonly format: FormatName }): string {
  return format === 'duration' || format === 'period' ? `${path}Ms` : path;
}
