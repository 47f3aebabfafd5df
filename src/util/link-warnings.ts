/** A command continues without the state behind a refused link. Its operator must still learn of the link. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { messageWithHint } from '../errors.ts';
import { UntrustedLinkError } from './links.ts';

const current = new AsyncLocalStorage<{ readonly warn: (message: string) => void; readonly reported: Set<string> }>();

/** @param warn is called once for each link */
export function withLinkWarnings<T>(warn: (message: string) => void, work: () => T): T {
  return current.run({ warn, reported: new Set() }, work);
}

/** Ignores other errors. */
export function warnOfRefusedLink(error: unknown): void {
  const scope = current.getStore();
  if (!(error instanceof UntrustedLinkError) || scope === undefined || scope.reported.has(error.message)) return;
  scope.reported.add(error.message);
  scope.warn(messageWithHint(error));
}
