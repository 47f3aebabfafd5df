/**
 * Runs a tutorial as it is printed. The first line of a code block says where: ```sh on=HOSTS, or ```yaml on=HOSTS file=PATH.
 * `waits` marks a block that goes on while the next one runs, and `retried` one that succeeds only after a while.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { until } from '../processes.ts';
import type { Shell } from './shell.ts';

const BLOCK_TIMEOUT_S = 420;

export interface Reader {
  readonly hosts: Readonly<Record<string, readonly Shell[]>>;
  /** The values of the words in capitals. They are read for each block, so a test can add one that an earlier step has printed. */
  readonly placeholders: Readonly<Record<string, string>>;
  /** The variables that the page tells the reader to export. */
  readonly env: Readonly<Record<string, string>>;
}

/**
 * Runs the code blocks of a step.
 * @param step its number, or its whole heading
 * @returns what each command block printed, on all its hosts
 */
export async function runStep(page: string, step: number | string, { hosts, placeholders, env }: Reader): Promise<string[]> {
  const [headings, start] = typeof step === 'number' ? [/^## /m, `${step}. `] : [/^###? /m, `${step}\n`];
  const sections = readFileSync(join(import.meta.dirname, '../../../docs', page), 'utf8').split(headings);
  const blocks = [...(sections.find((text) => text.startsWith(start)) ?? '').matchAll(/^```(\w.*)\n([^]*?)^```$/gm)];
  if (blocks.length === 0) throw new Error(`step ${step} of ${page} has no code`);
  const outputs: Promise<string>[] = [];
  for (const [, info = '', printed = ''] of blocks) {
    const on = hosts[/\bon=(\w+)/.exec(info)?.[1] ?? ''];
    if (on === undefined) throw new Error(`a block in step ${step} of ${page} names no host: ${info}`);
    const text = Object.entries(placeholders).reduce(
      (filled, [name, value]) => filled.replaceAll(new RegExp(`(?<!\\w)${name}(?!\\w)`, 'g'), value),
      printed,
    );
    const file = /\bfile=(\S+)/.exec(info)?.[1];
    if (file !== undefined) {
      for (const host of on) await host.sh(`cd; install -D -m 0600 /dev/null ${file}; cat >${file}`, { input: text });
      continue;
    }
    if (info.includes(' retried'))
      for (const host of on)
        await until(() => host.succeeds(`cd\n${text}`, { env }), text, { timeoutMs: 150_000, everyMs: 3_000 }).catch(() => undefined);
    const waiting = Promise.withResolvers<void>();
    const output = Promise.all(on.map((host) => typeInTerminal(host, text, env, waiting.resolve))).then((texts) => texts.join('\n'));
    outputs.push(output);
    await (info.includes(' waits') ? Promise.race([waiting.promise, output]) : Promise.all(outputs));
  }
  return Promise.all(outputs);
}

/** Accepts every suggested `yes`, and confirms every question. */
export async function typeInTerminal(host: Shell, script: string, env: Reader['env'], onWaiting: () => void): Promise<string> {
  const terminal = ['script', '--quiet', '--return', '--command', 'stty cols 140 rows 50; cd; bash -eo pipefail -c "$BLOCK"', '/dev/null'];
  const [file, ...args] = host.commandLine(['timeout', `${BLOCK_TIMEOUT_S}`, ...terminal], { ...env, BLOCK: script, SHELL: '/bin/sh' });
  const child = spawn(file!, args);
  let [raw, confirmed, accepted] = ['', 0, 0];
  child.stdin.on('error', () => undefined);
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      raw += text;
      for (; accepted < raw.split('[yes]').length - 1; accepted++) child.stdin.write('\n');
      for (; confirmed < raw.split('[y/N]').length - 1; confirmed++) child.stdin.write('y\n');
      if (confirmed > 0 && raw.slice(raw.lastIndexOf('[y/N]')).includes('recover --join')) onWaiting();
    });
  const [code] = (await once(child, 'close')) as [number | null];
  const output = stripVTControlCharacters(raw).replaceAll(/\r+\n/g, '\n').replaceAll(/^.*\r/gm, '');
  if (code !== 0) throw new Error(`${script}exited with ${code}:\n${output}`);
  return output;
}
