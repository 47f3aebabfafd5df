import type { Step } from '../step.ts';

/** A problem that receivers are notified about. */
export interface Condition {
  /** Undefined if the problem concerns the daemon itself. */
  readonly cluster: string | undefined;
  /** See docs/messages.md. Conditions with the same cluster and code are one problem. */
  readonly code: string;
  readonly severity: 'critical' | 'warning';
  readonly text: string;
  /** What to do now, in this order. */
  readonly steps?: readonly Step[] | undefined;
  /** The problem often clears automatically, so it must last longer before a notification is sent. */
  readonly transient?: true;
  /** The notification is sent at once. */
  readonly urgent?: true;
  /** The codes of the cluster's problems that cannot be checked while this one lasts. Their absence resolves nothing. */
  readonly masks?: readonly string[] | undefined;
}

export interface Notice extends Condition {
  readonly resolved: boolean;
  readonly sinceMs: number;
  /** How long Alertmanager keeps the alert firing unless it is sent again. The default suits the daemon. */
  readonly ttlMs?: number;
}
