/** The metrics that the doctor reads from a member. They are plain JSON, because the daemon keeps them for the next run. */
import type { ClusterConfig } from '../config/types.ts';
import { asError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterView, Member } from '../etcd/types.ts';
import type { MetricsPage } from '../etcd/client/metrics-page.ts';
import { openPages, type PageReader } from '../maintenance/observe/metrics.ts';
import { metricsParser, type ParsedMetrics } from './leadership/metrics-parser.ts';
import { isDropped } from '../etcd/cluster/voters.ts';

/** Counters start at zero when the member starts. */
export interface MetricsSample extends Partial<ParsedMetrics> {
  /** When the metrics were read, in ms since the Unix epoch. */
  readonly atMs: number;
  /**
   * The member's clock minus the local clock. The `Date` header has a resolution of one second and spends time in
   * transit, so this is the smallest offset that it proves, and 0 if the clock may be correct.
   */
  readonly clockAheadMs?: number | undefined;
  /** How long the member took to collect its metrics, excluding network time. */
  readonly busyMs?: number | undefined;
}

/** Samples by hex member ID. Members without readable metrics are omitted. */
export type SamplesByMember = Readonly<Record<string, MetricsSample>>;

/** A new connection needs up to four round trips: TCP, two for TLS, and the request. */
const ROUND_TRIPS = 4;

const failures = new WeakMap<ClusterView, ReadonlyMap<string, string>>();

/** @throws only when the signal aborts */
export async function readMetricsSamples(cluster: ClusterConfig, view: ClusterView, signal: AbortSignal): Promise<SamplesByMember> {
  const access = accessOf(cluster);
  const failed = new Map<string, string>();
  const read = async (member: Member, pages: PageReader): Promise<[string, MetricsSample][]> => {
    const { askedAt, status } = member;
    if (askedAt === undefined || isDropped(member.error)) return [];
    const id = hex(member.id);
    try {
      const page = await pages.read(askedAt, metricsParser, { signal, member: { id, isSilent: status === undefined } });
      const { memberId: _, ...sample } = page.content;
      return [[id, { ...sample, ...timesOf(page) }]];
    } catch (error) {
      signal.throwIfAborted();
      failed.set(id, asError(error).message);
      return [];
    }
  };
  const pages = openPages(access, cluster.maintenance.metrics);
  const found = await Promise.all(view.members.map((member) => read(member, pages)));
  failures.set(view, failed);
  return Object.fromEntries(found.flat());
}

/** Returns why the last sample lacks a member, by hex member ID. Members without an address are omitted. */
export function sampleFailuresOf(view: ClusterView): ReadonlyMap<string, string> {
  return failures.get(view) ?? new Map();
}

function timesOf({ date, sentMs, connectMs, responseMs }: MetricsPage<unknown>): Pick<MetricsSample, 'atMs' | 'clockAheadMs' | 'busyMs'> {
  const respondedMs = sentMs + responseMs;
  const busyMs = Math.max(0, Math.round(responseMs - ROUND_TRIPS * connectMs));
  return { atMs: Math.round(respondedMs), clockAheadMs: clockAhead(date, sentMs, respondedMs), busyMs };
}

/** The member generated the date between `sentMs` and `respondedMs`, and truncated it to whole seconds. */
export function clockAhead(date: string | undefined, sentMs: number, respondedMs: number): number | undefined {
  const seconds = Date.parse(date ?? '');
  if (Number.isNaN(seconds)) return undefined;
  const minOffsetMs = seconds - respondedMs;
  const maxOffsetMs = seconds + 1000 - sentMs;
  return Math.round(minOffsetMs > 0 ? minOffsetMs : Math.min(0, maxOffsetMs)) + 0;
}
