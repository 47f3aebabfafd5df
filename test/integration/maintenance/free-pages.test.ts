// @programs etcd-3.6
/** A single member keeps free pages that history will reuse, unless they cannot prevent NOSPACE. */
import { expect, test } from 'vitest';
import { maintain } from '../../../src/maintenance/maintain.ts';
import { FileGrowthTracker } from '../../../src/maintenance/planner/forecast.ts';
import { churnUntil } from '../../support/etcd/churn.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { encode } from '../../support/etcd/protobuf.ts';
import { ROUTINE } from '../../support/maintenance/maintenance.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const MIB = 1 << 20;
const QUOTA = 64 * MIB;
const startSingle = () => startCluster({ minor: '3.6', quotaBackendBytes: QUOTA });
const put = (member: Member, key: string, bytes: number) =>
  member.rpc.call('etcdserverpb.KV/Put', encode([1, key], [2, Buffer.alloc(bytes, 'x')]));

/** The file is a little ahead of the bytes in use, so its last steps are small. */
async function growFile(member: Member, bytes: number): Promise<void> {
  await churnUntil(member, bytes - 3 * MIB);
  for (let status = await member.status(); status.dbSize < bytes; status = await member.status())
    await churnUntil(member, status.dbSizeInUse + MIB / 4);
}

test.concurrent('a file at 96 % is kept without a finding while history refills it, and defragmented before a large write would fail', async () => {
  await using cluster = await startSingle();
  const member = cluster.members[0]!;
  const run = (command: string) => runInProcess([command, '--endpoints', member.endpoint, '--json']);
  await growFile(member, 0.951 * QUOTA);
  const first = await run('maintain');
  expect(first.json()).toMatchObject({ outcome: 'done', notices: [{ code: 'history-cut' }] });
  expect((await member.status()).dbSize).toBeGreaterThan(0.95 * QUOTA);
  const { stdout } = await run('doctor');
  expect(stdout).toContain('the history does not fit the quota');
  expect(stdout).not.toContain('quota-near');

  // etcd refuses a write that exceeds the room after the file, however many pages are free.
  await growFile(member, QUOTA - 1.4 * MIB);
  await run('maintain');
  await put(member, '/large', 1.4 * MIB);
  expect(await cluster.alarms()).toEqual([]);
});

test.concurrent('large values do not fit between small ones, so the file grows although it has free pages', async () => {
  await using cluster = await startSingle();
  const member = cluster.members[0]!;
  await churnUntil(member, 0.85 * QUOTA, (write) => (write % 16 < 8 ? `/kept/${write}` : '/overwritten'));
  await runInProcess(['compact', '--keep', '1', '--yes', '--endpoints', member.endpoint]);
  const before = await member.status();
  for (let write = 0; write < 3; write++) await put(member, '/large', MIB);
  await until(async () => (await member.status()).dbSize > before.dbSize + 2 * MIB, 'the file did not grow');

  const tracker = new FileGrowthTracker();
  tracker.observe([{ ...before, id: 'm1' }], 0);
  tracker.observe([{ ...(await member.status()), id: 'm1' }], 10_000);
  const subject = product({ directory: temporaryDirectory('free-pages'), cluster });
  const request = { cluster: 'main', work: ROUTINE, elected: true, fileBytesPerSecond: tracker.bytesPerSecond };
  expect(await maintain(request, subject.context())).toMatchObject({ actions: [{ action: 'defrag' }] });
});
