/**
 * Records all changes of a cluster until it is stopped or the revisions stop being contiguous. Changes are written to a
 * local file immediately, and uploaded to the stores every few seconds.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { asError, WardenError } from '../../errors.ts';
import { saltOf } from '../../catalog/history/fingerprints.ts';
import type { ObservedCluster } from '../../catalog/generations/types.ts';
import { hex } from '../../etcd/ids.ts';
import type { MemberClient } from '../../etcd/client/member-client.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { WatchResponse } from '../../etcd/transport/watch-parser.ts';
import { watchMember } from '../../etcd/client/watch.ts';
import { entriesUpTo } from '../../mvcc/raft-index.ts';
import { Backlog, PROGRESS_INTERVAL_MS } from './backlog.ts';
import { type Break, RevisionChain } from './revision-chain.ts';
import { Leases } from './leases.ts';
import { SegmentSpool, type SegmentSpoolOptions } from './segment-spool.ts';
import { encodeAbsence, Tail } from '../segments/frames.ts';
import { connectToCluster } from './start-inputs.ts';

export interface RecordRequest extends Omit<SegmentSpoolOptions, 'cluster' | 'leases' | 'syncedMs' | 'earlier'> {
  readonly access: ClusterAccess;
  /** The raft term and index last seen in this history. They never decrease. */
  readonly raft?: RaftPosition | undefined;
  /** Fingerprints of the last changes up to `last`. Recording resumes only if the cluster still has these changes. */
  readonly records?: readonly string[] | undefined;
  readonly stop: AbortSignal;
}

export interface RaftPosition {
  readonly term: bigint;
  readonly index: bigint;
}

const RETRY_MS = 500;
const MAX_RETRY_MS = 10_000;
/** After a crash of all members, the newest entries may be counted again. */
const INDEX_TOLERANCE = 100n;

export function hasMovedBack(now: RaftPosition, seen: RaftPosition): boolean {
  return now.term < seen.term || entriesUpTo(now.index) + INDEX_TOLERANCE < entriesUpTo(seen.index);
}

export class Recorder {
  readonly #request: RecordRequest;
  readonly #chain: RevisionChain;
  readonly #tail: Tail;
  readonly #leases: Leases;
  readonly #backlog = new Backlog();
  readonly spool: SegmentSpool;
  #client: MemberClient | undefined;
  #broken: Break | undefined;
  #raft: RaftPosition;
  /** The revision after which events were last lost. They are requested once more. */
  #jumpedAfter: bigint | undefined;
  /** The endpoint of a member whose data differs from the change log. Another member is tried instead. */
  #differing: string | undefined;
  #syncedMs: number | undefined;
  #failure: Error | undefined;

  constructor(request: RecordRequest) {
    this.#request = request;
    this.#raft = request.raft ?? { term: 0n, index: 0n };
    this.#tail = new Tail(saltOf({ cluster: request.access.name, clusterId: request.clusterId }), request.records);
    this.#chain = new RevisionChain(BigInt(`0x${request.clusterId}`), request.last, this.#tail);
    const nowMs = (): number => request.now().getTime();
    this.#leases = new Leases((id) => this.#fetchLeaseTtl(id), nowMs, request.limit, request.uploads.takeLeases());
    this.spool = new SegmentSpool({
      ...request,
      cluster: request.access.name,
      leases: this.#leases,
      syncedMs: () => this.#syncedMs,
      earlier: () => this.records,
    });
  }

  /** When the recorder was last caught up. */
  get syncedMs(): number | undefined {
    return this.#syncedMs;
  }

  get raft(): RaftPosition {
    return this.#raft;
  }

  get records(): readonly string[] {
    return this.#tail.records;
  }

  /** Why no member is sending changes. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /**
   * @returns why the contiguous range of revisions ended; undefined after `stop`
   * @throws WardenError `disk-full`, `disk-failed`: restart from the contents of the directory
   */
  async run(): Promise<Break | undefined> {
    const { stop } = this.#request;
    const done = new AbortController();
    const rotating = this.spool.rotatePeriodically(AbortSignal.any([done.signal, stop]));
    try {
      for (let failures = 0; !stop.aborted && this.#broken === undefined && this.spool.failure === undefined;) {
        const before = this.#chain.last;
        await this.#watchOnce();
        failures = this.#chain.last > before ? 0 : failures + 1;
        if (this.#broken !== undefined || this.spool.failure !== undefined) break;
        await sleep(Math.min(MAX_RETRY_MS, RETRY_MS * failures), undefined, { signal: stop }).catch(() => undefined);
      }
    } finally {
      done.abort();
      await rotating;
      await this.spool.close();
      this.#client?.close();
    }
    if (this.spool.failure !== undefined) throw this.spool.failure;
    return this.#broken;
  }

  /** Watches one member until its stream ends. */
  async #watchOnce(): Promise<void> {
    const { access, logger, stop } = this.#request;
    let endpoint: string | undefined;
    try {
      const observed = await connectToCluster(access, { signal: stop, logger, avoid: this.#differing });
      this.#client?.close();
      this.#client = observed.client;
      ({ endpoint } = observed.client);
      if (this.#isOtherHistory(observed)) {
        this.#broken = { reason: 'other-history', last: this.#chain.last, next: 0n };
        return;
      }
      this.#chain.restart();
      this.#backlog.startWatch(observed.revision);
      await watchMember(access, {
        endpoint,
        from: this.#chain.from,
        signal: stop,
        progressIntervalMs: PROGRESS_INTERVAL_MS,
        onResponse: (response) => this.#take(response),
      });
    } catch (error) {
      if (stop.aborted) return;
      // Another member may be available, and the revisions after the last complete one are still in etcd's history.
      logger.debug({ endpoint, error: asError(error) }, 'the watch ended; resuming from the last revision');
      this.#failure = asError(error);
    }
  }

  #isOtherHistory({ clusterId, revision, raftTerm, raftIndex }: ObservedCluster): boolean {
    if (clusterId !== this.#request.clusterId || revision < this.#chain.last) return true;
    if (hasMovedBack({ term: raftTerm, index: raftIndex }, this.#raft)) return true;
    const { index } = this.#raft;
    this.#raft = { term: raftTerm, index: entriesUpTo(raftIndex) > entriesUpTo(index) ? raftIndex : index };
    return false;
  }

  /** Must not throw, because the watch would treat that as a member failure. */
  #take(response: WatchResponse): Promise<void> | 'stop' | undefined {
    const nowMs = this.#request.now().getTime();
    this.#backlog.observe(response, nowMs);
    const isLate = this.#backlog.continuesAfter(this.#chain.last, nowMs);
    const { entries, records, last, leases, broken, restartWatch } = this.#chain.take(response);
    if (broken !== undefined) return this.#break(broken, response);
    if (restartWatch === true) return 'stop';
    if (response.canceled) {
      this.#failure = new WardenError('etcd-failed', `the member canceled the watch: ${response.cancelReason || 'no reason given'}`);
      return 'stop';
    }
    const dated = isLate ? [encodeAbsence(this.#syncedMs ?? 0), ...entries] : entries;
    const full = records === 0 ? undefined : this.spool.take(dated, leases, last);
    // While older changes are still to come, the header is ahead of them.
    if (!response.fragment && last >= response.revision && !this.#backlog.continuesAfter(last, nowMs)) {
      this.#syncedMs = nowMs;
      this.#failure = undefined;
    }
    if (this.spool.failure !== undefined) return 'stop';
    if (!this.spool.isFull) return full;
    this.#broken = { reason: 'folder-full', last, next: last + 1n };
    return 'stop';
  }

  #break(broken: Break, { clusterId }: WatchResponse): 'stop' {
    const { reason, last, differs = false } = broken;
    // The data may be damaged on this member only.
    const isFirstToDiffer = differs && this.#differing === undefined;
    if (isFirstToDiffer) this.#differing = this.#client?.endpoint;
    // A lagging member also has a lower revision. The next probe decides.
    const isUncertain = isFirstToDiffer || (reason === 'other-history' && !differs && hex(clusterId) === this.#request.clusterId);
    // Some etcd releases drop watch events, but still have them in their history.
    const isFirstJump = reason === 'jump' && this.#jumpedAfter !== last;
    if (reason === 'jump') this.#jumpedAfter = last;
    if (!isUncertain && !isFirstJump) this.#broken = broken;
    return 'stop';
  }

  async #fetchLeaseTtl(id: bigint): ReturnType<MemberClient['leaseTtl']> {
    if (this.#client === undefined) throw new WardenError('unreachable', 'not connected to any member');
    return this.#client.leaseTtl(id, this.#request.limit);
  }
}
