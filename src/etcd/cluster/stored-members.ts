/** Reads the member list that is stored in a member's database. No etcd API exposes it. */
import { openBolt } from '../../boltdb/bolt.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { WardenError } from '../../errors.ts';
import type { MemberClient } from '../client/member-client.ts';
import { isAuthEnabled } from '../../mvcc/auth.ts';
import { readStoredMembers, type StoredMembership } from '../../mvcc/members.ts';
import { PageMissing, StreamedPages } from './streamed-pages.ts';

export interface StoredList extends StoredMembership {
  readonly auth: boolean;
}

export interface StreamOptions {
  readonly signal: AbortSignal;
  /** Bytes per second; 0 = unlimited. */
  readonly maxRate: number;
  readonly onProgress: (bytes: number, totalBytes: number) => void;
}

/** @throws WardenError `not-bolt`, `bolt-damaged`, `not-etcd` */
export async function readStoredList(file: RandomAccess, signal: AbortSignal): Promise<StoredList> {
  const db = await openBolt(file, signal);
  return { ...(await readStoredMembers(db, signal)), auth: await isAuthEnabled(db, signal) };
}

/** Streams a snapshot from the member, and cancels it as soon as the lists have arrived. */
export async function streamStoredList(
  client: Pick<MemberClient, 'endpoint' | 'snapshot'>,
  { signal, maxRate, onProgress }: StreamOptions,
): Promise<StoredList> {
  let pages: StreamedPages | undefined;
  let received = 0;
  // The meta pages come first.
  let awaited = 0;
  for await (const batch of client.snapshot({ signal, maxRate })) {
    for (const { blob, remaining } of batch) {
      pages ??= new StreamedPages(blob.length + remaining);
      received += blob.length;
      await pages.add(blob);
    }
    if (pages === undefined) continue;
    onProgress(Math.min(received, pages.size), pages.size);
    if (!pages.has(awaited)) continue;
    const found = await readStoredList(pages, signal).catch(missingPage);
    if (typeof found === 'object') return found;
    awaited = found;
  }
  throw new WardenError('snapshot-cut', `the snapshot from ${client.endpoint} ended after ${received} bytes, before the member list`);
}

function missingPage(error: unknown): number {
  if (error instanceof PageMissing) return error.page;
  throw error;
}
