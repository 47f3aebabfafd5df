/** Decides whether a reader may rely on the scan that a manifest records. */
import { provesFile } from '../format/proof.ts';
import type { RecordedScan } from '../format/types.ts';
import type { Backup } from './types.ts';

/** @returns undefined if the records of this backup must be scanned again */
export function trustedScanOf({ manifest, proof, copies, drills }: Backup): RecordedScan | undefined {
  // No copy is verified if the backup is suspect, or the stores have different manifests.
  const isVerified = copies.some(({ verified }) => verified);
  // A failure on one store may be due to the manifest or the records, which all stores share.
  const hasFailed = [...copies.map(({ check }) => check), ...drills].some((check) => check?.outcome === 'failed');
  return isVerified && !hasFailed && provesFile(proof, manifest) ? manifest.scan : undefined;
}
