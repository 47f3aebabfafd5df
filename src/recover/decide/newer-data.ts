/** Keeps a recovery from using older data than a running member has. */
import { hostOf } from '../../util/net/host.ts';
import { Refusal } from './refusal.ts';

export interface RunningMember {
  readonly name: string;
  readonly endpoint: string;
  readonly revision: bigint;
  readonly raftTerm: bigint;
  /** Its commit index. */
  readonly raftIndex: bigint;
}

export interface LocalLog {
  /** The term and index of the last entry. */
  readonly term: bigint;
  readonly index: bigint;
  /** The highest index that the member knows to be committed. */
  readonly commit: bigint;
}

/**
 * A status shows the current term and the commit index, not the last entry. Terms rise with every failed election, so
 * they alone would make two survivors send the operator to each other. A later term only means that the uncommitted end
 * of the local log may have been overwritten.
 */
export function hasNewerLog({ raftTerm, raftIndex }: Pick<RunningMember, 'raftTerm' | 'raftIndex'>, local: LocalLog): boolean {
  return raftIndex > local.index || (raftTerm > local.term && raftIndex > local.commit);
}

/** @param own the log of this host's member if that is the source, else the revision of the source */
export function findNewerMember(others: readonly RunningMember[], own: LocalLog | bigint): Refusal | undefined {
  const newer = others.filter((other) => (typeof own === 'bigint' ? other.revision > own : hasNewerLog(other, own)));
  const [newest] = newer.toSorted((a, b) => Number(b.raftIndex - a.raftIndex));
  if (newest === undefined) return undefined;
  const { name, raftIndex, raftTerm, endpoint } = newest;
  return newerElsewhere(`${name}, at index ${raftIndex} in term ${raftTerm},`, `${name} (${hostOf(endpoint)})`);
}

export function newerElsewhere(what: string, host: string): Refusal {
  return new Refusal(
    'newer-elsewhere',
    `${what} has newer data than this host`,
    `run \`etcd-warden recover\` on ${host}. To use older data anyway, name it: a backup ID, --at, or --from-data-dir`,
  );
}
