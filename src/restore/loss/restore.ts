/** Makes the account of a restore that replaces existing data, and that of a plan. */
import { resolve } from 'node:path';
import type { JobContext } from '../../context.ts';
import { type DataPaths, hasData } from '../../data-dir/data-dir.ts';
import { findProcessUsing } from '../../data-dir/in-use.ts';
import { hex } from '../../etcd/ids.ts';
import { DEFAULT_CLUSTER_ID } from '../../platform/instances/match.ts';
import { USUAL_DATA_DIR } from '../../platform/platform.ts';
import { compareBigints, pushAll } from '../../util/values.ts';
import { memberText } from '../../util/names.ts';
import { plural } from '../../util/words.ts';
import { inspectDisk } from '../candidates/collect.ts';
import type { DataSource } from '../candidates/types.ts';
import { type PreparedRestore, type RestoreInputs, type RestoreOptions, revisionReached } from '../prepare/prepare.ts';
import type { Preview } from '../preview/preview.ts';
import type { LossAccount, Omission } from './account/types.ts';
import { type DataCopy, readAccount } from './compare.ts';
import { readDiskCopy, readMemberCopy, unreadableCopy, withHistory } from './copies.ts';
import {
  type FixedSource,
  isWholeDisk,
  type KeptSource,
  laterWritesOf,
  listStoredData,
  omissionsOf,
  openBackupsOf,
  readSourceCopy,
  readStoredCopies,
  readUndoneCopies,
} from './stored.ts';

interface Replacing extends Pick<KeptSource, 'logins'> {
  readonly source: RestoreOptions['source'];
  readonly prepared: PreparedRestore;
  /** The data that is moved aside. */
  readonly replaced: readonly DataPaths[];
  /** Further histories, such as those of running members. */
  readonly others?: readonly DataCopy[];
  /** They include the members that do not respond. Only those can have writes beyond the data of a member. */
  readonly listsAllMembers?: boolean;
}

/** @throws only when the signal aborts */
export async function readRestoreLoss(
  { source, prepared, replaced, logins, others = [], listsAllMembers = false }: Replacing,
  inputs: RestoreInputs,
  { signal, now }: JobContext,
): Promise<LossAccount> {
  const { only, without } = prepared.request.content;
  const kept: KeptSource = {
    source: fixedSourceOf(source, prepared),
    revision: String(revisionReached(prepared)),
    dropsLog: (prepared.survivor?.lostEntries ?? 0) > 0,
    only: only.map(String),
    without: without.map(String),
    logins,
  };
  const stored = inputs.catalog && (await listStoredData(inputs.catalog, inputs, signal));
  const inStores = stored === undefined ? [] : await readStoredCopies(stored, openBackupsOf(stored.catalog), signal);
  if (stored !== undefined) pushAll(inStores, await readUndoneCopies(stored, revisionReached(prepared), signal));
  const otherDisks = replaced.filter(({ dataDir }) => !isWholeDisk(kept.source, dataDir));
  const onDisks = await Promise.all(otherDisks.map((paths) => readDiskCopy(paths, signal)));
  const laterWrites = 'member' in source && listsAllMembers ? [] : [laterWritesOf(kept, now())];
  const omissions = [...raftLogLossOf(prepared), ...omissionsOf(kept), ...laterWrites];
  return readAccount(await readSourceCopy(kept, stored, signal), [...others, ...onDisks, ...inStores], signal, omissions);
}

/** Returns what is damaged in the raft log of the source, or cannot be applied. */
export function raftLogLossOf({ survivor }: PreparedRestore, { inPod = false } = {}): Omission[] {
  if (survivor === undefined) return [];
  const { log, lostEntries, noEtcd } = survivor;
  const messages = [...(log?.warnings ?? [])];
  if (lostEntries > 0 && noEtcd !== undefined) {
    const entries = plural(lostEntries, 'raft log entry', `${lostEntries} raft log entries`);
    const fix = inPod ? 'give the StatefulSet an image with etcd' : 'add --etcd with an etcd binary';
    messages.push(`the last ${entries}, because ${noEtcd.reason}. To keep them, ${fix} of the same release`);
  }
  return messages.map((message) => ({ certainty: 'lost', message }));
}

export function fixedSourceOf(source: RestoreOptions['source'], { request, chosen, survivor }: PreparedRestore): FixedSource {
  const revision = (chosen?.recoveryPoint?.revision ?? request.content.revision)?.toString();
  const { valueCheck } = request.source;
  if ('member' in source) {
    const reconstruction = survivor?.reconstruction;
    const { path, walDir, onto = reconstruction?.backup } = source.member;
    return { kind: 'disk', path, walDir, onto, revision, reconstruction, valueCheck };
  }
  if ('file' in source) return { kind: 'file', path: resolve(source.file), identity: request.source.identity, revision, valueCheck };
  const { id, asOfMs } = request.source.backup!;
  const time = new Date(chosen?.timeBracket?.before?.timeMs ?? chosen?.reachedMs ?? asOfMs).toISOString();
  return { kind: chosen?.recoveryPoint === undefined ? 'backup' : 'changes', id, revision, time };
}

// Makes the account of a plan. Unlike a restore, a plan may be made while the old members still run.

interface Planned extends Replacing {
  readonly preview: Preview | undefined;
  /** The data directories that other hosts reported. */
  readonly elsewhere: readonly DataSource[];
}

export interface PlanLoss {
  readonly account: LossAccount;
  /** Whether the old cluster still accepts writes. */
  readonly hasQuorum: boolean;
}

/**
 * @returns undefined if the plan does not go back: it uses a member's data, or builds a copy beside the original
 * @throws only when the signal aborts
 */
export async function readPlanLoss(planned: Planned, inputs: RestoreInputs, context: JobContext): Promise<PlanLoss | undefined> {
  const isClone = planned.prepared.replacement.original.length > 0;
  if ('member' in planned.source || (isClone && planned.replaced.length === 0)) return undefined;
  return readOldClusterLoss(planned, inputs, context);
}

/** @throws only when the signal aborts */
export async function readOldClusterLoss(planned: Planned, inputs: RestoreInputs, context: JobContext): Promise<PlanLoss> {
  const { prepared, preview, elsewhere, others: unseen = [] } = planned;
  const { signal } = context;
  const isClone = prepared.replacement.original.length > 0;
  const running = isClone ? undefined : await readNewestMember(prepared, inputs, signal);
  // A survivor reports its leader for a while after the quorum is lost. The comparison has tried a read.
  const current = preview?.compared?.with;
  const hasQuorum = running !== undefined && (current?.kind === 'cluster' ? current.quorum : running.copy.history.isWritable === true);
  const asCluster = hasQuorum && running !== undefined ? ({ kind: 'cluster', name: running.clusterId } as const) : {};
  const members = running === undefined ? [] : [withHistory(running.copy, { ...asCluster, isWritable: hasQuorum })];

  // A running member has more than its disk shows.
  const withoutRunning = (disks: readonly DataPaths[]) => (running === undefined ? disks : findUnused(disks, signal));
  const replaced = await withoutRunning(planned.replaced);
  const abandoned = isClone ? [] : await withoutRunning(await findAbandonedDisks(planned, signal));
  const onDisks = await Promise.all(
    abandoned.map(async (disk) => withHistory(await readDiskCopy(disk, signal), { remainsIn: disk.dataDir })),
  );
  const others = [...members, ...onDisks, ...elsewhere.map(reportedCopyOf), ...unseen];
  return { account: await readRestoreLoss({ ...planned, replaced, others }, inputs, context), hasQuorum };
}

async function readNewestMember(
  { running }: PreparedRestore,
  { access }: RestoreInputs,
  signal: AbortSignal,
): Promise<{ readonly copy: DataCopy; readonly clusterId: string } | undefined> {
  if (access === undefined) return undefined;
  const own = running.found.endpoints.filter(({ endpoint }) => !running.foreign.includes(endpoint));
  const members = await Promise.all(
    own.map(async ({ endpoint, clusterId }) => ({
      copy: await readMemberCopy(`the member at ${endpoint}`, access, endpoint, signal),
      clusterId: hex(clusterId),
    })),
  );
  const revisionOf = ({ copy }: { readonly copy: DataCopy }): bigint => BigInt(copy.history.revision ?? 0);
  return members.toSorted((a, b) => compareBigints(revisionOf(b), revisionOf(a)))[0];
}

/** The old members give up their writes even if the plan restores into other directories. */
async function findAbandonedDisks({ prepared, replaced }: Planned, signal: AbortSignal): Promise<DataPaths[]> {
  const { local } = prepared.platform;
  const disks: DataPaths[] = [];
  for (const { dataDir, walDir } of local ?? (await findUsualDisk(prepared, signal))) {
    if (dataDir === undefined || replaced.some((disk) => disk.dataDir === dataDir)) continue;
    // A directory that cannot be read may well hold data.
    if (await hasData(dataDir).catch(() => true)) disks.push({ dataDir, walDir });
  }
  return disks;
}

/** A stopped etcd that a script starts leaves no other trace. */
async function findUsualDisk({ clusterIds, summary }: PreparedRestore, signal: AbortSignal): Promise<DataPaths[]> {
  const usual = { dataDir: USUAL_DATA_DIR, walDir: undefined };
  const disk = await inspectDisk(usual, signal);
  if (disk?.clusterId === undefined || !clusterIds.includes(disk.clusterId)) return [];
  // Every etcd with default settings has the same cluster ID.
  const isMember = disk.clusterId !== DEFAULT_CLUSTER_ID || summary?.members.some(({ name }) => name === disk.name) === true;
  return isMember ? [usual] : [];
}

async function findUnused(disks: readonly DataPaths[], signal: AbortSignal): Promise<DataPaths[]> {
  const users = await Promise.all(disks.map(({ dataDir }) => findProcessUsing([dataDir], signal)));
  return disks.filter((_, index) => users[index] === undefined);
}

function reportedCopyOf({ name, host, place, revision, waiting }: DataSource): DataCopy {
  const copy = unreadableCopy('disk', `the disk of ${memberText(name)} (${host}: ${place})`, 'it is on another host');
  return withHistory(copy, { revision, unapplied: waiting, remainsIn: copy.history.name });
}
