/** The faults that the soak test injects. Each lane injects one fault at a time, and the lanes run concurrently. */
import { existsSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { type Random, seeded } from '../../test/support/random.ts';
import { snapshotStatus } from '../../test/support/restore/recover.ts';
import { initialClusterOf, joinFlags } from '../../test/support/etcd/member-replacement.ts';
import { runWarden } from '../../test/support/run-warden.ts';
import type { FaultAction, S3Operation } from '../../test/support/stores/s3-fault-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { printLine } from '../demo/output.ts';
import { program } from '../programs.ts';
import { BUCKET, DISK, HOSTS, TOKEN, type Testbed } from './testbed.ts';

/** @param ms the duration, for faults whose duration can be chosen */
type Fault = (testbed: Testbed, random: Random, ms: number, signal: AbortSignal) => Promise<void>;

const S3_OPERATIONS: readonly S3Operation[] = [
  ...(['PutObject', 'Copy', 'Create', 'UploadPart', 'Complete', 'Abort', 'ListParts'] as const),
  ...(['ListUploads', 'Get', 'Head', 'List', 'Delete', 'DeleteMany', 'Other'] as const),
];
const SLOW_RESPONSE_MS = 70_000;
/** This allows for a daemon on a busy host. The failures that it must detect blocked the daemon for minutes. */
const RESPONSE_TIMEOUT_MS = 10_000;

export const LANES: Readonly<Record<string, Readonly<Record<string, Fault>>>> = {
  stores: {
    // Requests that arrive before the fault is cleared still get the full delay.
    'the bucket takes 70 s for each response': (testbed, _random, ms, signal) =>
      breakBucket(testbed, { delayMs: SLOW_RESPONSE_MS }, ms, signal, SLOW_RESPONSE_MS),
    'the bucket responds with 503': (testbed, _random, ms, signal) => breakBucket(testbed, { status: 503, code: 'SlowDown' }, ms, signal),
    'the bucket resets connections': (testbed, _random, ms, signal) => breakBucket(testbed, 'reset-before', ms, signal),
    'the bucket does not respond': (testbed, _random, ms, signal) => breakBucket(testbed, 'stall', ms, signal),
    'the disk is missing': (testbed, _random, ms, signal) => removeDisk(testbed, ms, signal),
    'the disk is not mounted: its directory is empty': (testbed, _random, ms, signal) => unmountDisk(testbed, ms, signal),
  },
  clients: {
    'clients connect to the API and send nothing': (testbed, _random, ms, signal) =>
      flood(testbed, { port: testbed.current.apiPort, clients: 20, text: '' }, ms, signal),
    '300 idle connections': (testbed, _random, ms, signal) =>
      flood(testbed, { port: probePortOf(testbed), clients: 300, text: '' }, ms, signal),
    '50 clients send 2 000 metrics requests each': (testbed, _random, ms, signal) =>
      flood(
        testbed,
        { port: probePortOf(testbed), clients: 50, text: 'GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(2_000) },
        ms,
        signal,
      ),
    'clients never finish their headers': (testbed, _random, ms, signal) =>
      flood(testbed, { port: probePortOf(testbed), clients: 20, text: 'GET /metrics HTTP/1.1\r\nX: ' }, ms, signal),
  },
  members: {
    'a member is killed': async ({ cluster }, random, ms, signal) => {
      const member = cluster.members[random.below(3)]!;
      await member.kill('SIGKILL');
      await sleep(ms, signal);
      await member.restart();
    },
    'the leader is killed': async ({ cluster }, _random, ms, signal) => {
      const leader = await cluster.leader();
      await leader.kill('SIGKILL');
      await sleep(ms, signal);
      await leader.restart();
    },
    'a member hangs': async ({ cluster }, random, ms, signal) => {
      const member = cluster.members[random.below(3)]!;
      member.pause();
      await sleep(ms, signal);
      member.resume();
      await member.waitHealthy();
    },
    'all history is compacted': async ({ cluster }) => {
      const { revision } = await (await cluster.leader()).status();
      await cluster.etcdctl(['compact', String(revision)]);
    },
    'a member is defragmented': async ({ cluster }, random) => {
      await cluster.etcdctl(['defrag'], { endpoints: [cluster.members[random.below(3)]!.endpoint] });
    },
    'a member is replaced by an empty one': replaceMember,
    'a member is killed, and its disk is read': readDisk,
  },
  reloads: {
    'the API host name changes': (testbed, random) => reload(testbed, { ...testbed.current, host: HOSTS[random.below(HOSTS.length)]! }),
    'the API port changes': (testbed) =>
      reload(testbed, { ...testbed.current, apiPort: testbed.apiPorts.find((port) => port !== testbed.current.apiPort)! }),
    'the configuration is invalid': async (testbed, _random, ms, signal) => {
      testbed.daemon.reload('clusters: 7');
      await sleep(Math.min(ms, 5_000), signal);
      await reload(testbed, testbed.current);
    },
    // This fault is in this lane because a reload rejects a configuration with a corrupt token.
    'the token file is corrupt': corruptToken,
    'five reloads in quick succession': async (testbed) => {
      for (let count = 0; count < 5; count += 1) testbed.daemon.reload(testbed.config(testbed.current));
      await reload(testbed, testbed.current);
    },
  },
};

/** Injects one fault after another, with pauses, until the signal aborts. */
export async function runLane(
  lane: string,
  testbed: Testbed,
  {
    seed,
    signal,
    longestMs: maxDurationMs = 60_000,
    longestPauseMs: maxPauseMs = 20_000,
  }: { readonly seed: number; readonly signal: AbortSignal; readonly longestMs?: number; readonly longestPauseMs?: number },
): Promise<void> {
  const faults = Object.entries(LANES[lane]!);
  const random = seeded(seed * 10 + Object.keys(LANES).indexOf(lane));
  while (!signal.aborted) {
    await sleep(random.below(maxPauseMs), signal);
    const [name, fault] = faults[random.below(faults.length)]!;
    const ms = 1_000 + random.below(maxDurationMs);
    if (signal.aborted) return;
    printLine(`${lane}: ${name}`);
    await fault(testbed, random, ms, signal);
    printLine(`${lane}: fault cleared`);
  }
}

/** A restore must find every revision that the member reported before it was killed. */
async function readDisk({ cluster, findings }: Testbed, random: Random): Promise<void> {
  const member = cluster.members[random.below(3)]!;
  const { revision } = await member.status();
  await member.kill('SIGKILL');
  const directory = temporaryDirectory('disk');
  const file = join(directory, 'data.db');
  const etcd = program('etcd', cluster.minor);
  const { code, stderr } = await runWarden(['export', member.dataDir, file, '--etcd', etcd, '--state-dir', directory]);
  const found = code === 0 ? (await snapshotStatus(file)).revision : 0;
  if (BigInt(found) < revision)
    findings.push(`the disk of ${member.name} yielded revision ${found} instead of at least ${revision} (exit code ${code}): ${stderr}`);
  removeDirectory(directory);
  await member.restart();
}

async function replaceMember({ cluster }: Testbed, random: Random): Promise<void> {
  const member = cluster.members[random.below(3)]!;
  const { memberId } = await member.status();
  await member.kill('SIGKILL');
  const isListed = async (text: string): Promise<boolean> => (await cluster.etcdctl(['member', 'list'])).includes(text);
  /** During an election, a request can be lost, or can succeed without a response. */
  const retry = async (args: readonly string[], isDone: () => Promise<boolean>): Promise<void> => {
    do {
      await cluster.leader();
      await cluster.etcdctl(['member', ...args]).catch(() => '');
    } while (!(await isDone()));
  };
  await retry(['remove', memberId.toString(16)], async () => !(await isListed(memberId.toString(16))));
  rmSync(member.dataDir, { recursive: true });
  await retry(['add', member.name, `--peer-urls=${member.peer}`], () => isListed(member.peer));
  const environment = { ETCD_INITIAL_CLUSTER: initialClusterOf(cluster), ETCD_INITIAL_CLUSTER_STATE: 'existing' };
  await member.restart({ flags: joinFlags(cluster, environment) });
}

async function breakBucket(testbed: Testbed, action: FaultAction, ms: number, signal: AbortSignal, afterMs = 0): Promise<void> {
  const fromMs = Date.now();
  for (const verb of S3_OPERATIONS) testbed.s3.fail({ verb, times: Infinity, action });
  await sleep(ms, signal);
  testbed.s3.clear();
  testbed.outages.push({ store: BUCKET, fromMs, toMs: Date.now() + afterMs });
  await sleep(afterMs, signal);
}

async function removeDisk({ disk, findings, outages }: Testbed, ms: number, signal: AbortSignal): Promise<void> {
  const fromMs = Date.now();
  disk.removePath();
  await sleep(ms, signal);
  if (existsSync(disk.path)) {
    findings.push('a directory was created in place of the missing disk');
    renameSync(disk.path, `${disk.path}-created-${fromMs}`);
  }
  disk.mount();
  outages.push({ store: DISK, fromMs, toMs: Date.now() });
}

async function unmountDisk({ disk, findings, outages }: Testbed, ms: number, signal: AbortSignal): Promise<void> {
  const fromMs = Date.now();
  disk.unmount();
  await sleep(ms, signal);
  disk.mount();
  outages.push({ store: DISK, fromMs, toMs: Date.now() });
  const hidden = disk.listHiddenFiles();
  if (hidden.length > 0) findings.push(`written to the mount point of the unmounted disk: ${hidden.join(', ')}`);
}

interface FloodOptions {
  readonly port: number;
  readonly clients: number;
  /** The data that each client sends. */
  readonly text: string;
}

/** Checks that the daemon responds to a probe while many clients are connected. */
async function flood(testbed: Testbed, { port, clients, text }: FloodOptions, ms: number, signal: AbortSignal): Promise<void> {
  const sockets: Socket[] = [];
  for (let client = 0; client < clients; client += 1) {
    const socket = connect(port, '127.0.0.1', () => socket.write(text));
    socket.on('error', () => {}); // the daemon may close it in favor of another client
    socket.resume();
    sockets.push(socket);
  }
  await sleep(1_000, signal);
  const startedMs = performance.now();
  const status = await testbed.daemon.get('/healthz').then(
    (response) => response.status,
    (error: unknown) => String(error),
  );
  const tookMs = Math.round(performance.now() - startedMs);
  if (status !== 200 || tookMs > RESPONSE_TIMEOUT_MS)
    testbed.findings.push(`/healthz returned ${status} after ${tookMs} ms with ${clients} clients connected`);
  await sleep(ms, signal);
  for (const socket of sockets) socket.destroy();
}

async function corruptToken(testbed: Testbed, random: Random, ms: number, signal: AbortSignal): Promise<void> {
  const corrupted = ['abc', '', `${TOKEN} \r\n\r\n`, `\uFEFF${TOKEN}`][random.below(4)]!;
  // The daemon can fall back to the old token only after it has read it.
  await checkApi(testbed);
  writeFileSync(testbed.tokenFile, corrupted);
  await checkApi(testbed);
  await sleep(ms, signal);
  writeFileSync(testbed.tokenFile, TOKEN);
}

async function reload(testbed: Testbed, changes: Testbed['current']): Promise<void> {
  testbed.daemon.reload(testbed.config(changes));
  testbed.current = changes;
  await checkApi(testbed);
}

/** Checks that the API responds at its address, with its host name and token. A reload may still be in progress. */
async function checkApi(testbed: Testbed): Promise<void> {
  const { apiPort, host } = testbed.current;
  const deadline = performance.now() + RESPONSE_TIMEOUT_MS;
  let response: number | string;
  do {
    response = await call(testbed);
    if (response === 200 || testbed.current.apiPort !== apiPort || testbed.current.host !== host) return;
    await delay(200);
  } while (performance.now() < deadline);
  testbed.findings.push(`the API kept returning ${response} on port ${apiPort} for host ${host} for ${RESPONSE_TIMEOUT_MS / 1000} s`);
}

function call({ current, ca }: Testbed): Promise<number | string> {
  return new Promise((resolve) => {
    const headers = { host: current.host, authorization: `Bearer ${TOKEN}` };
    const options = { host: '127.0.0.1', port: current.apiPort, path: '/api/v1/status', ca, headers, agent: false };
    const pending = request({ ...options, signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS) }, (response) => {
      response.resume();
      resolve(response.statusCode ?? 0);
    });
    pending.on('error', (error) => resolve(error.message)).end();
  });
}

function probePortOf({ daemon }: Testbed): number {
  return Number(new URL(daemon.url).port);
}

/** Returns early and without an error when the soak test stops, because the fault must still be undone. */
export async function sleep(ms: number, signal: AbortSignal): Promise<void> {
  await delay(ms, undefined, { signal }).catch(() => undefined);
}
