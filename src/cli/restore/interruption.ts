/** Tells the operator whether an interrupted restore has replaced the data. */
import { asError, WardenError } from '../../errors.ts';
import type { Swap } from '../../restore/build/types.ts';

const OUTCOMES: Readonly<Record<Swap['state'], string>> = {
  'not-started': 'this run has NOT replaced any data. Run the same command to start again',
  started: 'the directories were being swapped. Do not start etcd: run the same command again, with --replace. Any old data is kept',
  finished:
    'the restored data IS IN PLACE, and any old data is kept. For the next steps and the rollback, run the same command again, with --replace',
};

interface Interruptible {
  readonly swap: Swap;
  readonly signal: AbortSignal;
  /** Gets the outcome if the process exits during the work, as after a second Ctrl-C. */
  readonly print: (text: string) => void;
}

export async function explainInterruption<T>({ swap, signal, print }: Interruptible, work: () => Promise<T>): Promise<T> {
  const onExit = (): void => print(OUTCOMES[swap.state]);
  process.on('exit', onExit);
  try {
    return await work();
  } catch (error) {
    const isInterruption = error instanceof WardenError && error.code === 'interrupted';
    if (!isInterruption && !signal.aborted) throw error;
    const { message } = asError(isInterruption ? error : signal.reason);
    throw new WardenError('interrupted', message, { hint: OUTCOMES[swap.state], cause: error });
  } finally {
    process.off('exit', onExit);
  }
}
