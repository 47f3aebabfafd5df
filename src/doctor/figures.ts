/** The metrics that the doctor reads from a member. They are plain JSON, because the daemon keeps them for the next run. */
import type { ClusterConfig } from '../config/types.ts';
import { asError } from '../errors.ts';
import { accessOf } from '../etcd/access.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterView, Member } from '../etcd/types.ts';
import type { MetricsPage } from '../etcd/metrics-page.ts';
import { openPages, type PageReader } from '../maintenance/observe/metrics.ts';
import { figuresParser, type PageFigures } from './leadership/page.ts';

/** Counters start at zero when the member starts. */
export interface Figures extends Partial<PageFigures> {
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
export type FiguresOfMembers = Readonly<Record<string, Figures>>;

/** A new connection needs up to four round trips: TCP, two for TLS, and the request. */
const ROUND_TRIPS = 4;

const failures = new WeakMap<ClusterView, ReadonlyMap<string, string>>();

/** @throws only when the signal aborts */
export async function readFigures(cluster: ClusterConfig, view: ClusterView, signal: AbortSignal): Promise<FiguresOfMembers> {
  const access = accessOf(cluster);
  const failed = new Map<string, string>();
  const read = async (member: Member, pages: PageReader): Promise<[string, Figures][]> => {
    const { askedAt, status } = member;
    if (askedAt === undefined) return [];
    const id = hex(member.id);
    try {
      const page = await pages.read(askedAt, figuresParser(), { signal, member: { id, isSilent: status === undefined } });
      const { memberId: _, ...figures } = page.content;
      return [[id, { ...figures, ...timesOf(page) }]];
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
export function whyNoFigures(view: ClusterView): ReadonlyMap<string, string> {
  return failures.get(view) ?? new Map();
}

function timesOf({ date, sentMs, connectMs, answerMs }: MetricsPage<unknown>): Pick<Figures, 'atMs' | 'clockAheadMs' | 'busyMs'> {
  const answeredMs = sentMs + answerMs;
  const busyMs = Math.max(0, Math.round(answerMs - ROUND_TRIPS * connectMs));
  return { atMs: Math.round(answeredMs), clockAheadMs: clockAhead(date, sentMs, answeredMs), busyMs };
}

/** The member generated the date between `sentMs` and `answeredMs`, and truncated it to whole seconds. */
export function clockAhead(date: string | undefined, sentMs: number, answeredMs: number): number | undefined {
  const seconds = Date.parse(date ?? '');
  if (Number.isNaN(seconds)) return undefined;
  const least = seconds - answeredMs;
  const most = seconds + 1000 - sentMs;
  return Math.round(least > 0 ? least : Math.min(0, most)) + 0;
}
