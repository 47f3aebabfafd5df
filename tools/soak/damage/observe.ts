/** Observes the daemon through its API. The soak waits for the daemon's jobs instead of for a time, so a slow host changes no verdict. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RecoveryWindowJson } from '../../../src/changes/recovery-window.ts';
import type { JobKind } from '../../../src/daemon/jobs/registry.ts';
import { until } from '../../../test/support/processes.ts';
import { CLUSTER, type Site } from './site.ts';

interface ClusterStatus {
  readonly newest: { readonly id: string; readonly revision: string } | null;
  readonly stores: readonly { readonly store: string; readonly missing: number; readonly error: { readonly code: string } | null }[] | null;
  readonly changes: { readonly window: RecoveryWindowJson | null; readonly problem: string | null } | null;
}

interface Job {
  readonly verb: JobKind;
  readonly started: string | null;
  readonly ended: string | null;
  readonly error: object | null;
}

interface ApiStatus {
  readonly ready: boolean;
  readonly reasons: readonly object[];
  readonly jobs: readonly Job[];
  readonly clusters: Readonly<Record<typeof CLUSTER, ClusterStatus>>;
}

export type Status = ApiStatus & ClusterStatus;

/** This only ends a wait that would never end. A round takes less than two minutes. */
const HANG_TIMEOUT_MS = 8 * 60_000;

export function waitUntil(condition: () => boolean | Promise<boolean>, failure: string | (() => string)): Promise<void> {
  return until(condition, failure, { timeoutMs: HANG_TIMEOUT_MS, everyMs: 500 });
}

export function readSecret({ directory }: Site, name: string): string {
  return readFileSync(join(directory, name), 'utf8');
}

export function requestStatus({ apiUrl }: Site, token: string): Promise<Response> {
  // The daemon closes an idle connection, which on a busy host can coincide with the next request.
  const headers = { authorization: `Bearer ${token}`, connection: 'close' };
  return fetch(`${apiUrl}/status`, { headers, signal: AbortSignal.timeout(HANG_TIMEOUT_MS) });
}

export async function fetchStatus(site: Site): Promise<Status> {
  const response = await requestStatus(site, readSecret(site, 'token'));
  if (!response.ok) throw new Error(`the API returned ${response.status} for the current token`);
  const status = (await response.json()) as ApiStatus;
  return { ...status, ...status.clusters[CLUSTER] };
}

/** Waits for a job that starts after this time and succeeds. @returns when it ended */
export async function waitForJob(site: Site, kind: JobKind, afterMs: number): Promise<number> {
  let endedMs = afterMs;
  await waitUntil(async () => {
    const { jobs } = await fetchStatus(site);
    for (const { verb, started, ended, error } of jobs) {
      const hasSucceeded = started !== null && ended !== null && error === null;
      if (verb !== kind || !hasSucceeded || Date.parse(started) < afterMs) continue;
      endedMs = Date.parse(ended);
      return true;
    }
    return false;
  }, `no ${kind} job has succeeded`);
  return endedMs;
}

/** Describes the resident memory of the daemon, without its jobs. */
export function readMemory({ daemon }: Site): string {
  const status = readFileSync(`/proc/${daemon.pid}/status`, 'utf8');
  const mib = (field: string): string => (Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) / 1024).toFixed(1);
  return `RSS ${mib('VmRSS')} MiB, of which ${mib('RssAnon')} MiB anonymous; peak ${mib('VmHWM')} MiB`;
}
