/**
 * Manages the etcd container from its sidecar. The kubelet restarts etcd forever, but etcd exits at once unless its WAL
 * directory exists. A running etcd exits when its member is removed.
 */
import { mkdir, readdir, rmdir } from 'node:fs/promises';
import { walDirectoryOf } from '../../../data-dir/data-dir.ts';
import { unknownLaunch } from '../../../platform/instances/launch.ts';
import { cannotSetError } from '../../../platform/service/settings-text.ts';
import { givenSettings } from '../../../platform/settings.ts';
import { initialClusterOfPods, type SidecarPod } from '../../../platform/sidecar/pod.ts';
import { command } from '../../../util/quote.ts';
import { probePeers } from '../probe.ts';
import type { LocalService } from './service-manager.ts';

export function podManager(pod: SidecarPod): LocalService {
  const { dataDir } = pod;
  const wal = walDirectoryOf({ dataDir, walDir: undefined });
  const listWal = (): Promise<string[] | undefined> => readdir(wal).catch(() => undefined);
  // The DNS record of a new pod can be stale.
  const ownPeerUrl = `http://127.0.0.1:${new URL(pod.peerUrls.get(pod.name)!).port}`;
  const where = `the etcd container of pod ${pod.name}`;
  const flags = [
    `--name=${pod.name}`,
    `--initial-advertise-peer-urls=${pod.peerUrls.get(pod.name)}`,
    `--initial-cluster=${initialClusterOfPods(pod)}`,
    '--initial-cluster-state=existing',
  ];
  async function isStarted(signal: AbortSignal): Promise<boolean> {
    const files = await listWal();
    return files !== undefined && (files.length === 0 || (await probePeers([ownPeerUrl], signal)) === 'open');
  }
  return {
    name: where,
    commands: { stop: command('rmdir', wal), start: command('mkdir', '-p', wal), log: command('kubectl', 'logs', pod.name, '-c', 'etcd') },
    allowsManualEdit: true,
    isStarted,
    findExit: async (_, signal) => ((await isStarted(signal)) ? undefined : 'has exited'),
    findObstacle: () => Promise.resolve(undefined),
    async stop() {
      if ((await listWal())?.length === 0) await rmdir(wal);
    },
    readLaunch: () => Promise.resolve({ ...unknownLaunch('it is in another container'), settings: givenSettings(flags, []) }),
    planEdits: ([change]) => (change === undefined ? Promise.resolve([]) : Promise.reject(cannotSetError(where, change))),
    async start() {
      await mkdir(wal, { recursive: true, mode: 0o700 });
    },
    readLog: () => Promise.resolve([]),
  };
}
