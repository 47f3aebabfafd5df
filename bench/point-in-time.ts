/**
 * The point-in-time recovery part of the `changes` benchmark: builds a database from a backup of an empty cluster and a
 * change log of a million revisions.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync } from 'node:fs';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { createArchiveWriter } from '../src/archive/archive-writer.ts';
import { encodeEnd, encodeHeader, encodeRecordStart, encodeTime, SEGMENT_SCHEMA } from '../src/changes/segments/frames.ts';
import { segmentKey } from '../src/changes/segments/segments.ts';
import type { Manifest } from '../src/format/types.ts';
import { MEMORY_FLAGS } from '../src/util/runtime/memory-flags.ts';
import { encodeKeyValue } from '../src/mvcc/key-value.ts';
import { encodeRevision } from '../src/mvcc/revision.ts';
import { startCluster } from '../test/support/etcd/cluster.ts';
import { freePorts } from '../test/support/network/ports.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { benchDirectory } from './databases.ts';
import { verdict } from './bounds.ts';
import { measure, MIB, syncDisks, summarize, table, type Run } from './measure.ts';
import { EXECUTABLE, measureBackup } from './warden.ts';

/** The tool used for comparison replays changes through a server at 2 630 revisions per second. */
const LIMITS = { perSecond: 50 * 2_630, rssMiB: 250 };
const REVISIONS = 1_000_000;
const KEYS = 100_000;
const VALUE_BYTES = 1_010;
/** The size of a merged segment. One day of changes takes tens of objects. */
const SEGMENT_BYTES = 64 * MIB;
const BUILD_ONLY = 'database build only';
/** Part of the directory name. Change it whenever the generated data changes. */
const DATA_VERSION = 'r1';

/** @returns whether all limits were met */
export async function benchPointInTime({ rounds }: { readonly rounds: number }): Promise<boolean> {
  const store = await prepareStore();
  const manifest = readManifest(store);
  const revision = BigInt(manifest.revision) + BigInt(REVISIONS);
  const out = temporaryDirectory('bench', benchDirectory());
  // A restore probes both addresses for a running cluster.
  const [endpoint, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const variants = [
    {
      name: 'restore --revision',
      words: [
        'restore',
        '--revision',
        String(revision),
        '--data-dir',
        join(out, 'member'),
        '--builder',
        'native',
        '--endpoints',
        endpoint!,
        '--initial-advertise-peer-urls',
        peer!,
      ],
    },
    { name: 'export --revision', words: ['export', 'latest', join(out, 'snapshot.db'), '--revision', String(revision)] },
    { name: 'get --revision', words: ['get', 'latest', '/bench/00000001', '--revision', String(revision)] },
    // The other variants then re-read the whole database: to find the key, or to verify the database and write it to its destination.
    { name: BUILD_ONLY, words: [] },
  ];
  const runs = variants.map((): Run[] => []);
  try {
    for (let round = 1; round <= rounds; round += 1) {
      for (const [i, { name, words }] of variants.entries()) {
        removeDirectory(out);
        mkdirSync(out);
        await syncDisks();
        const state = join(out, 'state');
        const run = await (name === BUILD_ONLY
          ? measure(process.execPath, [...MEMORY_FLAGS, join(import.meta.dirname, 'build-revision.ts'), store, String(revision), state])
          : measure(EXECUTABLE, [...words, '--from', store, '--state-dir', state, '--json', '--quiet']));
        runs[i]!.push(run);
        console.log(`round ${round} of ${rounds}  ${name}: ${run.seconds.toFixed(2)} s`);
      }
    }
  } finally {
    removeDirectory(out);
  }
  let withinLimits = true;
  const rows = variants.map(({ name }, i) => {
    const { median, min, max } = summarize(runs[i]!.map(({ seconds }) => seconds));
    const rss = Math.max(...runs[i]!.map(({ peakRssMiB }) => peakRssMiB));
    const perSecond = REVISIONS / median;
    const isFastEnough = perSecond >= LIMITS.perSecond;
    withinLimits &&= (name !== BUILD_ONLY || isFastEnough) && rss <= LIMITS.rssMiB;
    return [
      name,
      ...[median, min, max].map((value) => value.toFixed(2)),
      summarize(runs[i]!.map(({ cpuSeconds }) => cpuSeconds)).median.toFixed(1),
      `${Math.round(perSecond)}${name === BUILD_ONLY ? ` ${isFastEnough ? '>=' : 'MISS, <'} ${LIMITS.perSecond}` : ''}`,
      verdict(rss, LIMITS.rssMiB),
    ];
  });
  console.log(
    `\n${table(['1 GiB, a million revisions', 'median s', 'min s', 'max s', 'CPU s', 'revisions per second', 'peak RSS MiB'], rows)}`,
  );
  return withinLimits;
}

function readManifest(store: string): Manifest {
  const directory = join(store, 'default');
  return JSON.parse(
    readFileSync(
      join(
        directory,
        readdirSync(directory).find((name) => name.endsWith('.json'))!,
      ),
      'utf8',
    ),
  ) as Manifest;
}

/** Returns a store with one backup and the segments that follow it. The store is created once and cached. */
async function prepareStore(): Promise<string> {
  const directory = join(benchDirectory(), `changes-${DATA_VERSION}`);
  if (existsSync(directory)) return directory;
  const staging = `${directory}.making`;
  removeDirectory(staging);
  mkdirSync(staging, { recursive: true });
  {
    await using cluster = await startCluster({ minor: '3.6', members: 1 });
    await cluster.etcdctl(['put', 'first', '1']);
    await measureBackup({ endpoint: cluster.endpoints[0]!, to: staging });
  }
  console.log('recording a million revisions (first run only)');
  await writeSegments(staging, readManifest(staging));
  renameSync(staging, directory);
  return directory;
}

async function writeSegments(store: string, { lineage, clusterId, revision: newest }: Manifest): Promise<void> {
  const from = BigInt(newest);
  const keyStates = new Map<number, { readonly created: bigint; version: bigint }>();
  // The values compress about five to one, like Kubernetes objects.
  const noise = randomBytes(MIB).toString('base64');
  const text = '{"kind":"Lease","apiVersion":"coordination.k8s.io/v1","metadata":{"namespace":"kube-node-lease"}} '.repeat(10);
  for (let done = 0; done < REVISIONS;) {
    const first = from + BigInt(done) + 1n;
    const entries: Buffer[] = [
      encodeHeader({ schema: SEGMENT_SCHEMA, tool: 'bench', cluster: 'default', clusterId, lineage, first: String(first) }),
    ];
    let [bytes, records] = [0, 0];
    for (; bytes < SEGMENT_BYTES && done < REVISIONS; done += 1) {
      const main = from + BigInt(done) + 1n;
      const id = (done * 7_919) % KEYS;
      const keyState = keyStates.get(id) ?? { created: main, version: 0n };
      keyState.version += 1n;
      keyStates.set(id, keyState);
      const at = (done * 131) % (noise.length - 200);
      const record = encodeKeyValue({
        key: Buffer.from(`/bench/${String(id).padStart(8, '0')}`),
        createRevision: keyState.created,
        modRevision: main,
        version: keyState.version,
        value: Buffer.from((noise.slice(at, at + 150) + text).slice(0, VALUE_BYTES)),
        lease: 0n,
        unknown: [],
      });
      const key = encodeRevision({ main, sub: 0n, tombstone: false });
      entries.push(encodeRecordStart(key, record.length), record);
      bytes += record.length + 22;
      records += 1;
      if (done % 100 === 99) entries.push(encodeTime(Date.now(), main));
    }
    const last = from + BigInt(done);
    entries.push(encodeTime(Date.now(), last), encodeEnd(last, records));
    const path = join(store, segmentKey('default', { generationId: lineage, first, last, encrypted: false }, randomBytes));
    mkdirSync(join(path, '..'), { recursive: true });
    const writer = await createArchiveWriter({
      spoolPath: path,
      maxPlainBytes: 2 * bytes,
      recipients: [],
      signal: AbortSignal.timeout(60_000),
    });
    await writer.write(Buffer.concat(entries));
    await writer.finish();
  }
}
