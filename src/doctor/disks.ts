/** Measures the disks of the members on this host, and says what this process cannot see. */
import { stat, statfs } from 'node:fs/promises';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { walDirectoryOf } from '../data-dir/data-dir.ts';
import { findLeftoverFiles, type LeftoverFiles, readWalUsage, type WalUsage } from '../data-dir/usage.ts';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import { labelOf } from '../etcd/cluster/cluster-view.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterView, Member } from '../etcd/types.ts';
import { diskReader, findLocalMembers, findMemberDirectories, type MemberDirectories } from '../maintenance/observe/local-members.ts';
import type { Launch } from '../platform/instances/types.ts';
import { findDiskPaths } from '../platform/record/observe.ts';
import { RECORD_COMMAND } from '../platform/record/record.ts';
import { sidecarPodOf } from '../platform/sidecar.ts';
import { type WalRetention, walRetentionOf } from '../platform/wal-retention.ts';
import { codesNeeding, type FindingCode } from '../telemetry/findings/findings.ts';
import { memberText } from '../util/names.ts';

type Owner = Pick<MemberDisk, 'member' | 'retention'>;
type Space = Pick<MemberDisk, 'freeBytes' | 'capacityBytes' | 'freeInodes'> & { readonly device: number };

const TIMEOUT_MS = 2_000;
const NOTHING: MemberDisks = { disks: [], gaps: [], unchecked: [] };

/**
 * Covers the members that respond; `doctor/host` examines the others. Never rejects.
 * @param view undefined if no member responds. Only a configured `dataDir` is measured then
 */
export async function readMemberDisks(
  cluster: ClusterConfig,
  view: ClusterView | undefined,
  { config, signal }: Pick<JobContext, 'config' | 'signal'>,
): Promise<MemberDisks> {
  const usual = walRetentionOf(undefined);
  const readDataDir = (dataDir: string, member: string | undefined): Promise<MemberDisks> =>
    readDisks({ paths: { dataDir, walDir: undefined } }, { member, retention: usual });
  if (view === undefined) return cluster.dataDir === undefined ? NOTHING : readDataDir(cluster.dataDir, undefined);
  const pod = sidecarPodOf(cluster, config);
  if (pod === undefined) return readHostDisks(cluster, view, signal);

  const volumes = await diskReader(cluster, config)(view, signal);
  const readVolume = async ({ id, name }: Member): Promise<MemberDisks> => {
    if (name === pod.name && pod.dataDir !== undefined) return readDataDir(pod.dataDir, name);
    const volume = volumes.get(hex(id));
    if (volume === undefined) return NOTHING;
    return { ...NOTHING, disks: [{ member: name, retention: usual, freeBytes: volume.freeBytes, holdsWal: true }] };
  };
  return combined(await Promise.all(view.members.filter(({ reachable }) => reachable).map(readVolume)));
}

async function readHostDisks(cluster: ClusterConfig, view: ClusterView, signal: AbortSignal): Promise<MemberDisks> {
  const local = await findLocalMembers(view, cluster.endpoints, signal);
  const directories = await findMemberDirectories(view, cluster, local);
  const readMember = async (member: Member): Promise<MemberDisks> => {
    const name = labelOf(member);
    const launch = local.launches.get(member.id);
    const found = directories.get(member.id);
    if (found === undefined) return launch === undefined ? NOTHING : unmeasured(hiddenDiskGapOf(name, launch.inside?.dataDir, 'detected'));
    const measured = await readDisks(found, { member: name, retention: walRetentionOf(launch, member.status?.version) });
    return launch === undefined ? measured : { ...measured, gaps: [...measured.gaps, ...settingsGapsOf(name, launch)] };
  };
  const ofMembers = combined(await Promise.all(view.members.filter(({ reachable }) => reachable).map(readMember)));
  // A configured `dataDir` shows the disk of a member whose settings are private.
  const hasDisk = ofMembers.disks.length > 0 && [...directories.keys()].some((id) => !local.launches.has(id));
  const gaps = local.unidentified.map((label) => unidentifiedGapOf(label, hasDisk));
  return combined([ofMembers, ...(hasDisk ? [{ ...NOTHING, gaps }] : gaps.map(unmeasured))]);
}

function readDisks({ paths, launch }: MemberDirectories, owner: Owner): Promise<MemberDisks> {
  const { member = 'etcd' } = owner;
  // Show the paths that the operator knows. Those of a container are read through /proc.
  const shown = launch?.dataDir === undefined ? (launch?.inside ?? paths) : { dataDir: launch.dataDir, walDir: launch.walDir };
  const read = async (): Promise<MemberDisks> => {
    const at = await findDiskPaths(paths, launch);
    const [data, walSpace, wal] = await Promise.all([readSpace(at.database), readSpace(at.wal), readWalUsage(walDirectoryOf(paths))]);
    const isShared = data?.device === walSpace?.device;
    const walDisk = walSpace && { ...owner, ...walSpace, path: isShared ? shown.dataDir : walDirectoryOf(shown), holdsWal: true, wal };
    const dataDisk = isShared ? undefined : data && { ...owner, ...data, path: shown.dataDir, holdsWal: false };
    const leftovers = await findLeftoverFiles(paths.dataDir);
    const measured = [walDisk, dataDisk].filter((disk) => disk !== undefined);
    const disks = measured.map((disk) => (isShared || !disk.holdsWal ? { ...disk, leftovers } : disk));
    if (at.database !== undefined && at.wal !== undefined) return { ...NOTHING, disks };
    const hiddenPath = at.database === undefined ? shown.dataDir : walDirectoryOf(shown);
    return { ...unmeasured(hiddenDiskGapOf(member, hiddenPath, launch === undefined ? 'configured' : 'detected')), disks };
  };
  return withDiskTimeout(paths.dataDir, read, { timeoutMs: TIMEOUT_MS }).catch(() => unmeasured(failedDiskGapOf(member, shown.dataDir)));
}

function unmeasured(gap: string): MemberDisks {
  return { disks: [], gaps: [gap], unchecked: codesNeeding('member-disks') };
}

function combined(parts: readonly MemberDisks[]): MemberDisks {
  return {
    disks: parts.flatMap(({ disks }) => disks),
    gaps: parts.flatMap(({ gaps }) => gaps),
    unchecked: parts.flatMap(({ unchecked }) => unchecked),
  };
}

/** @returns undefined if the directory cannot be reached, or if its file system has no size */
async function readSpace(directory: string | undefined): Promise<Space | undefined> {
  if (directory === undefined) return undefined;
  const found = await Promise.all([statfs(directory), stat(directory)]).catch(() => undefined);
  if (found === undefined) return undefined;
  const [{ blocks, bavail, bsize, files, ffree }, { dev }] = found;
  if (blocks === 0) return undefined;
  return { device: dev, freeBytes: bavail * bsize, capacityBytes: blocks * bsize, freeInodes: files === 0 ? undefined : ffree };
}

// Words what this process cannot see of the etcd on its host, and what is not protected because of that.

const REMEDY = `run \`${RECORD_COMMAND}\` as root`;

function unidentifiedGapOf(label: string, hasDisk: boolean): string {
  const disk = hasDisk ? '' : 'its disk is not guarded, and ';
  return `this user cannot read the settings of ${label}, so ${disk}its history retention is unknown: ${REMEDY}`;
}

function settingsGapsOf(member: string, { complete, isRecorded, changedFile }: Launch): string[] {
  if (changedFile !== undefined)
    return [
      `${changedFile} has changed, and this user cannot read it, so the recorded settings of ${memberText(member)} still count: ${REMEDY}`,
    ];
  if (complete || isRecorded === true) return [];
  return [`this user cannot read all settings of ${memberText(member)}, such as its WAL directory and its history retention: ${REMEDY}`];
}

/** @param path undefined if the data directory is unknown */
function hiddenDiskGapOf(member: string, path: string | undefined, origin: 'detected' | 'configured'): string {
  const remedy =
    origin === 'detected' ? `${REMEDY}, and restart the service` : 'check that this directory is mounted, and that this user can reach it';
  const where = path === undefined ? '' : ` (${path})`;
  return `this user cannot see the disk of ${memberText(member)}${where}, so its free space is not guarded: ${remedy} (docs/reference/systemd.md#what-the-service-can-see)`;
}

/** These are no gaps, because the operator has nothing to fix: they hold for every remote client, and for every service. */
export function diskLimitsOf(disks: readonly MemberDisk[]): string[] {
  if (disks.length === 0) return ['no disk measured'];
  return disks.some(({ holdsWal, wal }) => holdsWal && wal === undefined) ? ['WAL size not measured'] : [];
}

function failedDiskGapOf(member: string, path: string): string {
  return `the disk of ${memberText(member)} (${path}) does not respond, so its free space is unknown: check the kernel log`;
}

export interface MemberDisks {
  readonly disks: readonly MemberDisk[];
  /** What this process cannot see of the members on its host. Each is a sentence with a remedy. */
  readonly gaps: readonly string[];
  /** The findings that a disk which was not measured may still have. */
  readonly unchecked: readonly FindingCode[];
}

/** One disk of a member. A member with `--wal-dir` can have two. */
export interface MemberDisk {
  /** Undefined if no member responds. */
  readonly member: string | undefined;
  /** Undefined for the volume of another pod, which reports only its free space. */
  readonly path?: string | undefined;
  readonly freeBytes: number;
  readonly capacityBytes?: number | undefined;
  /** Undefined if the file system has no such limit. */
  readonly freeInodes?: number | undefined;
  readonly holdsWal: boolean;
  /** Undefined if the WAL is on another disk, or if this user may not read it. */
  readonly wal?: WalUsage | undefined;
  readonly leftovers?: LeftoverFiles | undefined;
  readonly retention: WalRetention;
}
