import type { JobContext } from '../../context.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { DataPlace } from '../../local-data/data-dir.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { MemberGate } from '../rules.ts';
import type { Manager } from './local/manager.ts';
import type { NoteStore } from './note.ts';
import type { ReplaceNote, ReplaceState } from './types.ts';

export interface Pace {
  readonly pollMs: number;
  /** The timeout for operator actions and for the data transfer. */
  readonly waitMs: number;
  /** The timeout for a stopped process to exit. systemd itself gives up after 90 s. */
  readonly stopMs: number;
}

export interface StepContext {
  readonly access: ClusterAccess;
  readonly look: (signal: AbortSignal) => Promise<ReplaceState>;
  readonly gates: (state: ReplaceState) => readonly MemberGate[];
  /** State that lasts for one run. The next run can observe or prompt for all of it again. */
  readonly memory: { note: ReplaceNote | undefined; dataMoved: boolean; checked: boolean };
  readonly manager: Manager | undefined;
  readonly place: DataPlace | undefined;
  readonly note: NoteStore;
  readonly lock: <T>(purpose: string, work: () => Promise<T>) => Promise<T>;
  readonly tell: (text: string) => void;
  readonly ask: ((question: string) => Promise<boolean>) | undefined;
  readonly context: Pick<JobContext, 'signal' | 'progress'>;
  readonly logger: Logger;
  readonly now: () => Date;
  readonly pace: Pace;
}
