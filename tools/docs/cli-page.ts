/**
 * Writes docs/reference/cli.md. An option that several commands describe in the same words is printed once, and they link to it.
 * A flag that docs/reference/configuration.md describes links there.
 */
import type { CommandDefinition, CommandEntry, NamedCommand } from '../../src/cli/command.ts';
import { COMMAND_GROUPS } from '../../src/cli/commands.ts';
import { ETCD_FLAGS, RECEIVER_FLAGS, RETENTION_FLAGS } from '../../src/cli/flags.ts';
import { commandFlags } from '../../src/cli/help/flags.ts';
import { flagOptions } from '../../src/config/options/flags.ts';
import { OPTIONS } from '../../src/config/options/table.ts';

type Command = CommandDefinition & Omit<CommandEntry, 'load'>;

export interface ShownOption {
  /** The long name, without dashes: `yes`. */
  readonly name: string;
  /** As in the help: `-y, --yes`. */
  readonly flags: string;
  readonly description: string;
  readonly heading: string;
}

interface OptionGroup {
  readonly title: string;
  readonly options: readonly ShownOption[];
}

const TITLE = 'Command line';

/** The top of the page lists these options. */
const COMMON_FLAGS = new Set([
  'from',
  'to',
  'include-deleted',
  's3-region',
  's3-endpoint',
  'azure-account',
  'config',
  'cluster',
  'json',
  'quiet',
]);

/** The headings of the shared options. One that is not named here goes under `OTHER_GROUP`. */
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  'Connection to etcd': ETCD_FLAGS,
  'Store certificates': ['s3-cacert', 'azure-cacert'],
  'Writing backups': ['recipients', 'signing-key-file', 'backup-files', 'accept-cluster', 'cluster', 'schedule', 'changes-keep'],
  'Reading backups': ['identity-file', 'signing-trusted', 'accept-unsigned', 'store', 'at', 'revision'],
  Retention: RETENTION_FLAGS,
  Notifications: RECEIVER_FLAGS,
  'Reading a data directory': ['from-wal-dir', 'onto', 'salvage', 'etcd'],
  'Building the database': ['mark-compacted', 'no-bump', 'keep-leader-keys', 'only', 'without', 'defragmented', 'builder', 'etcdutl'],
  'Selecting keys': ['namespace', 'all-namespaces', 'etcd-prefix', 'base64-key'],
  'Showing keys': ['values', 'full', 'show-secrets', 'depth', 'separator'],
  'Plan and lock': ['dry-run', 'no-coordinate'],
  'Quota and metrics': ['quota', 'metrics-url'],
  'Maintenance rules': ['keep-history', 'emergency-keep', 'quota-share', 'max-freeze', 'maintenance-window', 'allow-single-member'],
};
const OTHER_GROUP = 'Other options';

/** An operator needs these in a disaster, so the page describes them although configuration.md does too. */
const DISASTER_FLAGS = new Set<string>([...ETCD_FLAGS, 'identity-file', 'signing-trusted', 'initial-cluster']);

const CONFIGURATION_SECTIONS = [
  { scope: 'daemon', anchor: 'top-level' },
  { scope: 'cluster', anchor: 'clustersname' },
] as const;

export function cliMarkdown(commands: readonly Command[]): string {
  const allOptions = shownOptionsOf(commands.find(({ name }) => name === 'config')!);
  const common = allOptions.filter(({ name }) => COMMON_FLAGS.has(name));
  const listed = commands.map((command) => ({ command, options: listedOptionsOf(command, common) }));
  const uncommon = listed.flatMap(({ options }) => options).filter((option) => !includes(common, option));
  const groups = groupsOf(repeatedIn(uncommon));
  const linkTargets = [...groups, { title: TITLE, options: common }];
  return [
    ...introduction(common),
    ...listed.flatMap(({ command, options }) => commandSection(command, options, linkTargets)),
    '## Shared options',
    '',
    'Each command above links to the groups that it takes, or to single options of a group.',
    '',
    ...groups.flatMap(({ title, options }) => [`### ${title}`, '', ...optionTable(options)]),
  ].join('\n');
}

/** Returns the options that the help of a command shows. */
export function shownOptionsOf(command: NamedCommand): ShownOption[] {
  return commandFlags(command).flatMap(({ option, describe, heading }) =>
    heading === undefined ? [] : { name: option.name(), flags: option.flags, description: describe(), heading },
  );
}

/** Returns the options that the section of a command prints or links to. */
function listedOptionsOf(command: Command, common: readonly ShownOption[]): ShownOption[] {
  const shown = shownOptionsOf(command);
  // configuration.md lists all configuration flags.
  if (command.shows === 'all') return shown.filter(({ heading }) => heading === 'Flags:');
  // Only some commands show --include-deleted.
  return shown.filter((option) => option.name === 'include-deleted' || !includes(common, option));
}

function isSame(a: ShownOption, b: ShownOption): boolean {
  return a.flags === b.flags && a.description === b.description;
}

function includes(options: readonly ShownOption[], option: ShownOption): boolean {
  return options.some((each) => isSame(each, option));
}

/** Returns the first of each option that occurs more than once. */
function repeatedIn(options: readonly ShownOption[]): ShownOption[] {
  return options.filter((option) => {
    const occurrences = options.filter((each) => isSame(each, option));
    return occurrences.length > 1 && occurrences[0] === option;
  });
}

function groupsOf(shared: readonly ShownOption[]): OptionGroup[] {
  const named = Object.entries(GROUPS).map(([title, names]) => ({
    title,
    options: names.flatMap((name) => shared.filter((option) => option.name === name)),
  }));
  const others = shared.filter((option) => !named.some(({ options }) => options.includes(option)));
  return [...named, { title: OTHER_GROUP, options: others }].filter(({ options }) => options.length > 0);
}

function introduction(common: readonly ShownOption[]): string[] {
  return [
    `# ${TITLE}`,
    '',
    '`npm run generate` generates this page from `src/cli/commands`.',
    '',
    '    etcd-warden COMMAND [ARGUMENT] [OPTIONS]',
    '',
    '`etcd-warden COMMAND -h` shows the examples and main flags of a command on one screen, and `--help` shows all. Every command accepts the options below. Without a configuration file, all flags in [configuration.md](configuration.md) work too.',
    '',
    '* Results go to standard output; progress, warnings and errors to standard error. `--json` prints exactly one document, also after a failure ([json.md](json.md)).',
    '* Ctrl-C or SIGTERM stops a command gracefully, with exit code 130. A second signal terminates it immediately.',
    '* In a terminal, tables omit columns that do not fit, and name the omitted columns. Verdicts and errors are colored, unless `NO_COLOR` is set.',
    '',
    ...optionTable(common),
    'A command that uses stores shows --from or --to in its help. Except in `copy`, they mean the same.',
    '',
    'ID selects a backup:',
    '',
    '| ID | backup |',
    '|---|---|',
    '| `20261122T100000123Z-k3f9qa`, or a prefix of it | the backup with this ID |',
    '| `latest` | the newest backup that [suits the command](backup-choice.md#purposes): `restore` needs a verified one, and `verify` does not |',
    '| `2026-11-22`, `2026-11-22T10:00` | the newest backup at or before this time, in UTC |',
    '| `./snapshot.db`, `db` | a file, for read-only commands: an etcdctl snapshot, also with `.zst` or `.age`, or a copy of `member/snap/db` |',
    '',
    ...Object.entries(COMMAND_GROUPS).flatMap(([heading, commands]) => [
      `| ${heading.replace(':', '')} | |`,
      '|---|---|',
      ...commands.map(({ name, summary }) => `| [\`${name}\`](#${name}) | ${summary} |`),
      '',
    ]),
    '[errors.md](errors.md) lists the exit codes of all commands. Codes with a special meaning are listed under each command.',
    '',
  ];
}

function commandSection(command: Command, options: readonly ShownOption[], groups: readonly OptionGroup[]): string[] {
  const { name, arguments: argument, description, examples, exitCodes } = command;
  const shared = groups.flatMap((group) => group.options);
  const links = groups.flatMap((group) => linksTo(group, options));
  return [
    `## ${name}`,
    '',
    `    etcd-warden ${[name, argument].filter(Boolean).join(' ')}`,
    '',
    ...description.split('\n').flatMap((paragraph) => [paragraph, '']),
    ...examples.flatMap(([line, comment]) => [`    # ${comment}`, `    ${line}`, '']),
    ...optionTable(options.filter((option) => !includes(shared, option))),
    ...(links.length === 0 ? [] : [`Shared options: ${links.join(', ')}.`, '']),
    ...(exitCodes === undefined ? [] : exitCodeTable(exitCodes)),
  ];
}

/** Names the group if the command takes all of it, and otherwise each option that it takes. */
function linksTo({ title, options }: OptionGroup, commandOptions: readonly ShownOption[]): string[] {
  const anchor = title.toLowerCase().replaceAll(' ', '-');
  const taken = options.filter((option) => includes(commandOptions, option));
  const labels = taken.length === options.length ? [title.toLowerCase()] : taken.map(({ name }) => `\`--${name}\``);
  return labels.map((label) => `[${label}](#${anchor})`);
}

function optionTable(options: readonly ShownOption[]): string[] {
  const described = options.filter((option) => configurationLink(option) === undefined);
  const rows = described.map(({ flags, description }) => `| \`${flags}\` | ${description.replaceAll('|', '\\|')} |`);
  const links = options.flatMap((option) => configurationLink(option) ?? []);
  return [
    ...(rows.length === 0 ? [] : ['| option | |', '|---|---|', ...rows, '']),
    ...(links.length === 0 ? [] : [`Configuration flags: ${links.join(', ')}.`, '']),
  ];
}

/** Returns a link if the help of a flag only repeats its row in configuration.md. */
function configurationLink({ name, flags, description }: ShownOption): string | undefined {
  if (DISASTER_FLAGS.has(name)) return undefined;
  for (const { scope, anchor } of CONFIGURATION_SECTIONS) {
    const flag = flagOptions(scope).find((each) => each.flags === flags && each.describe() === description);
    if (flag === undefined) continue;
    // The help of a secret's file is derived from the row of the secret.
    const option = OPTIONS[scope].find((each) => each.flag === flag.name || `${each.flag}-file` === flag.name);
    if (option?.help === undefined) return `[\`--${name}\`](configuration.md#${anchor})`;
  }
  return undefined;
}

function exitCodeTable(codes: Readonly<Record<number, string>>): string[] {
  return ['| exit code | |', '|---|---|', ...Object.entries(codes).map(([code, meaning]) => `| ${code} | ${meaning} |`), ''];
}
