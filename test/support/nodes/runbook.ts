/** Runs the `steps[]` of `recover --plan` on test hosts, as a script would. */
import type { PlanStepJson } from '../command-forms.ts';

/** Consecutive steps with `parallel` run at the same time. */
export async function followRunbook(steps: readonly PlanStepJson[], run: (step: PlanStepJson) => Promise<unknown>): Promise<void> {
  const groups: PlanStepJson[][] = [];
  for (const step of steps) {
    const last = groups.at(-1);
    if (step.parallel === true && last?.[0]?.parallel === true) last.push(step);
    else groups.push([step]);
  }
  for (const group of groups) await Promise.all(group.map(run));
}

/** The operator agrees to each question, and knows which members are off. */
export function confirmed({ name, commands }: PlanStepJson, lost: readonly string[]): string[] {
  const declaration = name === 'recover' && lost.length > 0 ? ` --lost ${lost.join(',')}` : '';
  return commands.map((line) => (name === 'recover' || name === 'join' ? `${line} --yes${declaration}` : line));
}
