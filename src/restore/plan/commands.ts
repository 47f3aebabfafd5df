/** Builds the commands for one member: prepare its host, copy the backup, and restore it with etcd-warden or etcdutl. */
import { basename, dirname } from 'node:path';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { noteWith, type Command, type Note } from '../../step.ts';
import { PREFER_CONFIG, PREFER_STORES } from '../../config/load/default-file.ts';
import type { NewMember } from '../../etcd/types.ts';
import { setAsideCommand, swapCommand } from '../../platform/shell-commands.ts';
import { isWithin } from '../../util/mounts.ts';
import { hostOf } from '../../util/net/host.ts';
import { BLOCKER } from '../build/directory/location.ts';
import { initialClusterOf } from '../build/identity.ts';
import { optionalFlag, quote } from '../../util/quote.ts';
import { and, described, or, pipe, thenReady } from '../../util/script.ts';
import { command, EACH_MEMBER_HOST, ssh, step, whereOf } from './step.ts';
import { exportToStagingDir, inStagingDirOn, receiveOn } from './staging.ts';
import type { EtcdutlProcedure, HostNeeds, MemberPlan, PeerSource, PlanInput, PlanStep, PlanTarget } from './types.ts';

const COPY_PURPOSE = 'Copy the data to the other host, where only you can read it.';

/** Where a plan from a pod expects the keys on each host. */
export const KEYS_DIR = '/etc/etcd-warden-keys';

/** Builds an etcd-warden command that reads the backup. Each one names the keys, so that it also works in a new shell. */
export function sourceCommand({ fromPod }: PlanInput, ...args: readonly string[]): string {
  return `${(fromPod?.keys.length ?? 0) > 0 ? `CREDENTIALS_DIRECTORY=${KEYS_DIR} ` : ''}${command('etcd-warden', ...args)}`;
}

/** @param to `-`, or a staged file. A repeated step finds that file, and replaces it only with a complete one. */
export function exportCommand(input: PlanInput, to: string): string {
  return sourceCommand(input, 'export', input.source.name, to, ...(to === '-' ? [] : ['--force']), ...input.sourceFlags);
}

/** Like {@link sourceCommand}, for arguments from {@link sourceOn}. Another host uses its own configuration if that is the same. */
export function sourceCommandOn(input: PlanInput, here: boolean, args: readonly string[]): string {
  const config = here ? undefined : input.peers?.config;
  if (config === undefined) return sourceCommand(input, ...args);
  const selection = config.stores.length === 0 ? [] : [`${PREFER_STORES}=${quote(config.stores.join(','))}`];
  // With `env`, the line works after `sudo`, and does not look like one of etcd's settings.
  return ['env', `${PREFER_CONFIG}=${quote(config.file)}`, ...selection, sourceCommand(input, ...args)].join(' ');
}

export function needsCopyToHosts({ source }: PlanInput): boolean {
  return source.kind === 'file' || (source.stores.length > 0 && source.stores.every(({ local }) => local));
}

/** Whether a plan copies data to the staging directory of another host. */
export function stagesCopies(input: PlanInput): boolean {
  const hasOtherHosts = input.targets.some(({ here }) => here !== true);
  return hasOtherHosts && (input.source.kind === 'file' || copiedObjectsOf(input).length > 0);
}

/** Copies the stored objects as they are, so an encrypted backup stays encrypted. */
export function fetchCommands(input: PlanInput, member: Pick<NewMember, 'peerUrls'>, target: Pick<PlanTarget, 'here'>): Command[] {
  if (target.here === true) return [];
  const { source, stagingDir } = input;
  const host = hostOf(member.peerUrls[0] ?? '');
  if (source.kind === 'file') return [described(COPY_PURPOSE, pipe(command('cat', source.name), receiveOn(host, stagedFile(input))))];
  const objects = copiedObjectsOf(input).flatMap((store) => ['-C', store.address, ...store.objects]);
  if (objects.length === 0) return [];
  return [described(COPY_PURPOSE, pipe(command('tar', '-cf', '-', ...objects), inStagingDirOn(host, stagingDir, 'tar -C $d -xf -')))];
}

function copiedObjectsOf(input: PlanInput): PeerSource['segments'] {
  const withBackup = needsCopyToHosts(input) ? input.source.stores.slice(0, 1) : [];
  const segments = input.peers?.segments ?? [];
  return [...withBackup, ...segments.filter(({ address }) => address !== withBackup[0]?.address)];
}

/** Returns the name and the flags with which this host, or another one, reads the data. */
export function sourceOn(input: PlanInput, here: boolean): { readonly name: string; readonly flags: readonly string[] } {
  const { source, sourceFlags, peers } = input;
  if (here) return { name: source.name, flags: sourceFlags };
  const flags = peers?.flags ?? sourceFlags;
  if (source.kind === 'file') return { name: stagedFile(input), flags };
  return { name: source.name, flags: copiedObjectsOf(input).length === 0 ? flags : ['--from', input.stagingDir, ...flags] };
}

/** Builds the argv of `etcd-warden restore`. Only the member, its directories and the source may differ between hosts. */
export function restoreArgv(
  input: PlanInput,
  target: Pick<PlanTarget, 'dataDir' | 'walDir'> & {
    readonly members: readonly string[];
    readonly here: boolean;
    readonly replace: boolean;
  },
): string[] {
  const { cluster, content, attempt } = input;
  const source = sourceOn(input, target.here);
  return [
    'etcd-warden',
    'restore',
    source.name,
    ...source.flags,
    ...(target.here ? (input.signingFlags ?? []) : []),
    ...target.members.flatMap((name) => ['--member', name]),
    '--initial-cluster',
    initialClusterOf(cluster),
    '--data-dir',
    target.dataDir,
    ...(target.walDir === undefined ? [] : ['--wal-dir', target.walDir]),
    ...optionalFlag('--initial-cluster-token', input.givenToken),
    ...(attempt === 1 ? [] : ['--attempt', String(attempt)]),
    ...contentArgs(content),
    '--etcd-version',
    input.minor,
    ...(input.requestedBuilder === 'auto' ? [] : ['--builder', input.requestedBuilder]),
    ...(input.owner === undefined ? [] : ['--owner', input.owner]),
    ...(input.acceptSuspect ? ['--accept-suspect'] : []),
    ...noAuthArgs(input),
    ...(input.skipHashCheck === true ? ['--skip-hash-check'] : []),
    ...(target.replace ? ['--replace'] : []),
  ];
}

export function noAuthArgs({ acceptsNoAuth }: PlanInput): string[] {
  return acceptsNoAuth === true ? ['--accept-no-auth'] : [];
}

/** Returns the arguments that read and verify the data of the restore, and print it to standard output. */
export function readArgs(input: PlanInput, here = true): string[] {
  const { name, flags } = sourceOn(input, here);
  // A file is exported only as a whole.
  const revision = input.source.kind === 'file' ? undefined : input.content.revision;
  return ['export', name, '-', ...(revision === undefined ? [] : ['--revision', String(revision)]), ...flags];
}

export function etcdutlProcedure(input: PlanInput, member: NewMember, target: PlanTarget): EtcdutlProcedure {
  const reason = whyNotEtcdutl(input);
  if (reason !== undefined) return { possible: false, reason };
  const { source, cluster, minor, time, stagingDir } = input;
  const file = exportedFile(input);
  const exported = exportCommand(input, target.here === true ? file : '-');
  const tool = minor === '3.4' ? 'etcdctl' : 'etcdutl';
  const restore = command(
    tool,
    'snapshot',
    'restore',
    file,
    `--name=${member.name}`,
    `--data-dir=${target.dataDir}`,
    ...(target.walDir === undefined ? [] : [`--wal-dir=${target.walDir}`]),
    `--initial-cluster=${initialClusterOf(cluster)}`,
    `--initial-cluster-token=${cluster.token}`,
    `--initial-advertise-peer-urls=${member.peerUrls.join(',')}`,
  );
  const directories = [target.dataDir, ...(target.walDir === undefined ? [] : [target.walDir])];
  const oldMembersNote =
    'etcdctl 3.4 leaves the members of the old cluster in the database, where etcd 3.6 finds them after an upgrade. A restore with etcd-warden removes them';
  return {
    possible: true,
    commands: [
      target.here === true
        ? exportToStagingDir(stagingDir, exported)
        : described(COPY_PURPOSE, pipe(exported, receiveOn(hostOf(member.peerUrls[0] ?? ''), file))),
      setAsideCommand(target.dataDir, directories, beforeRestoreSuffix(time)),
      minor === '3.4' ? `ETCDCTL_API=3 ${restore}` : restore,
      ...ownerCommands(input, target),
    ],
    notes: [
      "run the first command on a host that has etcd-warden, and the remaining commands on the member's host",
      'these commands move the whole data directory: if it also contains backups or keys, move them back afterward',
      `before you stop etcd, check that \`${tool} version\` works on the member's host`,
      ...(source.alarms.includes('NOSPACE')
        ? ['etcdutl keeps the NOSPACE alarm from the backup: once the cluster is up, run `etcdctl alarm disarm`']
        : []),
      ...(minor === '3.4' ? [oldMembersNote] : []),
      `if ${tool} was interrupted, rename the directories that it has created, and run it again`,
      noteWith(
        `to roll back, stop etcd on all members, run this on each host that has ${target.dataDir}, and start them:`,
        etcdutlRollback(target, time),
      ),
    ],
  };
}

function etcdutlRollback({ dataDir, walDir = dataDir }: PlanTarget, time: string): Command {
  const wal = { directory: walDir, old: beforeRestorePath(walDir, time), aside: walDir, blocker: BLOCKER };
  return swapCommand({
    data: dataDir,
    isMemberDirectory: false,
    old: beforeRestorePath(dataDir, time),
    wal: isWithin(walDir, dataDir) ? undefined : wal,
  });
}

/**
 * etcd often runs as its own user, but the files that etcdutl creates belong to the user who runs it. Mirrors `resolveOwner`
 * in restore/build/directory/location.ts.
 */
function ownerCommands({ owner, platform, unit = 'etcd', time }: PlanInput, { dataDir, walDir }: PlanTarget): Command[] {
  const restoredPaths = [dataDir, ...(walDir === undefined ? [] : [walDir])].map((path) => quote(path)).join(' ');
  if (owner !== undefined) return [`chown -R ${quote(owner)} ${restoredPaths}`];
  const oldPath = beforeRestorePath(dataDir, time);
  const oldDir = quote(oldPath);
  const chownLike = (path: string): string => `chown -R --reference=${quote(path)} ${restoredPaths}`;
  const likeOldDir = described('Give the new data to the owner of the old directory.', or(`[ ! -e ${oldDir} ]`, chownLike(oldPath)));
  if (platform === 'docker') {
    // A container's volume often belongs to another user than the data in it.
    const oldData = `${oldPath}/member`;
    return [likeOldDir, described('Prefer the owner of the old data in it.', or(`[ ! -e ${quote(oldData)} ]`, chownLike(oldData)))];
  }
  if (platform === 'systemd') {
    // If the unit runs as root, the user name is empty and chown changes nothing.
    const toUnitUser = `chown -R "$(systemctl show --property=User --value ${quote(unit)}):" ${restoredPaths}`;
    return [likeOldDir, described('Without an old directory, give it to the user of the unit.', or(`[ -e ${oldDir} ]`, toUnitUser))];
  }
  // A static pod runs as root.
  if (platform !== 'plain') return [likeOldDir];
  const likeParent = or(`[ -e ${oldDir} ]`, '[ "$(id -u)" != 0 ]', chownLike(dirname(dataDir)));
  return [likeOldDir, described('Without an old directory, give it to the owner of the parent directory.', likeParent)];
}

/** Returns the name to which `--replace` renames an existing directory. */
function beforeRestorePath(path: string, time: string): string {
  return `${path}${beforeRestoreSuffix(time)}`;
}

export function beforeRestoreSuffix(time: string): string {
  return `.before-restore-${time.replaceAll(/[-:.]/gu, '')}`;
}

export function exportedFile({ source, stagingDir }: PlanInput): string {
  return `${stagingDir}/${source.kind === 'backup' ? source.name : 'snapshot'}.db`;
}

function stagedFile({ source, stagingDir }: PlanInput): string {
  return `${stagingDir}/${basename(source.name)}`;
}

export function contentArgs({ revision, only, without, defragmented, bump, leaderKeys }: PlanInput['content']): string[] {
  return [
    ...(revision === undefined ? [] : ['--revision', revision.toString()]),
    ...only.flatMap((prefix) => ['--only', prefix.toString()]),
    ...without.flatMap((prefix) => ['--without', prefix.toString()]),
    ...(defragmented ? ['--defragmented'] : []),
    ...(bump === 'none' ? ['--no-bump'] : []),
    ...(typeof bump === 'object' ? ['--bump-revision', bump.by.toString()] : []),
    ...(leaderKeys === 'keep' ? ['--keep-leader-keys'] : []),
  ];
}

function whyNotEtcdutl({ content, areIdsUnknown }: PlanInput): string | undefined {
  if (areIdsUnknown === true) return 'etcd-warden derives the token from the saved data';
  if (content.revision !== undefined) return 'etcdutl can restore only the latest revision of a snapshot';
  if (content.only.length > 0 || content.without.length > 0) return 'etcdutl always restores all keys';
  if (content.leaderKeys === 'omit') return 'etcdutl cannot omit leader keys';
  if (content.bump === 'none') return undefined;
  return 'the restore bumps revisions unless it has --no-bump, and to do that etcdutl adds a record that the other members do not have';
}

// Builds the steps that prove that each host can do its part, before etcd is stopped.

/** For a plan that was printed in a pod. */
export function prepareHosts(input: PlanInput): PlanStep[] {
  const { fromPod, platform, source, sourceFlags, targets } = input;
  if (fromPod === undefined) return [];
  const { certificates } = fromPod;
  const isRancher = PLATFORM_TABLE[platform].rancher !== undefined;
  const dataDirs = [...new Set(targets.map(({ dataDir }) => dataDir))].join(', ');
  const readCheck = `${sourceCommand(input, ...readArgs(input))} > /dev/null`;
  return [
    step({
      name: 'prepare-hosts',
      title: 'check that the hosts can read the backup',
      why: "this plan was printed in a pod, but its commands run on the hosts, as root. They need the etcd-warden executable, and none of the pod's files. Do not stop anything until this step succeeds",
      where: isRancher ? 'the first server' : EACH_MEMBER_HOST,
      commands: [thenReady(...(isRancher || certificates.length === 0 ? [] : [command('ls', ...certificates)]), readCheck)],
      answer: '"ready"',
      notes: [
        ...hostNeedsNotes(fromPod),
        ...(isRancher
          ? []
          : [
              `a pod cannot see the data directories of the hosts. The plan uses ${dataDirs}: if that is wrong, plan again with --data-dir`,
            ]),
        `retention removes ${source.name} in time. If you keep this plan for later, get a current one on a host. This finds the newest data; with --latest, it uses the newest backup:\n${sourceCommand(input, 'recover', '--plan', ...sourceFlags)}`,
      ],
    }),
  ];
}

export function hostNeedsNotes({ keys, volumes }: HostNeeds): string[] {
  const keysNote = `first put these files into ${KEYS_DIR}, from the copies that you keep outside the cluster: ${keys.join(', ')}\n${command('mkdir', '-p', '-m', '700', KEYS_DIR)}`;
  return [
    ...(keys.length === 0 ? [] : [keysNote]),
    ...volumes.map((path) => `the store ${path} is a volume of the pod: mount or copy it to the same path on the host`),
  ];
}

/** For a plan that was printed on a host. */
export function proveReading(input: PlanInput, members: readonly MemberPlan[]): PlanStep[] {
  if (input.fromPod !== undefined) return [];
  const firstHere = members.find(({ here }) => here === true);
  const readers = members.filter((member) => member === firstHere || member.here !== true);
  const hosts = [...new Set(readers.filter((member) => member !== firstHere).map(({ host }) => host))];
  return readers.map((member) =>
    step({
      name: 'prepare-hosts',
      title: 'check that the backup can be read',
      why: 'do not stop anything until this step has succeeded everywhere',
      where: whereOf(member),
      member: member.name,
      commands: [thenReady(`${readCommand(input, member === firstHere)} > /dev/null`)],
      answer: '"ready"',
      notes: member === firstHere || input.peers === undefined ? [] : peerNotes(input.peers, hosts),
    }),
  );
}

function readCommand(input: PlanInput, here: boolean): string {
  if (input.skipHashCheck !== true) return sourceCommandOn(input, here, readArgs(input, here));
  // `export` refuses a file without a checksum.
  const { name, flags } = sourceOn(input, here);
  return sourceCommandOn(input, here, ['keys', name, '--limit', '1', ...flags]);
}

/**
 * The copy is only a note, because a host that has its own keys needs no SSH. It replaces no file. All hosts get the same
 * notes, so that their step is printed once.
 */
export function peerNotes({ files, variables, needsOwnLogin, config }: PeerSource, hosts: readonly string[]): Note[] {
  const pack = command('tar', '-C', '/', '-chf', '-', ...files.map((path) => path.slice(1)));
  const unpack = and('umask 077', 'tar -C / -xf - --skip-old-files --no-same-owner --no-same-permissions');
  const copies = hosts.map((host) => pipe(pack, ssh(host, unpack)));
  return [
    files.length > 0 && noteWith('if a host lacks the key files, first run its command on the host that printed the plan', ...copies),
    variables.length > 0 &&
      `${config === undefined ? '' : 'unless its configuration provides them, '}first export ${variables.join(', ')} there, and use the same shell for the later commands`,
    needsOwnLogin && 'that host needs its own login to the store, such as a profile or an instance role',
    config !== undefined &&
      `if its ${config.file} has the same store and keys, that file replaces the flags. To prevent that, omit ${PREFER_CONFIG}, also in later commands`,
  ].filter((note) => note !== false);
}

export function copiedKeysNotes(peers: PeerSource | undefined): string[] {
  if (peers === undefined || peers.files.length === 0) return [];
  return ['if you copied key files to other hosts only for this restore, remove those copies'];
}
