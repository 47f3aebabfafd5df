/** Formats the help: examples first, then commands or flags. `-h` fits one screen, and `--help` has everything. */
import type { CommandDefinition, CommandEntry, NamedCommand } from '../command.ts';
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
  ['etcd-warden COMMAND -h', 'examples and main flags of a command'],
  ['etcd-warden COMMAND --help', 'all its flags and exit codes'],
  ['etcd-warden --version', 'the version; also -V'],
] as const;

const MORE = [
  ['etcd-warden config --help', 'all configuration flags'],
  ['etcd-warden --help', 'all commands, and the general exit codes'],
] as const;

const BRIEF_MORE = [
  ['etcd-warden COMMAND -h', 'examples and main flags of a command'],
  ['etcd-warden --help', 'what each command does, and the exit codes'],
] as const;

/** With fewer columns for a description, it goes below its name. */
const MIN_DESCRIPTION_WIDTH = 24;

const BRIEF_EXAMPLES = 4;

type CommandGroup = readonly [heading: string, commands: readonly CommandEntry[]];
type CommandGroups = Readonly<Record<string, readonly CommandEntry[]>>;

export function programHelp(groups: CommandGroups): Text {
  const [first, ...others] = shownGroupsOf(groups);
  return [
    introductionText(first!),
    others.map(groupText),
    section('Exit codes:', fields(Object.entries(EXIT_CODES))),
    // After a long help, a terminal shows only the end.
    section('Next:', rows(NEXT)),
  ];
}

export function briefProgramHelp(groups: CommandGroups): Text {
  const [first, ...others] = shownGroupsOf(groups);
  const names = others.map(([heading, commands]) => [heading, commands.map(({ name }) => name).join(', ')] as const);
  return [introductionText(first!), section('Other commands:', rows(names)), section('More:', rows(BRIEF_MORE))];
}

function shownGroupsOf(groups: CommandGroups): CommandGroup[] {
  return Object.entries(groups).map(([heading, commands]) => [heading, commands.filter(({ hidden }) => hidden !== true)]);
}

function introductionText(first: CommandGroup): Text {
  return [
    'etcd-warden backs up, restores and maintains etcd clusters.',
    '',
    'Usage: etcd-warden COMMAND [ARGUMENTS] [FLAGS]',
    groupText(first),
    examplesText(EXAMPLES),
  ];
}

function groupText([heading, commands]: CommandGroup): Text {
  return section(heading, rows(commands.map(({ name, summary }) => [name.padEnd(14), summary])));
}

export function commandHelp(usage: string, { description, examples, exitCodes }: CommandDefinition, flags: readonly CommandFlag[]): Text {
  const [summary, ...details] = description.split('\n');
  const groups = Map.groupBy(flags, ({ heading }) => heading);
  return [
    summary,
    '',
    `Usage: etcd-warden ${usage} [FLAGS]`,
    examplesText(examples),
    details.map((paragraph) => ['', paragraph]),
    Array.from(groups, ([heading, group]) => heading !== undefined && section(heading, flagsText(group))),
    exitCodes && section('Exit codes:', fields(Object.entries(exitCodes))),
    section('More:', rows(MORE)),
  ];
}

export function briefCommandHelp(usage: string, command: NamedCommand, flags: readonly CommandFlag[]): Text {
  const { name, description, examples, mainFlags = [] } = command;
  const shown = mainFlags.flatMap((main) => flags.filter(({ option }) => option.name() === main));
  return [
    description.split('\n')[0],
    '',
    `Usage: etcd-warden ${usage} [FLAGS]`,
    examplesText(examples.slice(0, BRIEF_EXAMPLES)),
    shown.length > 0 && section('Main flags:', flagsText(shown)),
    '',
    `All flags and details: etcd-warden ${name} --help`,
  ];
}

function flagsText(flags: readonly CommandFlag[]): Text {
  return rows(flags.map(({ option, describe }) => [option.flags, describe()]));
}

function examplesText(examples: CommandDefinition['examples']): Text {
  const lines = examples.map(([line, comment]) => [commentText(comment), verbatim(line)]);
  return section('Examples:', lines);
}

/** Each line starts with `#`, so that a shell accepts the whole block. */
function commentText(comment: string): Text {
  return (width) => render(comment, width - 2).replaceAll(/^/gm, '# ');
}

function rows(entries: readonly (readonly [name: string, description: string])[]): Text {
  const stacked = entries.map(([name, description]) => [verbatim(name.trimEnd()), indented(description, 4)]);
  return (width) => render(entries.some(([name]) => width - name.length < MIN_DESCRIPTION_WIDTH) ? stacked : fields(entries), width);
}

function section(heading: string, body: Text): Text {
  return ['', heading, indented(body, 2)];
}
