/**
 * Logs the notices of maintenance rounds, and keeps their quota warnings for the findings. Rounds can be seconds apart,
 * so each kind of notice is logged once a day.
 */
import { isWarning } from '../../../maintenance/obstacles.ts';
import type { Notice, QuotaWarning } from '../../../maintenance/planner/types.ts';
import type { RoundResult } from '../../../maintenance/types.ts';
import type { ClusterContext } from '../context.ts';

const REPEAT_MS = 24 * 3_600_000;
/** Two scheduled rounds, by default. */
const WARNING_TTL_MS = 20 * 60_000;

type Reported = Pick<RoundResult, 'notices' | 'quotaWarnings'>;

export class NoticeLog {
  readonly #context: Pick<ClusterContext, 'clock' | 'logger'>;
  readonly #loggedMs = new Map<Notice['code'], number>();
  readonly #warnings = new Map<QuotaWarning['code'], { readonly warning: QuotaWarning; readonly atMs: number }>();
  #reportedMs = -Infinity;

  constructor(context: Pick<ClusterContext, 'clock' | 'logger'>) {
    this.#context = context;
  }

  /** A cut sees only the growth of a few seconds, so it ends no warning. */
  report({ notices = [], quotaWarnings = [] }: Reported): void {
    const { clock, logger } = this.#context;
    const atMs = clock.monotonicMs();
    this.#reportedMs = atMs;
    for (const warning of quotaWarnings) this.#warnings.set(warning.code, { warning, atMs });
    for (const { code, message } of notices) {
      if (atMs - (this.#loggedMs.get(code) ?? -Infinity) < REPEAT_MS) continue;
      this.#loggedMs.set(code, atMs);
      logger[isWarning({ code }) ? 'warn' : 'info']({ code }, message);
    }
  }

  /** The warnings of a full round replace all earlier ones. */
  reportFullRound(round: Reported): void {
    this.#warnings.clear();
    this.report(round);
  }

  /** Undefined if no round has run recently, as on a standby. */
  get quotaWarnings(): readonly QuotaWarning[] | undefined {
    const oldestMs = this.#context.clock.monotonicMs() - WARNING_TTL_MS;
    if (this.#reportedMs < oldestMs) return undefined;
    return [...this.#warnings.values()].filter(({ atMs }) => atMs >= oldestMs).map(({ warning }) => warning);
  }
}
