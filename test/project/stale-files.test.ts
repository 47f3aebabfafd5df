import { expect, test } from 'vitest';
import { staleFilesOf } from '../../tools/package/stale-files.ts';

const NPM = ['etcd-warden-1.0.0.tgz', 'etcd-warden-1.0.0.tgz.cdx.json'];
const X64 = [
  'etcd-warden-1.0.0-linux-x64',
  'etcd-warden-1.0.0-linux-x64.tar.gz',
  'etcd-warden_1.0.0_amd64.deb',
  'etcd-warden-1.0.0-1.x86_64.rpm',
  'LICENCES.txt',
];

test('building one package keeps the others', () => {
  expect(staleFilesOf([...NPM, ...X64], '1.0.0', ['x64'])).toEqual(X64);
  expect(staleFilesOf([...NPM, ...X64], '1.0.0', ['npm'])).toEqual(NPM);
  expect(staleFilesOf([...NPM, ...X64], '1.0.0', ['arm64'])).toEqual([]);
});

test('other versions, the checksums and their signature are removed', () => {
  const names = [...NPM, ...X64, 'SHA256SUMS', 'SHA256SUMS.sig'];
  expect(staleFilesOf(names, '1.0.1', ['arm64'])).toEqual(names);
});
