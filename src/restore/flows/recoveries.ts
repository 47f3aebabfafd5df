/** Keeps a restore and an unfinished `recover` on this host from working against each other. */
import { asError } from '../../errors.ts';
import { hasBegun, type OpenJournal, undoCommandOf } from '../../platform/attempts/journals.ts';
import { readAttempts } from '../../platform/attempts/read.ts';
import { memberText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { PreparedRestore } from '../prepare/prepare.ts';
import { isPlan, type RestorePurpose } from '../prepare/purpose.ts';
import { refuseOverRecovery } from '../unfinished-recovery.ts';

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
