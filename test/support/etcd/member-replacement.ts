/** Helpers for member replacement tests: a locally managed member, ways to break it, and the expected result. */
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { parse } from 'yaml';
import { program } from '../../../tools/programs.ts';
import { openReplace, type ReplaceRequest, type ReplaceTask } from '../../../src/member/replace/replace.ts';
import type { JobContext } from '../../../src/context.ts';
import { compareHashes } from '../../../src/etcd/hashkv/hash-comparison.ts';
import type { ReplaceOutcome } from '../../../src/member/replace/actions.ts';
import type { Cluster } from './cluster.ts';
import type { Member } from './member.ts';
import { run, until } from '../processes.ts';
import type { Product } from '../product.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';

/** Returns the flags of the original cluster start, for a member that restarts with a different initial cluster. */
export function joinFlags(
  cluster: Cluster,
  environment: Readonly<Record<string, string | undefined>>,
  more: readonly string[] = [],
): string[] {
  return [
    `--initial-cluster=${environment['ETCD_INITIAL_CLUSTER']}`,
    `--initial-cluster-state=${environment['ETCD_INITIAL_CLUSTER_STATE'] ?? 'new'}`,
    '--initial-cluster-token=etcd-warden-test',
    ...(cluster.minor === '3.4' ? [] : ['--unsafe-no-fsync']),
    ...more,
  ];
}

export const initialClusterOf = (cluster: Cluster): string => cluster.members.map(({ name, peer }) => `${name}=${peer}`).join(',');

/** Extracts the settings from output for the operator, as the operator would paste them. */
export function environmentIn(text: string): Record<string, string> {
  return Object.fromEntries([...text.matchAll(/^\s*(ETCD_\w+)="(.*)"$/gm)].map(([, name, value]) => [name!, value!]));
}

export interface FakeKubelet extends AsyncDisposable {
  readonly manifest: string;
}

/** Like the kubelet, runs etcd with the flags in a static pod manifest for as long as the manifest is in the directory. */
export function fakeKubelet(directory: string, member: Member, manifest: string): FakeKubelet {
  const manifests = join(directory, 'manifests');
  const path = join(manifests, 'etcd.yaml');
  mkdirSync(manifests, { recursive: true });
  writeFileSync(path, manifest);
  let busy: Promise<void> | undefined;
  const turn = async (): Promise<void> => {
    const present = existsSync(path);
    if (!present && member.running()) await member.kill('SIGTERM');
    if (!present || member.running()) return;
    const pod = parse(readFileSync(path, 'utf8')) as { spec: { containers: { command: string[] }[] } };
    const flags = pod.spec.containers[0]!.command.filter((arg) =>
      /^--(initial-cluster|initial-cluster-state|initial-cluster-token|unsafe-no-fsync)\b/.test(arg),
    );
    await member.restart({ flags, wait: false });
  };
  const timer = setInterval(() => {
    busy ??= turn().finally(() => (busy = undefined));
  }, 50);
  return {
    manifest: path,
    async [Symbol.asyncDispose]() {
      clearInterval(timer);
      await busy;
    },
  };
}

/** Ways to break a member. Each leaves the member as an operator would find it. */
export const BREAKS: Readonly<Record<string, (member: Member, cluster: Cluster, directory: string) => Promise<void>>> = {
  'its disk is gone': async (member) => {
    await member.kill('SIGKILL');
    rmSync(member.dataDir, { recursive: true });
    mkdirSync(member.dataDir, { mode: 0o700 });
  },
  'the database of its raft snapshot is missing': async (member, cluster, directory) => {
    await member.stop();
    copyFileSync(join(member.dataDir, 'member/snap/db'), join(directory, 'older.db'));
    await member.restart();
    const snapshots = (): number => readdirSync(join(member.dataDir, 'member/snap')).filter((name) => name.endsWith('.snap')).length;
    const before = snapshots();
    for (let turn = 0; turn < 400 && snapshots() === before; turn++) await cluster.fill({ keys: 5, valueBytes: 10, seed: turn });
    await until(() => snapshots() > before, 'no raft snapshot was made');
    await member.stop();
    copyFileSync(join(directory, 'older.db'), join(member.dataDir, 'member/snap/db'));
    await startBroken(member);
  },
  'its write-ahead log is damaged': async (member) => {
    await member.stop();
    const directory = join(member.dataDir, 'member/wal');
    const last = readdirSync(directory)
      .filter((name) => name.endsWith('.wal'))
      .toSorted()
      .at(-1)!;
    const bytes = readFileSync(join(directory, last));
    bytes[insideRecord(bytes)]! ^= 0x5a;
    writeFileSync(join(directory, last), bytes);
    await startBroken(member);
  },
  'its database is damaged': async (member) => {
    await member.stop();
    const path = join(member.dataDir, 'member/snap/db');
    const bytes = readFileSync(path);
    bytes.fill(0, 0, 2 * 4096);
    writeFileSync(path, bytes);
    await startBroken(member);
  },
  'it was started as a new cluster': (member, cluster) => startAsNewCluster([member], cluster),
  'it was restored alone from a backup': async (member, cluster, directory) => {
    const file = join(directory, 'alone.db');
    await cluster.etcdctl(['snapshot', 'save', file], { endpoints: [(await cluster.leader()).direct] });
    await member.kill('SIGKILL');
    rmSync(member.dataDir, { recursive: true });
    const old = cluster.minor === '3.4';
    await run(program(old ? 'etcdctl' : 'etcdutl', cluster.minor), [
      'snapshot',
      'restore',
      file,
      `--name=${member.name}`,
      `--data-dir=${member.dataDir}`,
      `--initial-cluster=${initialClusterOf(cluster)}`,
      `--initial-advertise-peer-urls=${member.peer}`,
      '--initial-cluster-token=another-token',
    ]);
    rmSync(file);
    await member.restart({ flags: joinFlags(cluster, { ETCD_INITIAL_CLUSTER: initialClusterOf(cluster) }), wait: false });
    // The peers receive its requests and reject them.
    await until(
      () => /cluster ID mismatch/i.test(member.output()),
      () => member.output().slice(-2_000),
    );
  },
  'its data is not that of the others, and nothing says so': changeValue,
  'its data is not that of the others and CORRUPT is armed': async (member, cluster) => {
    await changeValue(member, cluster);
    // The member that detects corruption may not be the one that the alarm should name.
    await cluster.raiseAlarm('CORRUPT', member);
  },
};

/**
 * Returns the offset of the last byte of a record after the metadata records. etcd must not mistake the damage for a
 * torn write, which it repairs by truncating the log. So the record's length field stays intact, and the record lies
 * within one sector (server/storage/wal/decoder.go).
 */
function insideRecord(wal: Buffer): number {
  for (let at = 0; ;) {
    const length = wal.readUInt32LE(at);
    if (length === 0) throw new Error('the write-ahead log has too few records');
    const end = at + 8 + length + (wal[at + 7]! & 7);
    if (at >= 400 && at >> 9 === (end - 1) >> 9) return at + 8 + length - 1;
    at = end;
  }
}

const NEEDLE = 'needle-in-the-database';

export async function putNeedle(cluster: Cluster, needle = NEEDLE): Promise<void> {
  await cluster.etcdctl(['put', `/${needle}`, needle]);
}

/** Changes one byte of a value, as silent disk corruption would. bbolt has no checksum for values. */
export async function changeValue(member: Member, cluster: Cluster, needle = NEEDLE): Promise<void> {
  await putNeedle(cluster, needle);
  // A linearizable read ensures that the member has the value.
  await cluster.etcdctl(['get', 'x'], { endpoints: [member.direct] });
  await changeNeedle(member, needle);
}

/** Also works while etcd accepts no writes. */
export async function changeNeedle(member: Member, needle = NEEDLE): Promise<void> {
  await member.stop();
  const path = join(member.dataDir, 'member/snap/db');
  const bytes = readFileSync(path);
  for (let at = bytes.indexOf(needle); at !== -1; at = bytes.indexOf(needle, at + 1)) bytes[at] = bytes[at]! ^ 1;
  writeFileSync(path, bytes);
  await member.restart();
}

/** Starts the member and waits for it to exit. */
async function startBroken(member: Member): Promise<void> {
  await member.restart({ wait: false });
  await until(
    () => !member.running(),
    () => `the broken member is still running:\n${member.output().slice(-2_000)}`,
  );
}

/** Asserts that there are three healthy voters with the same history, and that the old member ID is gone. */
export async function expectReplaced(cluster: Cluster, gone: bigint): Promise<void> {
  const access = cluster.access();
  const { signal } = new AbortController();
  const view = await probeCluster(access, { signal, reads: true });
  const seen = view.members.map(
    ({ name, learner, readMs }) => `${name} ${learner ? 'learner' : 'voter'} ${readMs === undefined ? 'unreachable' : 'responds'}`,
  );
  expect(seen.toSorted()).toEqual(['m1', 'm2', 'm3'].map((name) => `${name} voter responds`));
  expect(view.members.map(({ id }) => id)).not.toContain(gone);
  const hashes = await compareHashes(view, { access, context: { signal, progress: () => {} } });
  expect(hashes.verdict, hashes.message).toBe('agree');
  expect(hashes.members).toHaveLength(3);
}

/** Returns the data directories that earlier replacements of the member set aside. */
export function oldData(member: Member): string[] {
  const directory = dirname(member.dataDir);
  return readdirSync(directory)
    .filter((name) => name.startsWith(`${member.name}.replaced-`))
    .map((name) => join(directory, name));
}

export interface ReplacementOptions {
  readonly product: Pick<Product, 'context'>;
  readonly member: string;
  readonly request?: Partial<ReplaceRequest>;
  readonly print?: (text: string) => void;
  readonly ask?: (question: string) => Promise<boolean>;
  readonly context?: Partial<JobContext>;
}

export function openReplacement({ product, member, request = {}, context = {} }: ReplacementOptions): Promise<ReplaceTask> {
  return openReplace(
    {
      cluster: 'main',
      member,
      peerUrls: undefined,
      dataPaths: undefined,
      managedBy: undefined,
      healthy: false,
      degraded: false,
      dataMoved: false,
      waitMs: 60_000,
      platform: undefined,
      ...request,
    },
    product.context(context),
    { timing: { pollMs: 100 }, root: '/nonexistent' },
  );
}

export async function runReplacement(
  options: ReplacementOptions,
): Promise<{ readonly task: ReplaceTask; readonly result: ReplaceOutcome }> {
  const task = await openReplacement(options);
  try {
    const result = await task.run({ loss: task.preview.loss, print: options.print ?? (() => {}), confirm: options.ask, onStep: () => {} });
    return { task, result };
  } finally {
    await task.close();
  }
}

/** Deletes the data of these members, and starts them as one new cluster. */
export async function startAsNewCluster(members: readonly Member[], cluster: Cluster): Promise<void> {
  for (const member of members) {
    if (member.running()) await member.kill('SIGKILL');
    rmSync(member.dataDir, { recursive: true, force: true });
  }
  const flags = joinFlags(cluster, { ETCD_INITIAL_CLUSTER: members.map(({ name, peer }) => `${name}=${peer}`).join(',') });
  await Promise.all(members.map((member) => member.restart({ flags })));
}
