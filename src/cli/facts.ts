/** Helpers for commands that record a fact in every store, such as `hold`, `release` and `accept-cluster`. */
import type { FactContext, FactOutcome } from '../catalog/facts.ts';
import { factContext as ofCluster, settingsOf, trustOf } from '../catalog/signing/settings.ts';
import { WardenError } from '../errors.ts';
import type { CommandResult, Invocation } from './command.ts';

export const FACT_EXIT_CODES = { 3: 'recorded, but not on all stores' };

export function factContext({ context }: Invocation, cluster: string): FactContext {
  return ofCluster(context, cluster);
}

/**
 * Returns the context for facts that allow retention to remove backups.
 * @throws WardenError `refused` if no reader would trust the fact
 */
export function signedFactContext(invocation: Invocation, cluster: string): FactContext {
  const facts = factContext(invocation, cluster);
  if (facts.signer !== undefined || trustOf(settingsOf(invocation.context.config, cluster)) === undefined) return facts;
  throw new WardenError('refused', 'this command needs signing.key: an unsigned record would be ignored', {
    hint: 'run the command on the host that takes the backups, or set signing.keyFile',
  });
}

/** A fact takes effect once one store has it. The other stores need it in case that store is lost. */
export function factResult(json: object, text: string, outcomes: readonly FactOutcome[]): CommandResult {
  const failed = outcomes.flatMap(({ store, error }) => (error === undefined ? [] : [`not recorded on ${store}: ${error.message}`]));
  return {
    exitCode: failed.length === 0 ? 0 : 3,
    json: { ...json, stores: outcomes.map(({ store, error }) => ({ store, error: error?.message ?? null })) },
    text: [text, failed],
  };
}
