// @programs etcd-3.6
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { until } from '../../support/processes.ts';
import { runWarden } from '../../support/run-warden.ts';
import { removeDirectory } from '../../support/watchdog.ts';

interface Report {
  readonly verdict: string;
  readonly members: readonly { readonly name: string }[];
  readonly findings: readonly {
    readonly code: string;
    readonly subject: string;
    readonly steps: readonly { readonly commands: readonly string[] }[];
  }[];
}

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 3 });
});

afterAll(() => cluster.stop());

async function explain(log: string) {
  const result = await runWarden(['doctor', '--log', '-', '--json'], { input: log });
  const { verdict, members, findings } = result.json<Report>();
  return {
    code: result.code,
    verdict,
    members: members.map(({ name }) => name),
    findings: findings.map(({ code, subject, steps }) => [code, subject, steps[0]?.commands[0]]),
  };
}

test('a member with a damaged WAL and a member of a different cluster are named, with the command that replaces them', async () => {
  const [m1, , m3] = cluster.members as [Member, Member, Member];
  const replace = 'etcd-warden member replace m3 --dry-run';

  const value = 'a value that is easy to find';
  await cluster.etcdctl(['put', 'key', value]);
  await until(async () => (await m3.status()).revision > 1n, 'm3 did not get the key');
  await m3.stop();
  const directory = join(m3.dataDir, 'member/wal');
  const wal = join(
    directory,
    readdirSync(directory).find((name) => name.endsWith('.wal'))!,
  );
  const bytes = readFileSync(wal);
  bytes[bytes.indexOf(value)]! ^= 1;
  writeFileSync(wal, bytes);
  await m3.restart({ wait: false });
  await until(() => !m3.running(), 'etcd runs with a damaged WAL');
  expect(await explain(m3.output())).toEqual({ code: 15, verdict: 'bad', members: ['m3'], findings: [['wal-damaged', 'm3', replace]] });

  removeDirectory(m3.dataDir);
  const initialCluster = cluster.members.map(({ name, peer }) => `${name}=${peer}`).join(',');
  await m3.restart({ flags: [`--initial-cluster=${initialCluster}`, '--initial-cluster-token=another'], wait: false });
  const mismatch = 'request sent was ignored by remote peer due to cluster ID mismatch';
  const rejectingPeers = (member: Member): number => {
    const lines = member.output().split('\n');
    return new Set(lines.flatMap((line) => (line.includes(mismatch) ? (/"remote-peer-id":"(\w+)"/.exec(line)?.[1] ?? []) : []))).size;
  };
  await until(
    () => rejectingPeers(m1) === 1 && rejectingPeers(m3) === 2,
    () => `no cluster ID mismatch was logged:\n${m3.output().slice(-4_000)}`,
  );
  // Only the end of the output is kept. The rejections would soon displace the first lines, which have the member's name.
  const [logOfM1, logOfM3] = [m1.output(), m3.output()];
  const found = { code: 15, verdict: 'bad', findings: [['other-cluster', 'm3', replace]] };
  expect(await explain(logOfM1)).toEqual({ ...found, members: ['m1'] });
  expect(await explain(logOfM3)).toEqual({ ...found, members: ['m3'] });
});
