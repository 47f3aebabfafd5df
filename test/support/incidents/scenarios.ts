/** What happens to an installation in each case of the drill. It begins shortly before an hourly backup. */
import { readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { listBackupIds } from '../../../tools/soak/year/files.ts';
import { until } from '../processes.ts';
import { runInProcess } from '../run-in-process.ts';
import { type Installation, type Layout, waitForRole } from './installation.ts';
import type { Recorder } from './recorder.ts';

type Repair = () => Promise<void>;

export interface Scenario {
  readonly layout: Layout;
  /** Causes the situation, and lets it last. An incident returns what the operator then does. */
  readonly run: (installation: Installation, time: Recorder) => Promise<Repair | undefined>;
}

const QUOTA_BYTES = 32 * 2 ** 20;
const VALUE_BYTES = 50_000;
const S3_VERBS = ['PutObject', 'Create', 'Get', 'Head', 'List', 'ListUploads', 'Delete', 'DeleteMany', 'Other'] as const;

export const SCENARIOS = {
  'a member is down': {
    layout: { members: 3 },
    async run({ cluster }, time) {
      const [member] = await cluster.followers();
      await member!.kill('SIGKILL');
      await time.pass(30);
      return () => member!.restart();
    },
  },
  'the quorum is lost': {
    layout: { members: 3 },
    async run({ cluster, daemons }, time) {
      const survivor = await cluster.leader();
      const lost = await cluster.followers();
      await Promise.all(lost.map((member) => member.kill('SIGKILL')));
      await until(
        async () => (await survivor.status()).leader === 0n,
        () => 'the leader does not step down',
      );
      // Each probe waits for etcd's own timeouts, which pass in real time.
      await time.pass(8);
      await time.pass(7, 5);
      return async () => {
        await Promise.all(lost.map((member) => member.restart()));
        await waitForRole(daemons[0]!, 'leader');
      };
    },
  },
  'all members are down': {
    layout: { members: 3 },
    async run({ cluster, daemons }, time) {
      await Promise.all(cluster.members.map((member) => member.kill('SIGKILL')));
      await time.pass(20);
      return async () => {
        await Promise.all(cluster.members.map((member) => member.restart()));
        await waitForRole(daemons[0]!, 'leader');
      };
    },
  },
  'the bucket is down': {
    layout: { store: 'bucket' },
    async run({ bucket }, time) {
      for (const verb of S3_VERBS) bucket!.proxy.fail({ verb, times: Infinity, action: 'reset-before' });
      await outlastNewestBackup(time);
      return () => Promise.resolve(bucket!.clearFaults());
    },
  },
  'the key of the bucket is wrong': {
    layout: { store: 'bucket' },
    async run({ secretKeyFile }, time) {
      const secretKey = readFileSync(secretKeyFile);
      writeFileSync(secretKeyFile, 'a-revoked-key');
      await outlastNewestBackup(time);
      return () => Promise.resolve(writeFileSync(secretKeyFile, secretKey));
    },
  },
  'the disk of the store is full': {
    layout: { store: 'volume' },
    async run({ disk }, time) {
      const filler = join(disk, 'filler');
      const { bavail, bsize } = statfsSync(disk);
      writeFileSync(filler, Buffer.alloc(bavail * bsize));
      await time.pass(30);
      return () => Promise.resolve(rmSync(filler));
    },
  },
  'the daemon is stopped': {
    layout: {},
    async run({ daemons: [daemon] }, time) {
      await daemon!.stop();
      await time.pass(30, 5);
      return () => daemon!.start();
    },
  },
  'the database is full': {
    layout: { quotaBytes: QUOTA_BYTES },
    async run(installation, time) {
      const { cluster } = installation;
      await fillTo(installation, 0.96);
      await time.pass(90, 5);
      await cluster.exhaustQuota();
      await time.pass(10);
      return async () => void (await cluster.etcdctl(['del', '--prefix', '/quota/']));
    },
  },
  'the cluster is emptied': {
    layout: {},
    async run({ cluster, configFile, daemons, disk }, time) {
      const member = cluster.members[0]!;
      const lastGood = listBackupIds(join(disk, 'backups')).at(-1)!;
      await member.kill('SIGKILL');
      rmSync(member.dataDir, { recursive: true });
      await member.restart();
      await time.pass(30);
      return async () => {
        await member.stop();
        rmSync(member.dataDir, { recursive: true });
        const target = ['--data-dir', member.dataDir, '--name', member.name, '--initial-cluster', `${member.name}=${member.peer}`];
        const { code, stderr } = await runInProcess(['restore', lastGood, '--config', configFile, ...target, '--yes']);
        if (code !== 0) throw new Error(`the restore failed: ${stderr}`);
        await member.restart();
        await waitForRole(daemons[0]!, 'leader');
      };
    },
  },
  'the members restart one by one': {
    layout: { members: 3 },
    async run({ cluster }, time) {
      for (const member of cluster.members) {
        await member.stop();
        await time.pass(3);
        await member.restart();
        await time.pass(1);
      }
      return undefined;
    },
  },
  'the daemon restarts': {
    layout: {},
    async run({ daemons: [daemon] }, time) {
      await time.pass(3);
      await daemon!.stop();
      await time.pass(4);
      await daemon!.start();
      await waitForRole(daemon!, 'leader');
      return undefined;
    },
  },
  'a standby takes over': {
    layout: { daemons: 2, store: 'bucket' },
    async run({ daemons: [active, standby] }, time) {
      await active!.stop();
      await waitForRole(standby!, 'leader');
      await time.pass(7);
      await active!.start();
      await waitForRole(active!, 'standby');
      return undefined;
    },
  },
  'the schedule is daily': {
    layout: { schedule: '0 2 * * *' },
    async run(_installation, time) {
      await time.pass(26 * 60, 30);
      return undefined;
    },
  },
} as const satisfies Readonly<Record<string, Scenario>>;

export type ScenarioName = keyof typeof SCENARIOS;

/** The retries of the first failed backup come within minutes. The newest backup is too old after two hours. */
async function outlastNewestBackup(time: Recorder): Promise<void> {
  await time.pass(15);
  await time.pass(135, 5);
}

async function fillTo({ cluster }: Installation, share: number): Promise<void> {
  const member = cluster.members[0]!;
  for (let round = 0; ; round++) {
    // A defragmentation commits the last writes, so that the size is exact.
    await cluster.etcdctl(['defrag']);
    const missingBytes = share * QUOTA_BYTES - (await member.status()).dbSize;
    if (missingBytes <= 0) return;
    const keys = Math.ceil((0.7 * missingBytes) / VALUE_BYTES);
    await cluster.fill({ keys, valueBytes: VALUE_BYTES, prefix: `/quota/live-${round}/`, compressible: true });
  }
}
