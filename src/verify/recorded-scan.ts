/** Records the results of an integrity scan for a manifest, and compares a later scan with them. */
import type { RecordedScan } from '../format/types.ts';
import type { IntegrityScanResult } from '../mvcc/integrity-scan/types.ts';

/** Omits the hash if computing it would slow the backup down. */
export async function recordScan(scanned: IntegrityScanResult, signal: AbortSignal): Promise<RecordedScan> {
  const { kubernetes, mayHavePatroni, knowsLiveRecords } = scanned;
  if (!knowsLiveRecords) return { kubernetes, mayHavePatroni };
  return { kubernetes, mayHavePatroni, bumpedHash: await hashAfterBump(scanned, signal) };
}

/**
 * Ignores `kubernetes`, because another release may recognize other keys.
 * @returns the manifest field that the scan contradicts; undefined if there is none
 */
export async function findWrongField(
  recorded: RecordedScan,
  scanned: IntegrityScanResult,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (recorded.mayHavePatroni !== scanned.mayHavePatroni) return 'scan.mayHavePatroni';
  if (recorded.bumpedHash !== undefined && recorded.bumpedHash !== (await hashAfterBump(scanned, signal))) return 'scan.bumpedHash';
  return undefined;
}

/** After a bump, all records count as compacted, so its size does not matter. */
function hashAfterBump(scanned: IntegrityScanResult, signal: AbortSignal): Promise<number> {
  return scanned.hashKv(scanned.head.revision + 1n, signal);
}
