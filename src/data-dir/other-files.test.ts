import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { findStayingNames, findTrappedPath, type NeededPath } from './other-files.ts';

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'warden-other-'));
  return () => rmSync(root, { recursive: true });
});

const at = (path: string): string => join(root, path);
const needed = (...paths: readonly string[]): NeededPath[] => paths.map((path) => ({ path: at(path), what: 'the store' }));

function create(...paths: readonly string[]): void {
  for (const path of paths) {
    mkdirSync(dirname(at(path)), { recursive: true });
    writeFileSync(at(path), '');
  }
}

test('needed paths stay, also behind links in either direction and before they exist', async () => {
  create('etcd/member/snap/db', 'etcd/a/x', 'etcd/identity', 'etcd/member_id', 'disk/x');
  symlinkSync(at('etcd/a'), at('into'));
  symlinkSync(at('disk'), at('etcd/out'));
  const paths = needed('into/new', 'etcd/out/x', 'etcd/identity', 'etcd/state/scratch', 'etcd-other', 'etcd');
  expect(await findStayingNames(at('etcd'), paths)).toEqual(['a', 'identity', 'out', 'state']);
});

test("snapshots and keys stay even if no setting names them, but etcd's own files do not", async () => {
  create('etcd/member/snap/1.snap.db', 'etcd/fixtures/peer/key.pem', 'etcd/snapshot.db', 'etcd/pki/ca.crt', 'etcd/name');
  expect(await findStayingNames(at('etcd'), [])).toEqual(['pki', 'snapshot.db']);
});

test('in a directory without etcd data, only backups are recognized', async () => {
  create('etcd/backups/main/20261123T010203000Z-abcd.db.zst.age', 'etcd/app.db');
  expect(await findStayingNames(at('etcd'), [])).toEqual(['backups']);
});

test('a needed path cannot stay in a directory that moves as a whole, but the source may move', async () => {
  create('etcd/member/backups/x');
  const [store] = needed('etcd/member/backups');
  expect(await findTrappedPath([at('etcd/member')], [store!])).toContain(`the store (${store!.path}) is in`);
  expect(await findTrappedPath([at('etcd/member')], [{ ...store!, isSource: true }])).toBeUndefined();
});
