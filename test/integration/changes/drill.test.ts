// @programs etcd-3.6
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import type { ProgressEvent } from '../../../src/context.ts';
import type { Manifest } from '../../../src/format/types.ts';
import { drill } from '../../../src/drill/drill.ts';
import { program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { product } from '../../support/product.ts';
import { recordChanges } from '../../support/backups/change-log.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('drill-changes');
afterAll(() => removeDirectory(directory));

test('with a change log, a drill restores the newest backup and a random point in time, and a segment that is removed meanwhile is no damage', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const subject = product({ directory, cluster, clusterOptions: { drill: { etcd: program('etcd', '3.6'), sharedDisk: true } } });
  await cluster.fill({ keys: 50, valueBytes: 100 });
  await subject.backup();
  const manifest = readdirSync(join(subject.disk, 'main')).find((name) => name.endsWith('.json'))!;
  const { id, revision, lineage } = JSON.parse(readFileSync(join(subject.disk, 'main', manifest), 'utf8')) as Manifest;
  for (const value of ['1', '2', '3']) await cluster.etcdctl(['put', 'later', value]);
  const { key, body, last } = await recordChanges(cluster.access(), { from: BigInt(revision), lineage });
  const path = join(subject.disk, key.replace(/^default/, 'main'));
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, body);

  await cluster.etcdctl(['put', 'later', 'unrecorded']);
  const newest = await subject.backup();

  const [line] = await drill({ cluster: 'main' }, subject.context());
  expect(line).toMatchObject({ outcome: 'ok', level: 'started', id: newest.id, revision: newest.revision, pointInTime: { base: id } });
  expect(Number(line!.pointInTime!.revision)).toBeGreaterThan(Number(revision));
  expect(Number(line!.pointInTime!.revision)).toBeLessThanOrEqual(Number(last));

  // A listing shows that the cut backup is damaged, but not the overwritten one.
  const data = join(subject.disk, 'main', `${newest.id}.db.zst`);
  const intact = readFileSync(data);
  for (const damaged of [Buffer.alloc(intact.length), intact.subarray(0, 100)]) {
    writeFileSync(data, damaged);
    expect(await drill({ cluster: 'main' }, subject.context())).toMatchObject([{ outcome: 'failed', id: newest.id }]);
  }
  writeFileSync(data, intact);

  const removeSegment = ({ step, message }: ProgressEvent): void => {
    if (step === 'drill' && message?.includes(id) === true) rmSync(path, { force: true });
  };
  expect(await drill({ cluster: 'main' }, subject.context({ progress: removeSegment }))).toMatchObject([{ outcome: 'inconclusive' }]);

  writeFileSync(path, Buffer.alloc(body.length));
  expect(await drill({ cluster: 'main' }, subject.context())).toMatchObject([{ outcome: 'failed', code: 'changes-damaged' }]);
});
