// @programs etcd-3.6
/** Two daemons on one host keep the default name and the same directory of unsent changes. */
import { mkdirSync, readdirSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { changesDirectory, readRecordingState, writeRecordingState } from '../../../src/changes/recorder-state.ts';
import { readInheritedState } from '../../../src/changes/recorder/leftovers.ts';
import { LocalSegment } from '../../../src/changes/recorder/local-segment.ts';
import { recordChanges } from '../../../src/changes/recorder/record-job.ts';
import { encodeRecord, SEGMENT_SCHEMA } from '../../../src/changes/segments/frames.ts';
import { coverage, listSegments } from '../../../src/changes/segments/segments.ts';
import { readTrustedCatalog } from '../../../src/catalog/load.ts';
import { encodeKeyValue } from '../../../src/mvcc/key-value.ts';
import { encodeRevision } from '../../../src/mvcc/revision.ts';
import { withStores } from '../../../src/store/stores.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { writeSegment } from '../../support/backups/change-log.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

let one: Cluster;
let two: Cluster;
let encrypted: object;
beforeAll(async () => {
  [one, two] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startCluster({ minor: '3.6', members: 1 })]);
  encrypted = { encryption: { recipients: [await identityToRecipient(await generateIdentity())] } };
});
afterAll(() => Promise.all([one.stop(), two.stop()]));

function install(cluster: Cluster, folder: string, options: object = {}, directory = temporaryDirectory('daemon')) {
  const { backup, context, config } = product({
    directory,
    cluster,
    clusterOptions: { changes: { keep: '1d', every: '1h', folder }, ...options },
  });
  const local = changesDirectory(config, config.clusters['main']!);
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: unknown, message: string) => void warnings.push(message) };
  return {
    config,
    directory,
    local,
    warnings,
    segments: () => withStores(config, ['disk'], logger, ([disk]) => listSegments(disk!, 'main', context())),
    async backUp() {
      await cluster.etcdctl(['put', 'key', 'before']);
      await backup();
      const { backups } = await withStores(config, ['disk'], logger, (stores) => readTrustedCatalog(stores, 'main', context()));
      return backups.at(-1)!.manifest;
    },
    /** Resolves when a new write is in an open local segment. */
    async record() {
      const stop = new AbortController();
      const recording = recordChanges({ cluster: 'main' }, context({ signal: stop.signal, logger }), () => 0);
      await until(async () => (await readRecordingState(local)) !== undefined, 'the recorder has not started');
      await cluster.etcdctl(['put', 'key', 'after']);
      await until(() => readdirSync(local).some((name) => name.endsWith('.tape')), 'nothing is recorded');
      return async () => {
        stop.abort();
        await recording;
      };
    },
  };
}

/** Writes revision 1, which no recorder gets from etcd, as a killed recorder leaves it. */
async function leaveLocalSegment(path: string, lineage: string) {
  const segment = new LocalSegment(path, { schema: SEGMENT_SCHEMA, tool: 'test', cluster: 'main', clusterId: '1', lineage, first: '1' });
  const key = Buffer.from('secret');
  const value = encodeKeyValue({ key, value: key, createRevision: 1n, modRevision: 1n, version: 1n, lease: 0n, unknown: [] });
  void segment.append([encodeRecord(encodeRevision({ main: 1n, sub: 0n, tombstone: false }), value)], 1n, 1);
  await segment.close();
  utimesSync(path, 0, 0);
}

function leaveEncodedSegment(directory: string, lineage: string) {
  const { key, body } = writeSegment({ cluster: 'main', lineage, first: 1n, last: 1n, entries: [], records: 0 });
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, key.replaceAll('/', '+')), body);
  return key;
}

test('each store gets the changes of its own cluster, with its own encryption', async () => {
  const folder = temporaryDirectory('changes');
  const [first, second] = [install(one, folder, encrypted), install(two, folder)];
  const [firstBase, secondBase] = [await first.backUp(), await second.backUp()];
  const stopFirst = await first.record();
  const stopSecond = await second.record();
  await stopSecond();
  await stopFirst();

  // A change that arrives during the stop gets a segment of its own.
  const kindsIn = async (daemon: typeof first) =>
    new Set((await daemon.segments()).map((each) => `${each.generationId} ${each.encrypted}`));
  expect(await kindsIn(first)).toEqual(new Set([`${firstBase.lineage} true`]));
  expect(await kindsIn(second)).toEqual(new Set([`${secondBase.lineage} false`]));
  expect(coverage(await first.segments())).toMatchObject([{ first: BigInt(firstBase.revision) + 1n }]);
  expect([...first.warnings, ...second.warnings]).toEqual([]);
});

test('unsent changes of 1.5.0 go to the stores that have their generation, and the others stay with a warning', async () => {
  const folder = temporaryDirectory('changes');
  const legacy = join(folder, 'main');
  const [first, second] = [install(one, folder, encrypted), install(two, folder)];
  const [firstBase, secondBase] = [await first.backUp(), await second.backUp()];
  await leaveLocalSegment(join(legacy, 'first.tape'), firstBase.lineage);
  await leaveLocalSegment(join(legacy, 'pending/unknown.tape'), 'pending');
  const encodedByTheOther = leaveEncodedSegment(legacy, firstBase.lineage);
  const ownKey = leaveEncodedSegment(legacy, secondBase.lineage);

  for (const daemon of [second, first]) {
    const stop = await daemon.record();
    await stop();
    expect(daemon.warnings).toContainEqual(expect.stringContaining('unsent changes stay on disk'));
  }
  expect((await second.segments()).filter(({ last }) => last === 1n)).toMatchObject([{ key: ownKey }]);
  expect((await first.segments()).filter(({ last }) => last === 1n)).toMatchObject([{ generationId: firstBase.lineage, encrypted: true }]);
  expect(readdirSync(legacy)).toContain(encodedByTheOther.replaceAll('/', '+'));
  expect(readdirSync(join(legacy, 'pending'))).toEqual(['unknown.tape']);
});

test('unsent changes follow new endpoints, but are not uploaded without the encryption that they were recorded for', async () => {
  const folder = temporaryDirectory('changes');
  const before = install(one, folder, encrypted);
  await leaveLocalSegment(join(before.local, 'left.tape'), (await before.backUp()).lineage);

  const unencrypted = install(one, folder, {}, before.directory);
  const stopUnencrypted = await unencrypted.record();
  await stopUnencrypted();
  expect(readdirSync(before.local)).toEqual(['left.tape']);

  const endpoints = [one.endpoints[0]!.replace('127.0.0.1', 'localhost')];
  const moved = install(one, folder, { ...encrypted, endpoints }, before.directory);
  expect(moved.local).not.toBe(before.local);
  const stopMoved = await moved.record();
  await stopMoved();
  expect((await moved.segments()).filter(({ last }) => last === 1n)).toMatchObject([{ encrypted: true }]);
});

test('an upgraded recorder inherits the position of its own cluster only, also while no store responds', async () => {
  const folder = temporaryDirectory('changes');
  const { config } = install(one, folder);
  const state = { clusterId: 'a', generationId: 'ours', recorded: 7n, term: 1n, index: 1n, authRevision: undefined, need: undefined };
  await writeRecordingState(join(folder, 'main'), state);
  const inherit = (clusterId: string, generationId?: string) =>
    readInheritedState(config, config.clusters['main']!, { clusterId, generationId, areStoresUnreachable: generationId === undefined });

  expect(await inherit('a', 'ours')).toEqual(state);
  expect(await inherit('a')).toEqual(state);
  expect(await inherit('a', 'of a clone')).toBeUndefined();
  expect(await inherit('b')).toBeUndefined();
});
