/** Runs before each integration test file: sets up the binaries that the file names, and makes `program()` refuse all others. */
import { readFileSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { readManifest, usable } from '../../../tools/setup/find.cjs';
import { expandPrograms, declaredPrograms } from '../../../tools/programs.ts';
import { startProcess } from '../processes.ts';

const SETUP = join(import.meta.dirname, '../../../tools/setup.cjs');

const named = declaredPrograms(readFileSync(expect.getState().testPath!, 'utf8'));
// Child processes of the test inherit this.
process.env['ETCD_WARDEN_NAMED'] = named.join(' ');
const programs = readManifest();
const missing = expandPrograms(named).filter((name) => !usable(programs[name]));
if (missing.length > 0) await setUp(missing);

/** Several files may do this concurrently, and `npm test` does it in the background. Each binary is still built only once. */
async function setUp(names: readonly string[]): Promise<void> {
  const running = startProcess(process.execPath, [SETUP, ...names]);
  setPriority(running.pid, constants.priority.PRIORITY_BELOW_NORMAL);
  const { code } = await running.exited;
  if (code !== 0) throw new Error(running.output());
}
