/** Detects changes to etcd's users and roles. Passwords cannot be read from etcd, only from a backup. */
import { asError, WardenError } from '../errors.ts';
import { upstreamMessage } from '../etcd/error-causes.ts';
import { withMember } from '../etcd/member.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Need } from './folder.ts';
import type { NewestBackup } from './start.ts';

/** Each query adds an entry to the raft log. */
const EVERY_MS = 60_000;

export class Users {
  readonly #access: ClusterAccess;
  readonly #tools: { readonly logger: Logger; readonly now: () => Date };
  #askedMs = -Infinity;
  /** The last auth revision, and when it was first observed. */
  #seen: { readonly revision: bigint; readonly sinceMs: number } | undefined;
  #isImpossible = false;

  constructor(access: ClusterAccess, tools: { readonly logger: Logger; readonly now: () => Date }) {
    this.#access = access;
    this.#tools = tools;
  }

  /**
   * Queries etcd at most once a minute.
   * @param saved the auth revision that a backup holds
   * @returns a new auth revision that the backup holds, or why a new backup is needed. Never rejects.
   */
  async look(saved: bigint | undefined, backup: NewestBackup | undefined, signal: AbortSignal): Promise<bigint | Need | undefined> {
    if (!this.#isImpossible && performance.now() - this.#askedMs >= EVERY_MS) await this.#ask(signal);
    if (this.#seen === undefined || this.#seen.revision === saved) return undefined;
    const { revision, sinceMs } = this.#seen;
    // Revision 1 means that there has never been a user.
    if ((saved === undefined && revision <= 1n) || (backup !== undefined && backup.timeMs >= sinceMs)) return revision;
    return { reason: 'users-changed', sinceMs, from: 0n };
  }

  async #ask(signal: AbortSignal): Promise<void> {
    const { logger, now } = this.#tools;
    this.#askedMs = performance.now();
    for (const endpoint of this.#access.endpoints) {
      try {
        const revision = await withMember(this.#access, endpoint, (client) => client.authRevision(signal));
        if (revision !== this.#seen?.revision) this.#seen = { revision, sinceMs: now().getTime() };
        return;
      } catch (thrown) {
        if (signal.aborted) return;
        const error = asError(thrown);
        logger.debug({ endpoint, error }, 'cannot check whether etcd users have changed');
        // The user lacks the root role, or etcd is older than 3.5.
        this.#isImpossible =
          error instanceof WardenError && (error.code === 'permission-denied' || /unknown method/.test(upstreamMessage(error)));
        if (this.#isImpossible) return;
      }
    }
  }
}
