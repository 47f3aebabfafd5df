import { WardenError } from '../../errors.ts';

/**
 * The first SIGINT or SIGTERM starts a graceful shutdown. The second exits immediately.
 * @param announce called for the first signal
 */
export function stopOnSignals(
  announce: (name: string) => void,
  exit: (code: number) => void = (code) => process.exit(code),
): { signal: AbortSignal; includeHangup: () => void; remove: () => void } {
  const controller = new AbortController();
  const stop = (name: NodeJS.Signals): void => {
    if (controller.signal.aborted) {
      // Both the shell and the kernel report a lost terminal.
      if (name !== 'SIGHUP') exit(130);
      return;
    }
    announce(name);
    const hint = 'no incomplete backup is left behind; the next run removes temporary files';
    controller.abort(new WardenError('interrupted', `stopped by ${name}`, { hint }));
  };
  process.on('SIGINT', stop);
  process.on('SIGTERM', stop);
  return {
    signal: controller.signal,
    includeHangup: () => void process.on('SIGHUP', stop),
    remove: () => void process.off('SIGINT', stop).off('SIGTERM', stop).off('SIGHUP', stop),
  };
}
