/** The one way in which `accept-cluster` records a history: after its account. */
import type { LossAccount } from '../restore/loss/account/types.ts';
import type { CommandResult, Invocation } from './command.ts';
import type { PREVIEW_ACCEPTANCE } from './flags.ts';
import { lostText, showBeforeActing } from './output/loss.ts';

/**
 * Does not prompt: the command itself is the operator's decision, and it removes no data.
 * @param record writes the fact, and returns the result with these fields
 */
export async function acceptWith(
  invocation: Invocation<[typeof PREVIEW_ACCEPTANCE]>,
  json: { readonly loss: LossAccount } & Readonly<Record<string, unknown>>,
  record: (json: object) => Promise<CommandResult>,
): Promise<CommandResult> {
  const screen = lostText(json.loss);
  if (invocation.options.dryRun === true)
    return { json: { ...json, accepted: false, dryRun: true, stores: [] }, text: [screen, 'dry run: nothing was changed'] };
  if (!invocation.json) showBeforeActing(invocation, screen, json.loss);
  return record(json);
}
