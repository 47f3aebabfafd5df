/** Entry point of the single executable, which also runs its own child jobs. It is the equivalent of bin/start.cjs in the package. */
import { setFlagsFromString } from 'node:v8';
import { EXIT_ARGV0 } from '../util/runtime/exit.ts';

const [first] = process.argv.slice(2);
if (process.argv0 === EXIT_ARGV0) process.exitCode = Number(first);
else if (first === 'child-main' && process.connected) void import('../daemon/child-main.ts');
else {
  // The daemon is mostly idle. The flag must be set before the imports, because the memory that they allocate is never released.
  if (first === 'run') setFlagsFromString('--optimize-for-size');
  void import('./main.ts');
}
