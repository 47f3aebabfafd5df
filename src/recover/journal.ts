/**
 * Records a recovery on this host, so that the same command continues it and `--undo` takes it back. root acts on its
 * content, so it is not in the state directory, which the daemon's user can write and anyone may delete.
 */
import { mkdir, readFile, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { exists, findUnusedName, keepCopy, moveFile, writeEdit } from '../data-dir/files.ts';
import { stampOf } from '../data-dir/moved-away.ts';
import { makeDirectory, writeAtomically, writeWithMode } from '../disk/small-file.ts';
import { asError, WardenError } from '../errors.ts';
import type { Succession } from '../format/succession.ts';
import type { RestoreRecord } from '../format/types.ts';
import { JOURNAL_DIRECTORY, journalPathOf, readJournalFile, RETIRED_JOURNAL } from '../platform/attempts/journals.ts';
import type { FileEdit } from '../platform/service/settings-text.ts';
import type { LoginChanges } from '../restore/logins/changes.ts';
import type { LossAccount, Omission } from '../restore/loss/account/types.ts';
import type { KeptSource } from '../restore/loss/stored.ts';
import { isErrno } from '../util/errno.ts';
import { othersOf } from './decide/members.ts';
import { WAITING_STEP } from './decide/progress.ts';
import type { ConfirmedRebuild, PastJoin, PastRebuild, RunProgress } from './decide/types.ts';
import { listMovedData } from './host/old-data.ts';
import type { LocalMember } from './host/types.ts';
import type { Pod } from './kubeadm/manifests.ts';
import type { RebuildFacts } from './kubeadm/rebuild.ts';

const SCHEMA = 1;

interface JournalBase extends RunProgress {
  readonly schema: number;
  /** When it started, as in the names of the data that it moves aside. */
  readonly stamp: string;
  readonly member: LocalMember;
  /** The flags for the stores and the connection, with which `doctor` completes the command that continues it. */
  flags?: readonly string[] | undefined;
  /** The successions that were known when it started, and those that the restored data has added. */
  earlier: readonly Succession[];
  /** The data that had been moved aside before it started. */
  readonly movedBefore: readonly string[];
  /** Each file that was changed, with the copy of the original. A file that was created has none. */
  files: { readonly path: string; readonly copy: string | undefined }[];
  /** What the last screen said is given up. It is set before the first step. Older journals lack it. */
  loss?: LossAccount;
  /** When its clients were first started, in epoch milliseconds. */
  clientsStartedMs?: number;
  /** The edits that move etcd to its private address, until they are taken back. */
  temporary?: readonly (FileEdit & { readonly before: string | undefined })[] | undefined;
}

export interface RebuildJournal extends JournalBase, PastRebuild {
  readonly rebuild: Rebuild;
  /** What is missing in the raft log of the source. */
  readonly raftLogLoss: readonly Omission[];
  restoreRecord?: RestoreRecord;
  /** How many of its keys are etcd-warden's own. */
  ownKeyCount?: number;
  successions?: readonly Succession[];
  /** The addresses of the Kubernetes API servers that the recovered data lists. */
  apiServers?: readonly string[];
  /** Set once the cluster's endpoint is being replaced by this host's API server. */
  moved?: { readonly oldServer: string; readonly server: string };
}

export interface JoinJournal extends JournalBase, PastJoin {
  /** The `--survivor` value of the member's old data. */
  survivor?: string;
  /** As the last command has decided it. */
  mayJoinParallel?: boolean;
}

/** It is never saved: a replacement keeps its progress in the cluster. */
export interface RepairJournal extends JournalBase {
  readonly mode: 'repair';
}

export type SavedJournal = RebuildJournal | JoinJournal;
export type Journal = SavedJournal | RepairJournal;

/** Returns the fields that the journals of all modes start with. */
export async function newJournal(member: LocalMember, earlier: readonly Succession[], now: Date): Promise<JournalBase> {
  const movedBefore = await listMovedData(member);
  return { schema: SCHEMA, stamp: stampOf(now), member, earlier, movedBefore, done: [], state: 'running', files: [] };
}

/** Older journals lack `mode` and `raftLogLoss`. The other fields that they lack stay optional, because nothing can supply them. */
type StoredJournal = Lacking<RebuildJournal, 'mode' | 'raftLogLoss'> | Lacking<JoinJournal, 'mode'>;
type Lacking<T, Field extends keyof T> = Omit<T, Field> & Partial<Pick<T, Field>>;

/** `dropsLog` says only this about the raft log. */
const DROPPED_LOG: Omission = { certainty: 'lost', message: 'the last raft log entries, which no etcd binary could apply' };

/**
 * Supplies what an older journal lacks. A journal without a mode recorded a change only after its step, so the step that
 * was due counts as begun. Pure.
 */
export function upgradeJournal(stored: StoredJournal): SavedJournal {
  const hasMode = stored.mode !== undefined;
  if ('joining' in stored) return { ...stored, mode: 'join', ...(!hasMode && { wasStopped: true }) };

  const { done, rebuild, wasStopped = false } = stored;
  const raftLogLoss = stored.raftLogLoss ?? (rebuild.dropsLog ? [DROPPED_LOG] : []);
  const journal: RebuildJournal = { ...stored, mode: 'rebuild', raftLogLoss };
  if (hasMode) return journal;
  const wasWaiting = othersOf(rebuild.clusters).length > 0 && !done.includes(WAITING_STEP);
  return { ...journal, wasStopped: wasStopped || !wasWaiting, mayHaveServed: done.includes('check') };
}

type Owner = Pick<LocalMember, 'platform' | 'unit'>;

/** Returns the directory with the originals of the files that this recovery has changed. */
export function copiesDirectoryOf({ stamp }: Journal): string {
  return join(JOURNAL_DIRECTORY, stamp);
}

/** @throws WardenError `disk-failed`, `newer-schema` */
export async function readJournal(owner: Owner): Promise<SavedJournal | undefined> {
  const path = journalPathOf(owner);
  let journal: StoredJournal;
  try {
    journal = (await readJournalFile(path)) as StoredJournal;
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return undefined;
    throw new WardenError('disk-failed', `cannot read the record of an earlier recovery, ${path}: ${asError(error).message}`, {
      hint: 'if no recovery is in progress on this host, move that file away',
      cause: error,
    });
  }
  if (journal.schema === SCHEMA) return upgradeJournal(journal);
  throw new WardenError('newer-schema', `${path} has schema ${journal.schema}, and this release knows only ${SCHEMA}`, {
    hint: 'use the release of etcd-warden that started that recovery',
  });
}

export async function saveJournal(journal: Journal): Promise<void> {
  if (journal.mode === 'repair') return;
  await writeDurably(journalPathOf(journal.member), JSON.stringify(journal, undefined, 2), 0o600);
}

/** The journal of a recovery that changed something stays, next to its copies. */
export async function retireJournal(journal: Journal): Promise<void> {
  if (journal.done.length > 0)
    await writeDurably(join(copiesDirectoryOf(journal), RETIRED_JOURNAL), JSON.stringify(journal, undefined, 2), 0o600);
  await rm(journalPathOf(journal.member), { force: true });
}

/** Call this before a file is changed or created, so that `--undo` can take that back. */
export async function keepOriginal(journal: Journal, path: string): Promise<void> {
  if (journal.files.some((file) => file.path === path)) return;
  const directory = copiesDirectoryOf(journal);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const copy = (await exists(path)) ? await keepCopy(path, join(directory, basename(path))) : undefined;
  // Replacing the copy with itself syncs it.
  if (copy !== undefined) await writeDurably(copy, await readFile(copy, 'utf8'), 0o600);
  journal.files.push({ path, copy });
  await saveJournal(journal);
}

/** Puts the originals back. What the files hold now is kept next to the copies. */
export async function putFilesBack(journal: Journal, signal: AbortSignal): Promise<void> {
  for (const { path, copy } of journal.files.toReversed()) {
    const kept = join(copiesDirectoryOf(journal), `${basename(path)}.rolled-back`);
    if (await exists(path)) await (copy === undefined ? moveFile(path, await findUnusedName(kept)) : keepCopy(path, kept));
    if (copy !== undefined) await writeEdit({ path, text: await readFile(copy, 'utf8') }, signal);
  }
}

async function writeDurably(path: string, text: string, mode: number): Promise<void> {
  for (const directory of [JOURNAL_DIRECTORY, dirname(path)]) await makeDirectory(directory, 0o700);
  await writeAtomically(path, (temporary) => writeWithMode(temporary, text, mode));
}

// What the operator has confirmed for a rebuild. It goes into the journal, so IDs are in hex and large numbers are strings.

export interface Rebuild extends ConfirmedRebuild, KeptSource {
  /** The revision that the source reaches; an estimate for a raft log. Older journals lack it. */
  readonly revision?: string;
  /** The operator was told that the end of the raft log cannot be applied. */
  readonly dropsLog: boolean;
  /** The old cluster has data of the v2 API, which no source contains. */
  readonly losesV2?: boolean;
  readonly token: string;
  /** Only in older journals: the leader keys that the operator was told to delete. */
  readonly keysToDelete?: readonly string[];
  readonly defragmented: boolean;
  /** The source fills the quota, and after the bump etcd would refuse to compact until a client has written. */
  readonly dropsBumpedHistory?: boolean;
  readonly acceptSuspect: boolean;
  /** The operator has accepted that authentication is turned off. Older journals lack it. */
  acceptsNoAuth?: boolean | undefined;
  /** As of the last run. */
  logins?: LoginChanges | undefined;
  readonly etcdVersion: string;
  readonly kubernetes: boolean;
  /** Whether the data has authentication enabled. Undefined if that is unknown, as in older journals. */
  readonly auth?: boolean | undefined;
  /** The keys that make Patroni wait. Undefined if the data could not be searched, and in older journals. */
  readonly waitingKeys?: readonly string[] | undefined;
  /** The raft log goes on at the index of the source: the data of a sole member with authentication. */
  readonly keepsRaftIndex?: boolean;
  /** The new raft log starts above every login token, so clients with a password need no restart. */
  readonly rejectsOldTokens?: boolean;
  /** Set if the recovery also builds the kubeadm control plane of this host. */
  readonly controlPlane?: NewControlPlane | undefined;
}

export interface NewControlPlane extends RebuildFacts {
  readonly manifests: Readonly<Record<Pod, string>>;
  /** The host had no etcd manifest, so there is nothing to stop, or to start again after an undo. */
  readonly isNewHost: boolean;
  /** The pods that such a host still has, or whose processes have not exited yet. */
  readonly leftovers?: readonly string[];
}
