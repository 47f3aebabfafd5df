/** Implements `restore`: restores, plans or previews. */
import { describeLackingKeys } from '../../backup/inventory/kept-keys.ts';
import { asError, ERRORS, WardenError } from '../../errors.ts';
import type { OnSwap, SwapState } from '../../restore/build/types.ts';
import type { OldData } from '../../restore/flows/old-data.ts';
import { runPreview } from '../../restore/flows/preview.ts';
import { runRestore, type RunOptions } from '../../restore/flows/restore.ts';
import { hasUncheckedValues } from '../../restore/from-member/reconstruction.ts';
import type { RestoreOptions } from '../../restore/prepare/prepare.ts';
import { command } from '../../util/quote.ts';
import type { CommandResult } from '../command.ts';
import { lostText, showBeforeActing } from '../output/loss.ts';
import { confirm } from '../output/prompt.ts';
import { printNote } from '../output/terminal.ts';
import { readStatefulSetIfPlanned, type RestoreCall, withRestoreCall } from './call.ts';
import { previewDisk } from './candidates-report.ts';
import { planFlagsOf } from './commands.ts';
import type { RestoreInvocation } from './flags.ts';
import { searchOptionsOf } from './options.ts';
import { printPlan } from './plan.ts';
import { previewOptionsOf, previewResult } from './preview.ts';
import { restoredJson, restoredText } from './restored.ts';

export function restore(invocation: RestoreInvocation): Promise<CommandResult> {
  const { context, output } = invocation;
  const print = (text: string): void => printNote(output, text);
  const run = async (onSwap: OnSwap): Promise<CommandResult> => {
    const pods = await readStatefulSetIfPlanned(invocation);
    return withRestoreCall({ invocation, pods }, (call, options) => dispatch(call, options, onSwap));
  };
  return explainInterruption(run, context.signal, print);
}

function dispatch(call: RestoreCall, options: RestoreOptions, onSwap: OnSwap): Promise<CommandResult> {
  const { preview, plan } = call.invocation.options;
  if (preview === true) return printPreview(call, call.pods?.podRestoreFor(options).restoreOptions ?? options);
  return plan === true ? printPlan(call, options) : restoreMembers(call, options, onSwap);
}

async function printPreview({ invocation, settings, inputs }: RestoreCall, options: RestoreOptions): Promise<CommandResult> {
  const { context, output } = invocation;
  if ('member' in options.source)
    return previewDisk({ dataDir: options.source.member.path, walDir: options.source.member.walDir }, context.signal);
  const note = (text: string): void => printNote(output, text);
  const preview = await runPreview(options, inputs, { ...previewOptionsOf('names', invocation, settings), note }, context);
  const { json, ...result } = previewResult('names', invocation, preview, inputs);
  return { ...result, json: { outcome: 'previewed', ...json } };
}

async function restoreMembers(
  { invocation, settings, inputs }: RestoreCall,
  options: RestoreOptions,
  onSwap: OnSwap,
): Promise<CommandResult> {
  const { context, output } = invocation;
  const runOptions: RunOptions = {
    flags: planFlagsOf(invocation, settings),
    search: searchOptionsOf(invocation),
    findWarnings: (backup) => describeLackingKeys(backup, settings, context.signal),
    note: (text) => printNote(output, text),
    warn: (text) => printNote(output, text, 'warning'),
    showLoss(loss, newer) {
      if (!invocation.json) showBeforeActing(invocation, lostText(loss), loss);
      if (newer !== undefined) {
        const line = command('etcd-warden', 'restore', '--from-data-dir', newer.dataDir, '--data-dir', newer.dataDir, '--plan');
        printNote(output, `NEWER DATA EXISTS: ${newer.why}. To restore that instead: \`${line}\``);
      }
    },
    confirm: (old, source) => confirmReplacement(invocation, old, source),
    onSwap,
    isPrompted: invocation.prompt !== undefined && !invocation.json && invocation.options.yes !== true,
  };
  const finished = await runRestore(options, inputs, runOptions, context);
  const exitCode = hasUncheckedValues(finished.prepared.survivor?.valueCheck) ? ERRORS.partial.exit : 0;
  return { exitCode, json: restoredJson(finished), text: restoredText(finished, inputs.stores, context.now()) };
}

/** Without a terminal, --replace is the confirmation. */
async function confirmReplacement(invocation: RestoreInvocation, { directories, doubts }: OldData, source: string): Promise<void> {
  if (invocation.prompt === undefined) return;
  const what = `replace ${directories.join(', ')}`;
  const question = `${what} with ${source}? The old data is kept as NAME.before-restore-TIME.`;
  const facts = doubts.map(({ message }) => message);
  await confirm(invocation, [what, ...facts].join('; '), [...facts, question].join('. '), '--plan');
}

// Tells the operator whether an interrupted restore has replaced the data.

const OUTCOMES: Readonly<Record<SwapState, string>> = {
  'not-started': 'this run has NOT replaced any data. Run the same command to start again',
  started: 'the directories were being swapped. Do not start etcd: run the same command again, with --replace. Any old data is kept',
  finished:
    'the restored data IS IN PLACE, and any old data is kept. For the next steps and the rollback, run the same command again, with --replace',
};

/** @param print gets the outcome if the process exits during the work, as after a second Ctrl-C */
export async function explainInterruption<T>(
  work: (onSwap: OnSwap) => Promise<T>,
  signal: AbortSignal,
  print: (text: string) => void,
): Promise<T> {
  let state: SwapState = 'not-started';
  const onExit = (): void => print(OUTCOMES[state]);
  process.on('exit', onExit);
  try {
    return await work((next) => {
      state = next;
    });
  } catch (error) {
    const isInterruption = error instanceof WardenError && error.code === 'interrupted';
    if (!isInterruption && !signal.aborted) throw error;
    const { message } = asError(isInterruption ? error : signal.reason);
    throw new WardenError('interrupted', message, { hint: OUTCOMES[state], cause: error });
  } finally {
    process.off('exit', onExit);
  }
}
