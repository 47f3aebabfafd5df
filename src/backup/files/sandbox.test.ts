import { expect, test } from 'vitest';
import { parseMounts } from '../../util/mounts.ts';
import { accessAdviceOf, mayBeLink, movedMountsOf, staleMountsOf } from './sandbox.ts';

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

test('a stored file may be stale if the host has moved the source of its mount aside', () => {
  const ofHost = parseMounts('1 0 8:1 / / rw - ext4\n2 1 8:2 / /home rw - ext4');
  const own = parseMounts('3 0 0:9 / /home ro - tmpfs\n4 3 8:2 /ops/a.old /home/ops/a ro - ext4\n5 3 8:2 /ops/b /home/ops/b ro - ext4');
  expect(movedMountsOf(['/home/ops/a', '/home/ops/b'], own, ofHost)).toEqual(['/home/ops/a']);
});

test.each([
  ['a file that was moved aside', '/home/ops/.kube/config.old', false],
  ['a link to a mounted directory', '/home/ops/v1/config', true],
  ['a link out of the home directory', '/etc/kubernetes/admin.conf', true],
])('the source of a mount shows whether it is %s', (_, source, isLink) => {
  const root = '1 0 8:1 / / rw - ext4';
  const own = [
    root,
    '2 1 0:9 / /home/ops ro - tmpfs',
    '3 2 8:1 /home/ops/v1 /home/ops/v1 ro - ext4',
    `4 2 8:1 ${source} /home/ops/.kube/config ro - ext4`,
  ];
  expect(mayBeLink('/home/ops/.kube/config', parseMounts(own.join('\n')), parseMounts(root))).toBe(isLink);
});
