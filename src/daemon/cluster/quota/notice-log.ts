/** Logs the notices of maintenance rounds. Rounds can be seconds apart, so each kind of notice is logged once a day. */
import { isWarning } from '../../../maintenance/obstacles.ts';
import type { Notice } from '../../../maintenance/planner/types.ts';
import type { ClusterContext } from '../context.ts';

const REPEAT_MS = 24 * 3_600_000;

export class NoticeLog {
  readonly #context: Pick<ClusterContext, 'clock' | 'logger'>;
  readonly #loggedMs = new Map<Notice['code'], number>();

  constructor(context: Pick<ClusterContext, 'clock' | 'logger'>) {
    this.#context = context;
  }

  report(notices: readonly Notice[]): void {
    const { clock, logger } = this.#context;
    for (const { code, message } of notices) {
      if (clock.monotonicMs() - (this.#loggedMs.get(code) ?? -Infinity) < REPEAT_MS) continue;
      this.#loggedMs.set(code, clock.monotonicMs());
      logger[isWarning({ code }) ? 'warn' : 'info']({ code }, message);
    }
  }
}
