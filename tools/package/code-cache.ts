/**
 * Builds a V8 code cache, which cuts a command's time to first output by a quarter. V8 caches only functions that have
 * been called, so this module runs a few commands, without a cluster and with an empty store.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { MEMORY_FLAGS } from '../../src/runtime/memory-flags.ts';

/** These are the commands that users and scripts wait for. Nothing listens on port 1 of this host. */
const CLUSTER = ['--endpoints', 'http://127.0.0.1:1'];
const COMMANDS = [
  ['status', ...CLUSTER],
  ['backup', ...CLUSTER, '--to', 'store'],
  ['list', '--from', 'store'],
  ['verify', '--from', 'store'],
  ['restore', 'latest', '--from', 'store', '--data-dir', 'member'],
];

/** This exit code must match record.cjs. */
const CACHE_REJECTED_EXIT_CODE = 113;

/**
 * @param node the Node binary of the executable
 * @param directory contains the executable's assets
 * @returns the path of the asset `compiled` (load.cjs)
 */
export function buildCodeCache(node: string, directory: string): string {
  const home = join(directory, 'home');
  mkdirSync(join(home, 'store'), { recursive: true });
  for (const commandArgs of COMMANDS) {
    const args = [
      ...MEMORY_FLAGS,
      '--require',
      join(import.meta.dirname, 'record.cjs'),
      join(import.meta.dirname, 'load.cjs'),
      ...commandArgs,
    ];
    const { signal, error, status } = spawnSync(node, args, {
      cwd: home,
      // Otherwise, commands run as root would write their state to /var/lib.
      env: { HOME: home, STATE_DIRECTORY: join(home, 'state'), RECORD: directory },
      timeout: 60_000,
      stdio: 'ignore',
    });
    if (status === CACHE_REJECTED_EXIT_CODE) throw new Error(`V8 rejected its own code cache for \`${commandArgs.join(' ')}\``);
    if (error !== undefined || signal !== null) throw new Error(`\`${commandArgs.join(' ')}\` did not exit normally`, { cause: error });
  }
  const compiled = join(directory, 'compiled');
  if (!existsSync(compiled)) throw new Error('V8 produced no code cache');
  return compiled;
}
