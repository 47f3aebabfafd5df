import { stepJson } from '../step.ts';
import { FINDINGS } from '../telemetry/findings/findings.ts';
import type { Finding } from './types.ts';

/** Formats a finding for `doctor --json` and the API, as described in docs/json.md. Unknown values are `null`. */
export function findingJson({ code, subject, measured, evidence = [], remedy, steps = [] }: Finding): Record<string, unknown> {
  const { verdict, title, why, act } = FINDINGS[code];
  return {
    code,
    verdict,
    title,
    subject: subject ?? null,
    measured,
    why,
    evidence,
    remedy: remedy ?? act,
    steps: steps.map(stepJson),
  };
}
