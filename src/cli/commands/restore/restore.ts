import { usageError } from '../../../errors.ts';
import { ACCEPT_UNSIGNED, WAL_REPLAY_ETCD, ETCD_FLAGS, FROM_STORE, FROM_WAL_DIR, ONTO_BACKUP, SALVAGE } from '../../flags.ts';
import type { CommandDefinition } from '../../command.ts';

export const definition: CommandDefinition = {
  description:
    'Creates the data directories of a new cluster from a backup. For disaster recovery, start with --plan: it prints every command for every host, and changes nothing. docs/restore.md explains the details.\nSOURCE is an ID or ID prefix, `latest`, a time, or a file such as ./snapshot.db (also .zip, .zst and .age). --latest, --at and --revision select only verified backups that are not suspect.\nFor point-in-time recovery (PITR), use --at or --revision. Restoring to a point between backups needs the change log (`changes.keep`).\nRun the same command on each host, with its own --member. Without --initial-cluster, the new cluster has one member. The flags of `etcdutl snapshot restore` work too.\nAfter starting etcd, run `restore --check`. Do not let clients connect until it succeeds.',
  exitCodes: {
    0: 'the data directory is ready; with --check: all members have the restored data; with --preview: the data was compared',
    1: 'with --check: some members did not respond, or the data could not be compared; with --preview: there was nothing to compare with',
    3: 'with --check: clients have written since the restore, so the members were only compared with each other; with --preview: the comparison is incomplete',
    10: 'there is no such backup, or no verified one',
    12: 'the key for the encrypted backup is missing or wrong',
    13: 'no intact copy of the backup exists; with --check: there is a mismatch, so do not let clients connect',
    14: 'refused, and nothing was changed: docs/restore.md lists the reasons',
  },
  examples: [
    ['etcd-warden restore --latest --plan --config /etc/etcd-warden/config.yaml', 'print what to do on every host'],
    [
      'etcd-warden restore --at 2026-11-22T10:00 --preview',
      'show what this point-in-time recovery would undo: objects that disappear, reappear or change',
    ],
    [
      'etcd-warden restore --latest --from s3://bucket/prefix --member m1 --data-dir /var/lib/etcd --initial-cluster m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380',
      'one of three members; on the other hosts, use the ID of the same backup instead of --latest',
    ],
    [
      'etcd-warden restore --latest --plan --manifest etcd.yaml --from s3://bucket/prefix --image registry.example.org/etcd-warden:1.0.0',
      'etcd in a Kubernetes StatefulSet',
    ],
    ['etcd-warden restore ./snapshot.db --data-dir /var/lib/etcd', 'a single member, from an etcdctl snapshot'],
    [
      'etcd-warden restore --from-data-dir /var/lib/etcd --data-dir /srv/etcd',
      'a single member, from the data directory of a stopped member',
    ],
    [
      'etcd-warden restore --at 2026-11-22T10:00 --from /var/backups/etcd --member all --initial-cluster m1=http://localhost:2380,m2=http://localhost:12380 --data-dir /srv/{member}',
      'all members on this host',
    ],
    ['etcd-warden restore --check https://10.0.0.1:2379,https://10.0.0.2:2379', 'compare the running members with the restored data'],
  ],
  options: [
    ['--latest', 'use the newest verified backup'],
    [
      '--at <time>',
      'point-in-time recovery: restore the data at this time (needs the change log); without a change log, restore the newest backup before it. A time without a zone such as +08:00 is UTC; in a terminal, the command prompts if local time would select different data',
    ],
    ['--revision <revision>', 'restore the data as of this revision, from a backup that contains it or from a backup plus the change log'],
    FROM_STORE,
    [
      '--from-data-dir <path>',
      "restore from a member's data directory, on this host or copied from another. The directory is only read, and its etcd must be stopped",
    ],
    FROM_WAL_DIR,
    WAL_REPLAY_ETCD,
    ONTO_BACKUP,
    SALVAGE,
    [
      '--survivor <output>',
      'with --latest --plan: the output of `restore --from-data-dir DIR --preview` on another host, whose disk may have newer data',
      'repeatable',
    ],
    ['--plan', 'print what to do on every host, and what the restore would undo; change nothing'],
    ['--preview', 'only compare the backup with the running cluster, or with the database of a stopped member in --data-dir'],
    ['--limit <count>', 'with --preview: number of names to print per kind and namespace (default: 10)'],
    ['--full', 'with --preview: print all names'],
    [
      '--platform <platform>',
      'auto, systemd, kubeadm, rke2, k3s, docker, statefulset or plain: determines the steps of the plan (default: auto)',
    ],
    [
      '--manifest <file>',
      'with --plan: the etcd StatefulSet, as `kubectl get statefulset NAME -o yaml` prints it; `-` reads standard input. An etcd-warden manifest from the same namespace determines how the Jobs read the backup',
      'repeatable',
    ],
    ['--image <image>', 'with --manifest: etcd-warden image for the Jobs (default: the image in the manifest)'],
    [
      '--credentials <secret>',
      'with --manifest: name of the Secret that holds the store credentials, under the names listed in docs/configuration.md',
    ],
    ['--member <name>', 'member to restore on this host; repeat the flag for several, or use `all`', 'repeatable'],
    ['--name <name>', 'alias of --member, as in etcdutl', 'repeatable'],
    [
      '--data-dir <path>',
      'data directory; for several members, use {member} as a placeholder for the name (default: from the configuration, else NAME.etcd)',
    ],
    ['--wal-dir <path>', 'WAL directory, if etcd runs with --wal-dir'],
    ['--initial-cluster <members>', 'all members of the new cluster, as comma-separated name=peer URL pairs', 'repeatable'],
    ['--initial-cluster-token <token>', 'token of the new cluster; must be the same on every host (default: derived from the other flags)'],
    ['--initial-advertise-peer-urls <urls>', 'peer URLs of the member, as in --initial-cluster'],
    ['--attempt <number>', 'use a new number for each attempt, so that members from earlier attempts are rejected (default: 1)'],
    [
      '--bump-revision <count>',
      'bump revisions by this number, and mark older revisions as compacted (default: 1000000000 if the backup has Kubernetes keys)',
    ],
    ['--mark-compacted', 'accepted for compatibility with etcdutl; --bump-revision always does this'],
    ['--no-bump', 'do not bump revisions'],
    [
      '--skip-hash-check',
      'as in etcdutl: ignore a wrong SHA-256 at the end of a file; everything else is still checked. A copy of member/snap/db does not need this flag',
    ],
    ['--only <prefix>', 'restore only keys with this prefix; can be repeated', 'repeatable'],
    ['--without <prefix>', 'exclude keys with this prefix; can be repeated', 'repeatable'],
    ['--defragmented', 'write the database without free pages'],
    ['--etcd-version <version>', 'etcd release that will use the data (default: the release in the backup)'],
    ['--builder <builder>', 'tool that writes the data: auto, native or etcdutl (default: auto)'],
    ['--etcdutl <path>', 'path of etcdutl, or of etcdctl for etcd 3.4'],
    ['--replace', 'if the directory is not empty, move it to NAME.before-restore-TIME'],
    ['--owner <owner>', 'USER[:GROUP] of the new files (default: owner of the old directory, else of its parent)'],
    ['--accept-suspect', 'use the backup even though it is suspect or has the CORRUPT alarm'],
    ACCEPT_UNSIGNED,
    ['--yes', 'do not ask for confirmation before replacing a directory'],
    ['--check [endpoints]', 'compare the running members with the restored data (default: the configured endpoints)'],
    ['--record <file>', 'with --check: the restore record, NAME.restore.json next to the data directory (default: found by cluster ID)'],
    [
      '--timeout <duration>',
      'with --check: timeout for all members to respond (default: 60s); with --preview and --plan: timeout for the comparison (default: 60s and 20s)',
    ],
  ],
  shows: ['include-deleted', 'identity-file', 'signing-trusted', ...ETCD_FLAGS],
  uses: ['stores'],
  // The certificates of this host's etcd must not go to the endpoints that --check names.
  connects: (_, { check }) => typeof check !== 'string',
  changes: true,
  async run(invocation) {
    const { options } = invocation;
    if (options['check'] !== undefined) return (await import('../../restore/check.ts')).check(invocation);
    const compares = options['plan'] === true || options['preview'] === true;
    const podFlag = ['manifest', 'image', 'credentials'].find((name) => options[name] !== undefined);
    if (podFlag !== undefined && (options['plan'] !== true || options['manifest'] === undefined))
      throw usageError(`--${podFlag} also needs ${options['plan'] === true ? '--manifest' : '--plan'}`);
    const previewFlag = ['limit', 'full'].find((name) => options[name] !== undefined);
    if (previewFlag !== undefined && options['preview'] !== true) throw usageError(`--${previewFlag} also needs --preview`);
    const misplaced = ['record', ...(compares ? [] : ['timeout'])].find((name) => options[name] !== undefined);
    if (misplaced !== undefined)
      throw usageError(`--${misplaced} also needs --check`, 'etcd-warden restore --check ENDPOINTS --record FILE');
    return (await import('../../restore/restore.ts')).restore(invocation);
  },
};
