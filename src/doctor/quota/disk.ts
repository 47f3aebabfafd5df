import type { Refusal, Rule } from '../../maintenance/planner/types.ts';
import type { FindingCode } from '../../telemetry/findings/findings.ts';
import type { Finding } from '../types.ts';

export const DISK_CODES = {
  'disk-space': 'defrag-lacks-space',
  'disk-filled': 'defrag-paused',
} as const satisfies Partial<Record<Rule, FindingCode>>;

/** @param refusals those of a routine round */
export function diskFindings(refusals: readonly Refusal[]): Omit<Finding, 'steps'>[] {
  return Object.entries(DISK_CODES).flatMap(([diskRule, code]) =>
    refusals
      .filter(({ rule }) => rule === diskRule)
      .map(({ member, message, hint }) => ({ code, subject: member, measured: message, remedy: hint })),
  );
}
