/** Helpers shared by all steps of a plan. */
import type { MemberPlan, PlanStep } from './types.ts';
import { memberText } from '../../util/names.ts';

export const EACH_MEMBER_HOST = "each member's host";

type Optional = 'member' | 'notes' | 'commands' | 'answer';

export function step(fields: Omit<PlanStep, Optional> & Partial<Pick<PlanStep, Optional>>): PlanStep {
  return { member: undefined, commands: [], answer: undefined, notes: [], ...fields };
}

export function whereOf({ name, host, here }: MemberPlan): string {
  return here === true ? `this host (${memberText(name)})` : `${name} (${host})`;
}

/** A backup before a restore is a precaution, so it must not hold up the restore. */
export const OPTIONAL_BACKUP_NOTE = 'if the backup is refused or fails, follow its hint, or continue without it: no later step needs it';
