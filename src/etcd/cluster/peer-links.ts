/** Reads from the metrics of members which peers they are connected to. This covers members that this host cannot reach. */
import { setTimeout as sleep } from 'node:timers/promises';
import { asError } from '../../errors.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { fetchMetrics, metricsTls, metricsUrl } from '../client/member-metrics.ts';
import { createMetricsParser, type MetricsParser } from '../client/metrics-page.ts';
import type { ClusterAccess } from '../types.ts';
import type { PeerLinks } from './voters.ts';

const TIMEOUT_MS = 2_000;
/** Members notice that a peer has exited when they next dial it, which they do every 100 ms. */
const READING_INTERVAL_MS = 300;
/** Enough for a heartbeat interval of two seconds, which is twenty times the default. */
const MAX_REREADINGS = 7;

interface Reading extends PeerLinks {
  /** The bytes received from each peer so far. */
  readonly received: ReadonlyMap<bigint, number>;
}

/**
 * A connection to a host that is powered off can count as active for minutes. So a leader's links count only if
 * responses to its heartbeats arrive. Followers exchange no messages with each other.
 * @param absent the members in question
 * @returns the links of the endpoints whose metrics can be read, and why the others cannot; never rejects
 */
export async function fetchPeerLinks(
  access: ClusterAccess,
  endpoints: readonly string[],
  { absent, signal }: { readonly absent: readonly bigint[]; readonly signal: AbortSignal | undefined },
): Promise<{ readonly links: PeerLinks[]; readonly errors: string[] }> {
  const { metrics = {} } = access;
  const read = (endpoint: string): Promise<Reading> =>
    withTimeout(TIMEOUT_MS, signal, async (deadline) => {
      const url = metricsUrl(endpoint, metrics.url);
      return (await fetchMetrics(url, metricsTls(access, metrics), linksParser, deadline)).content;
    });
  async function fetchLinks(endpoint: string): Promise<PeerLinks[]> {
    const first = await read(endpoint);
    if (!first.hasLeader || (!first.isLeader && !absent.some((id) => first.connected.includes(id)))) return [first];
    for (let count = 1; ; count++) {
      await sleep(READING_INTERVAL_MS, undefined, { signal });
      const last = await read(endpoint);
      // Behind a load balancer, the counters may be those of two members.
      if (!last.isLeader || last.id !== first.id) return [{ ...last, isLeader: false }];
      const connected = [...last.received].flatMap(([id, bytes]) => (bytes === first.received.get(id) ? [] : [id]));
      const isUndecided = absent.some((id) => last.connected.includes(id) && !connected.includes(id));
      if (!isUndecided || count === MAX_REREADINGS) return [{ ...last, connected }];
    }
  }
  const results = await Promise.allSettled(endpoints.map(fetchLinks));
  return {
    links: results.flatMap((result) => (result.status === 'fulfilled' ? result.value : [])),
    errors: results.flatMap((result) => (result.status === 'rejected' ? asError(result.reason).message : [])),
  };
}

/** A peer that has not connected since the member started has no series (rafthttp/peer_status.go). */
function linksParser(): MetricsParser<Reading> {
  let id: bigint | undefined;
  let [hasLeader, isLeader] = [false, false];
  const connected: bigint[] = [];
  const received = new Map<bigint, number>();
  return createMetricsParser({
    wanted: /^etcd_(?:server_(?:id|has_leader|is_leader)|network_(?:active_peers|peer_received_bytes_total))[ {]/,
    series(name, labels, value) {
      if (value <= 0) return;
      const member = BigInt(`0x${/\b(?:server_id|Remote|From)="([0-9a-f]{1,16})"/.exec(labels)?.[1] ?? 0}`);
      if (name === 'etcd_server_has_leader') hasLeader = true;
      else if (name === 'etcd_server_is_leader') isLeader = true;
      else if (name === 'etcd_server_id') id = member;
      else if (name === 'etcd_network_active_peers') connected.push(member);
      else received.set(member, value);
    },
    end: () => (id === undefined ? undefined : { id, hasLeader, isLeader, connected, received }),
  });
}
