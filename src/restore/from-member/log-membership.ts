/**
 * Reads the members and the cluster version from a raft log. The etcd that applies a log skips those entries (entry.ts).
 *
 * Sources: raft/raftpb (ConfChange), api/membershippb, and etcdserverpb.Request, with which 3.4 and 3.5 publish both.
 */
import { hex } from '../../etcd/ids.ts';
import type { StoredMember } from '../../mvcc/members.ts';
import type { SmallBucket } from '../build/database/cluster.ts';
import { Message } from './entry-writes.ts';
import { type RaftLog, readEntries } from './raft-log.ts';

export interface LoggedMembership {
  readonly members: readonly StoredMember[];
  /** Such as `3.6.0`. Undefined if no entry sets it. */
  readonly version: string | undefined;
}

const CONF_CHANGE = 1n;
const [REMOVE_NODE, UPDATE_NODE, ADD_LEARNER] = [1n, 2n, 3n];
const [VERSION_SET, ATTRIBUTES_SET] = [1300, 1301];
const V2 = { method: 2, path: 3, value: 4 } as const;

export interface MemberJson {
  readonly name?: string;
  readonly peerURLs?: readonly string[];
  readonly clientURLs?: readonly string[];
  readonly isLearner?: boolean;
  readonly isPromote?: boolean;
}

/** @param before the members before the first entry of the log */
export async function readMembership(log: RaftLog, before: readonly StoredMember[], signal: AbortSignal): Promise<LoggedMembership> {
  const members = new Map(before.map((member) => [member.id, member]));
  let version: string | undefined;
  const update = (id: bigint, fields: Partial<StoredMember>): void => {
    const member = members.get(id);
    if (member !== undefined) members.set(id, { ...member, ...fields });
  };

  function applyChange(change: Message): void {
    const [type, id] = [change.number(2), BigInt.asUintN(64, change.number(3))];
    const { name = '', peerURLs: peerUrls = [], isPromote = false } = parseMember(change.bytes(4));
    // etcd rejects a member whose ID or peer URL exists.
    const isNew = !members.has(id) && ![...members.values()].some((other) => other.peerUrls.some((url) => peerUrls.includes(url)));
    if (type === REMOVE_NODE) members.delete(id);
    else if (type === UPDATE_NODE) update(id, { peerUrls });
    else if (isPromote) update(id, { isLearner: false });
    else if (isNew) members.set(id, { id, name, peerUrls, clientUrls: [], isLearner: type === ADD_LEARNER });
  }

  function applyV2(request: Message): void {
    const path = request.bytes(V2.path).toString();
    if (path === '/0/version') version = request.bytes(V2.value).toString();
    const id = /^\/0\/members\/([0-9a-f]{1,16})\/attributes$/.exec(path)?.[1];
    if (id === undefined) return;
    const { name = '', clientURLs: clientUrls = [] } = parseMember(request.bytes(V2.value));
    update(BigInt(`0x${id}`), { name, clientUrls });
  }

  for await (const { bytes } of readEntries(log, {}, signal)) {
    const entry = new Message(bytes);
    const data = new Message(entry.bytes(4));
    if (entry.number(1) === CONF_CHANGE) applyChange(data);
    else if (data.bytes(V2.method).toString('latin1', 0, 4) === 'PUT') applyV2(data);
    version = data.messages(VERSION_SET)[0]?.bytes(1).toString() ?? version;
    for (const request of data.messages(ATTRIBUTES_SET)) {
      const attributes = new Message(request.bytes(2));
      update(BigInt.asUintN(64, request.number(1)), { name: attributes.bytes(1).toString(), clientUrls: attributes.all(2).map(String) });
    }
  }
  return { members: [...members.values()], version };
}

function parseMember(bytes: Buffer): MemberJson {
  return bytes.length === 0 ? {} : (JSON.parse(bytes.toString()) as MemberJson);
}

export function membersBucketOf(members: readonly StoredMember[]): SmallBucket {
  const entries = members.map(({ id, name, peerUrls, clientUrls, isLearner }) => {
    const rest = JSON.stringify({ peerURLs: peerUrls, ...(isLearner && { isLearner }), name, clientURLs: clientUrls });
    return { key: Buffer.from(hex(id)), value: Buffer.from(`{"id":${id},${rest.slice(1)}`) };
  });
  return { name: 'members', entries: entries.toSorted((a, b) => Buffer.compare(a.key, b.key)) };
}
