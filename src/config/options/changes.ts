/** Cluster options for the change log. */
import type { Option } from './option.ts';

export const CHANGES_OPTIONS = [
  {
    path: 'changes.keep',
    format: 'period',
    min: '1h',
    max: '1y',
    doc: 'How far back point-in-time recovery reaches. Setting this makes the daemon record every change of the cluster in the change log. If unset, no changes are recorded.',
    example: '7d',
    flag: 'changes-keep',
  },
  {
    path: 'changes.every',
    format: 'duration',
    default: '20s',
    meansMoreIfSet: true,
    min: '1s',
    max: '1h',
    doc: 'How often the change log is uploaded to the stores.',
    flag: 'changes-every',
  },
  {
    path: 'changes.size',
    format: 'size',
    default: '8MiB',
    meansMoreIfSet: true,
    min: '64KiB',
    max: '256MiB',
    doc: 'Upload the change log early once this many bytes have accumulated.',
    flag: 'changes-size',
  },
  {
    path: 'changes.stores',
    format: 'names',
    filled: true,
    computed: '`backup.stores`',
    doc: 'Stores for the change log. A store that is not in `backup.stores` also gets the base backups that its change log needs.',
    example: '[offsite]',
  },
  {
    path: 'changes.folder',
    format: 'folder',
    computed: '`stateDir` with the suffix `-changes`',
    doc: 'Local directory for changes that have not been uploaded yet. Do not delete it, or those changes are lost. It holds keys and values in plaintext, readable only by the owner.',
    example: '/var/lib/etcd-warden-changes',
    flag: 'changes-folder',
  },
  {
    path: 'changes.limit',
    format: 'size',
    default: '10GiB',
    min: '64MiB',
    doc: 'Size limit of the local change log directory, which grows while a store is down. At the limit, the daemon stops recording until the changes have been uploaded, and then starts over with a backup.',
    flag: 'changes-limit',
  },
] as const satisfies readonly Option[];
