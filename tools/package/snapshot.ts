/**
 * Node embeds a code cache of its own modules, which V8 rejects under our flags. A start-up snapshot brings a cache that
 * matches them, for worker threads too. It contains none of our state: the scripts run only when the executable starts.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MEMORY_FLAGS } from '../../src/util/runtime/memory-flags.ts';

/**
 * Most steps of a command end before optimized code could pay for its compilation, so V8 waits longer before it
 * optimizes. It also postpones the first full garbage collection: a restore of 170 MiB had three. Only the executable
 * has these flags, because its Node is pinned, and Node exits if it does not know a flag.
 */
const SPEED_FLAGS = [
  '--invocation-count-for-maglev=1000',
  '--invocation-count-for-turbofan=100000',
  '--invocation-count-for-osr=20000',
  '--initial-old-space-size=32',
];

export const EXECUTABLE_FLAGS = [...MEMORY_FLAGS, ...SPEED_FLAGS];

/**
 * The flags that build a snapshot. A code cache is valid only for snapshots that were built with the same seed. Each
 * process still chooses its own seed when it starts.
 */
export const SNAPSHOT_FLAGS = [...EXECUTABLE_FLAGS, '--random-seed=1'];

/** Returns a script that builds a snapshot, which runs these scripts of this directory. */
export function snapshotScriptOf(...names: readonly string[]): string {
  const blocks = names.map((name) => `{\n${readFileSync(join(import.meta.dirname, name), 'utf8')}}`);
  return `'use strict';\nrequire('node:v8').startupSnapshot.setDeserializeMainFunction(() => {${blocks.join('')}});\n`;
}
