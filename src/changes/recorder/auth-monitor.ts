/** Detects changes to etcd's users and roles. Passwords cannot be read from etcd, only from a backup. */
import { asError, WardenError } from '../../errors.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { findKnownMembers } from '../../etcd/cluster/known-members.ts';
import { upstreamMessage } from '../../etcd/error-causes.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { BackupNeed } from '../recorder-state.ts';
import type { NewestBackup } from './start-position.ts';

/** Each query adds an entry to the raft log. */
const POLL_INTERVAL_MS = 60_000;

export class AuthMonitor {
  readonly #access: ClusterAccess;
  readonly #context: { readonly logger: Logger; readonly now: () => Date };
  #polledMs = -Infinity;
  #observed: { readonly revision: bigint; readonly sinceMs: number } | undefined;
  #isUnsupported = false;

  constructor(access: ClusterAccess, context: { readonly logger: Logger; readonly now: () => Date }) {
    this.#access = access;
    this.#context = context;
  }

  /**
   * Queries etcd at most once a minute.
   * @param saved the auth revision that a backup holds
   * @returns a new auth revision that the backup holds, or why a new backup is needed. Never rejects.
   */
  async poll(saved: bigint | undefined, backup: NewestBackup | undefined, signal: AbortSignal): Promise<bigint | BackupNeed | undefined> {
    if (!this.#isUnsupported && performance.now() - this.#polledMs >= POLL_INTERVAL_MS) await this.#fetchAuthRevision(signal);
    if (this.#observed === undefined || this.#observed.revision === saved) return undefined;
    const { revision, sinceMs } = this.#observed;
    // Revision 1 means that there has never been a user.
    if ((saved === undefined && revision <= 1n) || (backup !== undefined && backup.timeMs >= sinceMs)) return revision;
    return { reason: 'users-changed', sinceMs, from: 0n };
  }

  /** Remembered members are queried only after all configured endpoints have failed. */
  async *#findEndpoints(signal: AbortSignal): AsyncGenerator<string> {
    yield* this.#access.endpoints;
    const fallback = await findKnownMembers(this.#access, signal);
    for (const { endpoint } of fallback?.statuses ?? []) yield endpoint;
  }

  async #fetchAuthRevision(signal: AbortSignal): Promise<void> {
    const { logger, now } = this.#context;
    this.#polledMs = performance.now();
    for await (const endpoint of this.#findEndpoints(signal)) {
      try {
        const revision = await withMember(this.#access, endpoint, (client) => client.authRevision(signal));
        if (revision !== this.#observed?.revision) this.#observed = { revision, sinceMs: now().getTime() };
        return;
      } catch (thrown) {
        if (signal.aborted) return;
        const error = asError(thrown);
        logger.debug({ endpoint, error }, 'cannot check whether etcd users have changed');
        // The user lacks the root role, or etcd is older than 3.5.
        this.#isUnsupported =
          error instanceof WardenError && (error.code === 'permission-denied' || /unknown method/.test(upstreamMessage(error)));
        if (this.#isUnsupported) return;
      }
    }
  }
}
