/** Turns the quota warnings of maintenance into findings. */
import type { QuotaWarning } from '../../maintenance/planner/types.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import type { Finding } from '../types.ts';

/** The advice is a step, because notifications and `status` show steps, but no remedies. */
export function warningFinding({ code, measured, advice }: QuotaWarning): Finding {
  return { code, measured, steps: [{ title: advice, why: FINDINGS[code].title, commands: [], decision: true }] };
}
