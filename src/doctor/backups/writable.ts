/** Writes a small object to each store and deletes it. Only a manual `doctor` run does this. */
import type { JobContext } from '../../context.ts';
import { asError, errorDetails } from '../../errors.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { findMixedOwners } from '../../store/local/owners.ts';
import { STEPS, testStores } from '../../store/connection-test.ts';
import type { Store } from '../../store/types.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { Finding } from '../types.ts';
import { failureText } from './facts.ts';

/** A store's retries can take minutes, but an operator is waiting for the result. */
const WRITE_TEST_TIMEOUT_MS = 30_000;

export interface WriteTestResult {
  readonly finding?: Finding;
  /** A note for the summary line, which is always shown. */
  readonly note?: string;
  /** What could not be measured. */
  readonly gap?: string;
}

/**
 * @param nextBytes the expected size of the next backup, for which a local store must have space
 * @throws only when the context's signal aborts
 */
export async function testWrite(
  store: Store,
  nextBytes: number,
  context: Pick<JobContext, 'signal' | 'progress'>,
): Promise<WriteTestResult> {
  const { name } = store;
  const refused = (measured: string): WriteTestResult => ({
    finding: { code: 'store-refuses', subject: name, measured: `store ${name}: ${measured}` },
  });
  const signal = abortAfter(WRITE_TEST_TIMEOUT_MS, context.signal);
  try {
    await store.check(nextBytes, { signal });
    const [tried] = await testStores([store], { signal, progress: context.progress }, STEPS);
    const { done = [], error } = tried ?? {};
    const findMixed = (): Promise<string | undefined> => withDiskTimeout(store.location, () => findMixedOwners(store.location), { signal });
    const mixed = error === undefined && store.kind === 'local' ? await findMixed() : undefined;
    if (mixed !== undefined) return refused(mixed);
    const lost = store.remarks?.find(({ code }) => code === 'backups-lost');
    if (error === undefined) return lost === undefined ? {} : { finding: { code: 'backups-lost', subject: name, measured: lost.message } };
    // Some users grant no delete permission, and prune from a different host.
    if (done.includes('read') && done.includes('list'))
      return { note: `${name} does not permit etcd-warden to delete, so a small test object remains there` };
    return refused(failureText(error));
  } catch (thrown) {
    context.signal.throwIfAborted();
    if (signal.aborted) return refused(`a small object could not be written and read back within ${WRITE_TEST_TIMEOUT_MS / 1000} s`);
    return refused(failureText(errorDetails(asError(thrown))));
  }
}
