/**
 * Finds the members of a cluster in a data directory whose database is damaged or missing. `initial-cluster` is no
 * substitute: it lacks every member that joined later, and on the first node of kubeadm that is all of them.
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { withFile } from '../../archive/file-access.ts';
import { type Bolt, openEachMeta } from '../../boltdb/bolt.ts';
import { type DataPaths, walDirectoryOf } from '../../data-dir/data-dir.ts';
import { findMemberDirectory } from '../../data-dir/moved-away.ts';
import { hex } from '../../etcd/ids.ts';
import { updateCrc32c } from '../../mvcc/crc32c/crc32c.ts';
import { readMetaBucket } from '../../mvcc/head.ts';
import { readStoredMembers, type StoredMember } from '../../mvcc/members.ts';
import { Message } from '../../mvcc/protobuf.ts';
import type { SmallBucket } from '../build/database/cluster.ts';
import { appliedIn } from './inspect.ts';
import { findLostLogEnd, type RaftLog, readEntries, readRaftLog } from './raft-log.ts';

const BEFORE_FIRST_ENTRY: MembersAtIndex = { members: [], index: 0 };

export interface TracedMembers {
  /** Empty if no file names them. */
  readonly members: readonly StoredMember[];
  /** False if a part of the raft log is lost, so that later changes can be missing. */
  readonly isCurrent: boolean;
}

/** @throws only when the signal aborts */
export async function traceMembers(paths: DataPaths, signal: AbortSignal): Promise<TracedMembers> {
  const snapDirectory = join(findMemberDirectory(paths.dataDir), 'snap');
  const inDatabase = await readFromAnyTree(join(snapDirectory, 'db'), signal).catch(() => undefined);
  const base = inDatabase ?? (await readNewestSnap(snapDirectory, signal)) ?? BEFORE_FIRST_ENTRY;
  const afterLog = await applyLog(base, walDirectoryOf(paths), signal).catch(() => undefined);
  signal.throwIfAborted();
  return afterLog ?? { members: base.members, isCurrent: false };
}

/** The members have a bucket of their own, which survives most damage. */
function readFromAnyTree(database: string, signal: AbortSignal): Promise<MembersAtIndex | undefined> {
  return withFile(database, async (file) => {
    for (const tree of await openEachMeta(file, signal)) {
      const found = await readFromTree(tree, signal).catch(() => undefined);
      if (found !== undefined && found.members.length > 0) return found;
    }
    return undefined;
  });
}

async function readFromTree(tree: Bolt, signal: AbortSignal): Promise<MembersAtIndex> {
  const { members } = await readStoredMembers(tree, signal);
  return { members, index: appliedIn(await readMetaBucket(tree, signal)) };
}

async function readNewestSnap(directory: string, signal: AbortSignal): Promise<MembersAtIndex | undefined> {
  const names = await readdir(directory).catch(() => []);
  const oldestFirst = names.filter((name) => name.endsWith('.snap')).toSorted();
  for (const name of oldestFirst.toReversed()) {
    const found = await readSnapMembers(join(directory, name), signal).catch(() => undefined);
    if (found !== undefined && found.members.length > 0) return found;
  }
  return undefined;
}

/** @returns undefined if the log does not continue the base */
async function applyLog(base: MembersAtIndex, walDirectory: string, signal: AbortSignal): Promise<TracedMembers | undefined> {
  const log = await readRaftLog(walDirectory, base.index, signal);
  if (typeof log === 'string') return undefined;
  const continuesBase = base.index + log.entries.length === log.last.index;
  if (!continuesBase) return undefined;
  const { members } = await readMembership(log, base.members, signal);
  const lostEnd = await findLostLogEnd(log, signal);
  return { members, isCurrent: log.flaw?.kind !== 'damaged' && lostEnd === undefined };
}

// Reads the members and the cluster version from a raft log. The etcd that applies a log skips those entries (scratch-member.ts).
//
// Sources: raft/raftpb (ConfChange), api/membershippb, and etcdserverpb.Request, with which 3.4 and 3.5 publish both.

export interface LoggedMembership {
  readonly members: readonly StoredMember[];
  /** Such as `3.6.0`. Undefined if no entry sets it. */
  readonly version: string | undefined;
}

const CONF_CHANGE = 1n;
const [REMOVE_NODE, UPDATE_NODE, ADD_LEARNER] = [1n, 2n, 3n];
const [VERSION_SET, ATTRIBUTES_SET] = [1300, 1301];
const V2 = { method: 2, path: 3, value: 4 } as const;

interface MemberJson {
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

// Reads the members in a .snap file. etcd writes them there as a v2 store; restore/build/directory/raft-files.ts
// describes the format.

/** Only keys of the v2 API make a file this large. */
const MAX_FILE_BYTES = 16 * 1024 * 1024;

const FILE = { crc: 1, snapshot: 2 } as const;
const SNAPSHOT = { store: 1, metadata: 2 } as const;
const METADATA = { index: 2 } as const;

interface MembersAtIndex {
  readonly members: readonly StoredMember[];
  /** The last raft log entry that the list includes. */
  readonly index: number;
}

interface V2Node {
  readonly Value: string;
  readonly Children: Readonly<Record<string, V2Node>> | null;
}

/**
 * @returns undefined if the file is too large, or its checksum is wrong
 * @throws if it cannot be read or parsed
 */
async function readSnapMembers(path: string, signal: AbortSignal): Promise<MembersAtIndex | undefined> {
  const { size } = await stat(path);
  if (size > MAX_FILE_BYTES) return undefined;
  const file = new Message(await readFile(path, { signal }));
  const content = file.bytes(FILE.snapshot);
  if (updateCrc32c(0, content) !== Number(file.number(FILE.crc))) return undefined;

  const snapshot = new Message(content);
  const metadata = new Message(snapshot.bytes(SNAPSHOT.metadata));
  const store = JSON.parse(snapshot.bytes(SNAPSHOT.store).toString()) as { readonly Root: V2Node };
  const directory = store.Root.Children?.['0']?.Children?.['members'];
  const members = Object.entries(directory?.Children ?? {}).map(([id, node]) => memberOf(id, node));
  return { members, index: Number(metadata.number(METADATA.index)) };
}

function memberOf(id: string, node: V2Node): StoredMember {
  const parse = (child: string): MemberJson => JSON.parse(node.Children?.[child]?.Value ?? '{}') as MemberJson;
  const { peerURLs: peerUrls = [], isLearner = false } = parse('raftAttributes');
  const { name = '', clientURLs: clientUrls = [] } = parse('attributes');
  return { id: BigInt(`0x${id}`), name, peerUrls, clientUrls, isLearner };
}
