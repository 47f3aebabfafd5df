import { startGateway } from '../test/support/stores/s3-gateway.ts';
import { configMapValue } from '../test/support/kubernetes/kubernetes.ts';
import { startS3FaultProxy } from '../test/support/stores/s3-fault-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { encode } from '../test/support/etcd/protobuf.ts';
import { benchDirectory, startWithDatabase } from './databases.ts';
import { verdict } from './bounds.ts';
import { measure, MIB, syncDisks, summarize, table, type Run } from './measure.ts';
import { awsEnvironment, EXECUTABLE, measureBackup } from './warden.ts';

/** The limits: bytes downloaded, and the time from process start to output. */
const FETCHED_MIB = 24;
const KEY_SECONDS = 1;
const OBJECT_SECONDS = 1.2;

const OBJECT = { key: '/registry/configmaps/shop/settings', words: ['configmap/settings', '-n', 'shop', '--yaml'] };

export interface GetBenchOptions {
  readonly rounds: number;
  readonly gib: number;
}

/** Reads one key and one Kubernetes object from a backup in S3. The bucket holds only this backup. */
export async function benchGet({ rounds, gib }: GetBenchOptions): Promise<boolean> {
  const work = temporaryDirectory('bench', benchDirectory());
  await using gateway = await startGateway({ dataRoot: work, keepAlive: true });
  await gateway.createBucket('bench');
  const keys: string[] = [];
  {
    await using cluster = await startWithDatabase(gib);
    const value = configMapValue('shop', 'settings', { level: 'info' });
    await cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, OBJECT.key], [2, value]));
    const run = await measureBackup({ endpoint: cluster.endpoints[0]!, to: 's3://bench/ours', gateway });
    console.log(`backed up in ${run.seconds.toFixed(1)} s, including the key index`);
    const listed = await cluster.etcdctl(['get', '', '--from-key', '--keys-only', '--limit=2000']);
    const found = listed.split('\n').filter((line) => line !== '' && /^[\x20-\x7e]+$/u.test(line));
    for (let i = 0; i < rounds; i += 1) keys.push(found[Math.floor((i * found.length) / rounds)]!);
  }

  function get(args: readonly string[], endpoint: string): Promise<Run> {
    const flags = ['--to', 's3://bench/ours', '--s3-endpoint', endpoint, '--s3-region', gateway.region, '--quiet'];
    return measure(EXECUTABLE, ['get', 'latest', ...args, ...flags], awsEnvironment(gateway));
  }

  async function report(name: string, commands: readonly (readonly string[])[], limit: number): Promise<boolean> {
    const runs: Run[] = [];
    for (const args of commands) runs.push(await get(args, gateway.endpoint));
    const seconds = summarize(runs.map((run) => run.seconds));
    // Run once more through a proxy, to add up the sizes of the range requests.
    await using proxy = await startS3FaultProxy(gateway.endpoint);
    await get(commands[0]!, proxy.url);
    const fetched = proxy.requests.reduce((sum, { verb, headers }) => sum + (verb === 'Get' ? lengthOf(headers.range) : 0), 0);
    console.log(
      `\n${table(
        [`${name} from S3`, ''],
        [
          ['median, s', verdict(seconds.median, limit)],
          ['min to max, s', `${seconds.min.toFixed(2)} to ${seconds.max.toFixed(2)}`],
          ['CPU s', summarize(runs.map((run) => run.cpuSeconds)).median.toFixed(2)],
          ['requests', String(proxy.requests.length)],
          ['fetched, MiB', verdict(fetched / MIB, FETCHED_MIB)],
          ['peak RSS, MiB', Math.max(...runs.map((run) => run.peakRssMiB)).toFixed(0)],
        ],
      )}`,
    );
    return seconds.median <= limit && fetched / MIB <= FETCHED_MIB;
  }

  await syncDisks();
  const rawKeys = keys.map((key) => [key, '--raw']);
  const withinLimits = [
    await report('one key', rawKeys, KEY_SECONDS),
    await report('one object', Array<readonly string[]>(rounds).fill(OBJECT.words), OBJECT_SECONDS),
  ];
  removeDirectory(work);
  return !withinLimits.includes(false);
}

/** Only a manifest or a check is read without a range, and these take at most 8 KiB. */
function lengthOf(range: string | undefined): number {
  const [, from, to] = /bytes=(\d+)-(\d+)/.exec(range ?? '') ?? [];
  return from === undefined ? 8192 : Number(to) - Number(from) + 1;
}
