/**
 * Tracks when the backups of a cluster last changed between healthy and unhealthy. This cannot be derived from the
 * stores alone, because retention removes most old backups.
 */
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import { statePath } from '../../config/state-directory.ts';
import type { StateFile } from '../../disk/state-file.ts';
import { assessCluster, type Assessment, isLeftToDoctor } from '../../doctor/assessment/assess.ts';
import type { BackupTaker, HostBackupFacts, RecordingFacts } from '../../doctor/assessment/facts.ts';
import type { BackupFacts } from '../../doctor/backups/facts.ts';
import type { DoctorRun } from '../../doctor/types.ts';
import { asError } from '../../errors.ts';
import type { ClusterContext } from './context.ts';
import type { LeadershipState } from './leader-election.ts';
import { clusterStateFile, isTime, type StoreIds } from './state-files.ts';

export interface ProtectionState {
  /** Whether the backups are healthy. The state file stores the field under this name. */
  readonly inOrder: boolean;
  /** In Unix milliseconds. */
  readonly sinceMs: number;
}

type Facts = Omit<BackupStatus, 'inventory'> & { readonly inventory: BackupInventory | undefined };

export class ProtectionTracker {
  readonly #context: Pick<ClusterContext, 'logger'> & { readonly state: StateFile<ProtectionState | undefined> };
  #state: ProtectionState | undefined;
  #saving: Promise<void> = Promise.resolve();

  constructor(context: Pick<ClusterContext, 'logger'> & { readonly state: StateFile<ProtectionState | undefined> }) {
    this.#context = context;
  }

  /** Loads the saved state. Call this before the first tick. */
  async open(): Promise<void> {
    this.#state = (await this.#context.state.read()).state;
  }

  /** It lags behind the facts until the next tick. */
  get state(): ProtectionState | undefined {
    return this.#state;
  }

  /** Never throws, because the status page must not stop the backups. */
  tick(facts: Facts, nowMs: number): void {
    if (facts.inventory === undefined) return;
    try {
      const inOrder = assessStoredBackups(facts, nowMs).protection.state !== 'exposed';
      if (this.#state?.inOrder === inOrder) return;
      this.#state = {
        inOrder,
        sinceMs: this.#state === undefined ? firstSince(facts, inOrder, nowMs) : changedMs(facts, inOrder, nowMs),
      };
      this.#save(this.#state);
    } catch (error) {
      this.#context.logger.error({ error: asError(error) }, 'unexpected error while evaluating the backups');
    }
  }

  async close(): Promise<void> {
    await this.#saving;
  }

  #save(state: ProtectionState): void {
    const { logger, state: file } = this.#context;
    this.#saving = this.#saving
      .then(() => file.write(state))
      .catch((error: unknown) => logger.debug({ error: asError(error) }, 'cannot save the protection state of the cluster'));
  }
}

/** Without saved state, the remaining backups give a lower bound for the duration. */
function firstSince(facts: Facts, inOrder: boolean, nowMs: number): number {
  return inOrder ? (facts.inventory?.unbrokenMs ?? nowMs) : changedMs(facts, inOrder, nowMs);
}

/** The daemon may not have been running when the newest backup became too old. */
function changedMs({ newestComplete, maxAgeMs }: Facts, inOrder: boolean, nowMs: number): number {
  const lateMs = newestComplete === undefined ? Infinity : newestComplete.timeMs + maxAgeMs;
  return inOrder ? nowMs : Math.min(nowMs, lateMs);
}

export function protectionStateFile(stateDir: string, cluster: string, storeIds?: StoreIds): StateFile<ProtectionState | undefined> {
  return clusterStateFile<ProtectionState | undefined>(statePath(stateDir, 'protection', `${cluster}.json`), cluster, {
    storeIds,
    empty: undefined,
    encode: (state) => ({ ...state }),
    decode: ({ inOrder, sinceMs }) => (typeof inOrder === 'boolean' && isTime(sinceMs) ? { inOrder, sinceMs } : undefined),
  });
}

interface BackupStatus extends BackupFacts {
  readonly cluster: string;
  readonly leadership: LeadershipState | undefined;
  readonly recording?: RecordingFacts | undefined;
  readonly doctorRun?: DoctorRun | undefined;
  readonly isDiscovered?: true;
  readonly file?: string | undefined;
}

/** Leaves out the members. Only a doctor run finds some problems of the backups, such as deleted ones. */
export function assessStoredBackups(status: BackupStatus, nowMs: number): Assessment {
  const doctorFindings = status.doctorRun?.checks.flatMap(({ findings }) => findings) ?? [];
  return assessCluster({ backups: backupFactsOf(status), checked: doctorFindings.filter(({ code }) => isLeftToDoctor(code)) }, nowMs);
}

export function backupFactsOf(status: BackupStatus): HostBackupFacts {
  const { leadership, recording } = status;
  const isKeptFromBackups = leadership?.role === 'standby' && leadership.stopsBackups === true;
  const idleDaemon = isKeptFromBackups ? { name: leadership.leader, hasStandby: true } : undefined;
  const otherRetention = leadership?.role === 'standby' ? leadership.otherRetention : undefined;
  return { ...status, takenBy: backupTakerOf(status), idleDaemon, otherRetention, changesKeepMs: recording?.keepMs };
}

function backupTakerOf({ cluster, leadership, isDiscovered, file }: BackupStatus): BackupTaker {
  if (isDiscovered === true) return { kind: 'watched', cluster, file };
  return leadership?.role === 'standby' ? { kind: 'other-host', daemon: leadership.leader } : { kind: 'this-process' };
}
