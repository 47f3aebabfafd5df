// @programs etcd-3.6
import { mkdirSync, readdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { coverage, listSegments, type RevisionRange } from '../../../src/changes/segments.ts';
import { withMember } from '../../../src/etcd/member.ts';
import { openLocalStore } from '../../../src/store/local/store.ts';
import { isEveryVariantTested } from '../../../tools/programs.ts';
import { startCluster } from '../../support/cluster.ts';
import { until } from '../../support/processes.ts';
import { recordsOnly } from '../../support/recorded-changes.ts';
import { startDaemon, type Daemon } from '../../support/run-warden.ts';
import { removeFolder, temporaryFolder } from '../../support/watchdog.ts';

const folder = temporaryFolder('replaced-recorder');
const path = join(folder, 'store');
const store = openLocalStore({ type: 'local', name: 'local', path }, { stateDir: folder });
afterAll(() => removeFolder(folder));

const rows = async (): Promise<RevisionRange[]> => coverage(await listSegments(store, 'main', { signal: AbortSignal.timeout(5000) }));

/** This test takes half a minute, mostly for elections. */
test.runIf(isEveryVariantTested())(
  'a daemon that was replaced during a store outage uploads its local segments as soon as it runs again, even as a standby',
  async () => {
    mkdirSync(path);
    await using cluster = await startCluster({ minor: '3.6' });
    const start = (machine: string): Promise<Daemon> =>
      startDaemon({
        clusters: {
          main: { endpoints: cluster.endpoints, ...recordsOnly(join(folder, machine)), coordinate: true },
        },
        stores: { local: { type: 'local', path } },
      });
    const write = async (): Promise<bigint> => {
      await cluster.etcdctl(['put', 'a', 'value']);
      return (await withMember(cluster.access(), cluster.endpoints[0]!, (client) => client.status())).revision;
    };
    const recordedBy = (daemon: Daemon, revision: bigint): Promise<void> =>
      until(async () => (await write()) > 0n && (await rows()).some(({ last }) => last > revision), daemon.output, { everyMs: 500 });
    const waiting = (): string[] => readdirSync(join(folder, 'first/main')).filter((name) => name.endsWith('.zst'));

    const first = await start('first');
    await recordedBy(first, 0n);
    renameSync(path, `${path}-away`);
    const during = await write();
    await until(async () => (await write()) > 0n && waiting().length > 0, first.output, { everyMs: 500 });
    await first.stop();
    await cluster.etcdctl(['compact', String(await write())]);
    renameSync(`${path}-away`, path);
    const second = await start('second');
    await recordedBy(second, during);
    const holds = async (): Promise<boolean> => (await rows()).some((row) => row.first <= during && during <= row.last);
    expect(await holds()).toBe(false);
    const again = await start('first');
    await until(() => waiting().length === 0, again.output, { everyMs: 200 });
    expect(await holds()).toBe(true);
    await Promise.all([again.stop(), second.stop()]);
  },
);
