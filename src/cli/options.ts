/** Reads the values of a command's own flags. Commander stores `--data-dir` as `dataDir`. */
import { parseDuration } from '../util/units.ts';
import { WardenError, usageError } from '../errors.ts';
import type { Invocation } from './command.ts';

type Options = Pick<Invocation, 'options'>;

export function textOption({ options }: Options, name: string): string | undefined {
  const value = options[name];
  return typeof value === 'string' ? value : undefined;
}

export function listOption({ options }: Options, name: string): readonly string[] {
  const value = options[name];
  return Array.isArray(value) ? (value as readonly string[]) : [];
}

export function choiceOption<Choice extends string>(options: Options, name: string, choices: readonly Choice[]): Choice | undefined {
  const value = textOption(options, name);
  const found = choices.find((choice) => choice.toLowerCase() === value?.toLowerCase());
  if (value !== undefined && found === undefined) throw invalidValue(name, value, `one of ${choices.join(', ')}`);
  return found;
}

export function numberOption(options: Options, name: string, min: number): number | undefined {
  const value = textOption(options, name);
  if (value === undefined) return undefined;
  const number = /^\d{1,15}$/u.test(value) ? Number(value) : -1;
  if (number < min) throw invalidValue(name, value, `an integer of at least ${min}`);
  return number;
}

export function revisionOption(options: Options, name = 'revision'): bigint | undefined {
  const value = textOption(options, name);
  if (value === undefined) return undefined;
  if (!/^[1-9]\d{0,17}$/u.test(value)) throw invalidValue(name, value, 'an integer of at least 1');
  return BigInt(value);
}

/** Returns the duration in milliseconds. */
export function durationOption(options: Options, name: string, min = 0): number | undefined {
  const value = textOption(options, name);
  if (value === undefined) return undefined;
  const ms = parseDuration(value);
  if (ms === undefined || ms < min) throw invalidValue(name, value, 'a duration such as 90s or 10m');
  return ms;
}

/** Converts `dataDir` to `data-dir`. */
export function flagOf(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

function invalidValue(name: string, value: string, expected: string): WardenError {
  return usageError(`--${flagOf(name)} must be ${expected}, not ${JSON.stringify(value)}`);
}
