/** Reads the member list that is stored in a member's database. No etcd API exposes it. */
import { openBolt } from '../../boltdb/bolt.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { WardenError } from '../../errors.ts';
import { isAuthEnabled } from '../../mvcc/auth.ts';
import { readStoredMembers, type StoredMembership } from '../../mvcc/members.ts';
import type { MemberClient } from '../client/member-client.ts';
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
  let receivedBytes = 0;
  // Each attempt to read the lists gets as far as the pages go, and names the page that the next one needs.
  let awaitedPage = 0;
  for await (const batch of client.snapshot({ signal, maxRate })) {
    for (const { blob, remaining } of batch) {
      pages ??= new StreamedPages(blob.length + remaining, isMemberId);
      receivedBytes += blob.length;
      await pages.add(blob);
    }
    if (pages === undefined) continue;
    onProgress(Math.min(receivedBytes, pages.size), pages.size);
    if (!pages.has(awaitedPage)) continue;
    try {
      return await readStoredList(pages, signal);
    } catch (error) {
      if (!(error instanceof PageMissing)) throw error;
      awaitedPage = error.page;
    }
  }
  throw new WardenError('snapshot-cut', `the snapshot from ${client.endpoint} ended after ${receivedBytes} bytes, before the member list`);
}

/** The lists are keyed by member ID, in hex. */
function isMemberId(key: Buffer): boolean {
  return key.length <= 16 && /^[0-9a-f]+$/.test(key.toString('latin1'));
}
