/** A command continues without the state behind a refused link. Its operator must still learn of the link. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { tmpdir } from 'node:os';
import { messageWithHint } from '../errors.ts';
import { refuseUntrustedLinks, UntrustedLinkError } from './links.ts';

const current = new AsyncLocalStorage<{ readonly warn: (message: string) => void; readonly reported: Set<string> }>();

/** @param warn is called once for each link */
export function withLinkWarnings<T>(warn: (message: string) => void, work: () => T): T {
  return current.run({ warn, reported: new Set() }, work);
}

/** Returns the directory, or the system's temporary directory if root does not follow a link to it. */
export async function chooseTemporaryDirectory(preferred: string): Promise<string> {
  try {
    await refuseUntrustedLinks(preferred);
    return preferred;
  } catch (error) {
    warnOfRefusedLink(error);
    return tmpdir();
  }
}

/** Ignores other errors. */
export function warnOfRefusedLink(error: unknown): void {
  const scope = current.getStore();
  if (!(error instanceof UntrustedLinkError) || scope === undefined || scope.reported.has(error.message)) return;
  scope.reported.add(error.message);
  scope.warn(messageWithHint(error));
}
