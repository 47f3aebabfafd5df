/** The steps that install a planned control plane on this host, and take it back. */
import { chmod, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { writeEdit } from '../../data-dir/files.ts';
import { runHostCommand } from '../../platform/start/tools.ts';
import { heldPathOf, MANIFESTS } from '../../platform/static-pods.ts';
import { type RecoverContext, withCluster } from '../context.ts';
import { recordedIn } from '../decide/progress.ts';
import { START_TIMEOUT_MS } from '../host/service.ts';
import { controlKubelet } from '../../platform/service/static-pods.ts';
import { copiesDirectoryOf, type Journal, keepOriginal, type RebuildJournal } from '../journal.ts';
import { installFiles, saveFiles, uninstallFiles } from './install.ts';
import { KUBELET_KUBECONFIG } from './kubeadm.ts';
import { PODS } from './manifests.ts';
import { registerControlPlane } from './adapt.ts';
import type { StepWork } from '../run/runner.ts';
import type { PlannedControlPlane } from '../control-plane.ts';
import { connectionIn } from './detect.ts';

function savedFilesOf(journal: Journal): string {
  return join(copiesDirectoryOf(journal), 'control-plane');
}

/** Call this before the journal is first saved, so that a rerun installs the same certificates. */
export function saveControlPlane(journal: Journal, { files }: PlannedControlPlane): Promise<void> {
  return saveFiles(files, savedFilesOf(journal));
}

/** Before the data was read, the connection was that of kubeadm's defaults. */
export function withControlPlane(context: RecoverContext, { member, rebuild }: RebuildJournal): RecoverContext {
  const { cluster } = context;
  if (rebuild.controlPlane === undefined) return context;
  const { endpoints: _endpoints, ...tls } = connectionIn(rebuild.controlPlane.certificatesDir);
  return withCluster(context, { ...cluster, endpoints: [member.localUrl], tls: { ...cluster.tls, ...tls } });
}

/** The manifests are written as those of stopped pods. That of etcd comes last, because it marks the host as set up. */
export const INSTALL_STEP: StepWork<RebuildJournal> = {
  title: 'write the certificates, kubeconfigs, manifests and kubelet settings, and restart the kubelet',
  async run(journal, { signal }) {
    const paths = await installFiles(savedFilesOf(journal));
    await mkdir(MANIFESTS, { recursive: true, mode: 0o755 });
    const { manifests } = recordedIn(journal.rebuild, 'controlPlane');
    for (const pod of PODS.toReversed()) {
      const path = heldPathOf(pod);
      await keepOriginal(journal, path);
      await writeEdit({ path, text: manifests[pod] }, signal);
      await chmod(path, 0o600);
    }
    await runHostCommand('systemctl', ['enable', 'kubelet'], signal);
    await controlKubelet('restart', signal);
    return [`wrote ${paths.length + PODS.length} files of the control plane; copies are in ${copiesDirectoryOf(journal)}`];
  },
};

export const REGISTER_STEP: StepWork<RebuildJournal> = {
  title: 'wait for the Node of this host, and mark it as a control-plane node',
  async run({ rebuild }, { signal }) {
    const controlPlane = recordedIn(rebuild, 'controlPlane');
    await registerControlPlane(controlPlane, { timeoutMs: START_TIMEOUT_MS, signal });
    return [`${controlPlane.name} is a control-plane node`];
  },
};

/** The pods must be stopped. */
export async function uninstallControlPlane(journal: Journal, signal: AbortSignal): Promise<void> {
  const isInstalled = journal.mode === 'rebuild' && journal.rebuild.controlPlane !== undefined;
  if (isInstalled) await uninstallFiles(savedFilesOf(journal));
  if (isInstalled || journal.files.some(({ path }) => path === KUBELET_KUBECONFIG)) await controlKubelet('restart', signal);
}
