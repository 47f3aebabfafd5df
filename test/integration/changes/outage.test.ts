// @programs etcd-3.5
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, expect, test } from 'vitest';
import type { Break } from '../../../src/changes/recorder/revision-chain.ts';
import type { RecordRequest } from '../../../src/changes/recorder/recorder.ts';
import { coverage, listSegments } from '../../../src/changes/segments/segments.ts';
import { WardenError } from '../../../src/errors.ts';
import { hex } from '../../../src/etcd/ids.ts';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { openLocalStore } from '../../../src/store/local/store.ts';
import type { Store } from '../../../src/store/types.ts';
import type { Logger } from '../../../src/telemetry/logger.ts';
import { recordChanges } from '../../support/backups/record-changes.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('changes-outage');
afterAll(() => rmSync(directory, { recursive: true }));

test('changes are buffered locally while a store is down; the recorder warns when the directory is half full and stops when it is full', async () => {
  await using cluster = await startCluster({ minor: '3.5', members: 1 });
  const access = cluster.access();
  const signal = AbortSignal.timeout(60_000);
  const real = openLocalStore({ type: 'local', name: 'local', path: join(directory, 'store') }, { stateDir: directory });
  let isDown = true;
  const store: Store = Object.assign(Object.create(real) as Store, {
    put: (...call: Parameters<Store['put']>) =>
      isDown ? Promise.reject(new WardenError('store-unavailable', 'the store is down')) : real.put(...call),
    name: 'local',
  });
  const logged: string[] = [];
  const log = (_: unknown, message: string): number => logged.push(message);
  const logger: Logger = { debug: () => undefined, info: log, warn: log, error: log, child: () => logger };
  const status = () => withMember(access, cluster.endpoints[0]!, (client) => client.status());
  const { clusterId, revision: from } = await status();
  const start = (last: bigint, part: Partial<RecordRequest> = {}): { stop: () => void; ended: Promise<Break | undefined> } => {
    const stop = new AbortController();
    const ended = recordChanges([store], {
      access,
      generationId: '0123456789abcdef',
      clusterId: hex(clusterId),
      last,
      directory: join(directory, 'changes'),
      everyMs: 200,
      sizeBytes: 2 ** 20,
      logger,
      now: () => new Date(),
      stop: stop.signal,
      limit: signal,
      ...part,
    });
    return { stop: () => stop.abort(), ended };
  };

  const first = start(from);
  const writer = cluster.writer({ perSecond: 100 });
  const waiting = (): readonly string[] => (existsSync(join(directory, 'changes')) ? readdirSync(join(directory, 'changes')) : []);
  await until(() => waiting().length > 3, 'no segments are waiting for upload');
  await writer.stop();
  const { revision: written } = await status();
  await sleep(500);
  expect(await listSegments(real, access.name, { signal })).toEqual([]);
  expect(waiting().length).toBeGreaterThan(1);
  isDown = false;
  await until(
    async () => coverage(await listSegments(real, access.name, { signal })).at(-1)?.last === written,
    'the changes are not stored',
  );
  first.stop();
  expect(await first.ended).toBeUndefined();
  expect(coverage(await listSegments(real, access.name, { signal }))).toEqual([{ first: from + 1n, last: written }]);
  expect(readdirSync(join(directory, 'changes'))).toEqual([]);
  expect(logged).toEqual([
    'cannot upload the change log to the store; changes are waiting in the local directory',
    'change log uploads to the store have resumed',
  ]);

  isDown = true;
  const second = start(written, { limitBytes: 200_000 });
  for (let round = 0; round < 4; round += 1) await cluster.fill({ keys: 10, valueBytes: 8000, seed: round });
  expect(await second.ended).toMatchObject({ reason: 'folder-full' });
  expect(logged.filter((message) => message.includes('half full'))).toHaveLength(1);
});
