/** An etcd that starts with another data directory is empty, while all its data is still on the host. */
import { dirname } from 'node:path';
import { withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { compareFingerprints, saltOf } from '../../catalog/history/fingerprints.ts';
import type { Backup } from '../../catalog/types.ts';
import { databaseOf } from '../../data-dir/paths.ts';
import { findProcessUsing } from '../../data-dir/in-use.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import type { Manifest } from '../../format/types.ts';
import { readHead } from '../../mvcc/head.ts';
import type { Step } from '../../step.ts';
import { command } from '../../util/quote.ts';
import { manualStep } from './fixes.ts';

const DISK_TIMEOUT_MS = 4_000;

/** @returns no step, unless the directory that this backup saw is on this host, is unused, and still has that data */
export async function findFormerDataSteps({ id, manifest }: Backup, signal: AbortSignal): Promise<Step[]> {
  const { dataDir } = manifest;
  if (dataDir === undefined) return [];
  const read = (): Promise<bigint | undefined> => readContinuingRevision(databaseOf({ dataDir }), manifest, signal);
  const revision = await withDiskTimeout(dataDir, read, { signal, timeoutMs: DISK_TIMEOUT_MS }).catch(() => undefined);
  signal.throwIfAborted();
  if (revision === undefined) return [];
  const step = manualStep(
    `if its data directory has changed by accident: start etcd with the former one, ${command('--data-dir', dataDir)}`,
    'if etcd runs, stop it first. What clients have written since stays in its present directory',
    'with several members, do the same on each host. Then run this check again, and skip the next steps',
  );
  return [{ ...step, why: `${dataDir} is at revision ${revision}, and has all data of backup ${id} (revision ${manifest.revision})` }];
}

async function readContinuingRevision(database: string, manifest: Manifest, signal: AbortSignal): Promise<bigint | undefined> {
  if ((await findProcessUsing([dirname(database)], signal)) !== undefined) return undefined;
  return withFile(database, async (file) => {
    const db = await openBolt(file, signal);
    const [head, records] = [await readHead(db, signal), await db.bucket('key', signal)];
    if (records === undefined || head.revision < BigInt(manifest.revision)) return undefined;
    const history = await compareFingerprints(manifest.history?.records ?? [], records, head, { salt: saltOf(manifest), signal });
    return history.kind === 'same' ? head.revision : undefined;
  });
}
