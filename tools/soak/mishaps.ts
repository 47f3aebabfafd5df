/** The faults that the soak test injects. Each lane injects one fault at a time, and the lanes run concurrently. */
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { type Random, seeded } from '../../test/support/random.ts';
import { snapshotStatus } from '../../test/support/recover.ts';
import { initialClusterOf, joinFlags } from '../../test/support/replacing.ts';
import { runWarden } from '../../test/support/run-warden.ts';
import type { FaultAction, S3Verb } from '../../test/support/s3-fault-proxy.ts';
import { removeFolder, temporaryFolder } from '../../test/support/watchdog.ts';
import { say } from '../demo/say.ts';
import { program } from '../programs.ts';
import { BUCKET, DISK, HOSTS, TOKEN, type World } from './world.ts';

/** @param ms the duration, for faults whose duration can be chosen */
type Mishap = (world: World, random: Random, ms: number, signal: AbortSignal) => Promise<void>;

const VERBS: readonly S3Verb[] = [
  ...(['PutObject', 'Copy', 'Create', 'UploadPart', 'Complete', 'Abort', 'ListParts'] as const),
  ...(['ListUploads', 'Get', 'Head', 'List', 'Delete', 'DeleteMany', 'Other'] as const),
];
const SLOW_MS = 70_000;
/** This allows for a daemon on a busy host. The failures that it must detect blocked the daemon for minutes. */
const ANSWER_MS = 10_000;

export const LANES: Readonly<Record<string, Readonly<Record<string, Mishap>>>> = {
  stores: {
    // Requests that arrive before the fault is cleared still get the full delay.
    'the bucket takes 70 s for each response': (world, _random, ms, signal) =>
      spoilBucket(world, { delayMs: SLOW_MS }, ms, signal, SLOW_MS),
    'the bucket responds with 503': (world, _random, ms, signal) => spoilBucket(world, { status: 503, code: 'SlowDown' }, ms, signal),
    'the bucket resets connections': (world, _random, ms, signal) => spoilBucket(world, 'reset-before', ms, signal),
    'the bucket does not respond': (world, _random, ms, signal) => spoilBucket(world, 'stall', ms, signal),
    'the disk is missing': (world, _random, ms, signal) => unmount(world, false, ms, signal),
    'the disk is not mounted: its directory is empty': (world, _random, ms, signal) => unmount(world, true, ms, signal),
  },
  clients: {
    'clients connect to the API and send nothing': (world, _random, ms, signal) =>
      crowd(world, { port: world.current.apiPort, clients: 20, text: '' }, ms, signal),
    '300 idle connections': (world, _random, ms, signal) => crowd(world, { port: probesOf(world), clients: 300, text: '' }, ms, signal),
    '50 clients send 2 000 metrics requests each': (world, _random, ms, signal) =>
      crowd(world, { port: probesOf(world), clients: 50, text: 'GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(2_000) }, ms, signal),
    'clients never finish their headers': (world, _random, ms, signal) =>
      crowd(world, { port: probesOf(world), clients: 20, text: 'GET /metrics HTTP/1.1\r\nX: ' }, ms, signal),
  },
  members: {
    'a member is killed': async ({ cluster }, random, ms, signal) => {
      const member = cluster.members[random.below(3)]!;
      await member.kill('SIGKILL');
      await pass(ms, signal);
      await member.restart();
    },
    'the leader is killed': async ({ cluster }, _random, ms, signal) => {
      const leader = await cluster.leader();
      await leader.kill('SIGKILL');
      await pass(ms, signal);
      await leader.restart();
    },
    'a member hangs': async ({ cluster }, random, ms, signal) => {
      const member = cluster.members[random.below(3)]!;
      member.pause();
      await pass(ms, signal);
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
    'the API host name changes': (world, random) => reload(world, { ...world.current, host: HOSTS[random.below(HOSTS.length)]! }),
    'the API port changes': (world) =>
      reload(world, { ...world.current, apiPort: world.apiPorts.find((port) => port !== world.current.apiPort)! }),
    'the configuration is invalid': async (world, _random, ms, signal) => {
      world.daemon.reload('clusters: 7');
      await pass(Math.min(ms, 5_000), signal);
      await reload(world, world.current);
    },
    // This fault is in this lane because a reload rejects a configuration with a corrupt token.
    'the token file is corrupt': spoilToken,
    'five reloads in quick succession': async (world) => {
      for (let count = 0; count < 5; count += 1) world.daemon.reload(world.config(world.current));
      await reload(world, world.current);
    },
  },
};

/** Injects one fault after another, with pauses, until the signal aborts. */
export async function runLane(
  lane: string,
  world: World,
  {
    seed,
    signal,
    longestMs = 60_000,
    longestPauseMs = 20_000,
  }: { readonly seed: number; readonly signal: AbortSignal; readonly longestMs?: number; readonly longestPauseMs?: number },
): Promise<void> {
  const mishaps = Object.entries(LANES[lane]!);
  const random = seeded(seed * 10 + Object.keys(LANES).indexOf(lane));
  while (!signal.aborted) {
    await pass(random.below(longestPauseMs), signal);
    const [name, mishap] = mishaps[random.below(mishaps.length)]!;
    const ms = 1_000 + random.below(longestMs);
    if (signal.aborted) return;
    say(`${lane}: ${name}`);
    await mishap(world, random, ms, signal);
    say(`${lane}: fault cleared`);
  }
}

/** A restore must find every revision that the member reported before it was killed. */
async function readDisk({ cluster, findings }: World, random: Random): Promise<void> {
  const member = cluster.members[random.below(3)]!;
  const { revision } = await member.status();
  await member.kill('SIGKILL');
  const folder = temporaryFolder('disk');
  const file = join(folder, 'data.db');
  const etcd = program('etcd', cluster.minor);
  const { code, stderr } = await runWarden(['export', member.dataDir, file, '--etcd', etcd, '--state-dir', folder]);
  const found = code === 0 ? (await snapshotStatus(file)).revision : 0;
  if (BigInt(found) < revision)
    findings.push(`the disk of ${member.name} yielded revision ${found} instead of at least ${revision} (exit code ${code}): ${stderr}`);
  removeFolder(folder);
  await member.restart();
}

async function replaceMember({ cluster }: World, random: Random): Promise<void> {
  const member = cluster.members[random.below(3)]!;
  const { memberId } = await member.status();
  await member.kill('SIGKILL');
  const isListed = async (text: string): Promise<boolean> => (await cluster.etcdctl(['member', 'list'])).includes(text);
  /** During an election, a request can be lost, or can succeed without a response. */
  const repeat = async (words: readonly string[], isDone: () => Promise<boolean>): Promise<void> => {
    do {
      await cluster.leader();
      await cluster.etcdctl(['member', ...words]).catch(() => '');
    } while (!(await isDone()));
  };
  await repeat(['remove', memberId.toString(16)], async () => !(await isListed(memberId.toString(16))));
  rmSync(member.dataDir, { recursive: true });
  await repeat(['add', member.name, `--peer-urls=${member.peer}`], () => isListed(member.peer));
  const environment = { ETCD_INITIAL_CLUSTER: initialClusterOf(cluster), ETCD_INITIAL_CLUSTER_STATE: 'existing' };
  await member.restart({ flags: joinFlags(cluster, environment) });
}

async function spoilBucket(world: World, action: FaultAction, ms: number, signal: AbortSignal, afterMs = 0): Promise<void> {
  const fromMs = Date.now();
  for (const verb of VERBS) world.s3.fail({ verb, times: Infinity, action });
  await pass(ms, signal);
  world.s3.clear();
  world.harms.push({ store: BUCKET, fromMs, toMs: Date.now() + afterMs });
  await pass(afterMs, signal);
}

async function unmount(world: World, empty: boolean, ms: number, signal: AbortSignal): Promise<void> {
  const fromMs = Date.now();
  const away = `${world.disk}-away`;
  renameSync(world.disk, away);
  if (empty) mkdirSync(world.disk, { mode: 0o700 });
  await pass(ms, signal);
  if (existsSync(world.disk)) {
    if (!empty) world.findings.push('a directory was created in place of the missing disk');
    renameSync(world.disk, `${world.disk}-below-${fromMs}`);
  }
  renameSync(away, world.disk);
  world.harms.push({ store: DISK, fromMs, toMs: Date.now() });
}

interface Crowd {
  readonly port: number;
  readonly clients: number;
  /** The data that each client sends. */
  readonly text: string;
}

/** Checks that the daemon responds to a probe while many clients are connected. */
async function crowd(world: World, { port, clients, text }: Crowd, ms: number, signal: AbortSignal): Promise<void> {
  const sockets: Socket[] = [];
  for (let client = 0; client < clients; client += 1) {
    const socket = connect(port, '127.0.0.1', () => socket.write(text));
    socket.on('error', () => {}); // the daemon may close it in favor of another client
    socket.resume();
    sockets.push(socket);
  }
  await pass(1_000, signal);
  const begin = performance.now();
  const status = await world.daemon.get('/healthz').then(
    (answer) => answer.status,
    (error: unknown) => String(error),
  );
  const tookMs = Math.round(performance.now() - begin);
  if (status !== 200 || tookMs > ANSWER_MS)
    world.findings.push(`/healthz returned ${status} after ${tookMs} ms with ${clients} clients connected`);
  await pass(ms, signal);
  for (const socket of sockets) socket.destroy();
}

async function spoilToken(world: World, random: Random, ms: number, signal: AbortSignal): Promise<void> {
  const spoilt = ['abc', '', `${TOKEN} \r\n\r\n`, `\uFEFF${TOKEN}`][random.below(4)]!;
  // The daemon can fall back to the old token only after it has read it.
  await answers(world);
  writeFileSync(world.tokenFile, spoilt);
  await answers(world);
  await pass(ms, signal);
  writeFileSync(world.tokenFile, TOKEN);
}

async function reload(world: World, changes: World['current']): Promise<void> {
  world.daemon.reload(world.config(changes));
  world.current = changes;
  await answers(world);
}

/** Checks that the API responds at its address, with its host name and token. A reload may still be in progress. */
async function answers(world: World): Promise<void> {
  const { apiPort, host } = world.current;
  const until = performance.now() + ANSWER_MS;
  let answer: number | string;
  do {
    answer = await call(world);
    if (answer === 200 || world.current.apiPort !== apiPort || world.current.host !== host) return;
    await delay(200);
  } while (performance.now() < until);
  world.findings.push(`the API kept returning ${answer} on port ${apiPort} for host ${host} for ${ANSWER_MS / 1000} s`);
}

function call({ current, ca }: World): Promise<number | string> {
  return new Promise((resolve) => {
    const headers = { host: current.host, authorization: `Bearer ${TOKEN}` };
    const options = { host: '127.0.0.1', port: current.apiPort, path: '/api/v1/status', ca, headers, agent: false };
    const asked = request({ ...options, signal: AbortSignal.timeout(ANSWER_MS) }, (response) => {
      response.resume();
      resolve(response.statusCode ?? 0);
    });
    asked.on('error', (error) => resolve(error.message)).end();
  });
}

function probesOf({ daemon }: World): number {
  return Number(new URL(daemon.url).port);
}

/** Returns early and without an error when the soak test stops, because the fault must still be undone. */
export async function pass(ms: number, signal: AbortSignal): Promise<void> {
  await delay(ms, undefined, { signal }).catch(() => undefined);
}
