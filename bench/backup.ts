import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { MEMORY_FLAGS } from '../src/util/runtime/memory-flags.ts';
import { program } from '../tools/programs.ts';
import { type Gateway, startGateway } from '../test/support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { benchDirectory, type Database, startMemberWith } from './databases.ts';
import { startFarLink } from './far-link.ts';
import { inputsIn, keepInputs, saveSnapshot } from './inputs.ts';
import { measure, type Run } from './measure.ts';
import { type Candidate, compare, type ComparisonOptions, inSequence, selectVariants } from './rounds.ts';
import { awsEnvironment, BACKUP_RSS_MIB, besideOther, measureBackup } from './warden.ts';

const LIMITS = {
  toEtcdctl: { goal: 1.0, limit: 1.35 },
  /** The proof weighs more in a database with small values. */
  smallValuesToEtcdctl: { goal: 1.4, limit: 2.1 },
  toScript: { goal: 0.5, limit: 1.0 },
  /** For the size of a usual cluster, in every kind of store. */
  usualToScript: { goal: 0.5, limit: 0.8 },
};
const SCRIPT = 'snapshot save, snapshot status, zstd -1 -T2';

/** Compares the default backup command with the equivalent manual commands. */
export async function benchBackup(options: ComparisonOptions): Promise<boolean> {
  let withinLimits = true;
  for (const database of options.databases) {
    const work = temporaryDirectory('bench', benchDirectory());
    await using cluster = await startMemberWith(database);
    const source = { database, work, endpoint: cluster.endpoints[0]!, bytes: (await cluster.members[0]!.status()).dbSize };
    withinLimits = (await (options.s3 ? compareToS3 : compareToDisk)(source, options)) && withinLimits;
    if (options.keep && !options.s3) keepInputs(database, work);
    removeDirectory(work);
  }
  return withinLimits;
}

interface Source {
  readonly database: Database;
  readonly work: string;
  readonly endpoint: string;
  readonly bytes: number;
}

async function compareToDisk({ database, work, endpoint, bytes }: Source, options: ComparisonOptions): Promise<boolean> {
  const { rounds, variants } = options;
  const { store, plain } = inputsIn(work);
  const other = join(work, 'variant');
  const withFlag = (flag: string): Candidate => ({
    name: `backup ${flag}`,
    outputs: [other],
    run: () => measureBackup({ endpoint, to: other, flags: [flag] }),
  });
  const script = (name: string, ...args: string[]): Promise<Run> =>
    measure(process.execPath, [...MEMORY_FLAGS, join(import.meta.dirname, name), endpoint, ...args]);
  let summary = '';
  async function backUp(): Promise<Run> {
    const run = await measureBackup({ endpoint, to: store });
    if (!readdirSync(join(store, 'default')).some((name) => name.endsWith('.index.zst')))
      throw new Error(`the backup has no key index:\n${run.stdout}`);
    summary = run.stdout;
    return run;
  }
  const isUsual = database === '170MiB';
  const toEtcdctl = database === 'small-values' ? LIMITS.smallValuesToEtcdctl : LIMITS.toEtcdctl;
  const limits = { ratio: isUsual ? LIMITS.usualToScript : toEtcdctl, rssMiB: BACKUP_RSS_MIB };
  const withinLimits = await compare(
    `backup, ${database}`,
    isUsual
      ? { name: SCRIPT, outputs: [plain, other], run: () => runScript(endpoint, plain, other) }
      : { name: 'etcdctl snapshot save', outputs: [plain], run: () => saveSnapshot(endpoint, plain) },
    [
      ...besideOther({ name: 'backup', outputs: [store], run: backUp, limits }, options.other),
      ...selectVariants(
        {
          'no-index': withFlag('--no-index'),
          'no-proof': withFlag('--no-proof'),
          unchecked: { name: 'only hashing and compressing', outputs: [other], run: () => script('unchecked.ts', other, String(bytes)) },
          drain: { name: 'only reading the stream', run: () => script('drain.ts') },
        },
        variants,
      ),
    ],
    rounds,
  );
  // It shows the sizes, and whether the backup was proved: the default limit on the stall excludes a large database.
  console.log(summary);
  removeDirectory(other);
  return withinLimits;
}

/** Makes a checked, compressed backup with the usual tools. */
async function runScript(endpoint: string, plain: string, compressed: string): Promise<Run> {
  return inSequence([
    await saveSnapshot(endpoint, plain),
    await measure(program('etcdutl', '3.6'), ['snapshot', 'status', plain]),
    await measure(program('zstd'), ['-1', '-T2', '-q', '-f', plain, '-o', compressed]),
  ]);
}

async function compareToS3(source: Source, { rounds }: ComparisonOptions): Promise<boolean> {
  await using gateway = await startGateway({ dataRoot: source.work, keepAlive: true });
  await gateway.createBucket('bench');
  using link = await startFarLink(gateway.endpoint);
  const { database } = source;
  const near = { title: `backup to S3, ${database}`, gateway };
  const far = { title: `backup to a far S3, ${database}`, gateway: { ...gateway, endpoint: link.endpoint } };
  const isNearWithinLimits = await compareToBucket(near, source, rounds);
  return (await compareToBucket(far, source, rounds)) && isNearWithinLimits;
}

interface Bucket {
  readonly title: string;
  readonly gateway: Gateway;
}

async function compareToBucket({ title, gateway }: Bucket, { database, work, endpoint }: Source, rounds: number): Promise<boolean> {
  const { plain } = inputsIn(work);
  const upload = ['--endpoint-url', gateway.endpoint, 's3', 'cp', '--no-progress', `${plain}.zst`, 's3://bench/manual/db.zst'];
  const chain = async (): Promise<Run> =>
    inSequence([
      await runScript(endpoint, plain, `${plain}.zst`),
      await measure(program('aws'), upload, { ...awsEnvironment(gateway), HOME: work }),
    ]);
  return await compare(
    title,
    {
      name: `${SCRIPT}, aws s3 cp`,
      outputs: [plain, `${plain}.zst`, join(gateway.root, 'bench/manual')],
      run: chain,
    },
    [
      {
        name: 'backup',
        outputs: [join(gateway.root, 'bench/ours')],
        run: () => measureBackup({ endpoint, to: 's3://bench/ours', gateway }),
        limits: { ratio: database === '170MiB' ? LIMITS.usualToScript : LIMITS.toScript, rssMiB: BACKUP_RSS_MIB },
      },
    ],
    rounds,
  );
}
