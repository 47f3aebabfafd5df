/** The interfaces that the daemon implements for the probes and the API. */
import type { PageModel } from './page/model.ts';

export interface Reason {
  readonly cluster?: string;
  /** A code in docs/reference/findings.md. */
  readonly code: string;
  readonly message: string;
  /** With `no-quorum`: no member responds, so the quorum is unknown. */
  readonly unreached?: true;
  /** The next steps ({@link Step}), as in the JSON of `doctor`. Absent if there is nothing to do. */
  readonly steps?: readonly Record<string, unknown>[];
}

export interface ReadyReport {
  readonly ready: boolean;
  readonly reasons: readonly Reason[];
  /** Warnings about the quota, which do not affect `ready`. Absent if there are none. */
  readonly warnings?: readonly Reason[];
  readonly clusters: Readonly<
    Record<
      string,
      {
        readonly newestBackup: string | null;
        readonly ageSeconds: number | null;
        readonly maxAgeSeconds: number | null;
        readonly role: string;
        /** The point-in-time recovery window. Absent if there is no change log. */
        readonly window?: object;
      }
    >
  >;
}

export interface ProbeSource {
  ready(): ReadyReport;
  metrics(): Promise<{ readonly contentType: string; readonly body: string }>;
  /** Must be fast: it may use only state that the daemon already has. */
  page(): PageModel;
  /** Called for each request of the page, except from a hidden tab. */
  readonly onPageViewed?: (() => void) | undefined;
  /** Describes the etcd volume. Set only in an etcd pod of the chart. */
  readonly volume?: (() => Promise<object>) | undefined;
}

export type StartResult =
  | { readonly outcome: 'started' | 'joined'; readonly job: string }
  | { readonly outcome: 'unknown-cluster' | 'backups-off' | 'starting' | 'stopping' };

export interface ApiSource {
  startBackup(cluster: string): StartResult;
  /** Returns the job as JSON, or undefined for an unknown ID. */
  job(id: string): unknown;
  status(): unknown;
  readonly stopping: boolean;
}
