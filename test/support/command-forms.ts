/** Replaces each block in a plan or a step with the text of one of its two forms. */
import { Block, screenLinesOf } from '../../src/step.ts';
import type { PlanStep, RestorePlan } from '../../src/restore/plan/types.ts';

export type WithTexts<T> = T extends Block
  ? string
  : T extends object
    ? { [Name in keyof T]: Name extends 'jobs' ? T[Name] : WithTexts<T[Name]> }
    : T;

export type PlanJson = WithTexts<RestorePlan>;
export type PlanStepJson = WithTexts<PlanStep>;

/** The commands become lines, as in JSON. */
export function withLines<T>(value: T): WithTexts<T> {
  return replaced(value, ({ line }) => line) as WithTexts<T>;
}

/** The commands become the text that an operator copies from a screen. */
export function withBlocks<T>(value: T): WithTexts<T> {
  return replaced(value, (block) => screenLinesOf(block).join('\n')) as WithTexts<T>;
}

function replaced(value: unknown, textOf: (block: Block) => string): unknown {
  if (value instanceof Block) return textOf(value);
  if (Array.isArray(value)) return value.map((each) => replaced(each, textOf));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, replaced(each, textOf)]));
}
