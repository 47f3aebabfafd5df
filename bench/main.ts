/** Implements `npm run bench -- NAME`. See bench/README.md. */
import { parseArgs } from 'node:util';
import { benchBackup } from './backup.ts';
import { benchPointInTime } from './point-in-time.ts';
import { benchCompaction } from './compaction.ts';
import { type Kind, KINDS } from './databases.ts';
import { benchDefrag } from './defrag.ts';
import { benchFleet } from './fleet.ts';
import { benchGet } from './get.ts';
import { benchIdle } from './idle.ts';
import { benchIndex } from './key-index.ts';
import { benchPage } from './page.ts';
import { benchPreview } from './preview.ts';
import { benchProof } from './proof.ts';
import { benchRecording } from './recording.ts';
import { benchRestore } from './restore.ts';
import { benchRss } from './rss.ts';
import { benchSampling } from './sampling.ts';
import { benchStall } from './stall.ts';
import { benchVerify } from './verify.ts';
import { benchWatch } from './watch.ts';
import { buildWarden } from './warden.ts';

const USAGE = `npm run bench -- NAME

  backup [--rounds 5] [--gib 2]      time of a backup to disk and to S3 against the manual commands
    [--only disk|s3]                   only to disk, or only to S3
  rss [--sizes 0.1,0.5,2]            peak memory of a backup for each size, and for a sparse 8 GiB database
  idle [--gib 0.1]                   memory and CPU of a daemon that waits for its next backup
  page [--gib 0.5]                   response time and size of the status page, also while a backup runs
    [--clusters 20] [--backups 500]    how many clusters it shows, and how many backups each has
  fleet [--sizes 10,50,100]          memory, CPU time and the latest backup start of a daemon with this many clusters
    [--recorded 10]                    how many of them also record a change log
  watch [--clusters 300]             duration and requests of one poll of all clusters in one bucket
    [--backups 20]                     how many backups each has
  verify [--rounds 5]                time of a verification at \`proved\` against \`etcdutl snapshot status\`, for three databases
    [--kinds 'large values,churned']   only these databases, also for \`restore\` and \`proof\`: large values, small values, churned
  restore [--rounds 5]               time of a restore against \`etcdutl snapshot restore\`, for the same databases, and from S3
    [--only disk|s3]                   only from a directory, or only from S3
    [--keep]                           keep the backups for the next run and reuse kept ones, 2 to 3 GiB per database
  proof [--rounds 5]                 time of a backup with proof against \`etcdctl snapshot save\`, for the same databases
  stall [--rounds 5] [--gib 0.6]     longest gap in writes and lease renewals during a proof, against \`etcdctl endpoint hashkv --cluster\`
  get [--rounds 5] [--gib 2]         time to read one key from a backup in S3
  preview [--rounds 5]               time and memory of a restore preview with 200 000 objects
  defrag [--rounds 5] [--gib 0.6]    longest gap in writes and lease renewals while all members are defragmented, against \`etcdctl defrag --cluster\`
  compaction [--rounds 5] [--millions 1]   the slowest write while a million revisions are compacted, against \`etcdctl compact --physical\`
  sampling [--rounds 5] [--seconds 180]    CPU time that monitoring costs the members
  changes [--rounds 5] [--seconds 180]     revisions per second of point-in-time recovery; cost of change log recording
    [--only building|recording]        only one of the two parts
  index [--rounds 5]                 time and memory of the key index against a backup without it

The databases are created once and kept in the cache directory. A benchmark exits with code 1 if it misses a limit.`;

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '5' },
    gib: { type: 'string' },
    sizes: { type: 'string' },
    recorded: { type: 'string', default: '10' },
    millions: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '180' },
    clusters: { type: 'string' },
    backups: { type: 'string' },
    kinds: { type: 'string', default: KINDS.join(',') },
    only: { type: 'string' },
    keep: { type: 'boolean', default: false },
  },
});
const gib = (fallback: number): number => Number(values.gib ?? fallback);
const sizes = (fallback: string): number[] => (values.sizes ?? fallback).split(',').map(Number);
const benches: Record<string, () => Promise<boolean>> = {
  backup: () => benchBackup({ rounds: Number(values.rounds), gib: gib(2), only: parseOnly(values.only) }),
  rss: () => benchRss({ sizes: sizes('0.1,0.5,2') }),
  get: () => benchGet({ rounds: Number(values.rounds), gib: gib(2) }),
  index: () => benchIndex({ rounds: Number(values.rounds) }),
  preview: () => benchPreview({ rounds: Number(values.rounds) }),
  idle: () => benchIdle({ gib: gib(0.1) }),
  fleet: () => benchFleet({ sizes: sizes('10,50,100'), recorded: Number(values.recorded) }),
  page: () => benchPage({ gib: gib(0.5), clusters: Number(values.clusters ?? 20), backups: Number(values.backups ?? 500) }),
  watch: () => benchWatch({ clusters: Number(values.clusters ?? 300), backups: Number(values.backups ?? 20) }),
  verify: () => benchVerify({ rounds: Number(values.rounds), kinds: parseKinds(values.kinds) }),
  stall: () => benchStall({ rounds: Number(values.rounds), gib: gib(0.6) }),
  defrag: () => benchDefrag({ rounds: Number(values.rounds), gib: gib(0.6) }),
  compaction: () => benchCompaction({ rounds: Number(values.rounds), millions: Number(values.millions) }),
  sampling: () => benchSampling({ rounds: Number(values.rounds), seconds: Number(values.seconds) }),
  restore: () =>
    benchRestore({ rounds: Number(values.rounds), kinds: parseKinds(values.kinds), only: parseOnly(values.only), keep: values.keep }),
  changes: async () => {
    const rounds = Number(values.rounds);
    const built = values.only === 'recording' || (await benchPointInTime({ rounds }));
    return (values.only === 'building' || (await benchRecording({ rounds, seconds: Number(values.seconds) }))) && built;
  },
  proof: () => benchProof({ rounds: Number(values.rounds), kinds: parseKinds(values.kinds) }),
};

function parseKinds(text: string): Kind[] {
  return text.split(',').map((name) => {
    const kind = KINDS.find((one) => one === name.trim());
    if (kind === undefined) throw new Error(`--kinds: ${name} is not one of ${KINDS.join(', ')}`);
    return kind;
  });
}

function parseOnly(text: string | undefined): 'disk' | 's3' | undefined {
  if (text === undefined || text === 'disk' || text === 's3') return text;
  throw new Error(`--only: ${text} is neither disk nor s3`);
}

const bench = benches[positionals[0] ?? ''];
if (bench === undefined || positionals.length > 1) {
  console.error(USAGE);
  process.exitCode = 2;
} else {
  await buildWarden();
  process.exitCode = (await bench()) ? 0 : 1;
}
