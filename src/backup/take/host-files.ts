/** Gathers what a restore needs besides the snapshot: the files of this host, and the requirements of Kubernetes. */
import type { Manifest } from '../../format/types.ts';
import type { BackupFiles } from '../files/files.ts';
import type { ControlPlaneFiles } from '../kubernetes/control-plane.ts';
import type { AttemptResult } from './snapshot.ts';
import { advise, type SnapshotRun } from './backup-run.ts';
import { failureOf } from '../advisory.ts';

/** @returns undefined without `backup.files`. The caller must close the result. */
export async function startReadingHostFiles(run: SnapshotRun, id: string): Promise<BackupFiles | undefined> {
  const { cluster, context, warn } = run;
  if (cluster.backup.files.length === 0) return undefined;
  const { BackupFiles: Files } = await import('../files/files.ts');
  return new Files(cluster, id, context, warn, clientUrlsOf(run));
}

/**
 * Also warns if the stored host files are incomplete.
 * @returns undefined if the snapshot has no Kubernetes data
 */
export async function findKubernetesRequirements(
  run: SnapshotRun,
  attempt: AttemptResult,
  files: ControlPlaneFiles | undefined,
  directory: string,
): Promise<Manifest['kubernetes']> {
  const { cluster, context, warn } = run;
  const { scanResult } = attempt;
  const isKubernetes = !('failure' in scanResult) && (scanResult.kubernetes || scanResult.encryptedAtRest);
  if (!isKubernetes && files === undefined) return undefined;

  await advise(run, 'host-files', async (signal) => {
    const { findFilesGap } = await import('../files/selection.ts');
    const isRequired = isKubernetes && cluster.kubernetes.checkFiles;
    const gap = await findFilesGap(cluster.backup.files, files?.paths ?? [], isRequired, signal, files?.flagFiles);
    if (gap !== undefined) warn(gap.code, gap.message);
  });
  if (!isKubernetes) return undefined;

  const advice = await advise(run, 'encryption-keys', async (signal) => {
    const { findRequirements } = await import('../kubernetes/requirements.ts');
    const options = { cluster, urls: clientUrlsOf(run), files, scratchDirectory: directory, context: { ...context, signal }, warn };
    return findRequirements(attempt, options);
  });
  if (advice.kind === 'answered') return advice.answer;
  // That step also finds files of another cluster, for which retention would keep an earlier backup.
  if (files !== undefined) {
    const { code, message } = failureOf('host-files', advice.reason);
    warn(code, message);
  }
  return { untried: advice.reason };
}

function clientUrlsOf({ access, view }: SnapshotRun): string[] {
  const probed = view.members.flatMap(({ askedAt }) => askedAt ?? []);
  return [...access.endpoints, ...probed];
}
