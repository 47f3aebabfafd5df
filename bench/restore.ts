import { existsSync, mkdirSync, readdirSync, renameSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type Gateway, startGateway } from '../test/support/stores/s3-gateway.ts';
import { startS3FaultProxy } from '../test/support/stores/s3-fault-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { program } from '../tools/programs.ts';
import { benchDirectory, bytesUnder, type Kind, KINDS, startWithKind } from './databases.ts';
import { measure, MIB, syncDisks, summarize, table, verdict, type Run } from './measure.ts';
import { awsEnvironment, EXECUTABLE, measureBackup } from './warden.ts';

const LIMITS = { toTool: 1.0, rewritingToTool: 1.6, fromS3ToChain: 0.6, rssMiB: 200, readings: 1.05 };

const FROM_S3: Kind = 'large values';

/** A restore probes these addresses for a running member, so they are loopback addresses. */
const INITIAL_CLUSTER = ['m1=http://127.0.0.2:2380', 'm2=http://127.0.0.3:2380', 'm3=http://127.0.0.4:2380'].join(',');

export interface RestoreBenchOptions {
  readonly rounds: number;
  readonly kinds?: readonly Kind[];
  /** Restores only from a local directory, or only from S3. Only the database with large values is restored from S3. */
  readonly only?: 'disk' | 's3' | undefined;
  /** Reuses the backups that an earlier run with this option kept, and keeps the backups of this run. */
  readonly keep?: boolean | undefined;
}

/** The inputs of a restore: a store with one backup, and an `etcdctl` snapshot of the same database. */
interface RestoreInputs {
  readonly store: string;
  readonly plain: string;
}

/**
 * Restores a compressed backup to a data directory with the native builder, both by copying and by rewriting the
 * database, and proves it in the same pass. This alternates with `etcdutl snapshot restore` of the uncompressed file. A
 * restore from S3 is compared with download, decompression and etcdutl.
 */
export async function benchRestore({ rounds, kinds = KINDS, only, keep = false }: RestoreBenchOptions): Promise<boolean> {
  const work = temporaryDirectory('bench', benchDirectory());
  const out = join(work, 'out');
  const rows: string[][] = [];
  let withinLimits = true;
  try {
    for (const kind of only === 's3' ? kinds.filter((one) => one === FROM_S3) : kinds) {
      const { store, plain } = await prepareInputs(
        kind,
        keep ? join(benchDirectory(), `restore-${kind.replace(' ', '-')}`) : join(work, kind),
      );
      const candidates: readonly Candidate[] = [
        { name: 'etcdutl snapshot restore', run: () => restoreWithEtcdutl(plain, out) },
        { name: 'restore', limit: LIMITS.toTool, run: () => restore(store, out) },
        { name: 'restore --defragmented', limit: LIMITS.rewritingToTool, run: () => restore(store, out, ['--defragmented']) },
        { name: 'restore --only', limit: LIMITS.rewritingToTool, run: () => restore(store, out, ['--only', '/fill/']) },
      ];
      if (only !== 's3') withinLimits = (await runAlternately(kind, candidates, { rounds, out, rows })) && withinLimits;
      if (kind === FROM_S3 && only !== 'disk') withinLimits = (await benchFromS3(work, { store, rounds, out, rows })) && withinLimits;
      removeDirectory(join(work, kind));
    }
  } finally {
    removeDirectory(work);
  }
  console.log(`\n${table(['database', '', 'median s', 'min s', 'max s', 'CPU s', 'ratio of medians', 'peak RSS MiB'], rows)}`);
  return withinLimits;
}

async function prepareInputs(kind: Kind, directory: string): Promise<RestoreInputs> {
  const found = { store: join(directory, 'store'), plain: join(directory, 'plain.db') };
  if (existsSync(directory)) return found;
  const staging = `${directory}.making`;
  removeDirectory(staging);
  mkdirSync(join(staging, 'store'), { recursive: true });
  {
    await using cluster = await startWithKind(kind);
    const endpoint = cluster.endpoints[0]!;
    await measureBackup({ endpoint, to: join(staging, 'store') });
    await measure(program('etcdctl', '3.6'), [`--endpoints=${endpoint}`, 'snapshot', 'save', join(staging, 'plain.db')]);
  }
  renameSync(staging, directory);
  return found;
}

interface Candidate {
  readonly name: string;
  /** The limit for the ratio of this median to that of the first candidate, which has no limit. */
  readonly limit?: number;
  readonly run: () => Promise<Run>;
}

interface RoundOptions {
  readonly rounds: number;
  readonly out: string;
  readonly rows: string[][];
}

/** @returns whether all limits were met */
async function runAlternately(kind: string, candidates: readonly Candidate[], { rounds, out, rows }: RoundOptions): Promise<boolean> {
  const runs = candidates.map((): Run[] => []);
  for (let round = 1; round <= rounds; round++) {
    for (const [i, { name, run }] of candidates.entries()) {
      removeDirectory(out);
      mkdirSync(out);
      await syncDisks();
      runs[i]!.push(await run());
      console.log(`${kind}, round ${round} of ${rounds}  ${name}: ${runs[i]!.at(-1)!.seconds.toFixed(2)} s`);
    }
  }
  removeDirectory(out);
  const first = summarize(runs[0]!.map(({ seconds }) => seconds)).median;
  let withinLimits = true;
  for (const [i, { name, limit }] of candidates.entries()) {
    const seconds = summarize(runs[i]!.map((run) => run.seconds));
    const rss = Math.max(...runs[i]!.map((run) => run.peakRssMiB));
    const ratio = seconds.median / first;
    if (limit !== undefined) withinLimits &&= ratio <= limit && rss <= LIMITS.rssMiB;
    rows.push([
      kind,
      name,
      ...[seconds.median, seconds.min, seconds.max].map((value) => value.toFixed(2)),
      summarize(runs[i]!.map((run) => run.cpuSeconds)).median.toFixed(1),
      limit === undefined ? '' : verdict(ratio, limit),
      limit === undefined ? rss.toFixed(0) : verdict(rss, LIMITS.rssMiB),
    ]);
  }
  return withinLimits;
}

function restoreWithEtcdutl(file: string, out: string): Promise<Run> {
  return measure(program('etcdutl', '3.6'), ['snapshot', 'restore', file, '--data-dir', join(out, 'theirs')]);
}

function restore(
  store: string,
  out: string,
  flags: readonly string[] = [],
  gateway?: Pick<Gateway, 'endpoint'> & Partial<Gateway>,
): Promise<Run> {
  const to = ['--to', store, ...(gateway === undefined ? [] : ['--s3-endpoint', gateway.endpoint, '--s3-region', gateway.region ?? ''])];
  const args = ['restore', 'latest', ...to, '--data-dir', join(out, 'ours'), '--builder', 'native', '--json', '--quiet', ...flags];
  return measure(EXECUTABLE, args, gateway === undefined ? {} : awsEnvironment(gateway as Gateway));
}

async function benchFromS3(work: string, { store, rounds, out, rows }: RoundOptions & { readonly store: string }): Promise<boolean> {
  await using gateway = await startGateway({ dataRoot: work, keepAlive: true });
  await gateway.createBucket('bench');
  const environment = { ...awsEnvironment(gateway), HOME: work };
  const aws = ['--endpoint-url', gateway.endpoint, 's3', 'cp', '--no-progress'];
  await measure(program('aws'), [...aws, '--recursive', store, 's3://bench/ours'], environment);
  const object = readdirSync(store, { recursive: true, encoding: 'utf8' }).find((name) => name.endsWith('.zst'))!;
  const stored = statSync(join(store, object)).size;
  const file = join(work, 'fetched.db');

  async function chain(): Promise<Run> {
    removeDirectory(file);
    const steps = [
      await measure(program('aws'), [...aws, `s3://bench/ours/${object}`, `${file}.zst`], environment),
      await measure(program('zstd'), ['-d', '-q', '-f', '--rm', `${file}.zst`]),
      await restoreWithEtcdutl(file, out),
    ];
    const sum = (of: (step: Run) => number): number => steps.reduce((total, step) => total + of(step), 0);
    return {
      seconds: sum((step) => step.seconds),
      cpuSeconds: sum((step) => step.cpuSeconds),
      peakRssMiB: Math.max(...steps.map((step) => step.peakRssMiB)),
      stdout: '',
    };
  }

  const withinLimits = await runAlternately(
    `${FROM_S3}, S3`,
    [
      { name: 'aws s3 cp, zstd -d, etcdutl', run: chain },
      { name: 'restore', limit: LIMITS.fromS3ToChain, run: () => restore('s3://bench/ours', out, [], gateway) },
    ],
    { rounds, out, rows },
  );

  // Restore three members on this host, through a proxy that counts the downloaded bytes.
  await using proxy = await startS3FaultProxy(gateway.endpoint);
  mkdirSync(out);
  const flags = ['--initial-cluster', INITIAL_CLUSTER, '--member', 'all', '--data-dir', join(out, '{member}')];
  const run = await restore('s3://bench/ours', out, flags, { ...gateway, endpoint: proxy.url });
  const fetched = proxy.requests.reduce((sum, { verb, path, headers }) => {
    if (verb !== 'Get' || !decodeURIComponent(path).includes(object)) return sum;
    const [, from, to] = /bytes=(\d+)-(\d+)/.exec(headers.range ?? '') ?? [];
    return sum + (from === undefined ? stored : Number(to) - Number(from) + 1);
  }, 0);
  console.log(
    `\nthree members from S3: ${run.seconds.toFixed(2)} s, the ${(stored / MIB).toFixed(0)} MiB backup was read ${verdict(fetched / stored, LIMITS.readings)} times, ${(bytesUnder(out) / MIB).toFixed(0)} MiB written`,
  );
  removeDirectory(out);
  return withinLimits && fetched / stored <= LIMITS.readings;
}
