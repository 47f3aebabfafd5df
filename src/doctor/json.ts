import { stepJson } from '../step.ts';
import { findingTextOf } from '../telemetry/findings/findings.ts';
import type { Finding } from './types.ts';

/** Formats a finding for `doctor --json` and the API, as described in docs/reference/json.md. Unknown values are `null`. */
export function findingJson(finding: Finding): Record<string, unknown> {
  const { code, subject, measured, evidence = [], remedy, steps = [] } = finding;
  const { verdict, title, why, act } = findingTextOf(finding);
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
