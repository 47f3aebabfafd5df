import { usageError } from '../../../errors.ts';
import { defineCommand, firstGiven } from '../../command.ts';
import { RESTORE_FLAGS } from '../../restore/flags.ts';

/** `--check` restores nothing. Of the command's own flags, it reads only those that find the record, the timeout, and what it accepts. */
const CHECK_FLAGS = new Set(['check', 'record', 'data-dir', 'timeout', 'accept-old-members', 'yes']);
const NOT_FOR_CHECK = RESTORE_FLAGS.flatMap((flag) => (typeof flag === 'string' ? [] : (/--([\w-]+)/.exec(flag[0])?.[1] ?? []))).filter(
  (name) => !CHECK_FLAGS.has(name),
);

export const definition = defineCommand({
  description:
    'Creates the data directories of a new cluster from a backup. After a disaster, try `recover` first: it does the whole recovery.\n`restore` restores the source that you name; after a lost quorum, `recover --plan` finds the newest data instead. Start with --plan: it prints every command for every host, and changes nothing. docs/guides/restore.md explains the details.\nSOURCE is an ID or ID prefix, `latest`, a time, or a file such as ./snapshot.db (also .gz, .zip, .zst and .age). --latest, --at and --revision select only verified backups that are not suspect.\nFor point-in-time recovery (PITR), use --at or --revision. Restoring to a point between backups needs the change log (`run --changes-keep`).\nRun the same command on each host, with its own --member. Without --initial-cluster, the new cluster has one member. The flags of `etcdutl snapshot restore` work too.\nAfter starting etcd, run `restore --check`. Do not let clients connect until it succeeds.',
  exitCodes: {
    0: 'the data directory is ready; with --check: all members have the restored data; with --preview: the data was compared',
    1: 'it has failed, or the disk has too little space; with --check: some members did not respond, or the data could not be compared; with --preview: there was nothing to compare with',
    3: 'the data directory is ready, but some values of a damaged disk cannot be checked; with --check: the members were only compared with each other, because the history was compacted since the restore, or because etcd before 3.4.27 or 3.5.10 cannot hash a bumped revision after a write; with --preview: the comparison is incomplete',
    10: 'there is no such backup, or no verified one',
    12: 'the key for the encrypted backup is missing or wrong',
    13: 'no intact copy of the backup exists; with --check: there is a mismatch, so do not let clients connect',
    14: 'refused, and nothing was changed: docs/reference/restore.md lists the reasons; with --check: members of the old cluster still run',
  },
  examples: [
    ['etcd-warden restore --latest --plan --config /etc/etcd-warden/config.yaml', 'print what to do on every host'],
    ['etcd-warden restore --at 2026-11-22T10:00Z --preview', 'show what this point-in-time recovery would undo'],
    ['etcd-warden restore ./snapshot.db --data-dir /var/lib/etcd', 'a single member, from an etcdctl snapshot'],
    ['etcd-warden restore --check https://10.0.0.1:2379,https://10.0.0.2:2379', 'compare the running members with the restored data'],
    [
      'etcd-warden restore --latest --from s3://bucket/prefix --member m1 --data-dir /var/lib/etcd --initial-cluster m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380',
      'one of three members; on the other hosts, use the ID of the same backup instead of --latest',
    ],
    [
      'etcd-warden restore --latest --plan --manifest etcd.yaml --from s3://bucket/prefix --image registry.example.org/etcd-warden:4.0.0',
      'etcd in a Kubernetes StatefulSet',
    ],
    [
      'etcd-warden restore --from-data-dir /var/lib/etcd --data-dir /srv/etcd',
      'a single member, from the data directory of a stopped member',
    ],
    [
      'etcd-warden restore --at 2026-11-22T10:00Z --from /var/backups/etcd --member all --initial-cluster m1=http://localhost:2380,m2=http://localhost:12380 --data-dir /srv/{member}',
      'all members on this host',
    ],
  ],
  mainFlags: ['latest', 'plan', 'preview', 'data-dir', 'replace', 'check', 'from', 'identity-file'],
  options: RESTORE_FLAGS,
  shows: ['include-deleted', 'identity-file', 'signing-trusted'],
  // The certificates of this host's etcd must not go to the endpoints that --check names.
  findsLocalEtcd: (_, { check }) => typeof check !== 'string',
  hasSideEffects: true,
  onlyReads: (_, { plan, preview }) => plan === true || preview === true,
  outputs: (_, { dataDir, walDir, check, plan, preview }) => ((check ?? plan ?? preview) ? {} : { directories: [dataDir, walDir] }),
  leadsWithResult: (_, { check, plan, preview }) => (check ?? plan ?? preview) === undefined,
  stopsOnHangup: true,
  mayRestore: (_, { preview }) => preview !== true,
  ignoresFlags: (_, { check }) => (check === undefined ? undefined : { flags: NOT_FOR_CHECK, when: 'with --check' }),
  habitWarning([source = ''], options) {
    const namesTarget = firstGiven(options, ['dataDir', 'check', 'plan', 'preview']) !== undefined;
    const isSnapshotFile = /\/|\.[a-z]/.test(source);
    if (!('to' in options) || namesTarget || !isSnapshotFile) return undefined;
    return '--to names a store of backups, not the target of the restore: name the new data directory with --data-dir';
  },
  async run(invocation) {
    const { options } = invocation;
    if (options.check !== undefined) return (await import('../../restore/check.ts')).check(invocation);
    const compares = options.plan === true || options.preview === true;
    const podFlag = firstGiven(options, ['manifest', 'image', 'credentials']);
    if (podFlag !== undefined && (options.plan !== true || options.manifest === undefined))
      throw usageError(`${podFlag} also needs ${options.plan === true ? '--manifest' : '--plan'}`);
    const previewFlag = firstGiven(options, ['limit', 'full']);
    if (previewFlag !== undefined && options.preview !== true) throw usageError(`${previewFlag} also needs --preview`);
    const misplaced = firstGiven(options, compares ? ['record', 'acceptOldMembers'] : ['record', 'acceptOldMembers', 'timeout']);
    if (misplaced !== undefined) throw usageError(`${misplaced} also needs --check`, 'etcd-warden restore --check ENDPOINTS --record FILE');
    return (await import('../../restore/restore.ts')).restore(invocation);
  },
});
