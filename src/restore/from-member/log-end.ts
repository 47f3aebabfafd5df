/**
 * Looks for signs that a raft log once went on after its last readable record. etcd preallocates the file that it
 * writes to, so only zeros follow the real end.
 */
import { basename } from 'node:path';
import { withFile } from '../../archive/file-access.ts';
import type { RaftLog } from './raft-log.ts';

const CHUNK_BYTES = 2 ** 20;

/** A crash can leave the same signs, so they are no proof of damage. */
export function findLostLogEnd({ end }: RaftLog, signal: AbortSignal): Promise<string | undefined> {
  const name = basename(end.path);
  return withFile(end.path, async (file) => {
    if (end.at >= file.size) return `the raft log seems to be cut off at byte ${file.size} of ${name}`;
    const zeros = Buffer.alloc(CHUNK_BYTES);
    for (let at = end.at; at < file.size; at += CHUNK_BYTES) {
      const chunk = await file.read(at, Math.min(CHUNK_BYTES, file.size - at), signal);
      const isEmpty = chunk.equals(zeros.subarray(0, chunk.length));
      if (!isEmpty) return `the raft log has unreadable records after byte ${end.at} of ${name}`;
    }
    return undefined;
  });
}
