/** Counts what clients have written to the new cluster. etcd-warden's own keys do not count. */
import { isIP } from 'node:net';
import { withMember } from '../etcd/client/member-client.ts';
import { ownKeys, ownRange } from '../etcd/kv/own-keys.ts';
import { type Range, readPages } from '../etcd/kv/pages.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import { displayKey } from '../inspect/display/text.ts';
import type { Omission } from '../restore/loss/account/types.ts';
import { type KeyValue, parseKeyValue } from '../mvcc/key-value.ts';
import { plural } from '../util/words.ts';
import { accessAt, type RecoverContext } from './context.ts';
import { recordedIn } from './decide/progress.ts';
import type { RebuildJournal } from './journal.ts';

export interface WrittenKeys {
  readonly written: number;
  /** Includes keys whose lease has expired. */
  readonly deleted: number;
  readonly examples: readonly string[];
}

const EXAMPLES = 10;
const ZERO = Buffer.from([0]);

async function scanKeys(
  access: ClusterAccess,
  [start, end]: readonly [Buffer, Buffer],
  visit: (record: KeyValue) => void,
  signal: AbortSignal,
): Promise<void> {
  await withMember(access, access.endpoints[0]!, async (client) => {
    const range: Range = (request) => client.page({ ...request, keysOnly: true, serializable: true }, signal);
    for await (const { records } of readPages(range, { key: start, rangeEnd: end })) records.map(parseKeyValue).forEach(visit);
  });
}

/** Each Kubernetes API server keeps a key with its address, on a lease that a restore renews. */
export async function listApiServers(access: ClusterAccess, signal: AbortSignal): Promise<string[]> {
  const prefix = '/registry/masterleases';
  const found: string[] = [];
  await scanKeys(access, [Buffer.from(`${prefix}/`), Buffer.from(`${prefix}0`)], ({ key }) => void found.push(key.toString()), signal);
  return found.map((key) => key.slice(prefix.length + 1)).filter((address) => isIP(address) !== 0);
}

/** A backup contains the lock under which it was taken, which expires in the new cluster. */
export async function countOwnKeys(access: ClusterAccess, { cluster: { keyPrefix }, signal }: RecoverContext): Promise<number> {
  const isOwn = ownKeys(keyPrefix);
  let count = 0;
  const visit = ({ key }: KeyValue): void => {
    if (isOwn(key)) count++;
  };
  await scanKeys(access, ownRange(keyPrefix), visit, signal);
  return count;
}

export async function countWrites(
  journal: Pick<RebuildJournal, 'member' | 'restoreRecord' | 'ownKeyCount'>,
  context: RecoverContext,
): Promise<WrittenKeys> {
  const { member, ownKeyCount = 0 } = journal;
  const restoreRecord = recordedIn(journal, 'restoreRecord');
  const start = BigInt(restoreRecord.revision);
  const isOwn = ownKeys(context.cluster.keyPrefix);
  const examples: string[] = [];
  let written = 0;
  let kept = 0;
  const visit = ({ key, createRevision, modRevision }: KeyValue): void => {
    if (isOwn(key)) return;
    if (createRevision <= start) kept++;
    if (modRevision <= start) return;
    written++;
    if (examples.length < EXAMPLES) examples.push(displayKey(key));
  };
  await scanKeys(accessAt(context, member.localUrl), [ZERO, ZERO], visit, context.signal);
  return { written, deleted: Math.max(0, restoreRecord.keyCount - ownKeyCount - kept), examples };
}

/** Names the keys for the account of an undo. */
export function writtenOmissionsOf(keys: WrittenKeys | undefined): Omission[] {
  if (keys === undefined || keys.written + keys.deleted === 0) return [];
  const { written, deleted, examples } = keys;
  const counts = `clients have written ${written} ${plural(written, 'key')} and deleted ${deleted} in the new cluster`;
  const more = written > examples.length ? ` (${written - examples.length} more)` : '';
  return [{ certainty: 'lost', message: written === 0 ? counts : `${counts}: ${examples.join(', ')}${more}` }];
}
