/** The one decision that every run of `recover` passes through, with the facts of that run. */
import { decideJoin } from './join.ts';
import { decideSetRecovery } from './pods/recover.ts';
import type { SetFacts, SetGather, SetPlan } from './pods/types.ts';
import { decideSetUndo } from './pods/undo.ts';
import { decideRecovery } from './recover.ts';
import type { Refusal } from './refusal.ts';
import type { Facts, Gather, JoinDecision, NothingToDo, RebuildDecision, RepairDecision, UndoDecision } from './types.ts';
import { decideUndo } from './undo.ts';

export type Plan = RebuildDecision | RepairDecision | JoinDecision | UndoDecision | NothingToDo;

/** After `gather`, add that fact and decide again. */
export function decide(facts: Facts): Plan | Gather | Refusal;
export function decide(facts: SetFacts): SetPlan | SetGather | Refusal;
export function decide(facts: Facts | SetFacts): Plan | Gather | SetPlan | SetGather | Refusal {
  if ('set' in facts) return { recover: decideSetRecovery, undo: decideSetUndo }[facts.command.mode](facts);
  return { recover: decideRecovery, join: decideJoin, undo: decideUndo }[facts.command.mode](facts);
}
