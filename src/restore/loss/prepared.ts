/** Makes the account of a restore that replaces existing data. */
import { resolve } from 'node:path';
import type { JobContext } from '../../context.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { pushAll } from '../../util/arrays.ts';
import { plural } from '../../util/plural.ts';
import type { LossAccount, Omission } from './account/types.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from '../prepare/prepare.ts';
import { revisionReached } from '../prepare/revision-reached.ts';
import { readAccount } from './compare.ts';
import { readDiskCopy } from './copies.ts';
import { type FixedSource, isWholeDisk, type KeptSource, laterWritesOf, omissionsOf, readSourceCopy } from './source.ts';
import { listStoredData, openBackupsOf, readStoredCopies, readUndoneCopies } from './stored.ts';
import type { DataCopy } from './types.ts';

export interface Replacing {
  readonly source: RestoreOptions['source'];
  readonly prepared: PreparedRestore;
  /** The data that is moved aside. */
  readonly replaced: readonly DataPaths[];
  /** Further histories, such as those of running members. */
  readonly others?: readonly DataCopy[];
}

/** @throws only when the signal aborts */
export async function readRestoreLoss(
  { source, prepared, replaced, others = [] }: Replacing,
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
  };
  const stored = inputs.catalog && (await listStoredData(inputs.catalog, inputs, signal));
  const inStores = stored === undefined ? [] : await readStoredCopies(stored, openBackupsOf(stored.catalog), signal);
  if (stored !== undefined) pushAll(inStores, await readUndoneCopies(stored, revisionReached(prepared), signal));
  const otherDisks = replaced.filter(({ dataDir }) => !isWholeDisk(kept.source, dataDir));
  const onDisks = await Promise.all(otherDisks.map((paths) => readDiskCopy(paths, signal)));
  const omissions = [...raftLogLossOf(prepared), ...omissionsOf(kept), laterWritesOf(kept, now())];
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
