/** The active daemon joins the segments of the change log. A standby uploads those that it recorded while it was active. */
import { runTaskJob, type TaskContext } from './context.ts';

export class ChangeLogTask {
  readonly #context: TaskContext;
  #joining: Promise<void> | undefined;
  #mayHaveLocalSegments = true;

  constructor(context: TaskContext) {
    this.#context = context;
  }

  /** The join that runs in the background, if any. */
  get running(): Promise<void> | undefined {
    return this.#joining;
  }

  /** Call this while the daemon is active, and therefore records. */
  markDeliveryDue(): void {
    this.#mayHaveLocalSegments = true;
  }

  /** Uploads the local segments, because the daemon that is now active cannot read this daemon's directory. */
  async deliver(): Promise<void> {
    if (!this.#isEnabled || !this.#mayHaveLocalSegments || this.#isRecording) return;
    const result = await runTaskJob(this.#context, { kind: 'deliver', request: { cluster: this.#context.config().name } });
    this.#mayHaveLocalSegments = result === undefined || result.waiting > 0;
  }

  /** Does nothing while an earlier join is running. */
  startJoin(): void {
    if (this.#isEnabled) this.#joining ??= this.#join().finally(() => (this.#joining = undefined));
  }

  get #isEnabled(): boolean {
    return this.#context.config().changes.keepMs !== undefined;
  }

  /** A daemon that has yielded may still record. That job uploads the segments itself. */
  get #isRecording(): boolean {
    const { config, queue } = this.#context;
    return queue.list().some(({ kind, cluster, state }) => kind === 'record' && cluster === config().name && state === 'running');
  }

  async #join(): Promise<void> {
    const { config, logNotes } = this.#context;
    const joined = await runTaskJob(this.#context, { kind: 'join', request: { cluster: config().name } });
    logNotes(joined?.flatMap(({ remark }) => remark ?? []) ?? []);
  }
}
