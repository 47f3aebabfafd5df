import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { seedAcceptance } from '../../test/support/backups/backups.ts';
import { GENERATION_TWO, type ManifestFields } from '../../test/support/backups/manifests.ts';
import { twoStores } from '../../test/support/backups/two-stores.ts';
import { pendingCopiesFor } from '../backup/transfer/missing.ts';
import { filesKey } from '../format/object-keys.ts';
import type { StoredFiles } from '../format/types.ts';
import { lapsesOf } from './safeguards.ts';

let directory = '';
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'safeguards-'))));
afterEach(() => rmSync(directory, { recursive: true }));

function files(paths: readonly string[], caKeys?: readonly string[]): StoredFiles {
  return { host: 'n1', paths, ...(caKeys && { caKeys }), count: 1, plainBytes: 1, bytes: 1, sha256: '0'.repeat(64), crc32: '00000000' };
}

const PKI = files(['/k8s/pki'], ['/k8s/pki/ca.key', '/k8s/pki/etcd/ca.key']);

/** Both stores keep one backup. */
function backedUp(...backups: readonly ManifestFields[]) {
  const setup = twoStores(directory, { disk: { keepLast: 1 }, bucket: { keepLast: 1 } });
  for (const fields of backups) {
    const { id } = setup.backUp(1, undefined, fields);
    if (fields.files !== undefined)
      for (const { objects } of [setup.disk, setup.bucket])
        objects.set(filesKey('prod', id), { body: Buffer.alloc(1), modified: new Date(0) });
  }
  return setup;
}

describe('retention keeps the last backup with host files', () => {
  test.each<[string, ManifestFields, number[]]>([
    ['no files', {}, [1, 2]],
    ['other files', { files: files(['/etc/haproxy']) }, [1, 2]],
    ['a directory with a similar name', { files: files(['/k8s/pk'], PKI.caKeys) }, [1, 2]],
    ['the directory without one of the CA keys', { files: files(PKI.paths, ['/k8s/pki/etcd/ca.key']) }, [1, 2]],
    ['an unreadable file', { files: PKI, warnings: [{ code: 'file-unread', message: 'sa.key' }] }, [1, 2]],
    ['the same files', { files: PKI }, [2]],
    ['their parent directory', { files: files(['/k8s'], PKI.caKeys) }, [2]],
  ])('when the next backup has %s', async (_, next, kept) => {
    const { prune, on, disk } = backedUp({ files: PKI }, { files: PKI }, next);
    await prune();
    expect(on(disk)).toEqual(kept);
  });

  test('on the store that did not get the files of the next backup', async () => {
    const { prune, on, disk, bucket, manifests } = backedUp({ files: PKI }, { files: PKI });
    bucket.objects.delete(filesKey('prod', manifests[1]!.id));
    await prune();
    expect([on(disk), on(bucket)]).toEqual([[1], [0, 1]]);
  });

  test('of an earlier generation, whose keys differ', async () => {
    const other = { lineage: GENERATION_TWO, clusterId: 'abc', clusterIdAtEnd: 'abc' };
    const { prune, on, disk } = backedUp({ files: PKI }, {}, {}, { ...other, files: PKI });
    seedAcceptance([disk], { kind: 'accept', lineage: GENERATION_TWO, clusterId: 'abc' });
    await prune();
    expect(on(disk)).toEqual([0, 2, 3]);
  });

  test('and a store that missed it gets it', async () => {
    const { backUp, disk, read, cluster } = backedUp();
    const { id } = backUp(1, [disk], { files: PKI });
    disk.objects.set(filesKey('prod', id), { body: Buffer.alloc(1), modified: new Date(0) });
    backUp(1);
    expect(pendingCopiesFor(await read(), 'bucket', cluster.retention)).toMatchObject([{ id }]);
  });
});

describe('the warnings of a new backup', () => {
  async function codes(earlier: readonly ManifestFields[], now?: StoredFiles): Promise<string[]> {
    const { backups } = await backedUp(...earlier).read();
    return lapsesOf(backups, { signed: false, files: now }).map(({ code }) => code);
  }
  const warned = { warnings: [{ code: 'host-files-stopped', message: '' }] };

  test('name a CA key that is gone from a directory that is still stored', async () => {
    expect(await codes([{ files: PKI }], files(PKI.paths))).toEqual(['host-files-stopped']);
    expect(await codes([{ files: files(PKI.paths) }], PKI)).toEqual([]);
  });

  test('continue until the files are back, or a backup was accepted without them', async () => {
    expect(await codes([{ files: PKI }, warned])).toEqual(['host-files-stopped']);
    expect(await codes([{ files: PKI }, warned], PKI)).toEqual([]);
    expect(await codes([{ files: PKI }, warned, {}])).toEqual([]);
  });
});

describe('retention keeps the last backup of a member with quorum', () => {
  const warning = { code: 'no-quorum', message: 'm1 has no quorum' };
  const stale = { warnings: [warning] };
  const others = Array.from({ length: 20 }, () => ({ code: 'cluster', message: 'm2 does not respond' }));

  test.each<[string, ManifestFields[], number[]]>([
    ['while backups without quorum are the newest', [stale, stale], [1, 3]],
    ['although their manifests have too many warnings', [stale, { warnings: [...others, warning] }], [1, 3]],
    ['instead of a suspect one', [{ suspect: 'damaged' }, stale], [1, 3]],
    ['until the quorum is back', [stale, {}], [3]],
  ])('%s', async (_, later, kept) => {
    const { prune, on, disk } = backedUp({}, {}, ...later);
    await prune();
    expect(on(disk)).toEqual(kept);
  });
});
