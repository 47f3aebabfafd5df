import { expect, test } from 'vitest';
import { parseMounts } from '../../util/mounts.ts';
import { accessAdviceOf, staleMountsOf } from './access.ts';

test.each([
  ['/srv/pki', 'ENOENT', 'pod', /\/srv\/pki of the node.*controlPlane\.backupFiles.*volumeMounts/],
  ['/home/ops/pki', 'ENOENT', 'service', /ProtectHome=tmpfs and BindReadOnlyPaths=/],
  ['/var/tmp/pki', 'ENOENT', 'service', /with BindReadOnlyPaths=/],
  ['/etc/pki', 'EACCES', 'service', /drop-in for backup\.files/],
] as const)('%s with %s in a %s gets the advice that fits', (path, errno, sandbox, advice) => {
  expect(accessAdviceOf(path, errno, sandbox)).toMatch(advice);
});

test('a file that root would miss too gets no advice', () => {
  expect(accessAdviceOf('/etc/pki', 'ENOENT', 'service')).toBeUndefined();
  expect(accessAdviceOf('/home/ops/pki', 'ENOENT', undefined)).toBeUndefined();
});

test('a stored file is stale if the host has replaced the source of its mount', () => {
  const mounts = parseMounts('1 0 8:1 /a/key//deleted /a/key ro - ext4\n2 0 8:1 /b//deleted /b ro - ext4\n3 0 8:1 /c /c ro - ext4');
  expect(staleMountsOf(['/a', '/c'], mounts)).toEqual(['/a/key']);
});
