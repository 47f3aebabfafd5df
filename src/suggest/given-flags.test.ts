import { expect, test } from 'vitest';
import { givenFlags } from './given-flags.ts';

const stores = [
  { name: 'local', kind: 'local' as const, location: '/home/ops/backups' },
  { name: 'offsite', kind: 's3' as const, location: 's3://bucket/etcd' },
];
const context = { directory: '/home/ops', stores };

function given(options: Readonly<Record<string, unknown>>): string[] {
  return [
    ...givenFlags(options, 'call', ['config', 'cluster', 'to', 'from'], context),
    ...givenFlags(options, 'cluster', ['cacert', 'user', 'insecure-skip-tls-verify'], context),
  ];
}

test('the commands in a plan work from any directory', () => {
  expect(given({ config: 'warden.yaml', cluster: 'prod', cacert: '../pki/ca.crt', user: 'root' })).toEqual(
    '--config /home/ops/warden.yaml --cluster prod --cacert /home/pki/ca.crt --user root'.split(' '),
  );
  expect(given({ from: ['./backups', 'offsite', 's3://bucket/etcd'] })).toEqual(
    ['/home/ops/backups', 'offsite', 's3://bucket/etcd'].flatMap((store) => ['--from', store]),
  );
});

test('a store name takes precedence over a directory name', () => {
  expect(given({ from: ['backups'] })).toEqual(['--from', '/home/ops/backups']);
  expect(
    givenFlags({ from: ['backups'] }, 'call', ['from'], { directory: '/home/ops', stores: [{ ...stores[0]!, name: 'backups' }] }),
  ).toEqual(['--from', 'backups']);
});

test('a proxy is repeated only if it has no password', () => {
  const repeated = (s3Proxy: string): string[] => givenFlags({ s3Proxy }, 'store', undefined, { directory: '/', stores: [] });
  expect(repeated('http://proxy:3128')).toEqual(['--s3-proxy', 'http://proxy:3128']);
  expect(repeated('http://user:secret@proxy:3128')).toEqual([]);
});

test.each([
  ['key.pub', '/home/ops/key.pub'],
  ['keys/old.pub,ssh-ed25519 AAAA/b', '/home/ops/keys/old.pub,ssh-ed25519 AAAA/b'],
  ['credential:trusted', 'credential:trusted'],
  ['', ''],
])('only the files among the trusted keys "%s" become absolute', (typed, printed) => {
  expect(givenFlags({ signingTrusted: [typed] }, 'cluster', undefined, context)).toEqual(['--signing-trusted', printed]);
});
