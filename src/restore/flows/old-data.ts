/** Finds the data on this host that `--replace` would move aside, and decides whether it may. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { relatedClusterIds } from '../../catalog/generations/cluster-ids.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { refused, type WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { StoredMember } from '../../mvcc/members.ts';
import { isSameFile } from '../../platform/instances/files.ts';
import { areDifferentClusters, DEFAULT_CLUSTER_ID } from '../../platform/instances/match.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { mayRecoverUnattended } from '../../platform/platform.ts';
import { command } from '../../util/quote.ts';
import { resolveLocation } from '../build/directory/location.ts';
import { newCluster } from '../build/identity.ts';
import { readDataVersions } from '../disk-clusters.ts';
import { contentArgs, noAuthArgs, restoreArgv } from '../plan/commands.ts';
import type { PlanInput } from '../plan/types.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from '../prepare/prepare.ts';

export interface OldData {
  /** The directories on this host whose data the restore moves aside. */
  readonly directories: readonly string[];
  /** The same, with their WAL directories. */
  readonly paths: readonly DataPaths[];
  readonly doubts: readonly Doubt[];
  /** One for each directory with the data of a different cluster, or whose WAL is elsewhere. */
  readonly warnings: readonly string[];
}

export async function inspectOldData(
  { request, summary, everyTarget, platform }: PreparedRestore,
  { catalog }: RestoreInputs,
  signal: AbortSignal,
): Promise<OldData> {
  const { source, cluster, targets, needed } = request;
  const from = {
    name: source.name,
    clusterId: source.backup?.manifest.clusterId ?? source.clusterId,
    members: summary?.members ?? [],
    // The same restore may have run here before.
    relatedIds: [...relatedClusterIds(catalog), hex(cluster.clusterId)],
  };
  const paths: DataPaths[] = [];
  const doubts: Doubt[] = [];
  for (const target of targets.length > 0 ? targets : everyTarget.filter(({ here }) => here)) {
    // An unusable directory is among the refusals.
    const location = await resolveLocation(target, needed).catch(() => undefined);
    if (location === undefined || location.data.contents.length + (location.wal?.contents.length ?? 0) === 0) continue;
    paths.push({ dataDir: target.dataDir, walDir: target.walDir });
    const doubt = await findDoubt(target, from, signal);
    if (doubt !== undefined) doubts.push(doubt);
  }
  const directories = paths.map(({ dataDir }) => dataDir);
  const foreign = doubts.filter(({ kind }) => kind === 'foreign').map(({ message }) => message);
  // If this host shows the settings of etcd, the restore already follows its --wal-dir.
  const withoutSettings = paths.filter(({ dataDir }) => platform.local?.some((setup) => setup.dataDir === dataDir) !== true);
  const walWarnings = await Promise.all(withoutSettings.map(findWalWarnings));
  return { directories, paths, doubts, warnings: [...foreign, ...walWarnings.flat()] };
}

/** An etcd that keeps its --wal-dir would start the restored database with the old log. */
async function findWalWarnings({ dataDir, walDir }: DataPaths): Promise<string[]> {
  if (walDir !== undefined) return [];
  const names = await readdir(join(dataDir, 'member')).catch((): string[] => []);
  if (!names.includes('snap') || names.includes('wal')) return [];
  return [
    `the old data in ${dataDir} has no WAL. If etcd ran with --wal-dir, remove that setting, or repeat the restore with the same --wal-dir: etcd must not start with the old WAL`,
  ];
}

export interface ClusterFacts {
  /** In hex. A snapshot file does not record it. */
  readonly clusterId: string | undefined;
  /** Empty if the database cannot be read. */
  readonly members: readonly Pick<StoredMember, 'id' | 'name' | 'clientUrls'>[];
}

export interface SourceCluster extends ClusterFacts {
  readonly name: string;
  /** The IDs of the clusters that preceded or replaced it. */
  readonly relatedIds: readonly string[];
}

interface Doubt {
  /** `unproved`: the IDs are equal only because both clusters have default settings. */
  readonly kind: 'foreign' | 'unproved';
  /** Names both clusters. */
  readonly message: string;
}

/** @returns undefined if the data belongs to the source's cluster or a related one, or is too damaged to tell */
async function findDoubt(paths: DataPaths, source: SourceCluster, signal: AbortSignal): Promise<Doubt | undefined> {
  const found = (await readDataVersions([paths], signal)).find(({ isSetAside }) => !isSetAside);
  if (found === undefined) return undefined;
  const kind = kindOf(found, source);
  if (kind === undefined) return undefined;
  const both = `${describe(found)}, and ${source.name} is from ${describe(source)}`;
  return {
    kind,
    message:
      kind === 'foreign'
        ? `${paths.dataDir} contains the data of a different cluster: it is from ${both}`
        : `${paths.dataDir} is from ${both}. Every etcd with default settings has this ID, so they may be different clusters`,
  };
}

export function kindOf(found: ClusterFacts, source: Omit<SourceCluster, 'name'>): Doubt['kind'] | undefined {
  const shared = found.members.filter(({ id }) => source.members.some((member) => member.id === id));
  const isKnown = found.clusterId !== undefined && [source.clusterId, ...source.relatedIds].includes(found.clusterId);
  if (found.clusterId === DEFAULT_CLUSTER_ID && (shared.length > 0 || isKnown)) {
    // Neither names nor client URLs go into the IDs. A member that a restore built has no client URLs until it starts.
    const differs = ({ id, name, clientUrls }: ClusterFacts['members'][number]): boolean =>
      source.members.some((each) => each.id === id && (each.name !== name || areDisjoint(each.clientUrls, clientUrls)));
    return shared.some(differs) ? 'foreign' : 'unproved';
  }
  return !isKnown && areDifferentClusters(idsOf(found), idsOf(source)) ? 'foreign' : undefined;
}

/**
 * The data of a different cluster is replaced only if the operator has named its directory, or confirms at a prompt.
 * @throws WardenError `refused`
 */
export function refuseForeignData(doubts: readonly Doubt[], consent: { readonly isNamed: boolean; readonly isPrompted: boolean }): void {
  if (consent.isNamed || consent.isPrompted) return;
  const foreign = doubts.find(({ kind }) => kind === 'foreign');
  if (foreign !== undefined) throw refused(foreign.message, 'if you want to replace that cluster, name its directory with --data-dir');
}

function idsOf({ clusterId, members }: ClusterFacts): Parameters<typeof areDifferentClusters>[0] {
  return { clusterIds: clusterId === undefined ? [] : [clusterId], memberIds: members.map(({ id }) => hex(id)) };
}

function areDisjoint(some: readonly string[], others: readonly string[]): boolean {
  return some.length > 0 && others.length > 0 && !some.some((url) => others.includes(url));
}

function describe({ clusterId, members }: ClusterFacts): string {
  const names = members.map(({ id, name, clientUrls: [url] }) => `${name || hex(id)}${url === undefined ? '' : ` at ${url}`}`);
  return `${clusterId === undefined ? 'a cluster' : `cluster ${clusterId}`}${names.length === 0 ? '' : ` (${names.toSorted().join(', ')})`}`;
}

// Finds a `--replace` that would leave etcd's data alone, and the command that replaces that data.

export interface NotReplaced {
  readonly reason: string;
  /** Restores the same data in place, or prints the plan for that. */
  readonly command: string;
}

/** Without `--data-dir`, a restore writes NAME.etcd, as etcdutl does. That is rarely the directory that `--replace` means. */
export async function findReplaceRefusal(
  options: RestoreOptions,
  prepared: PreparedRestore,
  old: OldData,
  input: PlanInput,
): Promise<WardenError | undefined> {
  // RKE2 and k3s have a refusal of their own, which leads to their procedure.
  const isRancher = PLATFORM_TABLE[prepared.platform.platform].rancher !== undefined;
  if (options.dataDir !== undefined || isRancher || !(await missesEtcdData(options, prepared, old))) return undefined;
  const used = usedDirectoriesOf(prepared);
  const instead = used.length === 0 ? 'which has no data to replace' : `and leave etcd's data in ${used.join(', ')} as it is`;
  return refused(
    `--replace needs --data-dir: the restore would write to ${writtenDirectoriesOf(prepared).join(', ')}, ${instead}`,
    `name the directory to replace with --data-dir, or omit --replace. For etcd's own directory, run \`${command(...inPlaceArgv(options, prepared, input))}\``,
  );
}

/** The operator may have named another directory on purpose, so the restore only reports it. */
export async function findNotReplaced(
  options: RestoreOptions,
  prepared: PreparedRestore,
  old: OldData,
  input: PlanInput,
): Promise<NotReplaced | undefined> {
  if (!(await missesEtcdData(options, prepared, old))) return undefined;
  const [used, written] = [usedDirectoriesOf(prepared), writtenDirectoriesOf(prepared)];
  return {
    reason: `etcd's data in ${used.join(', ')} was NOT REPLACED: the restore wrote to ${written.join(', ')}`,
    command: command(...inPlaceArgv(options, prepared, input)),
  };
}

async function missesEtcdData(options: RestoreOptions, prepared: PreparedRestore, old: OldData): Promise<boolean> {
  if (!options.replace) return false;
  const [used, written] = [usedDirectoriesOf(prepared), writtenDirectoriesOf(prepared)];
  // If this host does not show etcd's directory, one that was named or had data is taken for it.
  const mayBeUsed = options.dataDir !== undefined || old.paths.length > 0 || prepared.platform.platform === 'kubeadm';
  if (used.length === 0) return !mayBeUsed;
  const matches = await Promise.all(used.flatMap((dataDir) => written.map((target) => isSameFile('/', dataDir, target))));
  return !matches.includes(true);
}

function usedDirectoriesOf({ platform }: PreparedRestore): string[] {
  return platform.local?.flatMap(({ dataDir }) => dataDir ?? []) ?? [];
}

function writtenDirectoriesOf({ request }: PreparedRestore): string[] {
  return request.targets.map(({ dataDir }) => dataDir);
}

/** Returns the `recover` command for the same data, if it could replace the data of this host's etcd. */
export function recoverCommandOf({ source }: RestoreOptions, { platform }: PreparedRestore, input: PlanInput): string | undefined {
  const isMoved = input.targets.some(({ here, movedFrom }) => here === true && movedFrom !== undefined);
  if (!isMoved || platform.doubt !== undefined || !mayRecoverUnattended(platform)) return undefined;
  return command('etcd-warden', 'recover', ...repeatedArgsOf(source, input));
}

/** Returns the arguments for the same data, with the flags that protect the backup which the command takes or plans. */
function repeatedArgsOf(source: RestoreOptions['source'], input: PlanInput): string[] {
  const flags = [...input.sourceFlags, ...(input.backupFlags ?? []), ...contentArgs(input.content), ...noAuthArgs(input)];
  return [...sourceArgsOf(source, input), ...flags];
}

export function sourceArgsOf(source: RestoreOptions['source'], input: PlanInput): string[] {
  if (!('member' in source)) return [input.source.name];
  const { path, walDir, salvage, acceptsMissingWrites } = source.member;
  return [
    '--from-data-dir',
    path,
    ...(walDir === undefined ? [] : ['--from-wal-dir', walDir]),
    ...(salvage === undefined ? [] : ['--salvage']),
    ...(acceptsMissingWrites === true ? ['--accept-missing-writes'] : []),
  ];
}

/** One command restores a single member. Several members, or an unknown directory, need a plan. */
function inPlaceArgv({ source }: RestoreOptions, { platform, summary }: PreparedRestore, input: PlanInput): string[] {
  const { dataDir, walDir } = platform;
  const [member, ...others] = summary?.members ?? [];
  if ('member' in source || dataDir === undefined || member === undefined || others.length > 0)
    return ['etcd-warden', 'restore', ...repeatedArgsOf(source, input), '--plan'];
  const cluster = newCluster(new Map([[member.name, member.peerUrls]]), input.cluster.token);
  return restoreArgv({ ...input, cluster }, { members: [member.name], dataDir, walDir, here: true, replace: true });
}
