/** Runs the whole daemon on a fake clock, with fake jobs and probes, and records what its receivers get. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ClusterConfig, Config, Receiver } from '../../src/config/types.ts';
import { type ElectionState, NO_CANDIDACY } from '../../src/daemon/cluster/leader-election.ts';
import { type DaemonPorts, runDaemon } from '../../src/daemon/daemon.ts';
import type { JobRequest } from '../../src/daemon/jobs/registry.ts';
import type { RecordClient } from '../../src/daemon/notified/record-keeper.ts';
import { type Entry, withChanges } from '../../src/daemon/notified/records.ts';
import { WardenError } from '../../src/errors.ts';
import { backupResult, daemonConfig, EMPTY, type FakeClock, fakeJobs, inventoryResult, recordingLogger, settle } from './daemon-fakes.ts';

export interface Simulation {
  readonly clock: FakeClock;
  readonly cluster: ClusterConfig;
  readonly receivers: readonly Receiver['kind'][];
  /** Returns the result of a job, or undefined for that of a healthy cluster. */
  readonly answer?: (job: JobRequest) => unknown;
  /** `notify.after` */
  readonly afterMs?: number;
  readonly role?: ElectionState;
  readonly ports: Pick<DaemonPorts, 'observe' | 'send'> & Partial<DaemonPorts>;
}

/** The records of sent notifications, which several daemons can share. Only the cluster `prod` has any. */
export function fakeRecords() {
  const client: RecordClient = {
    readEntries: ({ name }) =>
      etcd.isDown ? Promise.reject(new Error('etcd is down')) : Promise.resolve(name === 'prod' ? etcd.entries : []),
    writeChanges: (_cluster, changes) => {
      etcd.entries = withChanges(etcd.entries, changes);
      return Promise.resolve();
    },
  };
  const etcd = { entries: [] as Entry[], isDown: false, ports: { loadRecordClient: () => Promise.resolve(client) } };
  return etcd;
}

export function fakeReceiver(kind: Receiver['kind'], url = 'http://127.0.0.1:1'): Receiver {
  return { kind, url: { origin: 'test', read: () => url }, secret: undefined };
}

export async function simulateDaemon({
  clock,
  cluster,
  receivers,
  answer,
  afterMs = 60_000,
  role = { role: 'leader' },
  ports,
}: Simulation) {
  const directory = mkdtempSync(join(tmpdir(), 'daemon-'));
  const notify = {
    receivers: receivers.map((kind) => fakeReceiver(kind)),
    afterMs,
    repeatMs: 24 * 3_600_000,
  };
  const configOf = (current: ClusterConfig): Config => daemonConfig(directory, [current], { notify });
  let config = configOf(cluster);
  let current = role;
  const healthy = ({ kind }: JobRequest): unknown => {
    if (kind === 'survey') return inventoryResult(clock.now());
    return kind === 'backup' ? backupResult() : (EMPTY[kind] ?? {});
  };
  const jobs = fakeJobs((job) => answer?.(job) ?? healthy(job));
  const { logger, lines } = recordingLogger();
  const stop = new AbortController();
  const ready = Promise.withResolvers<string>();
  let onRole: ((state: ElectionState) => void) | undefined;
  let hangup: (() => void) | undefined;
  const running = runDaemon({
    config,
    reload: () => Promise.resolve(config),
    logger,
    signal: stop.signal,
    version: '1.2.3',
    onReady: ({ probes }) => ready.resolve(`http://${probes}`),
    ports: {
      clock,
      random: () => 0.5,
      createExecutor: () => (job, hooks) => jobs.run(job, hooks),
      probe: () => () => Promise.resolve(),
      startLeadership: (_cluster, _logger, onChange) => {
        onRole = onChange;
        onChange(current);
        return NO_CANDIDACY;
      },
      fetchFiringAlerts: () => Promise.resolve([]),
      readQuota: () => Promise.resolve({ memberId: undefined }),
      openStatusClient: undefined,
      electionCounter: undefined,
      assess: undefined,
      notifier: { active: false, watchdogMs: undefined, send: () => Promise.resolve() },
      onHangup: (reload) => {
        hangup = reload;
        return () => undefined;
      },
      ...fakeRecords().ports,
      ...ports,
    },
  });
  running.catch(ready.reject);
  const url = await ready.promise;
  await settle();
  const countReloads = (): number => lines.filter(({ message }) => message.includes('was reloaded')).length;
  return {
    get: async (path: string): Promise<string> => (await fetch(`${url}${path}`)).text(),
    setRole(state: ElectionState): void {
      current = state;
      onRole?.(state);
    },
    async reload(next: ClusterConfig): Promise<void> {
      config = configOf(next);
      const before = countReloads();
      hangup?.();
      // A reload uses the disk, which the fake clock does not control.
      while (countReloads() === before) await settle();
    },
    async [Symbol.asyncDispose](): Promise<void> {
      stop.abort();
      for (const { reject } of jobs.started) reject(new WardenError('interrupted', 'test over'));
      await clock.advance(10_000);
      await running;
      rmSync(directory, { recursive: true });
    },
  };
}
