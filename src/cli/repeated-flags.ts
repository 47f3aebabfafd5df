/** Warns about a flag whose earlier value is dropped. That is no error, because scripts override their defaults this way. */
import type { Option } from 'commander';
import { times } from '../util/plural.ts';

export interface GivenFlag {
  readonly option: Option;
  readonly value: string | boolean | undefined;
}

/** How to get what the repetition was probably meant to do. */
const ADVICE: Readonly<Record<string, string>> = {
  '--identity-file': 'to try several keys, put them into one file',
  '--cacert': 'to trust several CAs, put them into one file',
  '--cluster': 'run the command once for each cluster',
  '--s3-endpoint': 'for buckets at different endpoints, use a configuration file',
};

/** The values are left out, because they may be secrets. */
export function repetitionWarningsOf(given: readonly GivenFlag[]): string[] {
  return [...Map.groupBy(given, ({ option }) => option)].flatMap(([option, uses]) => {
    const collectsValues = option.variadic || option.parseArg !== undefined;
    const values = new Set(uses.map(({ value }) => value));
    if (collectsValues || values.size === 1) return [];
    const flag = option.long!;
    if (values.has(true)) return [`${flag} is given as both true and false: remove one`];
    const warning = `${flag} is given ${times(uses.length)}, and only the last value is used`;
    return [flag in ADVICE ? `${warning}: ${ADVICE[flag]}` : warning];
  });
}
