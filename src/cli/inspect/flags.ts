import type { Invocation } from '../command.ts';
import { FROM_STORE, AT, SHOW_SECRETS, NAMESPACES } from '../flags.ts';

export const GET_FLAGS = [
  AT,
  ['--revision <revision>', 'show the value as of this revision (default: the newest in the backup)'],
  ['--raw', 'write only the bytes of the value'],
  ['--full', 'show binary values in full, not only their beginning'],
  ...NAMESPACES,
  [
    '--yaml',
    'print Kubernetes objects as manifests for `kubectl apply --server-side -f -`; without --server-side, kubectl rejects objects above 256 KiB',
  ],
  ['--as-stored', 'print Kubernetes objects with all fields, including those that a new object cannot have'],
  SHOW_SECRETS,
  ['--base64-key', 'the key is base64-encoded'],
  FROM_STORE,
  ['--put', 'restore the key to the running cluster'],
  ['--put-prefix', 'restore all keys that start with <key>'],
  ['--dry-run', 'with --put: only show what would change'],
  ['--yes', 'with --put: do not ask for confirmation'],
  ['--with-lease', 'with --put: attach the keys to their old lease, if it still exists'],
  ['--kubernetes', 'with --put: allow keys of a Kubernetes API server'],
  ['--accept-cluster', 'with --put: allow a different cluster than the one in the backup'],
  ['--accept-unsigned', 'with --put: use the backup with this ID even though no trusted key has signed it'],
] as const;
export type GetInvocation = Invocation<typeof GET_FLAGS>;

export const KEYS_FLAGS = [
  ['--summary', 'show sizes for each prefix instead of the keys'],
  ['--depth <levels>', 'with --summary: number of prefix levels (default: 3)'],
  ['--separator <text>', 'with --summary: separator between prefix levels (default: /)'],
  ['--limit <count>', 'print at most this many lines'],
  AT,
  ['--revision <revision>', 'show the keys as of this revision (default: the newest in the backup)'],
  ...NAMESPACES,
  ['--base64-key', 'the prefix is base64-encoded'],
  FROM_STORE,
] as const;
export type KeysInvocation = Invocation<typeof KEYS_FLAGS>;

export const HISTORY_FLAGS = [
  ['--all', 'search all backups of the same cluster'],
  ['--values', 'show the beginning of each value'],
  ...NAMESPACES,
  SHOW_SECRETS,
  ['--base64-key', 'the key is base64-encoded'],
  FROM_STORE,
] as const;
export type HistoryInvocation = Invocation<typeof HISTORY_FLAGS>;

export const CHANGES_FLAGS = [
  ['--since <time>', 'show only changes after this time, such as 2026-11-22T10:00 (UTC) or 2h'],
  ['--values', 'show the beginning of each value'],
  ['--summary', 'show counts of writes, bytes and no-op writes instead of the changes'],
  ['--depth <levels>', 'with --summary: number of prefix levels (default: 3)'],
  ['--separator <text>', 'with --summary: separator between prefix levels (default: /)'],
  ['--limit <count>', 'with --summary: print at most this many lines'],
  SHOW_SECRETS,
  ...NAMESPACES,
  ['--base64-key', 'the prefix is base64-encoded'],
  FROM_STORE,
] as const;
export type ChangesInvocation = Invocation<typeof CHANGES_FLAGS>;

export const DIFF_FLAGS = [
  [
    AT[0],
    'with `latest`: use the data at this point in time (needs the change log); repeat the flag for the second `latest`',
    'repeatable',
  ],
  ['--values', 'show how the values differ'],
  ['--exit-code', 'exit with code 1 if there are differences'],
  ['--full', 'show binary values in full, not only their beginning'],
  ...NAMESPACES,
  SHOW_SECRETS,
  ['--base64-key', 'the prefix is base64-encoded'],
  FROM_STORE,
] as const;
export type DiffInvocation = Invocation<typeof DIFF_FLAGS>;

/** These commands share the flags of `get`, except that `diff` takes a list for --at. */
export type KeyInvocation = Invocation<Exclude<(typeof GET_FLAGS)[number], typeof AT>[]>;
