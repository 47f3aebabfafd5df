// @programs etcd-3.6
/** Large writes fill a small volume with WAL files. The volume is a tmpfs in a mount namespace that outlasts etcd. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { readWalUsage } from '../../../src/data-dir/usage.ts';
import { succeeds } from '../../../src/util/waiting.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { runWarden, startDaemon } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

const VALUE = Buffer.alloc(1_400_000, 'v');

/** Leaves room for four WAL files. */
async function startOnSmallVolume() {
  const [directory, volume] = [temporaryDirectory('script'), temporaryDirectory('volume')];
  const holder = spawn('unshare', ['-rm', 'sh', '-c', 'mount -t tmpfs -o size=300m,mode=700 none "$0" && echo && exec cat', volume]);
  onTestFinished(() => void holder.kill());
  await once(holder.stdout, 'data');
  const etcd = join(directory, 'etcd');
  const enter = `nsenter -t ${holder.pid} -U -m --preserve-credentials --`;
  writeFileSync(etcd, `#!/bin/sh\nexec ${enter} '${program('etcd', '3.6')}' "$@"\n`, { mode: 0o755 });
  const programs = { etcd, etcdctl: program('etcdctl', '3.6') };
  const cluster = await startCluster({ minor: '3.6', members: 1, programs, dataDir: volume });
  onTestFinished(() => cluster.stop());

  /** The database stays small. */
  async function write(count: number): Promise<void> {
    for (let written = 1; written <= count; written += 1) {
      const put = await cluster.etcdctl(['put', 'large', '--write-out=json'], { input: VALUE });
      const { header } = JSON.parse(put) as { header: { revision: number } };
      if (written % 5 === 0) await cluster.etcdctl(['compact', '--physical', String(header.revision)]);
    }
  }
  const flags = ['--endpoints', cluster.endpoints[0]!, '--state-dir', join(directory, 'state')];
  return { cluster, write, dataDir: `/proc/${holder.pid}/root${volume}`, warden: (...args: string[]) => runWarden([...args, ...flags]) };
}

test.runIf(canMount)('a WAL that fills its volume is named before etcd exits, and afterwards', { timeout: 240_000 }, async () => {
  const { cluster, write, dataDir, warden } = await startOnSmallVolume();
  const doctor = (...args: string[]) => warden('doctor', ...args);
  expect((await warden('status', '--cluster-only', '--json')).stdout).not.toContain('member-disk');
  expect((await doctor()).stdout).toMatch(/is full at a database of \d+ MiB, below its quota of 2\.00 GiB/);

  await write(50);
  const warning = /no room for the next WAL files[^]*of m1 \(\/(?!proc)[^]*the WAL takes 18\d MiB[^]*--snapshot-count=\d0 --max-wals=2/;
  expect(await warden('status', '--cluster-only')).toMatchObject({ code: 0, stdout: expect.stringMatching(warning) });
  expect(await doctor('--strict')).toMatchObject({ code: 15, stdout: expect.stringMatching(warning) });
  const store = temporaryDirectory('store');
  expect(await warden('run', '--once', '--to', store)).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/warning +the disk of m1 /),
  });
  {
    const main = { endpoints: cluster.endpoints, doctor: { schedule: '*/15 * * * *' }, backup: { enabled: false } };
    await using daemon = await startDaemon({ clusters: { main } });
    const isReported = async (): Promise<boolean> => (await daemon.get('/metrics')).body.includes('code="member-disk-low"');
    await until(isReported, () => daemon.output());
    expect((await daemon.get('/readyz')).status).toBe(200);
  }

  expect(await succeeds(write(200))).toBe(false);
  expect(await readWalUsage(join(dataDir, 'member/wal'))).toMatchObject({ hasSpare: false });
  expect((await doctor('--data-dir', dataDir)).stdout).toMatch(/the WAL takes[^]*--snapshot-count=\d0/);
  expect((await warden('status', '--cluster-only', '--data-dir', dataDir)).stdout).toContain('the WAL takes');
});
