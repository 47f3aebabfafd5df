/**
 * The maintenance calls that any member can serve. Compact is sent only to a member that has just proved that it is
 * part of the quorum, and is never retried. The other calls fail over to the next endpoint after an ambiguous failure.
 */
import { asError, WardenError } from '../../errors.ts';
import { abortable, keysDenied } from '../client/call-errors.ts';
import { DELETE, RANGE_PAGE, WATCH } from '../transport/codecs.ts';
import { FailoverClient } from './failover-client.ts';
import { MemberClient } from '../client/member-client.ts';
import { readKey, writeKey } from './single-key.ts';
import type { ClusterAccess } from '../types.ts';
import type { Attempt } from './endpoint-link.ts';

/** The timeout for a read at one member. A blocked member must not delay the others. */
const READ_TIMEOUT_MS = 2_000;

const UNINFORMATIVE_CODES = new Set<WardenError['code']>(['unreachable', 'learner', 'cluster-ids-disagree']);

export type MaintenanceClient = ReturnType<typeof openMaintenanceClient>;

/**
 * Sends no request yet.
 * @param options.clusterId defaults to the cluster of the majority of endpoints
 * @param options.keyPrefix a prefix that a user without the root role may read
 * @throws WardenError `config-invalid` if an endpoint cannot be used
 */
export function openMaintenanceClient(access: ClusterAccess, options: { readonly clusterId?: bigint; readonly keyPrefix?: string } = {}) {
  const client = new FailoverClient(access, { clusterId: options.clusterId });
  /** This key is never written, so a watch on it has no events. */
  const unwritten = Buffer.from(`${(options.keyPrefix ?? '/etcd-warden').replace(/\/+$/, '')}/compacted`);

  async function onKey<T>(
    what: 'read' | 'write',
    key: string,
    signal: AbortSignal | undefined,
    operation: (attempt: Attempt) => Promise<T>,
  ): Promise<T> {
    const [action, timeoutMs] = what === 'read' ? (['reading', READ_TIMEOUT_MS] as const) : (['writing', undefined] as const);
    try {
      return await client.run(`${action} ${key}`, signal, operation, { timeoutMs });
    } catch (error) {
      if (error instanceof WardenError && error.code === 'permission-denied') throw keysDenied(error, access.user, what, key);
      throw error;
    }
  }

  return {
    /** Like {@link MemberClient.compact}, at any member. To wait for another member, compact the same revision there. */
    async compact(revision: bigint, limits: Parameters<MemberClient['compact']>[1]): Promise<'compacted' | 'already'> {
      const member = await findMemberInQuorum(access, client, limits.signal);
      try {
        return await member.compact(revision, limits);
      } finally {
        member.close();
      }
    },
    /** Returns 0n if nothing was compacted, or undefined if the revision is unknown. @throws WardenError `interrupted` */
    async compactRevision(signal?: AbortSignal): Promise<bigint | undefined> {
      try {
        return await client.run('reading the compacted revision', signal, (attempt) => fetchCompactRevision(attempt, unwritten), {
          timeoutMs: READ_TIMEOUT_MS,
        });
      } catch (error) {
        if (signal?.aborted) throw error;
        return undefined;
      }
    },
    /** A linearizable read. Undefined if the key does not exist. @throws WardenError `permission-denied` and any other error of a call */
    readModRevision: (key: string, signal?: AbortSignal): Promise<bigint | undefined> =>
      onKey('read', key, signal, async (attempt) => (await readKey(attempt, key))?.modRevision),
    /** A linearizable read. @throws WardenError as `readModRevision` */
    readKey: (key: string, signal?: AbortSignal): Promise<string | undefined> =>
      onKey('read', key, signal, async (attempt) => (await readKey(attempt, key))?.value.toString()),
    /** @throws WardenError `no-space`, `permission-denied` and any other error of a call */
    async writeKey(key: string, value: string, signal?: AbortSignal): Promise<void> {
      await onKey('write', key, signal, (attempt) => writeKey(attempt, key, value));
    },
    /** Puts and deletes a key, to prove that the cluster accepts writes. @throws WardenError as `writeKey` */
    provePut: (key: string, signal?: AbortSignal): Promise<void> =>
      onKey('write', key, signal, async (attempt) => {
        await writeKey(attempt, key, new Date().toISOString());
        await attempt.call(DELETE, { key: Buffer.from(key) });
      }),
    close: (): void => client.close(),
  };
}

/** Returns the first member that serves a linearizable read. A call that takes minutes must not go to a hung member. */
async function findMemberInQuorum(access: ClusterAccess, client: FailoverClient, signal: AbortSignal | undefined): Promise<MemberClient> {
  const endpoints = await client.findEndpoints(signal);
  const members = endpoints.map((url) => new MemberClient(access, url));
  const stop = new AbortController();
  const failures: WardenError[] = [];
  let first: MemberClient | undefined;
  try {
    const attempts = members.map(async (member) => {
      try {
        // A member that has become its own cluster would respond first.
        await client.admit(member.endpoint, stop.signal);
        await member.linearizableRead(stop.signal);
        return member;
      } catch (error) {
        if (error instanceof WardenError && !stop.signal.aborted) failures.push(error);
        throw error;
      }
    });
    first = await abortable(Promise.any(attempts), signal, 'searching for a member that responds');
    return first;
  } catch (error) {
    if (error instanceof WardenError) throw error;
    throw failures.find(({ code }) => !UNINFORMATIVE_CODES.has(code)) ?? failures[0] ?? error;
  } finally {
    stop.abort();
    for (const member of members) if (member !== first) member.close();
  }
}

/**
 * Only a watch reveals the compact revision to users without the root role: etcd cancels a watch that starts before it,
 * and reports the revision. A watch that starts later gets no such response, so a read at revision 1 first checks
 * whether anything was compacted. That read is linearizable, because the member serves the watch from its applied
 * state.
 */
async function fetchCompactRevision({ call, exchange }: Attempt, key: Buffer): Promise<bigint> {
  try {
    await call(RANGE_PAGE, { key, revision: 1n, keysOnly: true });
    return 0n;
  } catch (error) {
    if (!asError(error).message.includes('required revision has been compacted')) throw error;
  }
  return exchange(
    WATCH,
    { createRequest: { key, startRevision: 1n } },
    {
      onResponse({ compactRevision, canceled, cancelReason }) {
        if (compactRevision > 0n) return compactRevision;
        if (canceled) throw new Error(cancelReason);
        return undefined;
      },
      ends: false,
    },
  );
}
