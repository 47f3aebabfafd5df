import type { CommandEntry } from './command.ts';

/** All commands, under their headings in `etcd-warden --help`. To add a command, create its module and list it here. */
export const COMMAND_GROUPS: Readonly<Record<string, readonly CommandEntry[]>> = {
  'Start here:': [
    { name: 'init', summary: 'set up this host, and take the first backup', load: () => import('./commands/daemon/init.ts') },
    { name: 'status', summary: 'show the health of the cluster and its backups', load: () => import('./commands/cluster/status.ts') },
    { name: 'doctor', summary: 'find out what is wrong, why, and what to do', load: () => import('./commands/cluster/doctor.ts') },
    {
      name: 'recover',
      arguments: '[source]',
      summary: 'bring a cluster back after a disaster',
      load: () => import('./commands/restore/recover.ts'),
    },
  ],
  'Back up:': [
    { name: 'backup', summary: 'take a backup now', load: () => import('./commands/backups/backup.ts') },
    { name: 'list', summary: 'list backups', load: () => import('./commands/backups/list.ts') },
    { name: 'show', arguments: '<id>', summary: 'show all details of a backup', load: () => import('./commands/backups/show.ts') },
    { name: 'verify', arguments: '[id]', summary: 'verify the integrity of backups', load: () => import('./commands/backups/verify.ts') },
    { name: 'drill', arguments: '[id]', summary: 'test a restore in a temporary etcd', load: () => import('./commands/restore/drill.ts') },
    { name: 'report', summary: 'show whether backups ran as scheduled', load: () => import('./commands/backups/report.ts') },
  ],
  'Restore data:': [
    {
      name: 'undelete',
      arguments: '[key] [name]',
      summary: 'bring back deleted keys or Kubernetes objects',
      load: () => import('./commands/inspect/undelete.ts'),
    },
    {
      name: 'restore',
      arguments: '[source]',
      summary: 'restore data directories, or print a restore plan',
      load: () => import('./commands/restore/restore.ts'),
    },
    {
      name: 'get',
      arguments: '<id> [key] [name]',
      summary: 'show or restore keys from a backup',
      load: () => import('./commands/inspect/get.ts'),
    },
    { name: 'keys', arguments: '<id> [prefix]', summary: 'list the keys in a backup', load: () => import('./commands/inspect/keys.ts') },
    {
      name: 'history',
      arguments: '<id> <key> [name]',
      summary: 'show the history of a key',
      load: () => import('./commands/inspect/history.ts'),
    },
    {
      name: 'changes',
      arguments: '[prefix] [name]',
      summary: 'show the change log: writes between backups',
      load: () => import('./commands/inspect/changes.ts'),
    },
    {
      name: 'diff',
      arguments: '<id> <other> [key...]',
      summary: 'compare two backups, or a backup with the cluster',
      load: () => import('./commands/inspect/diff.ts'),
    },
    {
      name: 'export',
      arguments: '<id> [file]',
      summary: 'export a backup as a snapshot file',
      load: () => import('./commands/backups/export.ts'),
    },
  ],
  'Maintain etcd:': [
    {
      name: 'member',
      arguments: '<action> [name]',
      summary: 'list, add, remove, promote, replace or restart members',
      load: () => import('./commands/cluster/member.ts'),
    },
    { name: 'defrag', summary: 'defragment members; recover from NOSPACE', load: () => import('./commands/cluster/defrag.ts') },
    { name: 'compact', summary: 'compact the revision history of etcd', load: () => import('./commands/cluster/compact.ts') },
    { name: 'disarm', summary: 'disarm the NOSPACE alarm', load: () => import('./commands/cluster/disarm.ts') },
    { name: 'maintain', summary: 'run the maintenance that is due, once', load: () => import('./commands/cluster/maintain.ts') },
  ],
  'Manage backups:': [
    { name: 'prune', summary: 'remove backups that no retention rule keeps', load: () => import('./commands/backups/prune.ts') },
    { name: 'hold', arguments: '<id>', summary: 'protect a backup from pruning', load: () => import('./commands/backups/hold.ts') },
    { name: 'release', arguments: '<id>', summary: 'release a hold', load: () => import('./commands/backups/release.ts') },
    { name: 'delete', arguments: '<id>', summary: 'delete a backup', load: () => import('./commands/backups/delete.ts') },
    { name: 'copy', arguments: '[id]', summary: 'copy backups between stores', load: () => import('./commands/backups/copy.ts') },
    {
      name: 'import',
      arguments: '<files...>',
      summary: 'import etcdctl, kubeadm, RKE2 and k3s snapshots',
      load: () => import('./commands/backups/import.ts'),
    },
    { name: 'sign', arguments: '[id]', summary: 'sign existing backups', load: () => import('./commands/backups/sign.ts') },
    { name: 'accept-cluster', summary: 'accept a rebuilt or restored cluster', load: () => import('./commands/backups/accept-cluster.ts') },
    {
      name: 'accept-store',
      arguments: '<store>',
      summary: 'accept that a local store is empty',
      load: () => import('./commands/backups/accept-store.ts'),
    },
    {
      name: 'dismiss',
      arguments: '<cluster>',
      summary: 'stop watching a decommissioned cluster',
      load: () => import('./commands/backups/dismiss.ts'),
    },
  ],
  'Run and configure:': [
    { name: 'run', summary: 'take backups and maintain etcd, as a daemon or once', load: () => import('./commands/daemon/run.ts') },
    {
      name: 'config',
      arguments: '<action>',
      summary: 'validate, print or document the configuration',
      load: () => import('./commands/daemon/config.ts'),
    },
    { name: 'notify', arguments: '<action>', summary: 'send a test notification', load: () => import('./commands/daemon/notify.ts') },
    {
      name: 'completion',
      arguments: '<shell>',
      summary: 'print a shell completion',
      load: () => import('./commands/daemon/completion.ts'),
    },
    {
      name: 'healthcheck',
      summary: 'check that the daemon is alive',
      hidden: true,
      load: () => import('./commands/daemon/healthcheck.ts'),
    },
  ],
};

export const COMMANDS: readonly CommandEntry[] = Object.values(COMMAND_GROUPS).flat();
