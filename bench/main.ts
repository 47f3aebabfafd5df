/** Implements `npm run bench -- NAME`. See bench/README.md. */
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { benchBackup } from './backup.ts';
import { benchCatalog } from './catalog.ts';
import { benchPointInTime } from './point-in-time.ts';
import { benchCompaction } from './compaction.ts';
import { benchDamage } from './damage.ts';
import { type Database, DATABASE_NAMES, prepareDatabase } from './databases.ts';
import { benchDefrag } from './defrag.ts';
import { benchFleet } from './fleet.ts';
import { benchGet } from './get.ts';
import type { GrowthOptions } from './growth/main.ts';
import { benchIdle } from './idle.ts';
import { runIsolated } from './isolated.ts';
import { benchJobs } from './jobs.ts';
import { benchPage } from './page.ts';
import { benchPreview } from './preview.ts';
import { benchQueries } from './queries.ts';
import { benchQuota } from './quota.ts';
import { benchRecording } from './recording.ts';
import { benchRecover } from './recover.ts';
import { benchRequests } from './requests.ts';
import { benchRestore } from './restore.ts';
import { benchRss } from './rss.ts';
import { benchSampling } from './sampling.ts';
import { benchStall } from './stall.ts';
import { benchVerify } from './verify.ts';
import { benchWatch } from './watch.ts';
import { buildWarden, EXECUTABLE } from './warden.ts';

const USAGE = `npm run bench -- NAME

  backup                             time and memory of a backup against \`etcdctl snapshot save\`
    [--with no-index,no-proof,unchecked,drain]   also measure these variants
  restore                            the same for a restore, against \`etcdutl snapshot restore\` with and without \`zstd -d\`
    [--with etcdutl,defragmented,only]
  verify                             the same for a verification, against \`etcdutl snapshot status\`
    [--with again]
  queries                            time of \`get\` for one key of a backup, and of \`status\` and \`list\`
  For these four:
    [--databases 170MiB,2GiB]          from ${DATABASE_NAMES.join(', ')}; also for \`rss\`, \`jobs\` and \`prepare\`
    [--rounds 5]
    [--s3]                             back up to a bucket, or restore from a near and a far one, against the manual commands
    [--other PATH]                     also measure this executable, such as one of an earlier commit, and fail if it is clearly faster
    [--keep]                           keep a backup and a snapshot of each database for later runs, and reuse kept ones

  prepare                            only create the databases and build the executable
  rss                                peak memory of a backup for each store and encryption
  jobs                               peak memory of all processes of a backup, a single run, and a daemon with all jobs due
  idle [--gib 0.1]                   memory and CPU of a daemon that waits for its next backup
  page [--gib 0.5]                   response time and size of the status page, also while a backup runs
    [--clusters 20] [--backups 500]    how many clusters it shows, and how many backups each has
  fleet [--sizes 10,50,100]          memory, CPU time and the latest backup start of a daemon with this many clusters
    [--recorded 10]                    how many of them also record a change log
  watch [--clusters 300]             duration and requests of one poll of all clusters in one bucket
    [--backups 20]                     how many backups each has
  requests [--gib 0.15]              S3 requests of a daemon with hourly backups; takes 70 minutes
    [--backups 24]                     how many backups it keeps
  stall [--rounds 5] [--gib 0.6]     longest gap in writes and lease renewals during a proof, against \`etcdctl endpoint hashkv --cluster\`
  get [--rounds 5] [--gib 2]         time to read one key from a backup in S3
  catalog [--rounds 5]               CPU time and memory of commands with many backups in the store
    [--backups 20000]                  how many backups the store has
    [--s3]                             in S3 instead of a directory
  growth                             CPU time, memory and requests of each command and endpoint, at a usual size and at ten times that
    [--only REGEX]                     only rows with a matching name, such as 'keys, S3: diff' or '^backups'
    [--scale 1]                        multiply all sizes
    [--executable PATH]                measure this executable instead, such as an earlier release
  outage                             time of commands while two of three hosts are powered off
  preview [--rounds 5]               time and memory of a restore preview with 200 000 objects
  recover [--rounds 5] [--platform kubeadm|statefulset]   time from the question to a recovered cluster on test nodes, against the manual steps
  damage [--rounds 5] [--seed 1]     what is recovered from the files of a disk that lies
    [--only power|leaves]              only power cuts, or only single leaves
    [--with etcd]                      also etcd's own start, and \`bbolt surgery revert-meta-page\`
  defrag [--rounds 5] [--gib 0.6]    longest gap in writes and lease renewals while all members are defragmented, against \`etcdctl defrag --cluster\`
  compaction [--rounds 5] [--millions 1]   the slowest write while a million revisions are compacted, against \`etcdctl compact --physical\`
  quota [--seconds 180]              refused writes while history fills the quota, against etcd's auto-compaction and a cron script
    [--only steady,bursty,fast,fastest,2GiB]   only these writers
  sampling [--rounds 5] [--seconds 180]    CPU time that monitoring costs the members
  changes [--rounds 5] [--seconds 180]     revisions per second of point-in-time recovery; cost of change log recording
    [--only building|recording]        only one of the two parts

The databases are created once and kept in the cache directory. With --skip-build, a benchmark uses the executable of
the last run. A benchmark exits with code 1 on a regression. It only reports a missed goal.`;

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '5' },
    seed: { type: 'string', default: '1' },
    gib: { type: 'string' },
    sizes: { type: 'string' },
    recorded: { type: 'string', default: '10' },
    millions: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '180' },
    clusters: { type: 'string' },
    backups: { type: 'string' },
    databases: { type: 'string', default: '170MiB,2GiB' },
    with: { type: 'string' },
    s3: { type: 'boolean', default: false },
    platform: { type: 'string' },
    'skip-build': { type: 'boolean', default: false },
    other: { type: 'string' },
    only: { type: 'string' },
    scale: { type: 'string', default: '1' },
    executable: { type: 'string' },
    keep: { type: 'boolean', default: false },
  },
});
const gib = (fallback: number): number => Number(values.gib ?? fallback);
const sizes = (fallback: string): number[] => (values.sizes ?? fallback).split(',').map(Number);
const databases = values.databases.split(',').map(parseDatabase);
const comparison = {
  rounds: Number(values.rounds),
  databases,
  variants: values.with?.split(',') ?? [],
  s3: values.s3,
  keep: values.keep,
  other: values.other,
};
const benches: Record<string, () => Promise<boolean>> = {
  backup: () => benchBackup(comparison),
  prepare: async () => {
    for (const database of databases) await prepareDatabase(database);
    return true;
  },
  queries: () => benchQueries(comparison),
  rss: () => benchRss({ databases }),
  jobs: () => benchJobs(databases),
  get: () => benchGet({ rounds: Number(values.rounds), gib: gib(2) }),
  catalog: () => benchCatalog({ rounds: Number(values.rounds), backups: Number(values.backups ?? 20_000), s3: values.s3 }),
  outage: () => runIsolated(join(import.meta.dirname, 'outage-hosts.ts')),
  growth: () => {
    const executable = resolve(values.executable ?? EXECUTABLE);
    const options: GrowthOptions = { only: values.only ?? '', scale: Number(values.scale), executable };
    return runIsolated(join(import.meta.dirname, 'growth/main.ts'), [JSON.stringify(options)]);
  },
  preview: () => benchPreview({ rounds: Number(values.rounds) }),
  recover: () => benchRecover({ rounds: Number(values.rounds), platform: values.platform }),
  damage: () => benchDamage({ ...comparison, seed: Number(values.seed), only: values.only }),
  idle: () => benchIdle({ gib: gib(0.1) }),
  fleet: () => benchFleet({ sizes: sizes('10,50,100'), recorded: Number(values.recorded) }),
  page: () => benchPage({ gib: gib(0.5), clusters: Number(values.clusters ?? 20), backups: Number(values.backups ?? 500) }),
  watch: () => benchWatch({ clusters: Number(values.clusters ?? 300), backups: Number(values.backups ?? 20) }),
  requests: () => benchRequests({ gib: gib(0.15), backups: Number(values.backups ?? 24) }),
  verify: () => benchVerify(comparison),
  stall: () => benchStall({ rounds: Number(values.rounds), gib: gib(0.6) }),
  defrag: () => benchDefrag({ rounds: Number(values.rounds), gib: gib(0.6) }),
  compaction: () => benchCompaction({ rounds: Number(values.rounds), millions: Number(values.millions) }),
  quota: () => benchQuota({ seconds: Number(values.seconds), only: values.only }),
  sampling: () => benchSampling({ rounds: Number(values.rounds), seconds: Number(values.seconds) }),
  restore: () => benchRestore(comparison),
  changes: async () => {
    const rounds = Number(values.rounds);
    const built = values.only === 'recording' || (await benchPointInTime({ rounds }));
    return (values.only === 'building' || (await benchRecording({ rounds, seconds: Number(values.seconds) }))) && built;
  },
};

function parseDatabase(name: string): Database {
  const database = DATABASE_NAMES.find((one) => one === name.trim());
  if (database === undefined) throw new Error(`--databases: ${name} is not one of ${DATABASE_NAMES.join(', ')}`);
  return database;
}

const bench = benches[positionals[0] ?? ''];
if (bench === undefined || positionals.length > 1) {
  console.error(USAGE);
  process.exitCode = 2;
} else {
  // Test nodes install their own build, and the simulation runs the source.
  const needsExecutable = !['recover', 'damage'].includes(positionals[0]!) && values.executable === undefined;
  if (needsExecutable && !values['skip-build']) await buildWarden();
  const isWithinLimits = await bench();
  // As the CLI does: after long runs, Node's own teardown can spin without end.
  process.exit(isWithinLimits ? 0 : 1);
}
