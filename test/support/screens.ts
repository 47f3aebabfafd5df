/**
 * Compares whole screens with the files in test/screens, so that a reviewer sees a change of wording as a user would.
 * `vitest run --update FILE` rewrites the files.
 */
import { existsSync, readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { widthOf } from '../../src/cli/output/text.ts';
import { recordedOutput } from './recorded-output.ts';
import { runCli } from './run-cli.ts';

const COLUMNS = 100;
const SCREENS = join(import.meta.dirname, '../screens');

export interface Screen {
  readonly code: number;
  /** Standard output and standard error, in the order in which a terminal shows them. */
  readonly text: string;
}

/** Runs a command line in this process, with 100 columns. */
export async function screenOf(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<Screen> {
  const lines: string[] = [];
  const print = (text: string): void => void lines.push(text);
  const output = { ...recordedOutput({ width: COLUMNS, errWidth: COLUMNS }), out: print, err: print, terminal: true, errTerminal: true };
  const code = await runCli(args, { env, output });
  return { code, text: lines.join('\n') };
}

/** A volatile value, and the example that stands for it in the file. */
export type Replacement = readonly [value: string | RegExp, example: string];

/** A line may break between a number and its unit. */
const VOLATILE: readonly Replacement[] = [
  [/(?:\/[\w.-]+)*\/etcd-warden-[a-z-]+-\w{6}(?![\w-])/g, '/srv'],
  [/\b\d{8}T\d{9}Z-\w{6}\b/g, '20270101T060000000Z-abcdef'],
  [/\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g, '2027-01-01T06:00:00Z'],
  [/\b\d{4}-\d\d-\d\d\s+\d\d:\d\d(?::\d\d)?/g, '2027-01-01 06:00'],
  [/\b[0-9a-f]{12,16}\b/g, 'cdf818194e3a8c32'],
  [/\b127\.0\.0\.1:\d+/g, '127.0.0.1:2379'],
  [/\b(pid|process)\s+\d+/gi, '$1 1234'],
  [/(?<![\d.])3\.[4-9]\.\d+\b/g, '3.6.0'],
  [/\b\d+(?:\.\d+)?\s+(?:B|[KMG]iB)\b/g, '1.00 MiB'],
  [/\b(?:\d+(?:\.\d+)?(?:ms|[smhd]))+\b/g, '5s'],
];

interface Expectations {
  /** The most lines that the screen may have. */
  readonly lines: number;
  /** Further volatile values. A pattern needs the flag `g`, and `\s+` wherever a line may break. */
  readonly replace?: readonly Replacement[];
}

/**
 * Checks that a screen fits, and that it has the words of test/screens/NAME.txt. Line breaks and column widths follow the
 * length of volatile values, so they alone are no difference. Only a command may be wider than the screen.
 */
export async function expectScreen(name: string, text: string, { lines, replace = [] }: Expectations): Promise<void> {
  const printed = text.trimEnd().split('\n');
  expect(printed.length, text).toBeLessThanOrEqual(lines);
  const isTooWide = (line: string): boolean => widthOf(line) > COLUMNS && !/^(?: {4,}\S| *`[^`]*`\S*$)/.test(line);
  expect(printed.filter(isTooWide)).toEqual([]);

  const host: Replacement = [new RegExp(String.raw`(?<![\w/.-])${hostname()}(?![\w/-])`, 'g'), 'host-1'];
  const replacements = [...replace, host, ...VOLATILE];
  const screen = `${replacements.reduce((rest, [value, example]) => rest.replaceAll(value, example), text.trimEnd())}\n`;
  const file = join(SCREENS, `${name}.txt`);
  const expected = existsSync(file) ? readFileSync(file, 'utf8') : '';
  await expect(wordsOf(screen) === wordsOf(expected) ? expected : screen).toMatchFileSnapshot(file);
}

function wordsOf(text: string): string {
  return text.replaceAll(/\s+/g, ' ');
}
