/** What the steps of a replacement work with. */
import type { JobContext } from '../../context.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { StartWatch } from '../../platform/service/start.ts';
import type { EtcdService } from '../../platform/service/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { MemberGate } from '../rules.ts';
import type { ReplaceRecordStore } from './record.ts';
import type { ReplaceRecord, ReplaceState } from './types.ts';

export interface ReplaceTiming {
  readonly pollMs: number;
  /** The timeout for operator actions and for the data transfer. */
  readonly waitMs: number;
  /** The timeout for a stopped process to exit. systemd itself gives up after 90 s. */
  readonly stopMs: number;
}

export interface StepContext {
  readonly access: ClusterAccess;
  readonly probe: (signal: AbortSignal) => Promise<ReplaceState>;
  readonly gates: (state: ReplaceState) => readonly MemberGate[];
  /** State that lasts for one run. The next run can observe or prompt for all of it again. */
  readonly runState: { record: ReplaceRecord | undefined; dataMoved: boolean; checked: boolean; findStartFailure?: StartWatch };
  readonly manager: LocalService | undefined;
  readonly dataPaths: DataPaths | undefined;
  readonly recordStore: ReplaceRecordStore;
  readonly lock: <T>(purpose: string, work: () => Promise<T>) => Promise<T>;
  readonly print: (text: string) => void;
  readonly confirm: ((question: string) => Promise<boolean>) | undefined;
  readonly context: Pick<JobContext, 'config' | 'signal' | 'progress'>;
  readonly logger: Logger;
  readonly now: () => Date;
  readonly timing: ReplaceTiming;
}

export interface LocalService extends EtcdService {
  /** Called before a file is changed or created. Without it, the copy is next to the file. */
  readonly keepOriginal?: (path: string) => Promise<void>;
  /** If its settings cannot be edited, the replacement waits for an operator to do it, instead of refusing. */
  readonly allowsManualEdit?: boolean;
}
