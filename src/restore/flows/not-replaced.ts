/** Explains a restore that leaves etcd's data alone, and how to replace that data. Scripts rely on the default NAME.etcd, so even `--replace` writes there. */
import { isSameFile } from '../../platform/instances/files.ts';
import { mayRecover } from '../../platform/platform.ts';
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

export async function findNotReplaced(
  options: RestoreOptions,
  prepared: PreparedRestore,
  old: OldData,
  input: PlanInput,
): Promise<NotReplaced | undefined> {
  if (!options.replace) return undefined;
  const written = prepared.request.targets.map(({ dataDir }) => dataDir);
  const used = prepared.platform.local?.flatMap(({ dataDir }) => dataDir ?? []) ?? [];
  const matches = await Promise.all(used.flatMap((dataDir) => written.map((target) => isSameFile('/', dataDir, target))));
  if (matches.includes(true)) return undefined;
  // If this host does not show etcd's directory, one that was named or had data is taken for it.
  const mayBeUsed = options.dataDir !== undefined || old.paths.length > 0 || prepared.platform.platform === 'kubeadm';
  if (used.length === 0 && mayBeUsed) return undefined;

  const where = used.length === 0 ? '' : ` in ${used.join(', ')}`;
  const why = options.dataDir === undefined ? 'without --data-dir, ' : '';
  return {
    reason: `etcd's data${where} was NOT REPLACED: ${why}the restore wrote to ${written.join(', ')}`,
    command: command(...inPlaceArgv(options, prepared, input)),
  };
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

function sourceArgsOf(source: RestoreOptions['source'], input: PlanInput): string[] {
  if (!('member' in source)) return [input.source.name];
  const { path, walDir } = source.member;
  return ['--from-data-dir', path, ...(walDir === undefined ? [] : ['--from-wal-dir', walDir])];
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
