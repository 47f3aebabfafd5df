/** Finds a `--replace` that would leave etcd's data alone, and the command that replaces that data. */
import { refused, type WardenError } from '../../errors.ts';
import { isSameFile } from '../../platform/instances/files.ts';
import { mayRecover } from '../../platform/platform.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { newCluster } from '../build/identity.ts';
import { contentArgs, restoreArgv } from '../plan/commands.ts';
import type { PlanInput } from '../plan/types.ts';
import { command } from '../../util/quote.ts';
import type { PreparedRestore, RestoreOptions } from '../prepare/prepare.ts';
import type { OldData } from './old-data.ts';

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
  if (!isMoved || platform.doubt !== undefined || !mayRecover(platform)) return undefined;
  return command('etcd-warden', 'recover', ...repeatedArgsOf(source, input));
}

/** Returns the arguments for the same data, with the flags that protect the backup which the command takes or plans. */
function repeatedArgsOf(source: RestoreOptions['source'], input: PlanInput): string[] {
  return [...sourceArgsOf(source, input), ...input.sourceFlags, ...(input.backupFlags ?? []), ...contentArgs(input.content)];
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
