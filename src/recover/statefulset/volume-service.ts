/** Lets a member replacement stop and start the etcd of a pod, from a helper pod that has its volume. */
import { join } from 'node:path';
import { WardenError } from '../../errors.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { unknownLaunch } from '../../platform/instances/launch.ts';
import type { EtcdService } from '../../platform/service/types.ts';
import { givenSettings } from '../../platform/settings.ts';
import { writeNew } from '../../restore/build/directory/durable.ts';
import { encodeWal, WAL_FILE_BYTES, WAL_FILE_NAME } from '../../restore/build/directory/raft-files.ts';
import { writeAtomically } from '../../disk/atomic-write.ts';
import { command } from '../../util/quote.ts';
import { holdVolume, isVolumeHeld, releaseVolume } from './hold.ts';
import type { Channel, HelpedMember } from './protocol.ts';

/** Ends the work on the volume. The pod may start on another node, where it cannot mount a volume that the helper has. */
export class VolumeReady extends Error {}

/** @param access reaches the other members */
export function volumeService(member: HelpedMember, access: ClusterAccess, { restartPod }: Channel, now: () => Date): EtcdService {
  const { name, peerUrls, quota } = member;
  // The WAL takes the place of the settings for a join, so a change of them is only noted.
  const settings = new Map(quota === undefined ? [] : [['quota-backend-bytes', quota]]);
  const restart = command('kubectl', 'delete', 'pod', name);
  return {
    name: `the pod ${name}`,
    commands: { stop: restart, start: restart, log: command('kubectl', 'logs', name) },
    findObstacle: () => Promise.resolve(undefined),
    isStarted: async () => !(await isVolumeHeld(member)),
    readLaunch() {
      const flags = [...settings].map(([flag, value]) => `--${flag}=${value}`);
      return Promise.resolve({ ...unknownLaunch('it is in another pod'), settings: givenSettings(flags, []) });
    },
    planEdits(changes) {
      for (const { flag, value } of changes) if (value !== undefined) settings.set(flag, value);
      return Promise.resolve([]);
    },
    async stop() {
      await holdVolume(member, now());
      await restartPod();
    },
    async start(signal) {
      if (!(await isVolumeHeld(member))) throw new VolumeReady();
      const { clusterId, members } = await probeCluster(access, { signal });
      const added = members.find((each) => !each.started && each.peerUrls.some((url) => peerUrls.includes(url)));
      // A member that has voted once must never start again without its log.
      if (added === undefined) throw new WardenError('surprise', `the cluster has no new member with the peer URL ${peerUrls[0]}`);
      const wal = encodeWal(added, { clusterId, members: [] }, '3.6');
      await releaseVolume(member, (directory) =>
        writeAtomically(join(directory, WAL_FILE_NAME), (path) => writeNew(path, wal, WAL_FILE_BYTES)),
      );
      throw new VolumeReady();
    },
    // The kubelet restarts etcd, and only the command outside sees its log.
    findExit: () => Promise.resolve(undefined),
    readLog: () => Promise.resolve([]),
  };
}
