import { expect, test } from 'vitest';
import { type ManifestFields, sampleManifest } from '../../test/support/manifests.ts';
import { seen, sightOf } from '../../test/support/membership.ts';
import type { Backup, Copy } from '../catalog/types.ts';
import { servesToo } from './taken-meanwhile.ts';

const COPY: Copy = { store: 'disk', manifest: 'present', data: 'present', check: undefined, soundMs: {}, verified: true };
const VIEW = sightOf([seen(1n), seen(2n)]);

function serves(
  fields: ManifestFields,
  {
    view = VIEW,
    label = undefined as string | undefined,
    stores = ['disk'],
    files = [] as string[],
    accepts = undefined as string | undefined,
  } = {},
) {
  const manifest = sampleManifest({ revision: '100', ...fields });
  const cluster = { backup: { stores, files, label: undefined }, encryption: { recipients: [] } } as unknown as Parameters<
    typeof servesToo
  >[2];
  const parent = { manifest, state: 'complete', suspect: undefined, copies: [COPY] } as unknown as Backup;
  return servesToo({ parent, accepts }, view, cluster, label);
}

test('the backup of another process is reused if it has all the data that the members had when the command started', () => {
  expect(serves({})).toBe(true);
  expect(serves({ revision: '99' })).toBe(false);
  expect(serves({}, { view: sightOf([seen(1n), seen(2n, { is: 'down' })]) })).toBe(false);
});

test('a backup is not reused if the label, a store, the files or the encryption would be missing', () => {
  expect(serves({}, { label: 'before-upgrade' })).toBe(false);
  expect(serves({ label: 'before-upgrade' }, { label: 'before-upgrade' })).toBe(true);
  expect(serves({}, { stores: ['disk', 's3'] })).toBe(false);
  expect(serves({}, { files: ['/etc/kubernetes'] })).toBe(false);
  expect(serves({ stored: { ...sampleManifest().stored, encryption: 'age' } })).toBe(false);
});

test('a backup is not reused if the command accepts a different cluster, because only its own backup records that', () => {
  expect(serves({}, { accepts: 'backup --accept-cluster' })).toBe(false);
});
