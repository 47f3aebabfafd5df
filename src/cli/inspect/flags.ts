import type { Invocation } from '../command.ts';
import { AT, FROM_STORE, YES } from '../flags.ts';

const SELECTION = [
  'Which keys:',
  ['-n, --namespace <name>', 'select Kubernetes objects in this namespace (default: default)'],
  ['-A, --all-namespaces', 'select Kubernetes objects in all namespaces'],
  ['--etcd-prefix <prefix>', 'if several API servers share this etcd: select the objects of the one with this prefix'],
  ['--base64-key', 'the key or prefix is base64-encoded'],
  FROM_STORE,
] as const;
const POINT_IN_TIME = [AT, ['--revision <revision>', 'use the data as of this revision (default: the newest in the backup)']] as const;
const SHOW_SECRETS = ['--show-secrets', 'do not mask secrets'] as const;
const FULL = ['--full', 'show binary values in full, not only their beginning'] as const;
const VALUES = ['--values', 'show the beginning of each value'] as const;
const LEVELS = [
  ['--depth <levels>', 'with --summary: number of prefix levels (default: 3)'],
  ['--separator <text>', 'with --summary: separator between prefix levels (default: /)'],
] as const;

export const GET_FLAGS = [
  ...SELECTION,
  ...POINT_IN_TIME,
  'Output:',
  ['--raw', 'write only the bytes of the value'],
  FULL,
  ['--yaml', 'print Kubernetes objects for `kubectl apply --server-side -f -`; objects above 256 KiB need --server-side'],
  ['--as-stored', 'print Kubernetes objects with all fields, including those that a new object cannot have'],
  [SHOW_SECRETS[0], 'do not mask secrets, and decrypt what the Kubernetes API server has encrypted'],
  [
    '--encryption-config <path>',
    "with --show-secrets: decrypt with this EncryptionConfiguration (default: that of this host's API server)",
  ],
  'Restoring keys:',
  ['--put', 'restore the key to the running cluster'],
  ['--put-prefix', 'restore all keys that start with <key>'],
  ['--dry-run', 'with --put: only show what would change'],
  ['--yes', 'with --put: do not ask for confirmation'],
  ['--only-missing', 'with --put: write only the keys that the cluster lacks, and overwrite none'],
  ['--with-lease', 'with --put: attach the keys to their old lease, if it still exists (default: skip keys that had a lease)'],
  ['--without-lease', 'with --put: write keys that had a lease without it, so that they never expire'],
  ['--kubernetes', 'with --put: allow keys of a Kubernetes API server'],
  ['--accept-unreadable', 'with --put: write values that the API server cannot decrypt, which breaks every list of their kind'],
  ['--accept-cluster', 'with --put: allow a different cluster than the one in the backup'],
  [
    '--accept-unsigned',
    'with --put: use the backup with this ID even though no trusted key has signed it; with --yaml, --as-stored or --raw: print data without checking its signature',
  ],
] as const;

export const UNDELETE_FLAGS = [
  'Which keys:',
  ['--prefix', 'undelete the keys that start with <key>'],
  ['--revision <revision>', 'undo all deletions from this revision on, or those in a range such as 120-180 (default: the newest deletion)'],
  ['--since <time>', 'undo all deletions after this time, such as 2026-11-22T10:00Z or 2h; times come from the change log and the backups'],
  ['-n, --namespace <name>', 'select Kubernetes objects in this namespace (default: default)'],
  ['-A, --all-namespaces', 'select Kubernetes objects in all namespaces'],
  ['--etcd-prefix <prefix>', 'if several API servers share this etcd: select the objects of the one with this prefix'],
  ['--base64-key', 'the key or prefix is base64-encoded'],
  'Restoring keys:',
  ['--dry-run', 'only show what would change, and list all keys'],
  YES,
  SHOW_SECRETS,
  ['--with-lease', 'attach the keys to their old lease, if it still exists (default: skip keys that had a lease)'],
  ['--without-lease', 'write keys that had a lease without it, so that they never expire'],
  ['--accept-cluster', 'allow values from a backup of a different cluster'],
  'Kubernetes:',
  ['--encryption-config <path>', "decrypt with this EncryptionConfiguration (default: that of this host's API server)"],
  ['--kubernetes', 'write the stored bytes of Kubernetes objects to etcd, instead of printing the pipe to kubectl'],
  ['--accept-unreadable', 'with --kubernetes: write values that the API server cannot decrypt, which breaks every list of their kind'],
] as const;

export const KEYS_FLAGS = [
  ['--summary', 'show sizes for each prefix instead of the keys'],
  ...LEVELS,
  ['--limit <count>', 'print at most this many lines'],
  ...SELECTION,
  ...POINT_IN_TIME,
] as const;

export const HISTORY_FLAGS = [['--all', 'search all backups of the same cluster'], VALUES, SHOW_SECRETS, ...SELECTION] as const;

export const CHANGES_FLAGS = [
  ['--since <time>', 'show only changes after this time, such as 2026-11-22T10:00Z or 2h'],
  VALUES,
  SHOW_SECRETS,
  ['--summary', 'show counts of writes, bytes and no-op writes instead of the changes'],
  ...LEVELS,
  ['--limit <count>', 'with --summary: print at most this many lines'],
  ...SELECTION,
] as const;

export const DIFF_FLAGS = [
  ['--values', 'show how the values differ'],
  ['--summary', 'show counts by kind and namespace, or by prefix, instead of the keys'],
  ['--exit-code', 'exit with code 1 if there are differences'],
  FULL,
  SHOW_SECRETS,
  ...SELECTION,
  [AT[0], 'with `latest`: use the data at this time (needs the change log); repeat the flag for the second `latest`', 'repeatable'],
] as const;

export type GetInvocation = Invocation<typeof GET_FLAGS>;
export type UndeleteInvocation = Invocation<typeof UNDELETE_FLAGS>;
export type KeysInvocation = Invocation<typeof KEYS_FLAGS>;
export type HistoryInvocation = Invocation<typeof HISTORY_FLAGS>;
export type ChangesInvocation = Invocation<typeof CHANGES_FLAGS>;
export type DiffInvocation = Invocation<typeof DIFF_FLAGS>;
/** These commands share the flags of `get`, except that `diff` takes a list for --at. */
export type KeyInvocation = Invocation<Exclude<(typeof GET_FLAGS)[number], typeof AT>[]>;
