import type { Behavior } from './behavior.ts';
import type { RemedyParts } from './remedy.ts';

/** The text of a finding. It is shared by `doctor`, `status`, the status page, /readyz, notifications, alerts and the runbook. */
export interface FindingText {
  /** `warn`: investigate today. `bad`: something is failing, or will fail soon. */
  readonly verdict: 'warn' | 'bad';
  /** /readyz returns 503 while the finding is active. */
  readonly unready?: true;
  /** Two clusters accept writes, so its advice comes first, and the alert does not wait for the problem to last. */
  readonly urgent?: true;
  /** This can occur during normal operation. It changes no exit code. */
  readonly advisory?: true;
  /** A headline of a few words, without values: `the newest backup is too old`. */
  readonly title: string;
  /** Why it matters, as full sentences. */
  readonly why: string;
  /**
   * The general remedy. An individual finding can have more specific advice for its cluster. Refer to a page as
   * `docs/guides/restore.md`, which the generated pages turn into a link.
   */
  readonly act: string;
  /** Set by `actWithNote`. */
  readonly actParts?: RemedyParts;
}

export interface FindingRow extends FindingText {
  /** It appears in no output. */
  readonly behavior: Behavior;
}
