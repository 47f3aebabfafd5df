/** Keeps a restore and an unfinished `recover` on this host from working against each other. */
import { asError, refused, type WardenError } from '../../errors.ts';
import { hasBegun, type JournalHead, type OpenJournal, resumeCommandOf, undoCommandOf } from '../../platform/attempts/journals.ts';
import { type Attempts, readAttempts } from '../../platform/attempts/read.ts';
import { memberText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { PreparedRestore } from '../prepare/prepare.ts';
import { isPlan, type RestorePurpose } from '../prepare/purpose.ts';

const END_TIMEOUT_MS = 60_000;

/**
 * A plan is refused too: it would take a private port for etcd's own, and start what the recovery keeps stopped.
 * @throws WardenError `refused`
 */
export async function refuseUnfinishedRecovery({ request, everyTarget }: PreparedRestore, purpose: RestorePurpose): Promise<void> {
  if (purpose.kind === 'pod-plan') return;
  const inUse = everyTarget.filter(({ here }) => here).map((target) => ({ ...target, dataDir: target.movedFrom ?? target.dataDir }));
  for (const target of isPlan(purpose) ? inUse : request.targets) {
    const refusal = refuseOverRecovery(await readAttempts(target));
    if (refusal !== undefined) throw refusal;
  }
}

/**
 * Call this once the restore has replaced the data.
 * @returns warnings
 */
export async function endUnfinishedRecoveries({ request, everyTarget }: PreparedRestore): Promise<string[]> {
  const warnings: string[] = [];
  for (const target of request.targets) {
    const movedFrom = everyTarget.find(({ member }) => member === target.member)?.movedFrom;
    const { unfinished } = await readAttempts({ ...target, dataDir: movedFrom ?? target.dataDir });
    if (unfinished === undefined || !hasBegun(unfinished)) continue;
    if (movedFrom === undefined) warnings.push(await end(unfinished));
    else warnings.push(`a recovery of ${movedFrom} is unfinished. Before you change or start etcd, run \`${undoCommandOf(unfinished)}\``);
  }
  return warnings;
}

/** The restore is complete, so Ctrl-C does not stop this, and a failure is only a warning. */
async function end(journal: OpenJournal): Promise<string> {
  const { name, units = [], dependents = [] } = journal.member;
  const recovery = `the interrupted recovery of ${memberText(name)}`;
  // This loads the YAML parser, which most restores do not need.
  const { endRecovery } = await import('../../platform/attempts/end-recovery.ts');
  const failure = await endRecovery(journal, abortAfter(END_TIMEOUT_MS)).catch(asError);
  if (failure instanceof Error) return `${recovery} may still keep etcd stopped: ${failure.message}. Fix that, and repeat this restore`;
  const clients = [...units, ...dependents];
  if (clients.length === 0) return `this restore has ended ${recovery}`;
  return `this restore has ended ${recovery}. Once etcd is checked, start its clients with \`${command('systemctl', 'start', ...clients)}\``;
}

/**
 * A recovery that has only stopped its member is no obstacle. Its undo may depend on other hosts, which a restore
 * stops, so a refusal would have no way out.
 */
export function refuseOverRecovery({ unfinished, current, setAside }: Attempts): WardenError | undefined {
  if (unfinished === undefined) return undefined;
  const { member, successor, state, isLocked } = unfinished;
  if (isLocked)
    return refused(`\`recover\` is working on ${member.dataDir}`, 'wait for it, or stop it with Ctrl-C. Then run this command again');
  if (!needsUndo(unfinished)) return undefined;

  const message = `an interrupted recovery of ${memberText(member.name)} may keep etcd stopped, or on a private port`;
  const then = 'Then run this command again; a restore needs etcd stopped';
  const hasNewData = successor !== undefined && current?.clusterId === successor;
  const hasOldData = setAside.some(({ reason, stamp }) => reason !== 'rolled-back' && stamp >= unfinished.stamp);
  const cannotBeUndone = state === 'running' && hasNewData && member.hasData === true && !hasOldData;
  if (cannotBeUndone) return refused(message, `its old data is gone, so finish it with \`${resumeCommandOf(unfinished)}\`. ${then}`);
  return refused(message, `take it back with \`${undoCommandOf(unfinished)}\`. ${then}`);
}

/** Whether it may have left changes that only `recover` can take back: settings, a learner, or a claim in the stores. */
function needsUndo(journal: JournalHead): boolean {
  const { state, done, joining, successor } = journal;
  if (!hasBegun(journal)) return false;
  if (state === 'undoing') {
    const owesWithdrawal = journal.mayHaveServed === true && !done.includes('undo-withdraw');
    return !done.includes('undo-restore') || owesWithdrawal;
  }
  if (joining !== undefined) return successor !== undefined && !done.includes('join');
  return !done.includes('record');
}
