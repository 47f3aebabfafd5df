/**
 * Detects how etcd runs on this host from the files that each platform keeps. The service manager is not queried,
 * because it may be down on a host under repair.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { findEtcdUnit, etcdPathsIn, readText, type EtcdPaths } from './systemd-unit.ts';
import { type Platform, PLATFORM_TABLE } from './platform-table.ts';

export interface DetectedPlatform extends EtcdPaths {
  readonly platform: Platform;
  readonly reason: string;
  /** The systemd unit name without `.service`, or `NAMESPACE/NAME` of a StatefulSet. */
  readonly unit?: string;
  /** On systemd, the file besides the unit that contains etcd settings. */
  readonly settings?: string;
  /** How most settings are written. Undefined means as flags. */
  readonly form?: 'variable' | 'file';
  /** An OpenShift operator manages etcd, so its members must not be changed manually. */
  readonly openshift?: true;
}

/** RKE2 and k3s come first: they run their own etcd, whatever else is installed. */
const FOUND_BY_FILES = ['rke2', 'k3s', 'openshift', 'kubeadm'] as const;

export async function detectPlatform(signal: AbortSignal, root = '/'): Promise<DetectedPlatform> {
  signal.throwIfAborted();
  for (const platform of FOUND_BY_FILES)
    for (const path of PLATFORM_TABLE[platform].markerPaths) {
      if (!(await exists(join(root, path)))) continue;
      const reason = `/${path} exists`;
      if (platform === 'openshift')
        return {
          platform: 'plain',
          openshift: true,
          reason: `${reason}: this is OpenShift. Restore it with its own cluster-restore.sh, not with this plan`,
        };
      return { platform, reason, ...(platform === 'kubeadm' ? etcdPathsIn((await readText(join(root, path))) ?? '') : {}) };
    }
  const found = await findEtcdUnit(root);
  if (found === undefined) return { platform: 'plain', reason: 'this host has no RKE2, k3s, kubeadm or systemd unit for etcd' };
  const { name, directory, ...paths } = found;
  return { platform: 'systemd', reason: `${name}.service is in /${directory}`, unit: name, ...paths };
}

function exists(path: string): Promise<boolean> {
  return stat(path).then(
    () => true,
    () => false,
  );
}
