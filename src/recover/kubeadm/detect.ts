/** Finds out whether this host needs a new control plane, and assumes kubeadm's defaults until one is planned. */
import { access, constants, readFile } from 'node:fs/promises';
import { hostname, networkInterfaces } from 'node:os';
import { delimiter, join } from 'node:path';
import { hasData } from '../../data-dir/data-dir.ts';
import { exists } from '../../data-dir/files.ts';
import type { LocalConnection } from '../../platform/instances/connection.ts';
import { readIdentity } from '../../platform/instances/list.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { CONTROL_PLANE, manifestPathOf } from '../../platform/static-pods.ts';
import { listLeftovers, locateManifest } from '../../platform/service/static-pods.ts';
import type { LocalMember } from '../host/types.ts';
import { hasLostAddress } from './addresses.ts';
import { urlOf } from './client.ts';
import { KUBELET_CONFIG } from './kubeadm.ts';
import { describePod } from './manifests.ts';
import { PKI } from './rebuild.ts';

const DATA_DIR = '/var/lib/etcd';
const LOCAL_URL = 'https://127.0.0.1:2379';

/** Whether this host could become a control-plane node. */
export async function hasKubeadm(): Promise<boolean> {
  const directories = (process.env['PATH'] ?? '').split(delimiter).filter(Boolean);
  const found = await Promise.allSettled(directories.map((directory) => access(join(directory, 'kubeadm'), constants.X_OK)));
  return found.some(({ status }) => status === 'fulfilled');
}

/** Whether kubeadm's stacked etcd cannot start here: the host has another address, or lacks its certificates or its kubelet settings. */
export async function isControlPlaneUnusable(): Promise<boolean> {
  const [etcd, apiServer] = await Promise.all(['etcd', 'kube-apiserver'].map(locateManifest));
  if (etcd === undefined || apiServer === undefined || !(await hasKubeadm())) return false;
  const manifest = await readFile(etcd, 'utf8');
  const needed = [KUBELET_CONFIG, (await describePod(manifest)).inputs.get('trusted-ca-file') ?? KUBELET_CONFIG];
  return (await hasLostAddress(manifest)) || (await Promise.all(needed.map((path) => exists(path)))).includes(false);
}

/** Whether this is the process of kubeadm's etcd, whose manifest was deleted. */
export async function isLeftover({ platform, pid, effective }: EtcdInstance, signal: AbortSignal): Promise<boolean> {
  if (platform !== 'plain' || effective.dataDir !== DATA_DIR) return false;
  return (await listLeftovers(['etcd'], signal)).some((each) => each.pid === pid);
}

/** The files may not exist yet. */
export function connectionIn(certificatesDir: string = PKI): LocalConnection {
  const directory = `${certificatesDir}/etcd`;
  return {
    endpoints: [LOCAL_URL],
    caFile: `${directory}/ca.crt`,
    certFile: `${directory}/healthcheck-client.crt`,
    keyFile: `${directory}/healthcheck-client.key`,
  };
}

/** Stands for the member of a new host until the data shows its settings. An old member with one of its addresses is gone. */
export async function readNewHostMember(): Promise<LocalMember> {
  const addresses = Object.values(networkInterfaces()).flatMap((each = []) =>
    each.filter(({ internal, scopeid }) => !internal && !scopeid),
  );
  const directories = { dataDir: DATA_DIR, walDir: undefined };
  return {
    platform: 'kubeadm',
    label: `the static pod ${manifestPathOf('etcd')}`,
    unit: 'etcd',
    name: hostname().toLowerCase(),
    ...directories,
    peerUrls: addresses.map(({ address }) => urlOf(address, 2380)),
    localUrl: LOCAL_URL,
    clientUrl: LOCAL_URL,
    hasData: await hasData(DATA_DIR),
    owner: undefined,
    identity: await readIdentity(directories),
    pods: CONTROL_PLANE,
    dependents: [],
  };
}
