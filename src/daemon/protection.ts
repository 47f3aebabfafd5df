/**
 * Tracks when the backups of a cluster last changed between healthy and unhealthy. This cannot be derived from the
 * stores alone, because retention removes most old backups.
 */
import { join } from 'node:path';
import type { SurveyResult } from '../backup/survey.ts';
import { judgeBackups } from '../doctor/backups/judge.ts';
import type { BackupFacts } from '../doctor/backups/facts.ts';
import { asError } from '../errors.ts';
import { FINDINGS } from '../telemetry/findings/findings.ts';
import type { ClusterContext } from './cluster-context.ts';
import { isTime, stateFile, type StateFile } from './state-files.ts';

export interface ProtectionMemory {
  readonly inOrder: boolean;
  /** In Unix milliseconds. */
  readonly sinceMs: number;
}

type Facts = Omit<BackupFacts, 'survey'> & { readonly survey: SurveyResult | undefined };

export class Protection {
  readonly #context: Pick<ClusterContext, 'logger'> & { readonly memory: StateFile<ProtectionMemory | undefined> };
  #memory: ProtectionMemory | undefined;
  #saving: Promise<void> = Promise.resolve();

  constructor(context: Pick<ClusterContext, 'logger'> & { readonly memory: StateFile<ProtectionMemory | undefined> }) {
    this.#context = context;
  }

  /** Loads the saved state. Call this before the first tick. */
  async open(): Promise<void> {
    this.#memory = (await this.#context.memory.read()).memory;
  }

  get sinceMs(): number | undefined {
    return this.#memory?.sinceMs;
  }

  /** Never throws, because the status page must not stop the backups. */
  tick(facts: Facts, nowMs: number): void {
    if (facts.survey === undefined) return;
    try {
      // This is the same rule as for the headline of the status page.
      const inOrder = judgeBackups(facts, nowMs).every(({ code }) => FINDINGS[code].verdict !== 'bad' || FINDINGS[code].unready !== true);
      if (this.#memory?.inOrder === inOrder) return;
      this.#memory = {
        inOrder,
        sinceMs: this.#memory === undefined ? firstSince(facts, inOrder, nowMs) : changedMs(facts, inOrder, nowMs),
      };
      this.#save(this.#memory);
    } catch (error) {
      this.#context.logger.error({ error: asError(error) }, 'unexpected error while evaluating the backups');
    }
  }

  async close(): Promise<void> {
    await this.#saving;
  }

  #save(state: ProtectionMemory): void {
    const { logger, memory } = this.#context;
    this.#saving = this.#saving
      .then(() => memory.write(state))
      .catch((error: unknown) => logger.debug({ error: asError(error) }, 'cannot save the protection state of the cluster'));
  }
}

/** Without saved state, the remaining backups give a lower bound for the duration. */
function firstSince(facts: Facts, inOrder: boolean, nowMs: number): number {
  return inOrder ? (facts.survey?.unbrokenMs ?? nowMs) : changedMs(facts, inOrder, nowMs);
}

/** The daemon may not have been running when the newest backup became too old. */
function changedMs({ newestComplete, maxAgeMs }: Facts, inOrder: boolean, nowMs: number): number {
  const lateMs = newestComplete === undefined ? Infinity : newestComplete.timeMs + maxAgeMs;
  return inOrder ? nowMs : Math.min(nowMs, lateMs);
}

export function protectionMemoryFile(stateDir: string, cluster: string): StateFile<ProtectionMemory | undefined> {
  return stateFile<ProtectionMemory | undefined>(join(stateDir, 'protection', `${cluster}.json`), cluster, {
    empty: undefined,
    encode: (memory) => ({ ...memory }),
    decode: ({ inOrder, sinceMs }) => (typeof inOrder === 'boolean' && isTime(sinceMs) ? { inOrder, sinceMs } : undefined),
  });
}
