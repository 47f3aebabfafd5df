/** Loads the signing key, and warns if a backup has less protection than earlier ones or than its configuration suggests. */
import { unshiftAll } from '../../util/values.ts';
import { lapsesOf } from '../../catalog/safeguards.ts';
import { loadSigner } from '../../catalog/signing.ts';
import { hostFileNoteOf } from '../../config/load/default-file.ts';
import { asError } from '../../errors.ts';
import type { Signer } from '../../format/signatures.ts';
import type { Manifest } from '../../format/types.ts';
import type { SnapshotRun } from './backup-run.ts';
import { backupsOfCluster } from '../../catalog/generations/owner.ts';

/** A key that cannot be loaded is a shortfall and no failure, because a backup without a signature is better than none. */
export function openSigner(run: SnapshotRun): Signer | undefined {
  try {
    const signer = loadSigner(run.cluster);
    if (signer !== undefined) warnIfUntrusted(run, signer);
    return signer;
  } catch (error) {
    run.warn('not-signed', `the backup is not signed: ${asError(error).message}`);
    return undefined;
  }
}

function warnIfUntrusted({ catalog: { trust }, warn }: SnapshotRun, { publicKey }: Signer): void {
  if (trust === undefined || trust.keys.has(publicKey)) return;
  warn(
    'signer-untrusted',
    `restores ignore this backup, because its signing key is not trusted: add this line to signing.trusted: ${publicKey}${hostFileNoteOf(trust)}`,
  );
}

export function warnOfLessProtection(run: SnapshotRun, signer: Signer | undefined, files: Manifest['files']): void {
  const { request, cluster, catalog, context } = run;
  if (request.acceptLessProtection !== true) {
    const lapses = lapsesOf(backupsOfCluster(catalog, undefined), { signed: signer !== undefined, files });
    // Put these warnings first: the next backup inherits them, and a manifest keeps only the first warnings.
    unshiftAll(run.warnings, lapses);
    for (const { code, message } of lapses) context.logger.warn({ code }, message);
    if (cluster.backup.hasEmptyFilesFlag === true && lapses.some(({ code }) => code === 'host-files-stopped'))
      run.warn('files-flag-empty', 'a value of --backup-files is empty, and earlier backups had more host files: give it its paths again');
  }
  if (cluster.signing.key === undefined && catalog.trust !== undefined)
    run.warn(
      'not-signed',
      `the backup is not signed, so restores ignore it: signing.trusted only verifies, so set signing.key (--signing-key-file) too${hostFileNoteOf(cluster.signing)}`,
    );
}
