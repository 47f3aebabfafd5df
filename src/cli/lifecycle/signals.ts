import { WardenError } from '../../errors.ts';
import { abandonBlockedStores } from '../../disk/disk-timeout.ts';
import { exitProcess } from '../../util/runtime/exit.ts';

const BLOCKED_STORE_POLL_MS = 500;

/**
 * The first SIGINT or SIGTERM starts a graceful shutdown. The second exits immediately.
 * @param announce called for the first signal
 */
export function stopOnSignals(
  announce: (name: string) => void,
  exit: (code: number) => void = exitProcess,
): { signal: AbortSignal; includeHangup: () => void; remove: () => void } {
  const controller = new AbortController();
  let storePoll: NodeJS.Timeout | undefined;
  const stop = (name: NodeJS.Signals): void => {
    if (controller.signal.aborted) {
      // Both the shell and the kernel report a lost terminal.
      if (name !== 'SIGHUP') exit(130);
      return;
    }
    announce(name);
    // Clean-up steps ignore the signal, and would wait minutes for a hung store.
    storePoll = setInterval(abandonBlockedStores, BLOCKED_STORE_POLL_MS).unref();
    const hint = 'no incomplete backup is left behind; the next run removes temporary files';
    controller.abort(new WardenError('interrupted', `stopped by ${name}`, { hint }));
  };
  process.on('SIGINT', stop);
  process.on('SIGTERM', stop);
  return {
    signal: controller.signal,
    includeHangup: () => void process.on('SIGHUP', stop),
    remove() {
      clearInterval(storePoll);
      process.off('SIGINT', stop).off('SIGTERM', stop).off('SIGHUP', stop);
    },
  };
}
