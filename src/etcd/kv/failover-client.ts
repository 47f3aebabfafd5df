/**
 * A failover client for calls that any member can serve: it tries one endpoint after another until one succeeds. Calls
 * go only to the cluster that a probe would also select. That cluster is chosen at the first call and then kept,
 * because a lock or an election is valid only there. Unreachable endpoints are retried periodically, so that they can
 * be used or can outvote the choice. While none responds, the members that the daemon remembers stand in, without a vote.
 */
import { asError, WardenError } from '../../errors.ts';
import { silentLogger, type Logger } from '../../telemetry/logger.ts';
import { interruption } from '../client/call-errors.ts';
import { type Attempt, strayError, EndpointLink } from './endpoint-link.ts';
import { credentialsOf } from '../client/credentials.ts';
import { isTransientRejection, retryDuringElection } from '../client/transient-retry.ts';
import { hex } from '../ids.ts';
import {
  type ReportedIdentity,
  selectCluster,
  distinctMembers,
  combineEndpointErrors,
  type Identity,
  majorityClusterOf,
  OTHER_CLUSTER_HINT,
} from '../cluster/cluster-selection.ts';
import { refuseSeparateClusters } from '../cluster/separate-clusters.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { ClusterAccess } from '../types.ts';
import { findKnownMembers } from '../cluster/known-members.ts';
import { probeFailureOf } from '../error-causes.ts';

export interface FailoverClientOptions {
  /** The maximum response size. gRPC's default of 4 MiB is enough for coordination, but not for values. */
  readonly maxReplyBytes?: number | undefined;
  /** Set by a caller that has already probed the cluster. Otherwise the endpoints vote. */
  readonly clusterId?: bigint | undefined;
  readonly logger?: Logger | undefined;
}

export interface RunOptions {
  /** The timeout of one attempt. Defaults to the request timeout. */
  readonly timeoutMs?: number | undefined;
  /** The cluster in which the caller holds a lock or lease. */
  readonly clusterId?: bigint | undefined;
}

interface Round {
  readonly what: string;
  readonly signal: AbortSignal | undefined;
  readonly clusterId: bigint;
  readonly attemptMs: number;
  /** The deadline of the round, as a Date.now() value. */
  readonly end: number;
}

const FAILOVER_CODES = new Set([
  'unreachable',
  'timeout',
  'no-quorum',
  'request-timed-out',
  'tls-failed',
  'etcd-failed',
  'learner',
  'cluster-ids-disagree',
]);
/** The minimum interval between two requests to an unreachable endpoint. */
const REIDENTIFY_INTERVAL_MS = 5_000;
/** A restarting member keeps its vote for this long. Otherwise a stray endpoint could win the majority. */
const VOTE_TTL_MS = 5 * 60_000;

export class FailoverClient {
  readonly #access: ClusterAccess;
  readonly #logger: Logger;
  /** The cluster ID that the caller specified. No vote is held then. */
  readonly #fixedClusterId: bigint | undefined;
  #chosenClusterId: bigint | undefined;
  /** The endpoint that responded last comes first. */
  #links: readonly EndpointLink[];
  /** The links to remembered members. After a disconnect, one is checked again before it is used: a clone may respond. */
  #standIns: readonly EndpointLink[] = [];
  #isClosed = false;
  readonly #maxReplyBytes: number;
  /** Identities that are known to belong to the same etcd cluster. */
  readonly #verifiedIdentities = new WeakSet<ReportedIdentity>();
  readonly #loggedStrays = new Set<string>();

  constructor(access: ClusterAccess, options: FailoverClientOptions = {}) {
    const { maxReplyBytes = 4 * 1024 * 1024, clusterId, logger = silentLogger } = options;
    this.#access = access;
    this.#logger = logger;
    this.#fixedClusterId = clusterId;
    this.#maxReplyBytes = maxReplyBytes;
    this.#links = credentialsOf(access).endpoints.map((endpoint) => new EndpointLink(access, endpoint, maxReplyBytes));
  }

  /**
   * Runs an operation at the first endpoint that can serve it, within twice the request timeout. The operation may be
   * retried after an ambiguous failure, so it must be idempotent.
   * @throws WardenError the error of the last endpoint; `cluster-ids-disagree` if no cluster has a majority, or a
   *   different one than before; `separate-clusters`
   */
  async run<T>(
    what: string,
    signal: AbortSignal | undefined,
    operation: (attempt: Attempt) => Promise<T>,
    { timeoutMs = Number.POSITIVE_INFINITY, clusterId: held }: RunOptions = {},
  ): Promise<T> {
    const attemptMs = Math.min(timeoutMs, this.#access.requestTimeoutMs);
    const end = Date.now() + 2 * this.#access.requestTimeoutMs;
    const clusterId = await this.#resolveClusterId(attemptMs, signal);
    if (held !== undefined && held !== clusterId) throw this.#clusterChangedError(held, clusterId);
    await this.#connectToCluster(clusterId, attemptMs, signal);
    if (this.#fixedClusterId === undefined) await this.#refuseSeparate(clusterId, signal);
    this.#reidentifyInBackground();
    this.#logStrays(clusterId);
    // All endpoints reject calls during a raft election, but so does a single partitioned member. Try the other
    // endpoints before waiting.
    const limits = { timeoutMs: end - Date.now(), signal };
    return retryDuringElection(limits, () => this.#tryEndpoints({ what, signal, clusterId, attemptMs, end }, operation));
  }

  async #tryEndpoints<T>({ what, signal, clusterId, attemptMs, end }: Round, operation: (attempt: Attempt) => Promise<T>): Promise<T> {
    let failure: WardenError | undefined;
    for (const link of this.#usable(clusterId)) {
      const left = end - Date.now();
      if (left <= 0) break;
      try {
        const result = await link.call({ what, timeoutMs: Math.min(left, attemptMs), signal, clusterId }, operation);
        this.#reorder(link, 'first');
        return result;
      } catch (error) {
        const wardenError =
          error instanceof WardenError ? error : new WardenError('etcd-failed', `${what}: ${asError(error).message}`, { cause: error });
        // A member's error is more informative than a stray endpoint's, and a rejection during an election is the most informative.
        if (failure === undefined || (wardenError.code !== 'cluster-ids-disagree' && !isTransientRejection(failure))) failure = wardenError;
        if (!FAILOVER_CODES.has(wardenError.code)) break;
        // The next call should not try an unreachable endpoint first.
        this.#reorder(link, 'last');
        // The caller aborted before the other endpoints were tried, so their order is unchanged.
        if (signal?.aborted === true) break;
      }
    }
    throw failure ?? this.#noEndpointError(clusterId) ?? new WardenError('timeout', `${what} timed out`);
  }

  #reorder(link: EndpointLink, place: 'first' | 'last'): void {
    const reordered = (links: readonly EndpointLink[]): readonly EndpointLink[] => {
      if (!links.includes(link)) return links;
      const others = links.filter((one) => one !== link);
      return place === 'first' ? [link, ...others] : [...others, link];
    };
    this.#links = reordered(this.#links);
    this.#standIns = reordered(this.#standIns);
  }

  /**
   * Returns the configured endpoints, or the members that stand in for them.
   * @throws WardenError if none responds
   */
  async findEndpoints(signal: AbortSignal | undefined): Promise<string[]> {
    const { requestTimeoutMs } = this.#access;
    const clusterId = await this.#resolveClusterId(requestTimeoutMs, signal);
    await this.#connectToCluster(clusterId, requestTimeoutMs, signal);
    const standIns = this.#activeStandIns(clusterId);
    return (standIns.length > 0 ? standIns : this.#links).map(({ endpoint }) => endpoint.url);
  }

  /**
   * Checks that an endpoint belongs to the cluster.
   * @throws WardenError `cluster-ids-disagree`, or the reason why the endpoint does not respond
   */
  async admit(endpoint: string, signal: AbortSignal | undefined): Promise<void> {
    const clusterId = await this.#resolveClusterId(this.#access.requestTimeoutMs, signal);
    const link = [...this.#links, ...this.#standIns].find((one) => one.endpoint.url === endpoint);
    const identity = link?.currentIdentity ?? (await link?.identify(signal));
    if (identity === undefined) throw new WardenError('config-invalid', `${endpoint} is not an endpoint of ${this.#access.name}`);
    if (identity.clusterId !== clusterId) throw strayError(this.#access.name, identity, clusterId);
  }

  /** Makes the endpoints vote again at the next call. Only for callers that hold nothing in the current cluster. */
  chooseAgain(): void {
    this.#chosenClusterId = undefined;
  }

  close(): void {
    this.#isClosed = true;
    for (const link of [...this.#links, ...this.#standIns]) link.close();
  }

  async #resolveClusterId(timeoutMs: number, signal: AbortSignal | undefined): Promise<bigint> {
    if (this.#fixedClusterId !== undefined) return this.#fixedClusterId;
    if (this.#chosenClusterId === undefined) {
      const clusterId = await this.#vote(timeoutMs, signal);
      // Several calls may have started a vote concurrently. The first result applies to all.
      this.#chosenClusterId ??= clusterId;
    }
    const now = majorityClusterOf(this.#recentIdentities());
    if (now !== undefined && now !== this.#chosenClusterId) throw this.#clusterChangedError(this.#chosenClusterId, now);
    return this.#chosenClusterId;
  }

  /** Waits for unresponsive endpoints only while they could change the result. */
  async #vote(timeoutMs: number, signal: AbortSignal | undefined): Promise<bigint> {
    const failures = await this.#identifyAll(timeoutMs, signal, () => {
      const identities = distinctMembers(this.#recentIdentities());
      const clusterId = majorityClusterOf(identities);
      return identities.filter((one) => one.clusterId === clusterId).length * 2 > this.#links.length;
    });
    const identities = this.#recentIdentities();
    if (identities.length === 0) return this.#connectToStandIns(failures, signal);
    return selectCluster(this.#access.name, identities, ({ endpoint, clusterId }) => {
      const link = this.#links.find((one) => one.endpoint.url === endpoint);
      return link === undefined ? Promise.resolve(false) : link.hasQuorum({ what: 'a read', timeoutMs, signal, clusterId });
    });
  }

  async #connectToCluster(clusterId: bigint, timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    const found = (): boolean => this.#links.some(({ currentIdentity }) => currentIdentity?.clusterId === clusterId);
    if (found() || this.#activeStandIns(clusterId).length > 0) return;
    const failures = await this.#identifyAll(timeoutMs, signal, found);
    if (found()) return;
    if (this.#hasRespondingEndpoint()) throw this.#noEndpointError(clusterId) ?? combineEndpointErrors(this.#access.name, failures);
    const knownId = await this.#connectToStandIns(failures, signal);
    if (knownId !== clusterId) throw this.#clusterChangedError(clusterId, knownId);
  }

  /**
   * @param failures those of the configured endpoints, which are thrown if no remembered member responds
   * @returns the cluster of the remembered members
   */
  async #connectToStandIns(failures: readonly Error[], signal: AbortSignal | undefined): Promise<bigint> {
    const failure = combineEndpointErrors(this.#access.name, failures);
    const fallback = probeFailureOf(failure) === 'rejected' ? undefined : await findKnownMembers(this.#access, signal);
    if (fallback === undefined || this.#isClosed) throw failure;

    const links = fallback.statuses.map(({ endpoint }) => this.#openStandIn(endpoint));
    await Promise.allSettled(links.map((link) => link.identify(signal)));
    return fallback.clusterId;
  }

  #openStandIn(url: string): EndpointLink {
    const existing = this.#standIns.find(({ endpoint }) => endpoint.url === url);
    if (existing !== undefined) return existing;
    const link = new EndpointLink(this.#access, credentialsOf(this.#access).parse(url), this.#maxReplyBytes);
    this.#standIns = [...this.#standIns, link];
    return link;
  }

  #activeStandIns(clusterId: bigint): EndpointLink[] {
    if (this.#hasRespondingEndpoint()) return [];
    return this.#standIns.filter(({ currentIdentity }) => currentIdentity?.clusterId === clusterId);
  }

  #hasRespondingEndpoint(): boolean {
    return this.#links.some(({ currentIdentity }) => currentIdentity !== undefined);
  }

  /** Runs again after each new connection. */
  async #refuseSeparate(clusterId: bigint, signal: AbortSignal | undefined): Promise<void> {
    const identities = this.#links.flatMap(({ currentIdentity }) => (currentIdentity?.clusterId === clusterId ? [currentIdentity] : []));
    if (identities.every((identity) => this.#verifiedIdentities.has(identity))) return;
    await refuseSeparateClusters(this.#access, identities, signal);
    for (const identity of identities) this.#verifiedIdentities.add(identity);
  }

  /** Queries all unidentified endpoints concurrently, until `enough` returns true. @returns the failures */
  async #identifyAll(timeoutMs: number, signal: AbortSignal | undefined, enough: () => boolean): Promise<readonly Error[]> {
    const failures: Error[] = [];
    const found = Promise.withResolvers<void>();
    await withTimeout(timeoutMs, signal, async (timeoutSignal) => {
      const requests = this.#links.map(async (link) => {
        try {
          if (link.currentIdentity === undefined) await link.identify(timeoutSignal);
        } catch (error) {
          failures.push(asError(error));
        }
        if (enough()) found.resolve();
      });
      await Promise.race([found.promise, Promise.all(requests)]);
    });
    if (signal?.aborted === true) throw interruption(signal, `querying the members of ${this.#access.name}`);
    return failures;
  }

  #recentIdentities(): Identity[] {
    const since = performance.now() - VOTE_TTL_MS;
    return this.#links.flatMap(({ last, currentIdentity }) => {
      if (currentIdentity !== undefined) return currentIdentity;
      return last !== undefined && last.atMs > since ? last.identity : [];
    });
  }

  #usable(clusterId: bigint): EndpointLink[] {
    const identified = this.#links.filter(({ currentIdentity }) => currentIdentity?.clusterId === clusterId);
    // A call to a member that is cut off from its peers would wait for its whole timeout.
    const lacksLeader = ({ currentIdentity }: EndpointLink): number => Number(currentIdentity?.leader === 0n);
    const preferred = [...identified, ...this.#activeStandIns(clusterId)].toSorted((a, b) => lacksLeader(a) - lacksLeader(b));
    return [...preferred, ...this.#links.filter(({ currentIdentity }) => currentIdentity === undefined)];
  }

  /** Retries unidentified endpoints in the background, so that the next call can use them. */
  #reidentifyInBackground(): void {
    for (const link of this.#links) {
      if (link.currentIdentity !== undefined || link.sinceLastRequestMs < REIDENTIFY_INTERVAL_MS) continue;
      link.identify(undefined).catch(() => {}); // the endpoint stays unused
    }
  }

  #logStrays(clusterId: bigint): void {
    for (const { currentIdentity } of this.#links) {
      if (currentIdentity === undefined || currentIdentity.clusterId === clusterId) continue;
      const endpoint = currentIdentity.endpoint;
      const fields = { endpoint, clusterId: hex(currentIdentity.clusterId), instead: hex(clusterId) };
      const key = JSON.stringify(fields);
      if (this.#loggedStrays.has(key)) continue;
      this.#loggedStrays.add(key);
      this.#logger.warn(fields, 'ignoring an endpoint that belongs to a different cluster');
    }
  }

  #clusterChangedError(from: bigint, to: bigint): WardenError {
    return new WardenError(
      'cluster-ids-disagree',
      `a majority of the endpoints of ${this.#access.name} now belong to cluster ${hex(to)} instead of ${hex(from)}`,
      { hint: '`etcd-warden status` shows the cluster of each endpoint; if the new cluster is correct, rerun the command' },
    );
  }

  /** Returns undefined while any endpoint may still belong to the cluster. */
  #noEndpointError(clusterId: bigint): WardenError | undefined {
    const strays = this.#links.flatMap(({ currentIdentity }) =>
      currentIdentity === undefined || currentIdentity.clusterId === clusterId ? [] : [currentIdentity],
    );
    if (strays.length < this.#links.length) return undefined;
    const details = strays.map((one) => `${one.endpoint} belongs to ${hex(one.clusterId)}`).join(', ');
    return new WardenError('cluster-ids-disagree', `no endpoint of ${this.#access.name} belongs to cluster ${hex(clusterId)}: ${details}`, {
      hint: OTHER_CLUSTER_HINT,
    });
  }
}
