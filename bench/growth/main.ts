/** The growth benchmark. It runs in namespaces of its own, and gets its options as JSON. */
import { startCluster } from '../../test/support/etcd/cluster.ts';
import { run } from '../../test/support/processes.ts';
import { startS3FaultProxy } from '../../test/support/stores/s3-fault-proxy.ts';
import { startGateway } from '../../test/support/stores/s3-gateway.ts';
import { cleanUp, removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { program } from '../../tools/programs.ts';
import { measureCommand } from './command.ts';
import { type MeasuredDaemon, startMeasuredDaemon } from './endpoints.ts';
import { INPUTS } from './inputs.ts';
import { BUCKET, Installation, type Services } from './installation.ts';
import { cellsOf, type Cost, formatResults, GOAL, isWithinLimits, type Result } from './report.ts';
import { type Dimension, isRequest, nameOf, type Row, ROWS, USUAL_SIZES } from './rows.ts';

export interface GrowthOptions {
  /** A regular expression for the names of the rows. */
  readonly only: string;
  readonly scale: number;
  readonly executable: string;
}

const MAX_USUAL_CPU_SECONDS = 60;
const FAILURE_CHARACTERS = 600;

async function benchGrowth({ only, scale, executable }: GrowthOptions): Promise<boolean> {
  const rows = ROWS.filter((row) => new RegExp(only).test(nameOf(row)));
  if (rows.length === 0) throw new Error(`--only: no row matches ${only}. The rows are:\n${ROWS.map(nameOf).join('\n')}`);
  await run(program('ip'), ['link', 'set', 'lo', 'up']);
  await using gateway = await startGateway({ keepAlive: true });
  await gateway.createBucket(BUCKET);
  await using proxy = await startS3FaultProxy(gateway.endpoint);
  const results: Result[] = [];
  for (const [dimension, ofDimension] of Map.groupBy(rows, (row) => row.dimension)) {
    const size = Math.ceil(USUAL_SIZES[dimension] * scale);
    console.log(`${size} and ${10 * size} ${dimension}`);
    const services = { executable, gateway, proxy };
    await using usual = await buildInput(services, dimension, size);
    await using tenfold = await buildInput(services, dimension, 10 * size);
    for (const row of ofDimension) {
      const result = await measureRow(row, usual, tenfold);
      console.log(`  ${cellsOf(result).join('  ')}${'failure' in result ? `\n${result.failure}` : ''}`);
      results.push(result);
    }
  }
  const missed = results.filter((result) => !isWithinLimits(result)).length;
  console.log(`\n${formatResults(results)}\n\n${missed} of ${results.length} rows fail, or exceed their limit`);
  return missed === 0;
}

interface Input extends AsyncDisposable {
  measure(row: Row, maxCpuSeconds: number): Promise<Cost>;
}

async function buildInput(services: Services, dimension: Dimension, size: number): Promise<Input> {
  const etcd = await startCluster({ minor: '3.6' });
  const installation = new Installation(services, etcd, temporaryDirectory('growth'));
  await INPUTS[dimension](installation, size);
  // Consecutive rows with requests share a daemon.
  let daemon: MeasuredDaemon | undefined;
  async function stopDaemon(): Promise<void> {
    await daemon?.[Symbol.asyncDispose]();
    daemon = undefined;
  }
  return {
    async measure(row, maxCpuSeconds) {
      if (isRequest(row)) {
        daemon ??= await startMeasuredDaemon(installation, row);
        return daemon.measureRequests(row);
      }
      await stopDaemon();
      if (row.call !== 'run') return measureCommand(installation, row, maxCpuSeconds);
      daemon = await startMeasuredDaemon(installation, row);
      const { start } = daemon;
      // Both sizes use the same bucket.
      if (row.store === 'S3') await stopDaemon();
      return start;
    },
    async [Symbol.asyncDispose]() {
      await stopDaemon();
      await etcd.stop();
      removeDirectory(installation.directory);
    },
  };
}

async function measureRow(row: Row, usualInput: Input, tenfoldInput: Input): Promise<Result> {
  const name = nameOf(row);
  try {
    const usual = await usualInput.measure(row, MAX_USUAL_CPU_SECONDS);
    const tenfold = await tenfoldInput.measure(row, 2 * GOAL * usual.cpuSeconds);
    return { name, usual, tenfold };
  } catch (error) {
    return { name, failure: (error as Error).message.slice(-FAILURE_CHARACTERS) };
  }
}

try {
  process.exitCode = (await benchGrowth(JSON.parse(process.argv[2]!) as GrowthOptions)) ? 0 : 1;
} finally {
  // The watchdog would not outlive the first process of a PID namespace.
  await cleanUp();
}
