/**
 * Ends the problems that the notifier does not follow: those of an earlier process, of a timer, and of a removed
 * cluster. The records never hold back a notification.
 */
import type { Config } from '../../config/types.ts';
import { type Host, readReceiverId, titleOf } from '../../notify/sent-notice.ts';
import type { Condition, IsUnchecked, Notice, NoticeRecord } from '../../notify/types.ts';
import { codesWhere, isWorseForm } from '../../telemetry/findings/findings.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { HOUR_MS } from '../../util/units.ts';
import { orAbort } from '../../util/waiting.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import type { LeadershipState } from '../cluster/leader-election.ts';
import { awaitsRecheck } from '../status/unchecked.ts';
import { type KeeperContext, RecordKeeper } from './record-keeper.ts';
import { DAEMON_SUFFIX, type Entry, isSameEntry } from './records.ts';
import { type DaemonFacts, isOfOtherNode, isOwnEntry, mayEnd } from './ownership.ts';

interface EndingsContext extends KeeperContext {
  readonly host: Host;
  readonly inPod: boolean;
}

interface Checks {
  readonly statuses: readonly ClusterStatus[];
  readonly conditions: readonly Condition[];
  readonly isUnchecked: IsUnchecked;
}

interface TrackedCluster {
  readonly keeper: RecordKeeper;
  leadership: LeadershipState | undefined;
  /** The problems that were checked and are gone. `goneMs` is on the monotonic clock. */
  gone: readonly (Entry & { readonly goneMs: number })[];
}

/** The daemon's own problems have no cluster, so they are recorded in the first one. */
const CLUSTERLESS_CODES: ReadonlySet<string> = new Set(
  codesWhere(({ scope, notify }) => (scope === 'daemon' || scope === 'daemon-host') && notify !== 'never'),
);
/** Alertmanager gets each alert every few minutes, which must not cause as many writes to etcd. */
const REWRITE_INTERVAL_MS = HOUR_MS;
/** On shutdown, etcd and then the state directory each get this long. */
const CLOSE_TIMEOUT_MS = 1_000;

export class Endings implements NoticeRecord {
  readonly #context: EndingsContext;
  /** A removed cluster stays until its problems have ended. */
  readonly #clusters = new Map<string, TrackedCluster>();
  #config: Config;

  constructor(config: Config, context: EndingsContext) {
    this.#config = config;
    this.#context = context;
  }

  configure(config: Config): void {
    this.#config = config;
    for (const cluster of Object.values(config.clusters)) {
      const known = this.#clusters.get(cluster.name);
      const needsRecord = cluster.coordinate && config.notify.receivers.length > 0;
      if (!needsRecord) this.#clusters.delete(cluster.name);
      else if (known !== undefined) known.keeper.configure(cluster);
      else this.#clusters.set(cluster.name, { keeper: new RecordKeeper(cluster, this.#context), leadership: undefined, gone: [] });
    }
    for (const { keeper } of this.#clusters.values()) keeper.refresh();
  }

  update(checks: Checks): void {
    const statuses = new Map(checks.statuses.map((status) => [status.cluster, status]));
    for (const [name, tracked] of this.#clusters) {
      const status = statuses.get(name);
      const isDone = this.#isRemoved(tracked) && tracked.keeper.isSettled && this.#abandonedEntries(tracked).length === 0;
      if (isDone) this.#clusters.delete(name);
      else if (status !== undefined) this.#review(tracked, status, checks);
    }
  }

  endingsFor(receiver: string): Notice[] {
    const settled = [...this.#clusters.values()].filter(({ keeper }) => keeper.isSettled);
    return settled.flatMap((tracked) => {
      const entries = this.#isRemoved(tracked) ? this.#abandonedEntries(tracked) : this.#endedEntries(tracked);
      const endings = entries.filter(({ notice }) => notice.receiver === receiver).map((entry) => this.#endingOf(entry, tracked));
      // A timer and a daemon may have sent the same problem.
      return [...new Map(endings.map((ending) => [ending.code, ending])).values()];
    });
  }

  openCodesOf(cluster: string | undefined): string[] {
    const tracked = this.#clusters.get(cluster ?? '');
    if (tracked === undefined) return [];
    const daemon = this.#factsOf(tracked);
    return tracked.keeper.entries.filter((entry) => mayEnd(entry, daemon)).map(({ notice }) => notice.code);
  }

  noteDelivery(receiver: string, notice: Notice): void {
    const all = [...this.#clusters.values()];
    const concerned = all.filter(({ keeper }) => notice.cluster === undefined || notice.cluster === keeper.cluster.name);
    const configured = concerned.find((tracked) => !this.#isRemoved(tracked));
    if (notice.resolved) for (const tracked of concerned) this.#recordEnd(tracked, receiver, notice);
    else if (configured !== undefined) this.#recordProblem(configured, receiver, notice);
  }

  /** Never rejects. */
  async close(): Promise<void> {
    const closed = [...this.#clusters.values()].map(({ keeper }) => keeper.close(CLOSE_TIMEOUT_MS));
    await orAbort(Promise.all(closed), abortAfter(2 * CLOSE_TIMEOUT_MS)).catch(() => undefined);
  }

  #review(tracked: TrackedCluster, status: ClusterStatus, checks: Checks): void {
    const { keeper, gone: before } = tracked;
    const hasNewRole = status.leadership?.role !== tracked.leadership?.role;
    tracked.leadership = status.leadership;
    if (hasNewRole) keeper.refresh();
    else keeper.tick();

    const daemon = this.#factsOf(tracked);
    const atMs = this.#context.clock.monotonicMs();
    const gone = keeper.entries.filter((entry) => mayEnd(entry, daemon) && isGone(entry, status, checks));
    tracked.gone = gone.map((entry) => ({ ...entry, goneMs: before.find((each) => isSameEntry(each, entry))?.goneMs ?? atMs }));
  }

  #isRemoved({ keeper }: TrackedCluster): boolean {
    return !Object.hasOwn(this.#config.clusters, keeper.cluster.name);
  }

  #endedEntries({ gone }: TrackedCluster): Entry[] {
    const atMs = this.#context.clock.monotonicMs();
    return gone.filter(({ goneMs }) => atMs - goneMs >= this.#config.notify.afterMs);
  }

  /** Returns the open problems of a removed cluster. */
  #abandonedEntries(tracked: TrackedCluster): Entry[] {
    const daemon = this.#factsOf(tracked);
    const hasReceiver = ({ notice }: Entry): boolean => this.#config.notify.receivers.some(({ kind }) => kind === notice.receiver);
    return tracked.keeper.entries.filter((entry) => isOwnEntry(entry, daemon) && hasReceiver(entry) && !isClusterless(entry));
  }

  #endingOf(entry: Entry, tracked: TrackedCluster): Notice {
    const { code, severity, host, sinceMs } = entry.notice;
    return {
      cluster: isClusterless(entry) ? undefined : tracked.keeper.cluster.name,
      code,
      severity,
      host,
      sinceMs: Math.max(0, Math.min(sinceMs, this.#context.clock.now())),
      text: `${this.#reasonOf(entry, tracked)}: ${titleOf(entry.notice)}`,
      resolved: true,
    };
  }

  #reasonOf(entry: Entry, tracked: TrackedCluster): string {
    const { label } = this.#context.host;
    if (this.#isRemoved(tracked))
      return `the cluster was removed from the configuration on ${label}, and is no longer watched there. This problem may remain`;
    const reason = `the daemon on ${label} no longer finds this problem`;
    return isOfOtherNode(entry, this.#factsOf(tracked)) ? `${entry.notice.host} has not been checked again, but ${reason}` : reason;
  }

  #recordProblem({ keeper }: TrackedCluster, receiver: string, { code, severity, host, sinceMs, isUnchecked }: Notice): void {
    if (isUnchecked === true) return;
    const sentMs = Math.round(this.#context.clock.now());
    const entry = { record: keeper.ownRecord, notice: { receiver, code, severity, sinceMs: Math.round(sinceMs), sentMs, host } };
    const known = keeper.entries.find((each) => isSameEntry(each, entry))?.notice;
    const isRecorded = known?.sinceMs === entry.notice.sinceMs && sentMs - known.sentMs < REWRITE_INTERVAL_MS;
    if (!isRecorded) keeper.change({ ...entry, action: 'open' });
  }

  #recordEnd(tracked: TrackedCluster, receiver: string, { code }: Notice): void {
    const { keeper } = tracked;
    const daemon = this.#factsOf(tracked);
    const entries = keeper.entries.filter(({ notice }) => notice.receiver === receiver && notice.code === code);
    const ended = entries.filter((entry) => isOwnEntry(entry, daemon) || mayEnd(entry, daemon));
    for (const entry of ended) keeper.change({ ...entry, action: 'close' });
  }

  #factsOf({ keeper: { cluster, ownRecord, entries }, leadership }: TrackedCluster): DaemonFacts {
    const { host, inPod, sender } = this.#context;
    // The URLs are in files, which an ordinary check need not read.
    const hasTimerEntries = entries.some(({ notice }) => notice.receiverId !== undefined);
    const receiverIds = hasTimerEntries ? this.#config.notify.receivers.flatMap((each) => readReceiverId(each) ?? []) : [];
    return { config: this.#config, cluster, leadership, host, inPod, sender, ownRecord, receiverIds };
  }
}

function isGone({ notice }: Entry, status: ClusterStatus, { conditions, isUnchecked }: Checks): boolean {
  const ofCluster = conditions.filter(({ cluster = status.cluster }) => cluster === status.cluster);
  const isPresent = ofCluster.some(({ code }) => code === notice.code || isWorseForm(code, notice.code));
  return !isPresent && !isUnchecked({ ...notice, cluster: status.cluster }) && !awaitsRecheck(notice, status);
}

/** A timer sends these problems under the name of the cluster. */
function isClusterless({ record, notice }: Entry): boolean {
  return record.endsWith(DAEMON_SUFFIX) && CLUSTERLESS_CODES.has(notice.code);
}
