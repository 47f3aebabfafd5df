import type { CommandDefinition } from './verb.ts';

export interface CommandEntry {
  readonly name: string;
  /** Positional arguments in commander's notation: `<id> [key]`. */
  readonly arguments?: string;
  readonly summary: string;
  readonly hidden?: true;
  readonly load: () => Promise<{ readonly definition: CommandDefinition }>;
}

/** All commands, in the order of `etcd-warden --help`. To add a command, create its module and list it here. */
export const COMMANDS: readonly CommandEntry[] = [
  { name: 'run', summary: 'run the daemon: scheduled backups and maintenance, with leader election', load: () => import('./verbs/run.ts') },
  { name: 'backup', summary: 'take a backup now', load: () => import('./verbs/backup.ts') },
  { name: 'list', summary: 'list backups', load: () => import('./verbs/list.ts') },
  { name: 'show', arguments: '<id>', summary: 'show all details of a backup', load: () => import('./verbs/show.ts') },
  { name: 'verify', arguments: '[id]', summary: 'verify the integrity of backups', load: () => import('./verbs/verify.ts') },
  { name: 'drill', arguments: '[id]', summary: 'test a restore in a temporary etcd', load: () => import('./verbs/drill.ts') },
  { name: 'prune', summary: 'remove backups that no retention rule keeps', load: () => import('./verbs/prune.ts') },
  { name: 'copy', arguments: '[id]', summary: 'copy backups between stores', load: () => import('./verbs/copy.ts') },
  { name: 'export', arguments: '<id> [file]', summary: 'export a backup as a snapshot file', load: () => import('./verbs/export.ts') },
  {
    name: 'import',
    arguments: '<files...>',
    summary: 'import etcdctl, kubeadm, RKE2 and k3s snapshots',
    load: () => import('./verbs/import.ts'),
  },
  {
    name: 'restore',
    arguments: '[source]',
    summary: 'restore a cluster from a backup, with point-in-time recovery',
    load: () => import('./verbs/restore.ts'),
  },
  { name: 'keys', arguments: '<id> [prefix]', summary: 'list the keys in a backup', load: () => import('./verbs/keys.ts') },
  { name: 'get', arguments: '<id> [key] [name]', summary: 'show or restore keys from a backup', load: () => import('./verbs/get.ts') },
  { name: 'history', arguments: '<id> <key> [name]', summary: 'show the history of a key', load: () => import('./verbs/history.ts') },
  {
    name: 'changes',
    arguments: '[prefix] [name]',
    summary: 'show the change log: writes between backups',
    load: () => import('./verbs/changes.ts'),
  },
  {
    name: 'diff',
    arguments: '<id> <other> [key...]',
    summary: 'compare two backups, or a backup with the cluster',
    load: () => import('./verbs/diff.ts'),
  },
  { name: 'hold', arguments: '<id>', summary: 'protect a backup from pruning', load: () => import('./verbs/hold.ts') },
  { name: 'release', arguments: '<id>', summary: 'release a hold', load: () => import('./verbs/release.ts') },
  { name: 'sign', arguments: '[id]', summary: 'sign existing backups', load: () => import('./verbs/sign.ts') },
  { name: 'delete', arguments: '<id>', summary: 'delete a backup', load: () => import('./verbs/delete.ts') },
  { name: 'accept-cluster', summary: 'accept a rebuilt or restored cluster', load: () => import('./verbs/accept-cluster.ts') },
  {
    name: 'accept-store',
    arguments: '<store>',
    summary: 'accept that a local store is empty',
    load: () => import('./verbs/accept-store.ts'),
  },
  { name: 'dismiss', arguments: '<cluster>', summary: 'stop watching a decommissioned cluster', load: () => import('./verbs/dismiss.ts') },
  { name: 'compact', summary: 'compact the revision history of etcd', load: () => import('./verbs/compact.ts') },
  { name: 'defrag', summary: 'defragment members one at a time; recover from NOSPACE', load: () => import('./verbs/defrag.ts') },
  { name: 'disarm', summary: 'disarm the NOSPACE alarm', load: () => import('./verbs/disarm.ts') },
  {
    name: 'member',
    arguments: '<action> [name]',
    summary: 'list, add, remove, promote or replace members',
    load: () => import('./verbs/member.ts'),
  },
  { name: 'status', summary: 'show the health of the cluster and its backups', load: () => import('./verbs/status.ts') },
  { name: 'doctor', summary: 'find and troubleshoot problems, with causes and remedies', load: () => import('./verbs/doctor.ts') },
  {
    name: 'config',
    arguments: '<action>',
    summary: 'validate, print or document the configuration',
    load: () => import('./verbs/config.ts'),
  },
  { name: 'notify', arguments: '<action>', summary: 'send a test notification', load: () => import('./verbs/notify.ts') },
  { name: 'healthcheck', summary: 'check that the daemon is alive', hidden: true, load: () => import('./verbs/healthcheck.ts') },
];
