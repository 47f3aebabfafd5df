import { mkdirSync, mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import type { JobContext } from '../../context.ts';
import { encodeKeyValue } from '../../mvcc/key-value.ts';
import { encodeRevision } from '../../mvcc/revision.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { changesDirectory } from '../recorder-state.ts';
import { deliverChanges } from './leftovers.ts';
import { encodeRecord, SEGMENT_SCHEMA } from '../segments/frames.ts';
import { LocalSegment } from './local-segment.ts';

const HOUR = 60 * 60_000;
const value = encodeKeyValue({
  key: Buffer.from('a'),
  value: Buffer.from('1'),
  createRevision: 2n,
  modRevision: 2n,
  version: 1n,
  lease: 0n,
  unknown: [],
});

async function record(path: string, revision: bigint, ageMs: number): Promise<void> {
  const generationId = '0123456789abcdef';
  const localSegment = new LocalSegment(path, {
    schema: SEGMENT_SCHEMA,
    tool: 'test',
    cluster: 'prod',
    clusterId: '1',
    lineage: generationId,
    first: String(revision),
  });
  void localSegment.append([encodeRecord(encodeRevision({ main: revision, sub: 0n, tombstone: false }), value)], revision, 1);
  await localSegment.close();
  const changed = new Date(Date.now() - ageMs);
  utimesSync(path, changed, changed);
}

test('changes of an earlier recorder wait until the store accepts them, and the newest file stays because another daemon may still be writing it', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'deliver-'));
  const [store, changes] = [join(directory, 'store'), join(directory, 'changes')];
  const cluster = clusterConfig();
  const config = daemonConfig(
    directory,
    [{ ...cluster, changes: { ...cluster.changes, keepMs: HOUR, folder: changes, stores: ['local'] } }],
    {
      stores: { local: { type: 'local', name: 'local', path: store } },
    },
  );
  const context: JobContext = {
    config,
    logger: silentLogger,
    signal: new AbortController().signal,
    progress: () => undefined,
    now: () => new Date(),
  };
  const local = changesDirectory(config, config.clusters[cluster.name]!);
  const deliver = () => deliverChanges({ cluster: cluster.name }, context);
  await record(join(local, 'old.tape'), 2n, HOUR);
  await record(join(local, 'new.tape'), 3n, 0);
  writeFileSync(store, 'not a directory');
  expect(await deliver()).toEqual({ waiting: 2 });
  rmSync(store);
  mkdirSync(store);
  expect(await deliver()).toEqual({ waiting: 1 });
  expect(readdirSync(local)).toEqual(['new.tape']);
  const stored = readdirSync(store, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  expect(stored.filter(({ parentPath }) => parentPath.includes('changes'))).toHaveLength(1);
  rmSync(directory, { recursive: true });
});
