import type { Step } from '../step.ts';

export interface Condition {
  /** Undefined if the problem concerns the daemon itself. */
  readonly cluster: string | undefined;
  /** See docs/reference/notifications.md. Conditions with the same cluster and code are one problem. */
  readonly code: string;
  readonly severity: 'critical' | 'warning';
  readonly text: string;
  /** What to do now, in this order. */
  readonly steps?: readonly Step[] | undefined;
  /** The flags with which `doctor` reaches the cluster and its stores, for a notification that has no room for the step. */
  readonly doctorFlags?: readonly string[] | undefined;
  /** The stores or members at fault, if they are known. */
  readonly subjects?: readonly string[] | undefined;
  /** Where the problem was found, such as `node n1`. Set only if other hosts may not have it. */
  readonly host?: string | undefined;
  /** The problem often clears automatically, so it must last longer before a notification is sent. */
  readonly transient?: true;
  /** The notification is sent at once. */
  readonly urgent?: true;
  /** A standby still checks the problem, and the active daemon of another host cannot. */
  readonly isLocal?: true;
  /** Only a standby sees the problem, so it sends the first notification too. */
  readonly isFromStandby?: true;
}

export interface AbsentProblem extends Pick<Condition, 'cluster' | 'code' | 'severity' | 'subjects'> {
  /** When it began, if that is known. */
  readonly sinceMs?: number;
  /** When a run last found and sent it. Set only if it is in the record of these runs. */
  readonly sentMs?: number;
}

/** Whether a problem could not be checked, so that its absence resolves nothing. */
export type IsUnchecked = (problem: AbsentProblem) => boolean;

export interface Notice extends Condition {
  readonly resolved: boolean;
  readonly sinceMs: number;
  /** The notice repeats what was last known, so that Alertmanager does not resolve the alert. */
  readonly isUnchecked?: boolean;
  /** The host of the daemon that sends the alert to Alertmanager. */
  readonly sender?: string | undefined;
  /** How long Alertmanager keeps the alert firing unless it is sent again. The default suits the daemon. */
  readonly ttlMs?: number;
}

/** Remembers across restarts what each receiver was told. */
export interface NoticeRecord {
  endingsFor(receiver: string): Notice[];
  openCodesOf(cluster: string | undefined): string[];
  noteDelivery(receiver: string, notice: Notice): void;
}

/** The problems of a cluster that a receiver still has to get. `transient`: only those that wait for the long delay. */
export type UnsentProblems = 'none' | 'transient' | 'prompt';
