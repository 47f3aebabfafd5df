/**
 * Reads the members in a .snap file. etcd writes them there as a v2 store; restore/build/directory/snap.ts
 * describes the format.
 */
import { readFile, stat } from 'node:fs/promises';
import { updateCrc32c } from '../../mvcc/crc32c/crc32c.ts';
import type { StoredMember } from '../../mvcc/members.ts';
import { Message } from './entry-writes.ts';
import type { MemberJson } from './log-membership.ts';

/** Only keys of the v2 API make a file this large. */
const MAX_FILE_BYTES = 16 * 1024 * 1024;

const FILE = { crc: 1, snapshot: 2 } as const;
const SNAPSHOT = { store: 1, metadata: 2 } as const;
const METADATA = { index: 2 } as const;

export interface MembersAtIndex {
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
export async function readSnapMembers(path: string, signal: AbortSignal): Promise<MembersAtIndex | undefined> {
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
