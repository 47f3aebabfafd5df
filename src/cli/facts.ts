/** Helpers for commands that record a fact in every store, such as `hold`, `release` and `accept-cluster`. */
import type { FactOutcome } from '../catalog/facts.ts';
import type { CommandResult } from './command.ts';

export const FACT_EXIT_CODES = { 3: 'recorded, but not on all stores' };

/** A fact takes effect once one store has it. The other stores need it in case that store is lost. */
export function factResult(json: object, text: string, outcomes: readonly FactOutcome[]): CommandResult {
  const failed = outcomes.flatMap(({ store, error }) => (error === undefined ? [] : [`not recorded on ${store}: ${error.message}`]));
  return {
    exitCode: failed.length === 0 ? 0 : 3,
    json: { ...json, stores: outcomes.map(({ store, error }) => ({ store, error: error?.message ?? null })) },
    text: [text, failed],
  };
}
