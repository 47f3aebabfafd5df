/** The one decision that every run of `recover` passes through, with the facts of that run. */
import { decideJoin } from './join.ts';
import { decideRecovery } from './recover.ts';
import type { Refusal } from './refusal.ts';
import type { Facts, Gather, JoinDecision, NothingToDo, RebuildDecision, RepairDecision, UndoDecision } from './types.ts';
import { decideUndo } from './undo.ts';

export type Plan = RebuildDecision | RepairDecision | JoinDecision | UndoDecision | NothingToDo;

/** After `gather`, add that fact and decide again. */
export function decide(facts: Facts): Plan | Gather | Refusal {
  return { recover: decideRecovery, join: decideJoin, undo: decideUndo }[facts.command.mode](facts);
}
