import type { RemedyParts } from './remedy.ts';

/** The words for a problem. `doctor`, `status`, the status page, /readyz, messages, alerts and the runbook share them. */
export interface FindingText {
  /** `warn`: look at it today. `bad`: something fails, or will soon. */
  readonly verdict: 'warn' | 'bad';
  /** /readyz answers 503 while the problem lasts. */
  readonly unready?: true;
  /** A headline of a few words, without values: `the newest backup is too old`. */
  readonly title: string;
  /** Why it matters, as full sentences. */
  readonly why: string;
  /**
   * What to do in general. A finding can have better advice for its cluster. Name a page as
   * `docs/restore.md`: the generated pages make a link of it.
   */
  readonly act: string;
  /** Set by `actWithNote`. */
  readonly actParts?: RemedyParts;
}
