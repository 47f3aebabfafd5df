/** Opening a FIFO without a writer blocks a thread, as a hung mount does. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

const EXIT_MODULE = join(import.meta.dirname, '../../../src/util/runtime/exit.ts');
const BLOCK_POOL_THREAD = `void require('node:fs/promises').open(process.argv[1]);`;
const BLOCK_WORKER = `
  const code = "require('node:worker_threads').parentPort.postMessage(1); require('node:fs').openSync(process.argv.at(-1))";
  const worker = new (require('node:worker_threads').Worker)(code, { eval: true, argv: [process.argv[1]] });
  void trackWorkerCall(new Promise(() => {}));
  await require('node:events').once(worker, 'message');`;

let fifo: string;
beforeAll(() => {
  fifo = join(temporaryDirectory('exit'), 'fifo');
  spawnSync('mkfifo', [fifo]);
});

function exitAfter(block: string, wrapper: readonly string[] = []): unknown {
  const script = `import(${JSON.stringify(EXIT_MODULE)}).then(async ({ exitProcess, trackWorkerCall }) => {
    process.on('exit', () => console.log('cleaned up'));
    ${block}
    exitProcess(3);
  })`;
  const [binary, ...args] = [...wrapper, process.execPath, '-e', script, fifo];
  const { status, stdout, stderr } = spawnSync(binary, args, { encoding: 'utf8', timeout: 60_000, killSignal: 'SIGKILL' });
  return { status, stdout, stderr };
}

const CLEAN_EXIT = { status: 3, stdout: 'cleaned up\n', stderr: '' };

test.each([
  ['pool', BLOCK_POOL_THREAD],
  ['worker', BLOCK_WORKER],
])('a process with a blocked %s thread runs its exit listeners, and exits with its code', (_, block) => {
  expect(exitAfter(block)).toEqual(CLEAN_EXIT);
});

test.runIf(canMount)('it does so without a shell too', () => {
  const withoutShell = ['unshare', '-rm', 'sh', '-c', 'mount --bind /dev/null /bin/sh && exec "$@"', 'sh'];
  expect(exitAfter(BLOCK_POOL_THREAD, withoutShell)).toEqual(CLEAN_EXIT);
});
