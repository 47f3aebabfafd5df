/** Chooses the data for a `--latest` plan. A member's data is used if it is newer than the backups. */
import { randomBytes } from 'node:crypto';
import { readStoredChanges, type StoredSegment } from '../../changes/stored.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { fromOutside, planCommand } from '../../platform/statefulset/hosts.ts';
import { type Platform, TABLE } from '../../platform/table.ts';
import { command } from '../../quote.ts';
import type { DataDirOrder } from '../../restore/from-data/source.ts';
import type { RestoreInputs, RestoreOrder } from '../../restore/prepare.ts';
import { parseAnswer } from '../../restore/sources/answer.ts';
import { newestData } from '../../restore/sources/find.ts';
import { judgeForPods } from '../../restore/sources/judge.ts';
import type { DataSource, JudgedSources } from '../../restore/sources/types.ts';
import { patternOf } from '../../restore/targets.ts';
import { listOption } from '../options.ts';
import { printNote } from '../output/terminal.ts';
import type { Answer, Invocation } from '../verb.ts';
import { etcdFor } from './order.ts';
import { givenFlags, ownFlags, REACH_ETCD, READ_BACKUPS } from './plan-input.ts';
import { backupBefore, planElsewhere } from './sources.ts';

export interface Newest {
  readonly judged?: JudgedSources | undefined;
  /** Set if the source is something other than the newest backup. */
  readonly order?: RestoreOrder | undefined;
  /** Set if the newest data is on another host. */
  readonly elsewhere?: Answer | undefined;
}

/** Warns if the data directory is newer than the backup. The old directory is kept, but the cluster would be rolled back. */
export async function noteNewer(invocation: Invocation, order: RestoreOrder, inputs: RestoreInputs): Promise<void> {
  if (!isForNewest(order)) return;
  const judged = await findNewest(invocation, order, { ...inputs, access: undefined });
  if (judged?.best?.kind !== 'disk') return;
  const line = command('etcd-warden', 'restore', '--from-data-dir', judged.best.place, '--plan');
  printNote(invocation.output, `NEWER DATA EXISTS: ${judged.why}. To restore that instead: ${line}`);
}

function isForNewest({ source }: RestoreOrder): boolean {
  if ('file' in source || 'member' in source || source.revision !== undefined) return false;
  return source.latest === true || source.reference === 'latest';
}

/** Only `--latest` lets the plan choose the data. */
export async function newestFor(
  invocation: Invocation,
  order: RestoreOrder,
  settings: ClusterConfig | undefined,
  inputs: RestoreInputs,
): Promise<Newest> {
  if ('member' in order.source) return { order: plannedOrder(order, order.source.member) };
  if (!isForNewest(order)) return {};
  const judged = await findNewest(invocation, order, inputs);
  const used = judged && sourceToUse(judged, order, { settings, stateDir: invocation.context.config.stateDir });
  if (judged === undefined || used === undefined) return { judged };
  if (used.order === undefined) return { judged, elsewhere: planElsewhere(judged, used.source, wardenFor(invocation, inputs)) };
  return { judged, order: used.order };
}

/** The restore Jobs of a StatefulSet read backups, not disks. For the last parameter, see {@link planCommand}. */
export async function newestForPods(
  invocation: Invocation,
  order: RestoreOrder,
  inputs: RestoreInputs,
  { unit, beside }: { readonly unit: string; readonly beside: string | undefined },
): Promise<Newest> {
  if (!isForNewest(order)) return {};
  const found = await findNewest(invocation, { dataDir: undefined, walDir: undefined }, inputs);
  if (found === undefined) return {};
  const judged = judgeForPods(found.sources);
  const { best } = judged;
  if (best === undefined || best.kind === 'backup') return { judged };
  if (best.kind === 'changes')
    return { judged, order: { ...order, source: { reference: best.name, revision: BigInt(best.revision ?? 0) } } };
  const warden = wardenFor(invocation, inputs);
  const planner = warden('restore', '--latest', '--plan', '--manifest', '-', ...ownFlags(invocation.options));
  const again = planCommand(unit, planner, undefined, beside);
  return { judged, elsewhere: backupBefore(judged, best, fromOutside(unit, warden('backup')), again) };
}

export function storeFlags({ options }: Invocation, { stores }: RestoreInputs): string[] {
  const given = { folder: process.cwd(), stores };
  const own = (['call', 'store'] as const).flatMap((scope) => givenFlags(options, scope, undefined, given));
  return [...own, ...givenFlags(options, 'cluster', READ_BACKUPS, given)];
}

/** Returns a function that builds another command of the plan with the flags of the current invocation. */
export function wardenFor(
  { options, loaded }: Invocation,
  { stores }: RestoreInputs,
  platform?: Platform,
): (...words: readonly string[]) => string {
  const given = { folder: process.cwd(), stores };
  const reach = givenFlags(options, 'cluster', REACH_ETCD, given);
  const { certificates } = platform === undefined ? {} : TABLE[platform];
  const usual = certificates === undefined ? [] : ['--cacert', certificates.ca, '--cert', certificates.cert, '--key', certificates.key];
  const flags = [
    ...(['call', 'store'] as const).flatMap((scope) => givenFlags(options, scope, undefined, given)),
    ...givenFlags(options, 'cluster', ['endpoints', ...READ_BACKUPS], given),
    ...(loaded.config.file === undefined && reach.length === 0 ? usual : reach),
  ];
  return (...words) => command('etcd-warden', ...words, ...flags);
}

/** @returns undefined while the cluster has quorum */
async function findNewest(
  invocation: Invocation,
  { dataDir, walDir }: Pick<RestoreOrder, 'dataDir' | 'walDir'>,
  { access, catalog, stores, changeStores = stores }: RestoreInputs,
): Promise<JudgedSources | undefined> {
  const { signal, progress } = invocation.context;
  const elsewhere = listOption(invocation, 'survivor').map(parseAnswer);
  progress({ step: 'look', message: 'searching for the newest data' });
  const segments = async (): Promise<readonly StoredSegment[]> =>
    catalog === undefined ? [] : (await readStoredChanges(changeStores, catalog.cluster, signal)).segments;
  return newestData({ access, catalog, segments, dataDir, walDir, elsewhere }, signal);
}

/** The source that a plan uses instead of the newest backup. */
interface NewestSource {
  readonly source: DataSource;
  /** Undefined if the disk is on another host. */
  readonly order: RestoreOrder | undefined;
}

/** @returns undefined if the newest backup is the newest data */
function sourceToUse(
  { best }: JudgedSources,
  order: RestoreOrder,
  { settings, stateDir }: { readonly settings: ClusterConfig | undefined; readonly stateDir: string },
): NewestSource | undefined {
  if (best === undefined || best.kind === 'backup') return undefined;
  if (best.kind === 'changes')
    return { source: best, order: { ...order, source: { reference: best.name, revision: BigInt(best.revision ?? 0) } } };
  const { disk } = best;
  if (disk === undefined) return { source: best, order: undefined };
  const member: DataDirOrder = {
    path: disk.dataDir,
    walDir: disk.walDir,
    ...etcdFor(undefined, settings, stateDir),
    planned: true,
  };
  // The new members reuse the paths of the old members, even if no option specifies them.
  const places = {
    dataDir: order.dataDir ?? patternOf(disk.dataDir, best.name),
    walDir: order.walDir ?? (disk.walDir === undefined ? undefined : patternOf(disk.walDir, best.name)),
  };
  return { source: best, order: plannedOrder({ ...order, ...places }, member) };
}

/** All hosts in a plan must use the same token, and the file from which it could be derived does not exist yet. */
function plannedOrder(order: RestoreOrder, member: DataDirOrder): RestoreOrder {
  return {
    ...order,
    source: { member, revision: undefined },
    attempt: 1,
    token: order.token ?? `restore-${randomBytes(12).toString('hex')}`,
  };
}
