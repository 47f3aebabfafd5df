/**
 * The TLS files and the auth token, shared by all clients of one cluster. A token is valid on every member, so all
 * endpoints share one. Only an endpoint of a different cluster gets its own token.
 * The password is sent only to configured endpoints. An address from the member list gets a token only over verified
 * TLS, or after it has proved without a token that it belongs to the cluster.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { asError, WardenError } from '../../errors.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { getOrCreate } from '../../util/values.ts';
import { Channel, type Codec } from '../transport/channel.ts';
import { ALARM, AUTHENTICATE, STATUS, TXN } from '../transport/codecs.ts';
import { type Endpoint, parseEndpoint } from '../transport/endpoint.ts';
import { TlsMaterial } from '../transport/tls.ts';
import type { ClusterAccess } from '../types.ts';
import { abortable, authDisabled, explainCall, isTokenRejected } from './call-errors.ts';
import { redactUser } from './etcdctl.ts';
import { createMetricsParser, fetchMetricsPage } from './metrics-page.ts';
import { retryDuringElection } from './transient-retry.ts';

/** Authentication moves on to the next endpoint if the previous one has not responded for this long. */
const LOGIN_STAGGER_MS = 1_000;
/** The failure is cached because without quorum each authentication runs into its timeout, and one job makes several. */
const NO_QUORUM_CACHE_TTL_MS = 5_000;
/** How long the membership check of a discovered address is cached. The address may be reassigned to a different host. */
const VERIFIED_CACHE_TTL_MS = 60_000;
const UNVERIFIED_CACHE_TTL_MS = 10_000;

/** Keyed by access object, so that all clients of a job authenticate only once. */
const credentialsCache = new WeakMap<ClusterAccess, Credentials>();

/** @throws WardenError `config-invalid` */
export function credentialsOf(access: ClusterAccess): Credentials {
  return getOrCreate(credentialsCache, access, () => new Credentials(access));
}

export interface LoginOptions {
  readonly signal: AbortSignal | undefined;
  /** If true, call without a token when authentication is impossible because quorum is lost. */
  readonly optional: boolean;
}

export class Credentials {
  /** The endpoints in configured order, without duplicates. */
  readonly endpoints: readonly Endpoint[];
  readonly tls: TlsMaterial;
  readonly #access: ClusterAccess;
  /** Only these endpoints receive the password. */
  readonly #configured: readonly Endpoint[];
  /** Also undefined when authentication is disabled. */
  #token: string | undefined;
  #loggedIn = false;
  #login: Promise<string | undefined> | undefined;
  /** The tokens of endpoints that rejected the shared token, by URL. */
  readonly #endpointTokens = new Map<string, Promise<string | undefined>>();
  /** By URL: whether an address from the member list belongs to the cluster, and when that result expires. */
  readonly #membershipChecks = new Map<string, { readonly belongs: Promise<boolean>; until: number }>();
  #quorumFailure: { readonly error: WardenError; readonly until: number } | undefined;

  constructor(access: ClusterAccess) {
    this.#access = access;
    this.tls = new TlsMaterial(access.tls ?? {});
    this.endpoints = this.#parseAll(access.endpoints);
    this.#configured = access.configured === undefined ? this.endpoints : this.#parseAll(access.configured);
    if (this.endpoints.length === 0) throw new WardenError('config-invalid', `cluster ${access.name} has no endpoints`);
  }

  parse(address: string): Endpoint {
    const { tls } = this.#access;
    return parseEndpoint(address, tls?.caFile !== undefined || tls?.certFile !== undefined);
  }

  #parseAll(addresses: readonly string[]): readonly Endpoint[] {
    return [...new Map(addresses.map((address) => this.parse(address)).map((endpoint) => [endpoint.url, endpoint])).values()];
  }

  /**
   * Calls `attempt` with a token. A rejected token is replaced once, because tokens expire and a member loses them when
   * it restarts. If the endpoint also rejects the new token, it may belong to a different cluster, so it is
   * authenticated separately.
   * @throws WardenError the error of the last attempt, or the authentication error
   */
  async authenticated<T>(at: Endpoint, options: LoginOptions, attempt: (token: string | undefined) => Promise<T>): Promise<T> {
    const { signal } = options;
    const token = await this.fetchToken(at, options);
    try {
      return await attempt(token);
    } catch (error) {
      if (error instanceof WardenError && error.code === 'timeout') this.#refreshTokenInBackground(token);
      if (!this.#newTokenMayHelp(at, error)) throw error;
    }
    const renewed = await this.#renewToken(token, signal, at);
    await this.#requireClusterMember(at, signal);
    try {
      return await attempt(renewed);
    } catch (error) {
      if (!this.#newTokenMayHelp(at, error) || !this.#isConfigured(at)) throw error;
      return await attempt(await this.#fetchEndpointTokenOr(error, renewed, signal, at));
    }
  }

  /**
   * Returns a token that may have expired, or undefined if none is needed.
   * @throws WardenError the authentication error; `refused` if the address must not receive a token
   */
  async fetchToken(at: Endpoint, { signal, optional }: LoginOptions): Promise<string | undefined> {
    if (!this.#mayHaveSecrets(at)) return undefined;
    try {
      const own = this.#endpointTokens.get(at.url);
      if (own !== undefined) return await abortable(own, signal, 'authentication');
      const token = this.#loggedIn ? this.#token : await this.#logInOnce(signal);
      if (token !== undefined) await this.#requireClusterMember(at, signal);
      return token;
    } catch (error) {
      const code = error instanceof WardenError ? error.code : undefined;
      if (optional && (code === 'login-needs-quorum' || code === 'refused')) return undefined;
      // A different endpoint rejected the password, and it may belong to a different cluster.
      if (code === 'login-failed' && this.#configured.length > 1 && this.#isConfigured(at))
        return await this.#fetchEndpointTokenOr(error, undefined, signal, at);
      throw error;
    }
  }

  /** Replaces the token, whether it has expired or not. @returns false when no token is needed */
  async renew(at: Endpoint, signal: AbortSignal | undefined): Promise<boolean> {
    const token = await this.fetchToken(at, { signal, optional: false });
    if (token !== undefined) await this.#renewToken(token, signal, at);
    return token !== undefined;
  }

  /** The password and tokens are never sent over HTTP if any configured endpoint uses HTTPS. */
  #mayHaveSecrets(endpoint: Endpoint): boolean {
    return this.#access.user !== undefined && (endpoint.secure || !this.#configured.some((one) => one.secure));
  }

  #isConfigured({ url }: Endpoint): boolean {
    return this.#configured.some((one) => one.url === url);
  }

  #newTokenMayHelp(at: Endpoint, error: unknown): boolean {
    return this.#mayHaveSecrets(at) && error instanceof WardenError && error.code === 'login-failed' && isTokenRejected(error.cause);
  }

  /** @throws WardenError `refused` if the address was discovered and has not proved that it belongs to the cluster */
  async #requireClusterMember(at: Endpoint, signal: AbortSignal | undefined): Promise<void> {
    const { name, tls, user } = this.#access;
    if (this.#isConfigured(at) || (at.secure && tls?.insecureSkipVerify !== true)) return;
    if (await abortable(this.#checkMembership(at), signal, `identifying the member at ${at.url}`)) return;
    const ofUser = user === undefined ? '' : ` of user ${redactUser(user)}`;
    throw new WardenError(
      'refused',
      `refusing to send the token${ofUser} to ${at.url}: the address comes from the member list of ${name} and has not proved that it belongs to this cluster. If it does, add ${at.url} to --endpoints, or to \`endpoints\` in the configuration`,
    );
  }

  #checkMembership(at: Endpoint): Promise<boolean> {
    const cached = this.#membershipChecks.get(at.url);
    if (cached !== undefined && performance.now() < cached.until) return cached.belongs;
    // The check is inconclusive without quorum, so the previous result still applies.
    const check = sharesRaftLog({ tls: this.tls, call: (...call) => this.#call(...call) }, at, this.#configured);
    const belongs = check.then(async (shares) => shares ?? (await cached?.belongs) ?? false);
    const entry = { belongs, until: Number.POSITIVE_INFINITY };
    this.#membershipChecks.set(at.url, entry);
    void belongs.then((verified) => {
      entry.until = performance.now() + (verified ? VERIFIED_CACHE_TTL_MS : UNVERIFIED_CACHE_TTL_MS);
    });
    return belongs;
  }

  /** Makes one call on a dedicated connection. Only configured endpoints receive a token. */
  #call<Request, Reply>(at: Endpoint, codec: Codec<Request, Reply>, request: Request, signal: AbortSignal): Promise<Reply> {
    const { requestTimeoutMs: timeoutMs, dialTimeoutMs, user } = this.#access;
    const attempt = async (token: string | undefined): Promise<Reply> => {
      const channel = new Channel(at, this.tls, {});
      try {
        return await channel.unary(codec, request, { token, timeoutMs, dialTimeoutMs, signal });
      } catch (error) {
        throw explainCall(error, { endpoint: at.url, method: codec.path, user, signal, deadlineMs: timeoutMs, tls: this.tls });
      } finally {
        channel.close();
      }
    };
    return this.#isConfigured(at) ? this.authenticated(at, { signal, optional: false }, attempt) : attempt(undefined);
  }

  /**
   * A token contains the raft index at which it was issued, and etcd does not respond until the member has reached that
   * index (server/auth/simple_token.go). After a restore this takes hours, so a timeout is a reason to authenticate
   * again. The old token stays in use until that succeeds, because it cannot be replaced without quorum.
   */
  #refreshTokenInBackground(token: string | undefined): void {
    if (token !== undefined && token === this.#token) this.#logInOnce(undefined).catch(() => undefined);
  }

  /** Authenticates only if no other caller has renewed the token in the meantime. */
  async #renewToken(rejected: string | undefined, signal: AbortSignal | undefined, at: Endpoint): Promise<string | undefined> {
    if (this.#endpointTokens.has(at.url)) return this.#fetchEndpointToken(rejected, signal, at);
    if (this.#loggedIn && this.#token !== rejected) return this.#token;
    this.#loggedIn = false;
    return this.#logInOnce(signal);
  }

  /** If the endpoint cannot authenticate users (a learner cannot), the earlier rejection is the more informative error. */
  async #fetchEndpointTokenOr(
    rejection: unknown,
    rejected: string | undefined,
    signal: AbortSignal | undefined,
    at: Endpoint,
  ): Promise<string | undefined> {
    try {
      return await this.#fetchEndpointToken(rejected, signal, at);
    } catch (error) {
      throw signal?.aborted === true ? error : rejection;
    }
  }

  async #fetchEndpointToken(rejected: string | undefined, signal: AbortSignal | undefined, at: Endpoint): Promise<string | undefined> {
    const before = this.#endpointTokens.get(at.url);
    const cached = before === undefined ? undefined : await abortable(before, signal, 'authentication');
    if (cached !== undefined && cached !== rejected) return cached;
    // Another caller may have started to authenticate in the meantime.
    if (this.#endpointTokens.get(at.url) === before) {
      const login = this.#logInAt([at]);
      this.#endpointTokens.set(at.url, login);
      login.catch(() => {
        if (this.#endpointTokens.get(at.url) === login) this.#endpointTokens.delete(at.url);
      });
    }
    return abortable(this.#endpointTokens.get(at.url) ?? Promise.resolve(undefined), signal, 'authentication');
  }

  /** All callers share one authentication request. If one caller aborts, it continues for the others. */
  async #logInOnce(signal: AbortSignal | undefined): Promise<string | undefined> {
    if (this.#quorumFailure !== undefined && performance.now() < this.#quorumFailure.until) throw this.#quorumFailure.error;
    this.#login ??= this.#logIn().finally(() => {
      this.#login = undefined;
    });
    return abortable(this.#login, signal, 'authentication');
  }

  async #logIn(): Promise<string | undefined> {
    try {
      this.#token = await this.#logInAt(this.#configured);
      this.#loggedIn = true;
      return this.#token;
    } catch (error) {
      if (error instanceof WardenError && error.code === 'login-needs-quorum')
        this.#quorumFailure = { error, until: performance.now() + NO_QUORUM_CACHE_TTL_MS };
      throw error;
    }
  }

  async #logInAt(endpoints: readonly Endpoint[]): Promise<string | undefined> {
    const { user, password, name } = this.#access;
    if (user === undefined) return undefined;
    if (password === undefined)
      throw new WardenError('config-invalid', `user ${redactUser(user)} of cluster ${name} has no password`, {
        hint: 'use --password-file, `passwordFile` in the configuration, or the environment variable ETCDCTL_PASSWORD',
      });
    const secret = password();
    const stop = new AbortController();
    const failures: WardenError[] = [];
    const attempts = endpoints
      .filter((endpoint) => this.#mayHaveSecrets(endpoint))
      .map(async (endpoint, index) => {
        try {
          // Failures are usually immediate, and an unresponsive member must not delay the others.
          if (index > 0) await sleep(index * LOGIN_STAGGER_MS, undefined, { signal: stop.signal });
          return await this.#authenticate(endpoint, user, secret, stop.signal);
        } catch (error) {
          if (!stop.signal.aborted && error instanceof WardenError) failures.push(error);
          // A wrong password is wrong everywhere.
          if (error instanceof WardenError && error.code === 'login-failed') stop.abort();
          throw error;
        }
      });
    try {
      return await Promise.any(attempts);
    } catch (error) {
      throw loginError(failures, redactUser(user), error);
    } finally {
      stop.abort();
    }
  }

  async #authenticate(endpoint: Endpoint, name: string, password: string, signal: AbortSignal): Promise<string | undefined> {
    const { requestTimeoutMs: timeoutMs, dialTimeoutMs } = this.#access;
    const channel = new Channel(endpoint, this.tls, {});
    try {
      const reply = await retryDuringElection({ timeoutMs, signal }, (leftMs) =>
        channel.unary(AUTHENTICATE, { name, password }, { token: undefined, timeoutMs: leftMs, dialTimeoutMs, signal }),
      );
      return reply.token;
    } catch (error) {
      if (authDisabled(error)) return undefined;
      const spacedPassword = password.trim() !== password;
      throw explainCall(error, {
        endpoint: endpoint.url,
        method: 'Auth/Authenticate',
        user: name,
        signal,
        deadlineMs: timeoutMs,
        spacedPassword,
        tls: this.tls,
      });
    } finally {
      channel.close();
    }
  }
}

/** Picks the most informative error: a rejection over lost quorum, and any response over no response. */
function loginError(failures: readonly WardenError[], user: string, thrown: unknown): WardenError {
  const rejected = failures.find((failure) => failure.code === 'login-failed' || failure.code === 'tls-failed');
  if (rejected !== undefined) return rejected;
  const quorumFailure = failures.find(({ code }) => code === 'no-quorum' || code === 'request-timed-out' || code === 'timeout');
  if (quorumFailure !== undefined) {
    return new WardenError(
      'login-needs-quorum',
      `user ${user} cannot authenticate because the cluster has no quorum: ${quorumFailure.message}`,
      {
        hint: 'etcd checks passwords through raft. Without quorum, use a client certificate whose common name is a user with the root role',
        cause: quorumFailure,
      },
    );
  }
  return failures[0] ?? new WardenError('login-failed', `user ${user} cannot authenticate: ${asError(thrown).message}`, { cause: thrown });
}

// Checks whether an address leads to a member of the cluster, without sending a secret. IDs and revisions cannot prove
// that: etcd reveals them to any client, and a copy of the data has them too. Only a member applies newly committed
// entries (docs/contributing/decisions/etcd-clients.md).

/** An idle copy may have the right index by chance, but not the next index too. */
const REQUIRED_COMMITS = 2;
const POLL_INTERVAL_MS = 50;
/** A lagging member needs time to catch up. */
const CHECK_TIMEOUT_MS = 3_000;

export interface Indexes {
  /** Commits an entry. @returns its index in the raft log, or a higher index */
  readonly commit: () => Promise<bigint>;
  /** Returns the latest index that the unverified etcd has applied. */
  readonly applied: () => Promise<bigint>;
}

export interface LogCheckClient {
  /** Makes one call. Only configured endpoints receive a token. */
  readonly call: <Request, Reply>(at: Endpoint, codec: Codec<Request, Reply>, request: Request, signal: AbortSignal) => Promise<Reply>;
  readonly tls: TlsMaterial;
}

/**
 * @param configured each is tried, because one of them may belong to a different cluster
 * @returns undefined if nothing can be committed now, for example without quorum
 */
export async function sharesRaftLog(
  { call, tls }: LogCheckClient,
  found: Endpoint,
  configured: readonly Endpoint[],
): Promise<boolean | undefined> {
  const bounded = <T>(work: (signal: AbortSignal) => Promise<T>): Promise<T | undefined> =>
    withTimeout(CHECK_TIMEOUT_MS, undefined, work).catch(() => undefined);
  // Every member except a learner serves an empty transaction to any client.
  const foundClusterId = bounded(async (signal) => (await call(found, TXN, {}, signal)).header?.clusterId);
  const attempts = configured.map(async (own) => {
    let commits = false;
    const follows = await bounded(async (signal) => {
      const commit = async (): Promise<bigint> => {
        await call(own, ALARM, { action: 0, memberId: 0n, alarm: 0 }, signal); // a read that goes through the raft log
        commits = true;
        return (await call(own, STATUS, {}, signal)).raftIndex;
      };
      const isForeign = async (): Promise<false> => {
        const [foreign, { header }] = await Promise.all([foundClusterId, call(own, STATUS, {}, signal)]);
        if (foreign !== undefined && foreign !== header?.clusterId) return false;
        return new Promise(() => {}); // an equal ID proves nothing
      };
      const isOurs = followsRaftLog({ commit, applied: () => fetchAppliedIndex(found, tls, signal) }, signal);
      // A different cluster ID is conclusive, and avoids the wait.
      return await Promise.race([isOurs, isForeign()]);
    });
    return follows ?? (commits ? false : undefined);
  });
  const results = await Promise.all(attempts);
  return results.includes(true) || (results.includes(false) ? false : undefined);
}

/** Waits for entries until the signal aborts. */
export async function followsRaftLog({ commit, applied }: Indexes, signal: AbortSignal): Promise<boolean> {
  let committed = await commit();
  for (let round = 0; round < REQUIRED_COMMITS; round++) {
    let index = await applied();
    while (index < committed) {
      await sleep(POLL_INTERVAL_MS, undefined, { signal });
      index = await applied();
    }
    committed = await commit();
    // The applied index was read before this entry existed, so it must be lower.
    if (index >= committed) return false;
  }
  return true;
}

/** etcd exposes this metric to any client, at its client address. */
async function fetchAppliedIndex(endpoint: Endpoint, tls: TlsMaterial, signal: AbortSignal): Promise<bigint> {
  let index: bigint | undefined;
  const parser = createMetricsParser({
    wanted: /^etcd_server_proposals_applied_total /,
    series: (_name, _labels, value) => void (index = BigInt(Math.trunc(value))),
    end: () => index,
  });
  return (await fetchMetricsPage(new URL(`${endpoint.url}/metrics`), tls, parser, signal)).content;
}
