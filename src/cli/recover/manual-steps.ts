/** Formats a plan of `recover --plan` that restores no data. */
import { type Step, stepJson } from '../../step.ts';
import type { CommandResult } from '../command.ts';
import { stepsText } from '../output/steps.ts';
import { narrow } from '../restore/plan-text.ts';

export function stepsResult(headline: string, steps: readonly Step[], outcome: 'planned' | 'healthy' = 'planned'): CommandResult {
  return { json: { outcome, steps: steps.map(stepJson) }, text: narrow([headline, '', stepsText(steps)]) };
}
