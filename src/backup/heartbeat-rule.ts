import { noQuorumWarningOf } from '../format/no-quorum.ts';
import type { BackupResult } from './take/manifest.ts';

/** A heartbeat tells the monitor that every store has current and correct data. */
export function isHeartbeatDue(result: BackupResult): boolean {
  return result.outcome === 'complete' && result.suspect === undefined && noQuorumWarningOf(result) === undefined;
}
