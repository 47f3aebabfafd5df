import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { MEMORY_FLAGS } from '../src/runtime/memory-flags.ts';
import { program } from '../tools/programs.ts';
import { startGateway } from '../test/support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { benchDirectory, bytesUnder, startWithDatabase } from './databases.ts';
import { measure, MIB, syncDisks, summarize, table, verdict, type Run } from './measure.ts';
import { awsEnvironment, measureBackup } from './warden.ts';

/** The limits that the README promises. */
const LIMITS = { localToEtcdctl: 1.0, localToDrain: 1.2, s3ToChain: 0.5 };

export interface BackupBenchOptions {
  readonly rounds: number;
  readonly gib: number;
  /** Measures only backups to a local directory, or only backups to S3. */
  readonly only?: 'disk' | 's3' | undefined;
}

const TO_S3: ReadonlySet<string> = new Set(['etcd-warden, to S3', 'etcdctl, sha256sum, zstd -1 -T2, aws s3 cp']);

/** Compares backups to disk and to S3 with the equivalent manual commands. They run alternately, so background load affects all of them. */
export async function benchBackup({ rounds, gib, only }: BackupBenchOptions): Promise<boolean> {
  const work = temporaryDirectory('bench', benchDirectory());
  await using cluster = await startWithDatabase(gib);
  await using gateway = await startGateway({ dataRoot: work, keepAlive: true });
  await gateway.createBucket('bench');
  const endpoint = cluster.endpoints[0]!;
  const etcdctl = program('etcdctl', '3.6');
  const aws = program('aws');
  const file = join(work, 'by-hand.db');
  const store = join(work, 'store');

  function drain(): Promise<Run> {
    return measure(process.execPath, [join(import.meta.dirname, 'drain.ts'), endpoint]);
  }
  function unchecked(): Promise<Run> {
    return measure(process.execPath, [
      ...MEMORY_FLAGS,
      join(import.meta.dirname, 'unchecked.ts'),
      endpoint,
      join(store, 'unchecked'),
      String(streamed),
    ]);
  }
  function save(): Promise<Run> {
    return measure(etcdctl, [`--endpoints=${endpoint}`, 'snapshot', 'save', file]);
  }
  async function chain(): Promise<Run> {
    const steps = [
      await save(),
      await measure('sha256sum', [file]),
      await measure(program('zstd'), ['-1', '-T2', '-q', '-f', file]),
      await measure(aws, ['--endpoint-url', gateway.endpoint, 's3', 'cp', '--no-progress', `${file}.zst`, 's3://bench/by-hand/db.zst'], {
        ...awsEnvironment(gateway),
        HOME: work,
      }),
    ];
    const sum = (of: (step: Run) => number): number => steps.reduce((total, step) => total + of(step), 0);
    return {
      seconds: sum((step) => step.seconds),
      cpuSeconds: sum((step) => step.cpuSeconds),
      peakRssMiB: Math.max(...steps.map((step) => step.peakRssMiB)),
      stdout: '',
    };
  }

  const candidates = {
    'etcd-warden, to disk': () => measureBackup({ endpoint, to: store }),
    'etcdctl snapshot save': save,
    'our client, discarding the data': drain,
    'to disk, without checks': unchecked,
    'etcd-warden, to S3': () => measureBackup({ endpoint, to: 's3://bench/ours', gateway }),
    'etcdctl, sha256sum, zstd -1 -T2, aws s3 cp': chain,
  };
  type Name = keyof typeof candidates;
  const names = (Object.keys(candidates) as Name[]).filter((name) => only === undefined || TO_S3.has(name) === (only === 's3'));
  const runs = Object.fromEntries(names.map((name) => [name, [] as Run[]])) as Record<Name, Run[]>;

  // Warms the page cache, so that the first round reads the database from it like the others.
  const streamed = Number((await drain()).stdout);
  let stored = 0;
  for (let round = 1; round <= rounds; round++) {
    for (const name of names) {
      for (const leftover of [store, join(gateway.root, 'bench/ours'), join(gateway.root, 'bench/by-hand'), file, `${file}.zst`])
        removeDirectory(leftover);
      mkdirSync(store);
      await syncDisks();
      const run = await candidates[name]();
      runs[name].push(run);
      if (name === 'etcd-warden, to disk') stored = bytesUnder(store);
      console.log(`round ${round} of ${rounds}  ${name}: ${run.seconds.toFixed(2)} s`);
    }
  }

  const seconds = Object.fromEntries(names.map((name) => [name, summarize(runs[name].map((run) => run.seconds))])) as Partial<
    Record<Name, ReturnType<typeof summarize>>
  >;
  console.log(
    `\n${(streamed / MIB).toFixed(0)} MiB streamed, ${(stored / MIB).toFixed(0)} MiB stored: 1 : ${(streamed / stored).toFixed(1)}\n`,
  );
  const rows = names.map((name) => {
    const { median, min, max } = seconds[name]!;
    const rss = Math.max(...runs[name].map((run) => run.peakRssMiB));
    const cpu = summarize(runs[name].map((run) => run.cpuSeconds)).median;
    return [name, median.toFixed(2), min.toFixed(2), max.toFixed(2), (streamed / MIB / median).toFixed(0), cpu.toFixed(1), rss.toFixed(0)];
  });
  console.log(table(['', 'median s', 'min s', 'max s', 'MiB/s', 'CPU s', 'peak RSS MiB'], rows));

  const ratio = (ours: Name, baseline: Name): number => (seconds[ours]?.median ?? NaN) / (seconds[baseline]?.median ?? NaN);
  const all: [string, number, number | undefined][] = [
    ['to disk : etcdctl snapshot save', ratio('etcd-warden, to disk', 'etcdctl snapshot save'), LIMITS.localToEtcdctl],
    ['to disk : without checks', ratio('etcd-warden, to disk', 'to disk, without checks'), undefined],
    ['to disk : our client, discarding the data', ratio('etcd-warden, to disk', 'our client, discarding the data'), LIMITS.localToDrain],
    ['to S3 : the four commands', ratio('etcd-warden, to S3', 'etcdctl, sha256sum, zstd -1 -T2, aws s3 cp'), LIMITS.s3ToChain],
  ];
  const checks = all.filter(([, value]) => !Number.isNaN(value));
  console.log(
    `\n${table(
      ['ratio of medians', 'limit'],
      checks.map(([label, value, limit]) => [label, verdict(value, limit)]),
    )}`,
  );
  removeDirectory(work);
  return checks.every(([, value, limit]) => limit === undefined || value <= limit);
}
