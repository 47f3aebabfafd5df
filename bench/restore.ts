import { mkdirSync, readdirSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { startGateway } from '../test/support/stores/s3-gateway.ts';
import { startTcpProxy } from '../test/support/network/tcp-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { program } from '../tools/programs.ts';
import { benchDirectory, bytesUnder, type Database } from './databases.ts';
import { startFarLink } from './far-link.ts';
import { type Inputs, prepareInputs } from './inputs.ts';
import { type Bound, verdict } from './bounds.ts';
import { measure, MIB, type Run } from './measure.ts';
import { type Candidate, compare, type ComparisonOptions, inSequence, selectVariants } from './rounds.ts';
import { awsEnvironment, besideOther, measureWarden, s3Flags } from './warden.ts';

const LIMITS = {
  fromDiskToChain: { goal: 0.5, limit: 1.1 },
  toTool: { goal: 1.0, limit: 1.5 },
  /** Startup and the checks of the host weigh more in a small database. */
  smallToTool: { goal: 1.0, limit: 2.7 },
  rewritingToTool: 1.6,
  fromS3ToChain: { goal: 0.6, limit: 1.0 },
  fromFarS3ToChain: { goal: 0.7, limit: 1.0 },
  rssMiB: { goal: 200, limit: 240 },
  /** A far link fills the read-ahead of 32 MiB. */
  farRssMiB: { goal: 232, limit: 272 },
  /** The plan reads a few MiB, and so does the first request of the download, which is abandoned for ranges. */
  extraDownloadBytes: 16 * MIB,
};

/** A restore probes these addresses for a running member, so they are loopback addresses. */
const INITIAL_CLUSTER = ['m1=http://127.0.0.2:2380', 'm2=http://127.0.0.3:2380', 'm3=http://127.0.0.4:2380'].join(',');

/**
 * Compares the default restore of a compressed backup with decompression and `etcdutl snapshot restore`, and with the latter
 * alone. A restore from S3 is compared with download, decompression and etcdutl, both on loopback and over a far link.
 */
export async function benchRestore(options: ComparisonOptions): Promise<boolean> {
  let withinLimits = true;
  for (const database of options.databases) {
    using inputs = await prepareInputs(database, options.keep);
    const work = temporaryDirectory('bench', benchDirectory());
    withinLimits = (await (options.s3 ? compareFromS3 : compareFromDisk)(database, inputs, work, options)) && withinLimits;
    removeDirectory(work);
  }
  return withinLimits;
}

function compareFromDisk(
  database: Database,
  inputs: Inputs,
  work: string,
  { rounds, variants, other }: ComparisonOptions,
): Promise<boolean> {
  const out = join(work, 'out');
  const file = join(work, 'unpacked.db');
  const outputs = [out, file, inputs.checks];
  const withFlags = (ratio: Bound, ...flags: string[]): Candidate => ({
    name: ['restore', ...flags].join(' '),
    outputs,
    run: () => restore(inputs.store, join(out, 'ours'), flags),
    limits: { ratio, rssMiB: LIMITS.rssMiB },
  });
  const baseline = 'zstd -d, etcdutl snapshot restore';
  const chain = async (): Promise<Run> =>
    inSequence([
      await measure(program('zstd'), ['-d', '-q', join(inputs.store, findDataObject(inputs.store)), '-o', file]),
      await restoreWithEtcdutl(file, out),
    ]);
  const toChain = { ...withFlags(LIMITS.fromDiskToChain), name: 'restore, against zstd -d and etcdutl', baseline };
  return compare(
    `restore, ${database}`,
    { name: 'etcdutl snapshot restore', outputs, run: () => restoreWithEtcdutl(inputs.plain, out) },
    [
      ...besideOther(withFlags(database === '170MiB' ? LIMITS.smallToTool : LIMITS.toTool), other),
      { name: baseline, baseline, outputs, run: chain },
      toChain,
      ...selectVariants(
        {
          etcdutl: withFlags(Infinity, '--builder', 'etcdutl', '--no-bump'),
          defragmented: withFlags(LIMITS.rewritingToTool, '--defragmented'),
          only: withFlags(LIMITS.rewritingToTool, '--only', '/fill/'),
        },
        variants,
      ),
    ],
    rounds,
  );
}

function findDataObject(store: string): string {
  return readdirSync(store, { recursive: true, encoding: 'utf8' }).find((name) => name.endsWith('.db.zst'))!;
}

function restoreWithEtcdutl(file: string, out: string): Promise<Run> {
  return measure(program('etcdutl', '3.6'), ['snapshot', 'restore', file, '--data-dir', join(out, 'theirs')]);
}

/** etcd and its tools are in PATH, as on the host of a member. */
function restore(store: string, dataDir: string, flags: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<Run> {
  mkdirSync(dirname(dataDir), { recursive: true });
  return measureWarden(['restore', 'latest', '--from', store, '--data-dir', dataDir, ...flags], {
    PATH: dirname(program('etcdutl', '3.6')),
    ...env,
  });
}

async function compareFromS3(database: Database, { store }: Inputs, work: string, { rounds, other }: ComparisonOptions): Promise<boolean> {
  await using gateway = await startGateway({ dataRoot: work, keepAlive: true });
  await gateway.createBucket('bench');
  const environment = { ...awsEnvironment(gateway), HOME: work };
  const copy = (endpoint: string, ...args: string[]): Promise<Run> =>
    measure(program('aws'), ['--endpoint-url', endpoint, 's3', 'cp', '--no-progress', ...args], environment);
  await copy(gateway.endpoint, '--recursive', store, 's3://bench/ours');
  const object = findDataObject(store);
  const stored = statSync(join(store, object)).size;
  const [file, out] = [join(work, 'fetched.db'), join(work, 'out')];
  function candidatesAt(distance: string, endpoint: string, ratio: Bound, rssMiB: Bound): [Candidate, ...Candidate[]] {
    const baseline = `${distance}: aws s3 cp, zstd -d, etcdutl`;
    const common = { baseline, outputs: [out, file] };
    const chain = async (): Promise<Run> =>
      inSequence([
        await copy(endpoint, `s3://bench/ours/${object}`, `${file}.zst`),
        await measure(program('zstd'), ['-d', '-q', '-f', '--rm', `${file}.zst`]),
        await restoreWithEtcdutl(file, out),
      ]);
    const ours: Candidate = {
      ...common,
      name: `${distance}: restore`,
      run: () => restore('s3://bench/ours', join(out, 'ours'), s3Flags({ ...gateway, endpoint }), awsEnvironment(gateway)),
      limits: { ratio, rssMiB },
    };
    return [{ ...common, name: baseline, run: chain }, ...besideOther(ours, other)];
  }
  using link = await startFarLink(gateway.endpoint);
  const [first, ...near] = candidatesAt('near', gateway.endpoint, LIMITS.fromS3ToChain, LIMITS.rssMiB);
  const far = candidatesAt('far', link.endpoint, LIMITS.fromFarS3ToChain, LIMITS.farRssMiB);
  const withinLimits = await compare(`restore from S3, ${database}`, first, [...near, ...far], rounds);

  // Restore three members on this host, through a proxy that counts the downloaded bytes.
  await using proxy = await startTcpProxy(link.endpoint);
  removeDirectory(out);
  const flags = ['--initial-cluster', INITIAL_CLUSTER, '--member', 'all', ...s3Flags({ ...gateway, endpoint: proxy.endpoint })];
  const run = await restore('s3://bench/ours', join(out, '{member}'), flags, awsEnvironment(gateway));
  const fetched = proxy.received;
  const maxReadings = Number((1 + LIMITS.extraDownloadBytes / stored).toFixed(2));
  console.log(
    `\nthree members from S3: ${run.seconds.toFixed(2)} s, the ${(stored / MIB).toFixed(0)} MiB backup was read ${verdict(fetched / stored, maxReadings)} times, ${(bytesUnder(out) / MIB).toFixed(0)} MiB written`,
  );
  return withinLimits && fetched / stored <= maxReadings;
}
