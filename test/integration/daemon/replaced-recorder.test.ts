// @programs etcd-3.6
import { mkdirSync, readdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { coverage, listSegments, type RevisionRange } from '../../../src/changes/segments/segments.ts';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { openLocalStore } from '../../../src/store/local/store.ts';
import { isEveryVariantTested } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { recordsOnly } from '../../support/backups/change-log.ts';
import { startDaemon, type Daemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('replaced-recorder');
const path = join(directory, 'store');
const store = openLocalStore({ type: 'local', name: 'local', path }, { stateDir: directory });
afterAll(() => removeDirectory(directory));

const storedRanges = async (): Promise<RevisionRange[]> =>
  coverage(await listSegments(store, 'main', { signal: AbortSignal.timeout(5000) }));

/** This test takes half a minute, mostly for elections. */
test.runIf(isEveryVariantTested())(
  'a daemon that was replaced during a store outage uploads its local segments as soon as it runs again, even as a standby',
  async () => {
    mkdirSync(path);
    await using cluster = await startCluster({ minor: '3.6' });
    const start = (host: string): Promise<Daemon> =>
      startDaemon({
        clusters: {
          main: { endpoints: cluster.endpoints, ...recordsOnly(join(directory, host)), coordinate: true },
        },
        stores: { local: { type: 'local', path } },
      });
    const write = async (): Promise<bigint> => {
      await cluster.etcdctl(['put', 'a', 'value']);
      return (await withMember(cluster.access(), cluster.endpoints[0]!, (client) => client.status())).revision;
    };
    const recordedBy = (daemon: Daemon, revision: bigint): Promise<void> =>
      until(async () => (await write()) > 0n && (await storedRanges()).some(({ last }) => last > revision), daemon.output, {
        everyMs: 500,
      });
    const localSegments = (): string[] =>
      readdirSync(join(directory, 'first/main'), { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.zst'));

    const first = await start('first');
    await recordedBy(first, 0n);
    renameSync(path, `${path}-away`);
    const during = await write();
    await until(async () => (await write()) > 0n && localSegments().length > 0, first.output, { everyMs: 500 });
    await first.stop();
    await cluster.etcdctl(['compact', String(await write())]);
    renameSync(`${path}-away`, path);
    const second = await start('second');
    await recordedBy(second, during);
    const isCovered = async (): Promise<boolean> => (await storedRanges()).some((row) => row.first <= during && during <= row.last);
    expect(await isCovered()).toBe(false);
    const restarted = await start('first');
    await until(() => localSegments().length === 0, restarted.output, { everyMs: 200 });
    expect(await isCovered()).toBe(true);
    await Promise.all([restarted.stop(), second.stop()]);
  },
);
