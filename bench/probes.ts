/** Measures the impact of an operation on clients, by continuously writing and renewing a lease through every member. */
import { setTimeout as delay } from 'node:timers/promises';
import { Client, credentials, Metadata, type ClientDuplexStream } from '@grpc/grpc-js';
import type { Cluster } from '../test/support/etcd/cluster.ts';
import type { Member } from '../test/support/etcd/member.ts';
import { decode, encode, integer, messages, type Message } from '../test/support/etcd/protobuf.ts';

/** The pause between two probes through the same member. */
const PAUSE_MS = 2;
/** A pending probe delays the next one by at most this long. A request that is lost in a leadership transfer gets no response for 7 s. */
const RESPONSE_WAIT_MS = 25;
/** The timeout of one write. It exceeds any measured pause, so that the probe itself aborts nothing. */
const PROBE_TIMEOUT_MS = 60_000;
/** Probing continues for this long after the operation, so that blocked requests can complete. */
const MARGIN_MS = 300;
const LEASE_ID = 0x5741n;
/** A client with all endpoints fails over after this timeout, and gives up after five attempts, as etcdctl does after 5 s. */
const ATTEMPT_TIMEOUT_MS = 1_000;
const ATTEMPTS = 5;

/** All durations are in milliseconds. */
export interface ClientImpact {
  /** The longest time in which no member accepted a write. */
  readonly write: number;
  /** The longest time in which no member renewed a lease. */
  readonly renewal: number;
  /** The longest write gap of each member, by name. An API server that connects only to its local member experiences this gap. */
  readonly endpoints: ReadonlyMap<string, number>;
  /** The latency of the slowest write, including writes that are still pending. */
  readonly slowestWrite: number;
  /** How many writes of the clients with all endpoints failed or timed out on every attempt. */
  readonly clientErrors: number;
  /** How many single attempts of these clients failed or took longer than a second. */
  readonly failedAttempts: number;
  readonly clientWrites: number;
}

/** Grants the lease that the probes renew. Call it once per cluster. */
export async function grantProbeLease(cluster: Cluster): Promise<void> {
  await cluster.members[0]!.rpc.call('etcdserverpb.Lease/LeaseGrant', encode([1, 3_600], [2, LEASE_ID]));
}

/** Runs an operation while the probes are active. Call `grantProbeLease` first. */
export async function measureImpact<T>(cluster: Cluster, run: () => Promise<T>): Promise<{ impact: ClientImpact; result: T }> {
  const stop = new AbortController();
  const writes = gapMeter();
  const renewals = gapMeter();
  const endpoints = new Map(cluster.members.map((member) => [member.name, gapMeter()]));
  const latencies = latencyMeter();
  const counts = { clientErrors: 0, failedAttempts: 0, clientWrites: 0 };
  const probing = cluster.members.flatMap((member, index) => [
    write(member, stop.signal, latencies, () => {
      writes.note();
      endpoints.get(member.name)!.note();
    }),
    keepAlive(member.endpoint, stop.signal, () => renewals.note()),
    runFailoverClient(cluster.members, index, stop.signal, counts),
  ]);
  await delay(MARGIN_MS);
  for (const meter of [writes, renewals, ...endpoints.values()]) meter.begin();
  latencies.begin();
  Object.assign(counts, { clientErrors: 0, failedAttempts: 0, clientWrites: 0 });
  try {
    const result = await run();
    await delay(MARGIN_MS);
    const impact: ClientImpact = {
      write: writes.longest(),
      renewal: renewals.longest(),
      endpoints: new Map([...endpoints].map(([name, meter]) => [name, meter.longest()])),
      slowestWrite: latencies.longest(),
      ...counts,
    };
    return { impact, result };
  } finally {
    stop.abort();
    await Promise.all(probing);
  }
}

interface GapMeter {
  begin(): void;
  note(): void;
  longest(): number;
}

/** Measures the longest gap between two events, including the gap that is still open. */
function gapMeter(): GapMeter {
  let last = performance.now();
  let longest = 0;
  return {
    begin() {
      last = performance.now();
      longest = 0;
    },
    note() {
      const now = performance.now();
      longest = Math.max(longest, now - last);
      last = now;
    },
    longest: () => Math.max(longest, performance.now() - last),
  };
}

interface LatencyMeter {
  begin(): void;
  /** @returns a function to call when the response arrives */
  start(): () => void;
  longest(): number;
}

/** Tracks the longest duration among concurrent operations. */
function latencyMeter(): LatencyMeter {
  const open = new Set<{ readonly started: number }>();
  let longest = 0;
  return {
    begin: () => void (longest = 0),
    start() {
      const one = { started: performance.now() };
      open.add(one);
      return () => {
        open.delete(one);
        longest = Math.max(longest, performance.now() - one.started);
      };
    },
    longest: () => Math.max(longest, ...[...open].map(({ started }) => performance.now() - started)),
  };
}

/** Writes continuously to one member. A rejected write does not count. */
async function write(member: Member, signal: AbortSignal, latencies: LatencyMeter, accepted: () => void): Promise<void> {
  const put = encode([1, `/probe/${member.name}`], [2, 'x']);
  while (!signal.aborted) {
    const ended = latencies.start();
    const response = member.rpc.call('etcdserverpb.KV/Put', put, { timeoutMs: PROBE_TIMEOUT_MS }).then(
      () => {
        ended();
        accepted();
      },
      () => ended(),
    );
    await Promise.race([response, delay(RESPONSE_WAIT_MS)]);
    await delay(PAUSE_MS);
  }
}

/** Renews the lease over one stream, as clients do. A follower forwards renewals to the leader. A closed stream is reopened. */
async function keepAlive(endpoint: string, signal: AbortSignal, renewed: () => void): Promise<void> {
  const client = new Client(new URL(endpoint).host, credentials.createInsecure());
  const request = encode([1, LEASE_ID]);
  let stream: ClientDuplexStream<Buffer, Message> | undefined;
  let onResponse = (): void => {};
  function open(): ClientDuplexStream<Buffer, Message> {
    const opened = client.makeBidiStreamRequest('/etcdserverpb.Lease/LeaseKeepAlive', (bytes: Buffer) => bytes, decode, new Metadata());
    opened.on('data', (reply: Message) => {
      // A response without a TTL means that the lease has expired, and one without a header is not valid.
      if (integer(reply, 3) > 0n && messages(reply, 1).length > 0) renewed();
      onResponse();
    });
    opened.on('error', () => {
      if (stream === opened) stream = undefined;
      onResponse();
    });
    return opened;
  }
  while (!signal.aborted) {
    const response = new Promise<void>((resolve) => (onResponse = resolve));
    stream ??= open();
    stream.write(request);
    await Promise.race([response, delay(RESPONSE_WAIT_MS)]);
    await delay(PAUSE_MS);
  }
  stream?.cancel();
  client.close();
}

/** Simulates a client that has all endpoints and fails over to the next one after an error. */
async function runFailoverClient(
  members: readonly Member[],
  first: number,
  signal: AbortSignal,
  counts: { clientErrors: number; failedAttempts: number; clientWrites: number },
): Promise<void> {
  const put = encode([1, `/client/${first}`], [2, 'x']);
  let current = first;
  while (!signal.aborted) {
    counts.clientWrites++;
    for (let attempt = 1; ; attempt++) {
      const accepted = await members[current % members.length]!.rpc.call('etcdserverpb.KV/Put', put, {
        timeoutMs: ATTEMPT_TIMEOUT_MS,
      }).then(
        () => true,
        () => false,
      );
      if (accepted) break;
      counts.failedAttempts++;
      current++;
      if (attempt === ATTEMPTS) {
        counts.clientErrors++;
        break;
      }
    }
    await delay(PAUSE_MS);
  }
}
