import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { clusterConfig, runCluster } from '../../../test/support/daemon-fakes.ts';
import { WardenError } from '../../errors.ts';
import { PendingRuns } from '../../runs/pending.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { HOUR_MS, MINUTE_MS } from '../../util/units.ts';

const SLOT = '2026-11-22T12:00:00.000Z';

async function start(options: Partial<Parameters<typeof runCluster>[1]>) {
  const directory = mkdtempSync(join(tmpdir(), 'run-notes-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const cluster = await runCluster(directory, { startMs: Date.parse(SLOT) - 30_000, storeIds: () => ['disk'], ...options });
  async function stopAndRead() {
    await cluster.runner.close();
    return new PendingRuns(directory, cluster.runner.status().cluster, 'disk', silentLogger).read();
  }
  return { ...cluster, stopAndRead };
}

test('a backup job that has crashed, and a clean stop, are kept for the record of runs', async () => {
  const { clock, jobs, stopAndRead } = await start({ config: clusterConfig({ backup: { retries: 0 } }) });
  await clock.advance(MINUTE_MS);
  jobs.backups()[0]!.reject(new WardenError('job-crashed', 'killed by SIGKILL'));
  await clock.advance(MINUTE_MS);
  expect(await stopAndRead()).toMatchObject([{ kind: 'backup', outcome: 'failed', code: 'job-crashed', slot: SLOT }, { kind: 'stop' }]);
});

test('a standby notes once from which slot on it leaves the backups to others', async () => {
  const { clock, lead, stopAndRead } = await start({});
  lead({ role: 'standby', leader: 'other host' });
  await clock.advance(3 * HOUR_MS);
  expect(await stopAndRead()).toMatchObject([{ kind: 'pause', time: SLOT }]);
});
