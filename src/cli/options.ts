/** Derives the type of a command's options from its flags, and parses their values. */
import { parseDuration } from '../util/units.ts';
import { WardenError, usageError } from '../errors.ts';

/** A flag in commander's notation. A `repeatable` flag can be given several times, and its values form a list. */
export type Flag = readonly [flags: string, description: string, repeatable?: 'repeatable'];
/** A string is the heading of the flags that follow it in the help. */
export type Flags = readonly (Flag | string)[];

type CamelCase<Name> = Name extends `${infer Head}-${infer Tail}` ? `${Head}${Capitalize<CamelCase<Tail>>}` : Name & string;
type LongName<Spelling> = Spelling extends `${string}--${infer Name}` ? (Name extends `${infer Word} ${string}` ? Word : Name) : never;
type KeyOf<Spelling> = CamelCase<Spelling extends `--no-${infer Name}` ? Name : LongName<Spelling>>;
type ValueOf<One extends Flag> = One extends readonly [string, string, 'repeatable'] | readonly [`${string}...>`, string]
  ? readonly string[]
  : One[0] extends `${string}>`
    ? string
    : One[0] extends `${string}]`
      ? string | true
      : boolean;

/** The flags of every command that code reads directly. The others take effect through the configuration. */
type CommonOptions = Partial<Record<'json' | 'quiet' | 'noConfig' | 'includeDeleted', boolean> & Record<'config' | 'cacert', string>>;

/** The values as commander parses them: `--data-dir <path>` is the string `dataDir`, and `--no-wait` makes `wait` false. */
export type ParsedFlags<Own extends Flags> = Readonly<
  CommonOptions & { [One in Extract<Own[number], Flag> as KeyOf<One[0]>]?: ValueOf<One> | undefined }
>;

/** An invocation that has a flag with a value under this key. */
type Given<Key extends string> = { readonly options: { readonly [Each in NoInfer<Key>]?: string | undefined } };

/** Returns the first of these flags that was given, as it is typed: `--data-dir`. */
export function firstGiven<Options>(options: Options, keys: readonly (keyof Options & string)[]): string | undefined {
  const key = keys.find((each) => options[each] !== undefined);
  return key === undefined ? undefined : `--${flagOf(key)}`;
}

export function choiceOption<Key extends string, Choice extends string>(
  { options }: Given<Key>,
  name: Key,
  choices: readonly Choice[],
): Choice | undefined {
  const value = options[name];
  const found = choices.find((choice) => choice.toLowerCase() === value?.toLowerCase());
  if (value !== undefined && found === undefined) throw invalidValue(name, value, `one of ${choices.join(', ')}`);
  return found;
}

export function numberOption<Key extends string>({ options }: Given<Key>, name: Key, min: number): number | undefined {
  const value = options[name];
  if (value === undefined) return undefined;
  const number = /^\d{1,15}$/u.test(value) ? Number(value) : -1;
  if (number < min) throw invalidValue(name, value, `an integer of at least ${min}`);
  return number;
}

export function revisionOption<Key extends string>({ options }: Given<Key>, name: Key): bigint | undefined {
  const value = options[name];
  if (value === undefined) return undefined;
  if (!/^[1-9]\d{0,17}$/u.test(value)) throw invalidValue(name, value, 'an integer of at least 1');
  return BigInt(value);
}

/** Returns the duration in milliseconds. */
export function durationOption<Key extends string>({ options }: Given<Key>, name: Key, min = 0): number | undefined {
  const value = options[name];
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
