/** Entry point of the command line. */
import { removeRemainingFiles } from '../disk/own-files.ts';
import { extendConnectTimeout } from '../util/net/connect-timeout.ts';
import { exitProcess } from '../util/runtime/exit.ts';
import { enableSourceMaps } from '../util/runtime/source-maps.ts';
import { exitQuietlyOnClosedPipe } from './output/terminal.ts';
import { runCli } from './run.ts';

enableSourceMaps();
extendConnectTimeout();
exitQuietlyOnClosedPipe();
// The single executable is CommonJS, which has no top-level `await`.
void runCli(process.argv.slice(2)).then(async (code) => {
  process.exitCode = code;
  await removeRemainingFiles();
  // Open connections of a client library must not keep the process alive. A pipe may still buffer output, so both
  // streams are flushed first. A failed write emits its error event, which sets a different exit code, only after this
  // callback.
  process.stdout.write('', () => process.stderr.write('', () => setImmediate(() => exitProcess(code))));
});
