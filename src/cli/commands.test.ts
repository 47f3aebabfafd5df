import { globSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import type { Command } from 'commander';
import { describe, expect, test } from 'vitest';
import { expectGenerated } from '../../test/support/generated-page.ts';
import { recordedOutput } from '../../test/support/recorded-output.ts';
import { cliMarkdown, shownOptionsOf, type ShownOption } from '../../tools/docs/cli-page.ts';
import { docsMarkdown } from '../config/options/docs.ts';
import { OPTIONS } from '../config/options/table.ts';
import { loadConfig } from '../config/load/load.ts';
import { realFiles, type FileAccess } from '../config/load/file-access.ts';
import { ERRORS } from '../errors.ts';
import { EXIT_CODES } from './help/text.ts';
import { buildProgram } from './run.ts';
import { COMMANDS } from './commands.ts';
import { commandsWhere, hasTask, requirementsOf } from '../config/command-traits.ts';

const ROOT = new URL('../../', import.meta.url);

const definitions = await Promise.all(COMMANDS.map(async ({ load, ...listed }) => ({ ...listed, ...(await load()).definition })));
const program = async (dispatched: string[], args: readonly string[]): Promise<Command> =>
  buildProgram(recordedOutput(), async (definition) => void dispatched.push(definition.name), args);
const everything = await program(
  [],
  definitions.map(({ name }) => name),
);

const flagsByCommand = new Map<string, ShownOption[]>(definitions.map((definition) => [definition.name, shownOptionsOf(definition)]));
const optionsOf = (commandName: string): ShownOption[] => flagsByCommand.get(commandName)!;

/** Splits a command line as a shell does: handles quotes, and drops a trailing comment, pipe or redirection. */
function splitArgs(line: string): string[] {
  return [...line.replace(/\s+[#|>].*$/, '').matchAll(/'([^']*)'|"([^"]*)"|(\S+)/g)].map(
    ([, single, double, plain]) => single ?? double ?? plain ?? '',
  );
}

/**
 * Finds every etcd-warden command line in a text.
 * @returns the arguments of each line, without the executable name
 */
function commandLines(text: string): string[][] {
  const blocks = text.split('\n').flatMap((line) => /^(?: {4,}|(?: {4,})?\$ )(etcd-warden .*)/.exec(line)?.[1] ?? []);
  const inline = [...text.matchAll(/`(etcd-warden [^`]+)`/g)].map(([, line]) => line!);
  return [...blocks, ...inline]
    .map((line) => splitArgs(line.trim()).slice(1))
    .filter(([commandName]) => COMMANDS.some(({ name }) => name === commandName));
}

async function parses(line: readonly string[]): Promise<boolean> {
  const dispatched: string[] = [];
  await (await program(dispatched, line)).parseAsync(line, { from: 'user' });
  return dispatched.length === 1 && dispatched[0] === line[0];
}

describe('the commands', () => {
  test('are described in docs/reference/cli.md', () => {
    expectGenerated('docs/reference/cli.md', cliMarkdown(definitions));
  });

  test('share one description in docs/reference/cli.md for an option that they have in common', () => {
    const rows = cliMarkdown(definitions).match(/^\| `-.*/gm)!;
    expect(rows.filter((row, index) => rows.indexOf(row) !== index)).toEqual([]);
  });

  test('match the files in src/cli/commands', () => {
    const files = globSync('commands/*/*.ts', { cwd: import.meta.dirname })
      .map((path) => basename(path))
      .filter((name) => !name.endsWith('.test.ts'));
    expect(files.toSorted()).toEqual(definitions.map(({ name }) => `${name}.ts`).toSorted());
  });

  test('have examples that work', async () => {
    for (const [line] of definitions.flatMap(({ examples }) => examples))
      expect([line, await parses(splitArgs(line).slice(1))]).toEqual([line, true]);
  });

  test('accept only flags that some help shows', () => {
    const shown = new Set(definitions.flatMap(({ name }) => optionsOf(name).map(({ flags }) => flags)));
    const accepted = everything.commands.flatMap(({ options }) => options.map(({ flags }) => flags));
    expect(accepted.filter((flags) => !shown.has(flags))).toEqual([]);
  });

  test('name no configuration key that has a flag, except for the zone of the window', () => {
    const keys = Object.values(OPTIONS).flatMap((all) => all.flatMap(({ path, flag }) => (flag && /[.A-Z]/.test(path) ? path : [])));
    const texts = definitions.flatMap(({ name, description, examples, exitCodes = {} }) => [
      description,
      ...examples.flat(),
      ...Object.values(exitCodes),
      ...optionsOf(name).map((flag) => flag.description),
    ]);
    const naming = texts.filter((text) => text.match(/\w+(?:\.\w+)*/g)!.some((word) => keys.includes(word)));
    // Nobody looks for the zone of maintenance under `backup`.
    expect([...new Set(naming)]).toEqual([expect.stringMatching(/^start of a maintenance window.*--time-zone \(backup\.timeZone\)/)]);
  });

  test('that use stores show how to reach S3, and --to only if they write backups', () => {
    const showing = (flag: string): string[] =>
      definitions.flatMap(({ name }) => (optionsOf(name).some(({ flags }) => flags.startsWith(`${flag} `)) ? name : []));
    expect(showing('--to').toSorted()).toEqual(['backup', 'config', 'copy', 'import', 'init', 'run']);
    const withStores = definitions.flatMap(({ name }) => (requirementsOf(name)?.includes('stores') === true ? name : []));
    for (const flag of ['--s3-endpoint', '--s3-region']) expect(showing(flag)).toEqual(expect.arrayContaining(withStores));
    expect(withStores.filter((name) => !showing('--from').includes(name))).toEqual(['backup', 'import']);
  });

  test('show only configuration flags that exist', () => {
    for (const { name, shows = [] } of definitions) {
      if (shows === 'all') continue;
      const flags = optionsOf(name).map((option) => option.flags);
      expect(
        shows.filter((flag) => !flags.some((one) => one.startsWith(`--${flag} `) || one === `--${flag}` || one === `--no-${flag}`)),
      ).toEqual([]);
    }
  });

  test('that accept flags together with a configuration file are named in the configuration reference', () => {
    const accepting = commandsWhere((traits) => hasTask(traits, 'maintain'));
    const [, names = ''] = /^\* in (.*): `--no-coordinate`/m.exec(docsMarkdown()) ?? [];
    expect([...names.matchAll(/`([^`]+)`/g)].map(([, name]) => name!).toSorted()).toEqual(accepting.toSorted());
    for (const name of accepting) expect(optionsOf(name).map(({ flags }) => flags)).toContain('--no-coordinate');
  });

  test('accept secrets only as file paths, never as flag values', () => {
    for (const command of everything.commands) {
      const carrying = command.options.filter(
        ({ long, required }) => required && /password|secret|token|identity|customer-key$|access-key/.test(long ?? ''),
      );
      // The etcd cluster token is not a secret: it only distinguishes clusters.
      const names = ['--initial-cluster-token'];
      expect(carrying.filter(({ long }) => !long!.endsWith('-file') && !names.includes(long!)).map(({ long }) => long)).toEqual([]);
    }
  });

  test('use only exit codes from the error table', () => {
    const codes = new Set<number>([0, ...Object.values(ERRORS).map(({ exit }) => exit)]);
    expect(Object.keys(EXIT_CODES).map(Number)).toEqual([...codes].toSorted((a, b) => a - b));
    for (const { exitCodes: own = {} } of definitions) expect(Object.keys(own).filter((code) => !codes.has(Number(code)))).toEqual([]);
  });
});

describe.each([
  'README.md',
  'README.zh-CN.md',
  'docs/guides/install.md',
  'docs/reference/install.md',
  'docs/reference/systemd.md',
  'docs/guides/backups.md',
  'docs/reference/backups.md',
  'docs/guides/keys.md',
  'docs/guides/stores.md',
  'docs/guides/encryption.md',
  'docs/guides/report.md',
  'docs/guides/monitoring.md',
  'docs/guides/restore.md',
  'docs/reference/restore.md',
  'docs/guides/recovery.md',
  'docs/guides/troubleshooting.md',
  'docs/reference/change-log.md',
  'docs/reference/platforms.md',
  'docs/guides/members.md',
  'docs/guides/maintenance.md',
  'docs/reference/maintenance.md',
  'docs/zh-CN/practices.md',
])('%s', (name) => {
  const page = new URL(name, ROOT);
  const text = readFileSync(page, 'utf8');

  test('has only command lines that work', async () => {
    const lines = commandLines(text);
    expect(lines.length).toBeGreaterThan(0);
    for (const line of lines) expect({ line, parses: await parses(line) }).toEqual({ line, parses: true });
  });
});

test('the configuration in docs/guides/install.md loads without a warning', () => {
  const [, block] = /```yaml\n([^]*?)```/.exec(readFileSync(new URL('docs/guides/install.md', ROOT), 'utf8'))!;
  const path = '/etc/etcd-warden/example.yaml';
  const files: FileAccess = { ...realFiles, read: (wanted) => (wanted === path ? block! : realFiles.read(wanted)) };
  const env = { CREDENTIALS_DIRECTORY: '/run/credentials/etcd-warden.service' };
  const { config, warnings } = loadConfig({ flags: { config: path }, env, files, uses: ['stores', 'daemon'] });
  expect(warnings).toEqual([]);
  expect(Object.keys(config.stores)).toEqual(['disk', 'bucket']);
});
