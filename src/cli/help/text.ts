/** Formats `--help`: examples first, then commands or flags in groups. */
import type { CommandDefinition, CommandEntry } from '../command.ts';
import { fields, indented, render, type Text, verbatim } from '../output/text.ts';
import type { CommandFlag } from './flags.ts';

/** The general meaning of each exit code. */
export const EXIT_CODES: Readonly<Record<number, string>> = {
  0: 'success',
  1: 'error',
  2: 'invalid command line or configuration',
  3: 'partial success',
  10: 'not found',
  11: 'another process is working on the cluster',
  12: 'an encryption key is missing or wrong',
  13: 'damaged or mismatched data',
  14: 'refused as unsafe',
  15: 'the doctor found a serious problem',
  16: 'maintenance failed',
  17: 'verification failed',
  18: 'copies are missing',
  19: 'retention failed',
  130: 'interrupted',
};

const EXAMPLES: CommandDefinition['examples'] = [
  ['etcd-warden backup --endpoints 127.0.0.1:2379 --to /var/backups/etcd', 'take a backup, without a configuration file'],
  ['etcd-warden recover --from /var/backups/etcd --dry-run', 'show what a recovery of this host would do'],
];

const NEXT = [
  ['etcd-warden init', 'on a new host'],
  ['etcd-warden doctor', 'if etcd has a problem'],
  ['etcd-warden recover', 'if etcd has lost its quorum or its data'],
  ['etcd-warden COMMAND --help', 'examples and flags of a command; also -h'],
  ['etcd-warden --version', 'the version; also -V'],
] as const;

const MORE = [
  ['etcd-warden config --help', 'all configuration flags'],
  ['etcd-warden --help', 'all commands, and the general exit codes'],
] as const;

/** With fewer columns for a description, it goes below its name. */
const MIN_DESCRIPTION_WIDTH = 24;

export function programHelp(groups: Readonly<Record<string, readonly CommandEntry[]>>): Text {
  const [first, ...others] = Object.entries(groups).map(([heading, commands]) =>
    section(heading, rows(commands.flatMap(({ name, summary, hidden }) => (hidden === true ? [] : [[name.padEnd(14), summary]])))),
  );
  return [
    'etcd-warden backs up, restores and maintains etcd clusters.',
    '',
    'Usage: etcd-warden COMMAND [ARGUMENTS] [FLAGS]',
    first,
    examplesText(EXAMPLES),
    others,
    section('Exit codes:', fields(Object.entries(EXIT_CODES))),
    // After a long help, a terminal shows only the end.
    section('Next:', rows(NEXT)),
  ];
}

export function commandHelp(usage: string, { description, examples, exitCodes }: CommandDefinition, flags: readonly CommandFlag[]): Text {
  const [summary, ...details] = description.split('\n');
  const groups = Map.groupBy(flags, ({ heading }) => heading);
  const rowsOf = (group: readonly CommandFlag[]): Text => rows(group.map(({ option, describe }) => [option.flags, describe()]));
  return [
    summary,
    '',
    `Usage: etcd-warden ${usage} [FLAGS]`,
    examplesText(examples),
    details.map((paragraph) => ['', paragraph]),
    Array.from(groups, ([heading, group]) => heading !== undefined && section(heading, rowsOf(group))),
    exitCodes && section('Exit codes:', fields(Object.entries(exitCodes))),
    section('More:', rows(MORE)),
  ];
}

function examplesText(examples: CommandDefinition['examples']): Text {
  const lines = examples.map(([line, comment]) => [`# ${comment}`, verbatim(line)]);
  return section('Examples:', lines);
}

function rows(entries: readonly (readonly [name: string, description: string])[]): Text {
  const stacked = entries.map(([name, description]) => [verbatim(name.trimEnd()), indented(description, 4)]);
  return (width) => render(entries.some(([name]) => width - name.length < MIN_DESCRIPTION_WIDTH) ? stacked : fields(entries), width);
}

function section(heading: string, body: Text): Text {
  return ['', heading, indented(body, 2)];
}
