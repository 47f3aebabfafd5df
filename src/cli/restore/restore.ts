/** Implements `restore`: restores, plans or previews. */
import { ERRORS } from '../../errors.ts';
import type { Swap } from '../../restore/build/types.ts';
import type { OldData } from '../../restore/flows/old-data.ts';
import { type Operator, runRestore } from '../../restore/flows/restore.ts';
import { hasUncheckedValues } from '../../restore/from-member/value-check.ts';
import { command } from '../../util/quote.ts';
import type { CommandResult } from '../command.ts';
import { lostText, showBeforeActing } from '../output/loss.ts';
import { confirm } from '../output/prompt.ts';
import { noteOf, printNote } from '../output/terminal.ts';
import { readStatefulSetIfPlanned, withRestoreCall } from './call.ts';
import { planFlagsOf } from './commands.ts';
import type { RestoreInvocation } from './flags.ts';
import { explainInterruption } from './interruption.ts';
import { searchOptionsOf } from './options.ts';
import { restoredJson, restoredScreen } from './restored.ts';

export function restore(invocation: RestoreInvocation): Promise<CommandResult> {
  const { context, output } = invocation;
  const swap: Swap = { state: 'not-started' };
  const print = (text: string): void => printNote(output, text);
  return explainInterruption({ swap, signal: context.signal, print }, async () => {
    const pods = await readStatefulSetIfPlanned(invocation);
    return withRestoreCall({ invocation, pods }, async (call, options) => {
      if (invocation.options.preview === true) return (await import('./preview.ts')).printPreview(call, options);
      if (invocation.options.plan === true) return (await import('./plan.ts')).printPlan(call, options);

      const { inputs, settings } = call;
      const flags = planFlagsOf(invocation, settings);
      const request = { options, inputs, settings, flags, search: searchOptionsOf(invocation), operator: operatorOf(invocation), swap };
      const finished = await runRestore(request, context);
      const exitCode = hasUncheckedValues(finished.prepared.survivor?.valueCheck) ? ERRORS.partial.exit : 0;
      return { exitCode, json: restoredJson(finished), ...restoredScreen(finished) };
    });
  });
}

function operatorOf(invocation: RestoreInvocation): Operator {
  const { output } = invocation;
  return {
    isPrompted: invocation.prompt !== undefined && !invocation.json && invocation.options.yes !== true,
    note: (text) => printNote(output, text),
    warn: (text) => printNote(output, text, 'warning'),
    showLoss(loss, newer) {
      if (!invocation.json) showBeforeActing(invocation, lostText(loss), loss);
      if (newer === undefined) return;
      const line = command('etcd-warden', 'restore', '--from-data-dir', newer.dataDir, '--data-dir', newer.dataDir, '--plan');
      // Unlike other notes, it does not wait for the result.
      output.err(noteOf(output, `NEWER DATA EXISTS: ${newer.why}. To restore that instead: \`${line}\``));
    },
    confirm: (old, source) => confirmReplacement(invocation, old, source),
  };
}

/** Without a terminal, --replace is the confirmation. */
async function confirmReplacement(invocation: RestoreInvocation, { directories, doubts }: OldData, source: string): Promise<void> {
  if (invocation.prompt === undefined) return;
  const what = `replace ${directories.join(', ')}`;
  const question = `${what} with ${source}? The old data is kept as NAME.before-restore-TIME.`;
  const facts = doubts.map(({ message }) => message);
  await confirm(invocation, [what, ...facts].join('; '), [...facts, question].join('. '), '--plan');
}
