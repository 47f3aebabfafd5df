import { expect, test } from 'vitest';
import { type ManifestFields, sampleManifest } from '../../../test/support/backups/manifests.ts';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import type { Backup, Copy } from '../../catalog/types.ts';
import { canReuseBackup } from './already-taken.ts';

const COPY: Copy = { store: 'disk', manifest: 'present', data: 'present', check: undefined, intactMs: {}, verified: true };
const VIEW = clusterViewOf([memberView(1n), memberView(2n)]);

function canReuse(
  fields: ManifestFields,
  {
    view = VIEW,
    label = undefined as string | undefined,
    stores = ['disk'],
    files = [] as string[],
    signing = {},
    accepts = undefined as string | undefined,
  } = {},
) {
  const manifest = sampleManifest({ revision: '100', ...fields });
  const cluster = { backup: { stores, files, label: undefined }, encryption: { recipients: [] }, signing } as unknown as Parameters<
    typeof canReuseBackup
  >[2];
  const parent = { manifest, state: 'complete', suspect: undefined, copies: [COPY] } as unknown as Backup;
  return canReuseBackup({ parent, accepts }, view, cluster, label);
}

test('the backup of another process is reused if it has all the data that the members had when the command started', () => {
  expect(canReuse({})).toBe(true);
  expect(canReuse({ revision: '99' })).toBe(false);
  expect(canReuse({}, { view: clusterViewOf([memberView(1n), memberView(2n, { is: 'down' })]) })).toBe(false);
});

test('a backup is not reused if the label, a store, the files, the signature or the encryption would be missing', () => {
  expect(canReuse({}, { label: 'before-upgrade' })).toBe(false);
  expect(canReuse({ label: 'before-upgrade' }, { label: 'before-upgrade' })).toBe(true);
  expect(canReuse({}, { stores: ['disk', 's3'] })).toBe(false);
  expect(canReuse({}, { files: ['/etc/kubernetes'] })).toBe(false);
  expect(canReuse({}, { signing: { key: 'key' } })).toBe(false);
  expect(canReuse({ signature: 'x' }, { signing: { key: 'key' } })).toBe(true);
  expect(canReuse({ stored: { ...sampleManifest().stored, encryption: 'age' } })).toBe(false);
});

test('a backup is not reused if the command accepts a different cluster, because only its own backup records that', () => {
  expect(canReuse({}, { accepts: 'backup --accept-cluster' })).toBe(false);
});
