/**
 * A failover client for calls that any member can serve: it tries one endpoint after another until one succeeds. Calls
 * go only to the cluster that a probe would also select. That cluster is chosen at the first call and then kept,
 * because a lock or an election is valid only there. Unreachable endpoints are retried periodically, so that they can
 * be used or can outvote the choice.
 */
import { asError, WardenError } from '../errors.ts';
import { silentLogger, type Logger } from '../telemetry/logger.ts';
import { interruption } from './call-errors.ts';
import { type Attempt, strayError, Link } from './coordination-link.ts';
import { credentialsOf } from './credentials.ts';
import { refusedForNow, throughElections } from './elections.ts';
import { hex } from './ids.ts';
import { type Claim, clusterThatCounts, distinct, explainSilence, type Identity, majorityOf, OTHER_CLUSTER_HINT } from './majority.ts';
import { refuseSeparateEtcds } from './one-etcd.ts';
import { within } from './time-limit.ts';
import type { ClusterAccess } from './types.ts';

export type { Attempt } from './coordination-link.ts';

export interface CoordinationClientOptions {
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

const MOVE_ON = new Set([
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
const ASK_AGAIN_MS = 5_000;
/** A restarting member keeps its vote for this long. Otherwise a stray endpoint could win the majority. */
const REMEMBERED_MS = 5 * 60_000;

export class CoordinationClient {
  readonly #access: ClusterAccess;
  readonly #logger: Logger;
  /** The cluster ID that the caller specified. No vote is held then. */
  readonly #given: bigint | undefined;
  #chosen: bigint | undefined;
  /** The endpoint that responded last comes first. */
  #links: readonly Link[];
  /** Identities that are known to belong to the same etcd cluster. */
  readonly #together = new WeakSet<Claim>();
  readonly #told = new Set<string>();

  constructor(access: ClusterAccess, options: CoordinationClientOptions = {}) {
    const { maxReplyBytes = 4 * 1024 * 1024, clusterId, logger = silentLogger } = options;
    this.#access = access;
    this.#logger = logger;
    this.#given = clusterId;
    this.#links = credentialsOf(access).endpoints.map((endpoint) => new Link(access, endpoint, maxReplyBytes));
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
    const clusterId = await this.#cluster(attemptMs, signal);
    if (held !== undefined && held !== clusterId) throw this.#moved(held, clusterId);
    await this.#meet(clusterId, attemptMs, signal);
    if (this.#given === undefined) await this.#refuseSeparate(clusterId, signal);
    this.#askAgain();
    this.#tellStrays(clusterId);
    // All endpoints reject calls during a raft election, but so does a single partitioned member. Try the other
    // endpoints before waiting.
    const patience = { timeoutMs: end - Date.now(), signal };
    return throughElections(patience, () => this.#around({ what, signal, clusterId, attemptMs, end }, operation));
  }

  async #around<T>({ what, signal, clusterId, attemptMs, end }: Round, operation: (attempt: Attempt) => Promise<T>): Promise<T> {
    let failure: WardenError | undefined;
    for (const link of this.#usable(clusterId)) {
      const left = end - Date.now();
      if (left <= 0) break;
      try {
        const result = await link.call({ what, timeoutMs: Math.min(left, attemptMs), signal, clusterId }, operation);
        this.#links = [link, ...this.#links.filter((one) => one !== link)];
        return result;
      } catch (error) {
        const known =
          error instanceof WardenError ? error : new WardenError('etcd-failed', `${what}: ${asError(error).message}`, { cause: error });
        // A member's error is more informative than a stray endpoint's, and a rejection during an election is the most informative.
        if (failure === undefined || (known.code !== 'cluster-ids-disagree' && !refusedForNow(failure))) failure = known;
        if (!MOVE_ON.has(known.code)) break;
        // The next call should not try an unreachable endpoint first.
        this.#links = [...this.#links.filter((one) => one !== link), link];
        // The caller aborted before the other endpoints were tried, so their order is unchanged.
        if (signal?.aborted === true) break;
      }
    }
    throw failure ?? this.#noneLeft(clusterId) ?? new WardenError('timeout', `${what} timed out`);
  }

  /**
   * Checks that an endpoint belongs to the cluster.
   * @throws WardenError `cluster-ids-disagree`, or the reason why the endpoint does not respond
   */
  async admit(endpoint: string, signal: AbortSignal | undefined): Promise<void> {
    const clusterId = await this.#cluster(this.#access.requestTimeoutMs, signal);
    const link = this.#links.find((one) => one.endpoint.url === endpoint);
    const identity = link?.present ?? (await link?.identify(signal));
    if (identity === undefined) throw new WardenError('config-invalid', `${endpoint} is not an endpoint of ${this.#access.name}`);
    if (identity.clusterId !== clusterId) throw strayError(this.#access.name, identity, clusterId);
  }

  /** Makes the endpoints vote again at the next call. Only for callers that hold nothing in the current cluster. */
  chooseAgain(): void {
    this.#chosen = undefined;
  }

  close(): void {
    for (const link of this.#links) link.close();
  }

  async #cluster(timeoutMs: number, signal: AbortSignal | undefined): Promise<bigint> {
    if (this.#given !== undefined) return this.#given;
    if (this.#chosen === undefined) {
      const clusterId = await this.#vote(timeoutMs, signal);
      // Several calls may have started a vote concurrently. The first result applies to all.
      this.#chosen ??= clusterId;
    }
    const now = majorityOf(this.#remembered());
    if (now !== undefined && now !== this.#chosen) throw this.#moved(this.#chosen, now);
    return this.#chosen;
  }

  /** Waits for unresponsive endpoints only while they could change the result. */
  async #vote(timeoutMs: number, signal: AbortSignal | undefined): Promise<bigint> {
    const failures = await this.#askAll(timeoutMs, signal, () => {
      const answers = distinct(this.#remembered());
      const clusterId = majorityOf(answers);
      return answers.filter((one) => one.clusterId === clusterId).length * 2 > this.#links.length;
    });
    const answers = this.#remembered();
    if (answers.length === 0) throw explainSilence(this.#access.name, failures);
    return clusterThatCounts(this.#access.name, answers, ({ endpoint, clusterId }) => {
      const link = this.#links.find((one) => one.endpoint.url === endpoint);
      return link === undefined ? Promise.resolve(false) : link.agrees({ what: 'a read', timeoutMs, signal, clusterId });
    });
  }

  async #meet(clusterId: bigint, timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    const met = (): boolean => this.#links.some(({ present }) => present?.clusterId === clusterId);
    if (met()) return;
    const failures = await this.#askAll(timeoutMs, signal, met);
    if (!met()) throw this.#noneLeft(clusterId) ?? explainSilence(this.#access.name, failures);
  }

  /** Runs again after each new connection. */
  async #refuseSeparate(clusterId: bigint, signal: AbortSignal | undefined): Promise<void> {
    const claims = this.#links.flatMap(({ present }) => (present?.clusterId === clusterId ? [present] : []));
    if (claims.every((claim) => this.#together.has(claim))) return;
    await refuseSeparateEtcds(this.#access, claims, signal);
    for (const claim of claims) this.#together.add(claim);
  }

  /** Queries all unidentified endpoints concurrently, until `enough` returns true. @returns the failures */
  async #askAll(timeoutMs: number, signal: AbortSignal | undefined, enough: () => boolean): Promise<readonly Error[]> {
    const failures: Error[] = [];
    const met = Promise.withResolvers<void>();
    await within(timeoutMs, signal, async (inTime) => {
      const asked = this.#links.map(async (link) => {
        try {
          if (link.present === undefined) await link.identify(inTime);
        } catch (error) {
          failures.push(asError(error));
        }
        if (enough()) met.resolve();
      });
      await Promise.race([met.promise, Promise.all(asked)]);
    });
    if (signal?.aborted === true) throw interruption(signal, `querying the members of ${this.#access.name}`);
    return failures;
  }

  #remembered(): Identity[] {
    const since = performance.now() - REMEMBERED_MS;
    return this.#links.flatMap(({ last, present }) => {
      if (present !== undefined) return present;
      return last !== undefined && last.atMs > since ? last.identity : [];
    });
  }

  #usable(clusterId: bigint): Link[] {
    const known = this.#links.filter(({ present }) => present?.clusterId === clusterId);
    return [...known, ...this.#links.filter(({ present }) => present === undefined)];
  }

  /** Retries unidentified endpoints in the background, so that the next call can use them. */
  #askAgain(): void {
    for (const link of this.#links) {
      if (link.present !== undefined || link.sinceAskedMs < ASK_AGAIN_MS) continue;
      link.identify(undefined).catch(() => {}); // the endpoint stays unused
    }
  }

  #tellStrays(clusterId: bigint): void {
    for (const { present } of this.#links) {
      if (present === undefined || present.clusterId === clusterId) continue;
      const endpoint = present.endpoint;
      const fields = { endpoint, clusterId: hex(present.clusterId), instead: hex(clusterId) };
      const key = JSON.stringify(fields);
      if (this.#told.has(key)) continue;
      this.#told.add(key);
      this.#logger.warn(fields, 'ignoring an endpoint that belongs to a different cluster');
    }
  }

  #moved(from: bigint, to: bigint): WardenError {
    return new WardenError(
      'cluster-ids-disagree',
      `a majority of the endpoints of ${this.#access.name} now belong to cluster ${hex(to)} instead of ${hex(from)}`,
      { hint: '`etcd-warden status` shows the cluster of each endpoint; if the new cluster is correct, rerun the command' },
    );
  }

  /** Returns undefined while any endpoint may still belong to the cluster. */
  #noneLeft(clusterId: bigint): WardenError | undefined {
    const strays = this.#links.flatMap(({ present }) => (present === undefined || present.clusterId === clusterId ? [] : [present]));
    if (strays.length < this.#links.length) return undefined;
    const who = strays.map((one) => `${one.endpoint} belongs to ${hex(one.clusterId)}`).join(', ');
    return new WardenError('cluster-ids-disagree', `no endpoint of ${this.#access.name} belongs to cluster ${hex(clusterId)}: ${who}`, {
      hint: OTHER_CLUSTER_HINT,
    });
  }
}
