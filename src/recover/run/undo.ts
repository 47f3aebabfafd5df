/** Prepares and runs `recover --undo` on this host. */
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { readAttempts } from '../../platform/attempts/read.ts';
import { readDiskLogins } from '../../restore/from-member/logins.ts';
import { accountOf } from '../../restore/loss/account/account.ts';
import type { LossAccount, OtherHistory } from '../../restore/loss/account/types.ts';
import type { ProcedureOutcome } from '../../member/procedure.ts';
import { compareCopies, type DataCopy, readAccount } from '../../restore/loss/compare.ts';
import { emptyCopy, endingAt, readDiskCopy, unreadableCopy, withHistory } from '../../restore/loss/copies.ts';
import { isWholeDisk } from '../../restore/loss/stored.ts';
import { type BumpConsent, bumpConsentOf, type ConsentFlags, givenUpByUndo } from '../decide/undo.ts';
import { locationOf, othersOf } from '../decide/members.ts';
import { mayBeInUse } from '../decide/progress.ts';
import type { Command, UndoDecision } from '../decide/types.ts';
import { recoverFromCommandOf, restartSteps, stepsAfterUndoneRebuild, waysFurtherBack } from '../next-steps.ts';
import { checkUndoLogins } from '../logins.ts';
import { readStoredHistories, readUnexpectedData } from '../loss.ts';
import { locateOldData, locateUndoneData } from '../host/old-data.ts';
import { alone, serviceOf } from '../host/service.ts';
import type { RebuildJournal, SavedJournal } from '../journal.ts';
import { readWritten, startWithoutUndo, undoSteps, type WrittenSince } from '../undo.ts';
import { successorOf } from '../rebuild.ts';
import type { Step } from '../../step.ts';
import { writtenOmissionsOf } from '../writes.ts';
import { pushAll } from '../../util/values.ts';
import { type HostRun, perform, type PreparedRun, withSaveCommand } from './perform.ts';

export interface PreparedUndo extends PreparedRun {
  /** Set if this undo ends a cluster that clients may have used. */
  readonly written: WrittenSince | undefined;
  run(): Promise<ProcedureOutcome>;
}

export async function prepareUndo(host: HostRun, decision: UndoDecision, journal: SavedJournal, { lost }: Command): Promise<PreparedUndo> {
  const { context, readings } = host;
  const { cluster, again } = decision;
  journal.done = journal.done.filter((step) => !again.includes(step));
  if (decision.keepsData === true) journal.keepsData = true;
  const endsCluster = cluster !== undefined && journal.keepsData !== true;
  const written = journal.mode === 'rebuild' && endsCluster ? await readWritten(journal, context) : undefined;
  const loss = await readUndoLoss(host, journal, { cluster, written, lost });
  const steps = undoSteps(journal, { lost, cluster, recorded: readings.recorded });
  return {
    written,
    loss,
    steps,
    async run() {
      journal.state = 'undoing';
      journal.owesStores = false;
      const outcome = await perform(host, journal, steps, loss);
      return withSaveCommand(outcome, loss, await locateUndoneData(journal), 'the old data');
    },
  };
}

/** @param flags those that a command on another host needs */
export function stepsAfterUndo(journal: SavedJournal, flags: readonly string[]): Step[] {
  if (journal.mode === 'join') return restartSteps(undefined, 'undone');
  // Other hosts may have stopped before this one had built anything.
  return stepsAfterUndoneRebuild(journal, journal.successor ?? successorOf(alone(journal.member), journal.rebuild), flags);
}

export interface PreparedStart extends PreparedRun {
  run(): Promise<ProcedureOutcome>;
}

/** @returns undefined if etcd is started already */
export async function prepareStart(
  { context, member, journal, readings }: HostRun,
  successor: string,
  { lost }: Command,
): Promise<PreparedStart | undefined> {
  if (await serviceOf(member).isStarted(context.signal)) return undefined;
  const earlier = [
    ...(journal?.earlier ?? []),
    ...(journal?.mode === 'rebuild' && journal.state === 'finished' ? (journal.successions ?? []) : []),
  ];
  const name = 'undo-start-etcd';
  return {
    loss: accountOf({ kind: 'disk', name: member.dataDir, revision: undefined }, []),
    steps: [{ name, title: 'start etcd on its present data' }],
    async run() {
      const startedMs = performance.now();
      const request = { lost, cluster: undefined, recorded: readings.recorded };
      const failure = await startWithoutUndo({ mode: 'never-joined', successor, member, earlier }, request, context);
      if (failure !== undefined) return { steps: [], warnings: [`${member.label} is down: ${failure}`] };
      return {
        steps: [{ step: name, message: `started ${member.label}`, tookMs: Math.round(performance.now() - startedMs) }],
        warnings: [],
      };
    },
  };
}

export async function readBumpConsent(journal: SavedJournal, { revertsBump }: UndoDecision, flags: ConsentFlags): Promise<BumpConsent> {
  const old = await locateOldData(journal);
  if (old !== undefined) return bumpConsentOf(revertsBump, `run \`${recoverFromCommandOf(old)}\``, flags);
  // Without old data, the host of the recovery starts nothing that a client could watch.
  const reversal = journal.mode === 'join' ? revertsBump : undefined;
  return bumpConsentOf(reversal, 'recover with --from-data-dir on a host that has the old data', flags);
}

/**
 * @returns warnings
 * @throws WardenError `refused` if the old data of this host would turn authentication off unasked
 */
export async function checkOldLogins(journal: SavedJournal, acceptsNoAuth: boolean | undefined, signal: AbortSignal): Promise<string[]> {
  const oldData = mayBeInUse(journal) && journal.keepsData !== true ? await locateOldData(journal) : undefined;
  if (oldData === undefined) return [];
  const [present, old] = await Promise.all([readDiskLogins(journal.member, signal), readDiskLogins(oldData, signal)]);
  return checkUndoLogins(journal, { present: present === undefined ? [] : [present], oldAuth: [old?.logins.isEnabled] }, acceptsNoAuth);
}

/** Returns the sentences that lead from the present data to that of earlier attempts. */
export async function readWaysFurtherBack({ member, journal }: HostRun): Promise<string[]> {
  return waysFurtherBack(await readAttempts(member), journal);
}

type Successor = Pick<UndoDecision, 'cluster'> & Pick<PreparedUndo, 'written'> & Pick<Command, 'lost'>;

/** The old data of this host is kept. */
async function readUndoLoss(host: HostRun, journal: SavedJournal, { cluster, written, lost }: Successor): Promise<LossAccount> {
  const { signal } = host.context;
  const { member } = journal;
  const declared = givenUpByUndo(journal, cluster, lost).map(({ kind, name }) => unreadableCopy(kind, name, 'it is declared lost'));
  if (journal.keepsData === true) return readAccount(await readDiskCopy(member, signal), declared, signal);
  const kept = member.hasData ? await readDiskCopy((await locateOldData(journal)) ?? member, signal) : emptyCopy(member.dataDir);
  if (!mayBeInUse(journal)) return readAccount(kept, [...(await readUnexpectedData(journal, host.context)), ...declared], signal);
  const newData = await readNewData(host, journal);
  if (journal.mode === 'join') {
    const remainsIn = `cluster ${journal.successor} as long as it runs, and in the data that is moved aside`;
    return readAccount(kept, [withHistory(newData, { remainsIn }), ...declared], signal);
  }

  const absent = othersOf(cluster === undefined ? [] : [cluster]);
  const others = absent.map((other) => unreadableCopy('member', locationOf(other), 'it does not respond as a member of the new cluster'));
  pushAll(others, [...declared, ...sourceBeyondOldData(journal, newData), ...(await readStoredBeyond(newData, host))]);
  const sinceRecovery = writesSinceRecovery(journal, newData, written);
  return accountOf(kept.history, [sinceRecovery, ...(await compareCopies(kept, others, signal))], writtenOmissionsOf(written?.keys));
}

async function readNewData({ member, context }: HostRun, journal: SavedJournal): Promise<DataCopy> {
  const paths: DataPaths = (await locateUndoneData(journal)) ?? member;
  const disk = await readDiskCopy(paths, context.signal);
  return withHistory(disk, { isWritable: !journal.done.includes('undo-stop-etcd') });
}

/** etcd-warden writes a few keys of its own, so the count of the clients' keys decides if there is one. */
function writesSinceRecovery({ restoreRecord }: RebuildJournal, { history }: DataCopy, written: WrittenSince | undefined): OtherHistory {
  if (written?.keys?.written === 0 && written.keys.deleted === 0) return { ...history, evidence: { kind: 'contained' } };
  if (restoreRecord === undefined) return { ...history, evidence: { kind: 'none', reason: 'its first revision is not recorded' } };
  return { ...history, evidence: { kind: 'forked', after: restoreRecord.revision } };
}

/** The recovery may have used newer data than this host had. */
function sourceBeyondOldData({ rebuild: { source, revision }, member }: RebuildJournal, newData: DataCopy): DataCopy[] {
  if (isWholeDisk(source, member.dataDir)) return [];
  const name = 'id' in source ? source.id : source.path;
  return [withHistory(endingAt(newData, revision), { kind: source.kind, name, isWritable: false })];
}

/** Returns the stored histories that the new data does not contain. */
async function readStoredBeyond(newData: DataCopy, { context }: HostRun): Promise<DataCopy[]> {
  const beyond: DataCopy[] = [];
  for (const copy of (await readStoredHistories(context)).copies) {
    const { verdict } = await readAccount(newData, [copy], context.signal);
    if (verdict !== 'none') beyond.push(copy);
  }
  return beyond;
}
