/** Plan inputs as a prepared restore has them: three members, one of them on this host, and a backup of `main` in a directory. */
import { deriveToken, newCluster, parseInitialCluster } from '../../../src/restore/build/identity.ts';
import type { PeerSource, PlanInput, PlanSource } from '../../../src/restore/plan/types.ts';
import type { Content } from '../../../src/restore/build/types.ts';

export const STAGING_DIR = '/var/tmp/etcd-warden-restore-0123456789ab';
export const PLANNED_ID = '20261122T100000123Z-k3f9qa';

export const FULL_CONTENT: Content = { revision: undefined, only: [], without: [], defragmented: false, bump: 'auto' };

export function plannedSource(changes: Partial<PlanSource> = {}): PlanSource {
  return {
    kind: 'backup',
    name: PLANNED_ID,
    time: '2026-11-22T10:00:00.123Z',
    askedTime: undefined,
    cluster: 'main',
    revision: '12345',
    compactRevision: '10000',
    databaseBytes: 2 ** 28,
    storedBytes: 2 ** 25,
    etcdVersion: '3.6.16',
    kubernetes: false,
    auth: false,
    suspect: undefined,
    alarms: [],
    encrypted: false,
    stores: [
      {
        name: 'disk',
        address: '/var/backups/etcd',
        local: true,
        objects: [`main/${PLANNED_ID}.db.zst`, `main/${PLANNED_ID}.r12345.json`],
      },
    ],
    ...changes,
  };
}

export function plannedPeers(changes: Partial<PeerSource>): PeerSource {
  return { flags: [], files: [], variables: [], needsOwnLogin: false, config: undefined, segments: [], ...changes };
}

/**
 * @param members in the format of `--initial-cluster`
 * @param identity the digest of the database, if the commands of the plan will run
 */
export function plannedInput(
  changes: Partial<PlanInput> = {},
  members = 'm1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380',
  identity?: string,
): PlanInput {
  const initialCluster = parseInitialCluster(members);
  const content = changes.content ?? FULL_CONTENT;
  const attempt = changes.attempt ?? 1;
  const source = changes.source ?? plannedSource();
  const token = deriveToken({ identity: identity ?? source.name, initialCluster, attempt, content });
  return {
    time: '2026-11-23T01:00:00.000Z',
    stagingDir: STAGING_DIR,
    source,
    cluster: newCluster(initialCluster, token),
    givenToken: undefined,
    attempt,
    content,
    minor: '3.6',
    minorReason: 'the backup is of 3.6.16',
    builder: { name: 'native', reason: 'no etcdutl was found' },
    requestedBuilder: 'auto',
    platform: 'systemd',
    platformReason: 'etcd.service is in /lib/systemd/system',
    unit: undefined,
    targets: [...initialCluster.keys()].map((member, index) => ({
      member,
      dataDir: '/var/lib/etcd',
      walDir: undefined,
      here: index === 0,
      occupied: index === 0 ? true : undefined,
      clientUrls: undefined,
    })),
    owner: undefined,
    acceptSuspect: false,
    sourceFlags: ['--from', '/var/backups/etcd'],
    peers: plannedPeers({ flags: source.cluster === undefined ? [] : ['--cluster', source.cluster] }),
    accessFlags: [],
    ...changes,
  };
}

/** Returns each run of three command lines that a printed plan has more than once. */
export function repeatedBlocksIn(text: string): string[] {
  const lines = text.split('\n');
  const blocks = lines.flatMap((_, index) => {
    const run = lines.slice(index, index + 3);
    return run.length === 3 && run.every((line) => /^ {4,}\S/.test(line)) ? [run.map((line) => line.trim()).join('\n')] : [];
  });
  return blocks.filter((block, index) => blocks.indexOf(block) !== index);
}
