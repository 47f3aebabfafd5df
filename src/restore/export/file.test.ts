import { afterEach, expect, test, vi } from 'vitest';
import { missingIdentityHint } from '../../archive/age/age.ts';
import { diskError } from '../../archive/disk-errors.ts';
import { localError } from '../../store/local/errors.ts';
import { parseMounts } from '../../util/mounts.ts';
import { findEvictionWarning, withCopyOutHint } from './file.ts';

const READ_ONLY = Object.assign(new Error('read-only file system'), { code: 'EROFS' });

afterEach(() => void vi.unstubAllEnvs());

test.each([
  ['a pod', '10.96.0.1', ['export ID - >', 'volumeMounts', 'volumeMounts', "age-identity to the pod's Secret"]],
  ['Docker', '', ['kernel log', 'kernel log', 'mount it read-write', 'add --identity-file']],
])('in %s, the hints for a read-only path and a missing identity fit that place', async (_, apiServer, expected) => {
  vi.stubEnv('ETCD_WARDEN_IN_IMAGE', '1');
  vi.stubEnv('KUBERNETES_SERVICE_HOST', apiServer);
  const failure = await diskError(READ_ONLY, 'create', '/app/snapshot.db', 0);
  const errors = [withCopyOutHint(failure), failure, await localError(READ_ONLY, '/backups'), { hint: missingIdentityHint() }];
  expect(errors).toMatchObject(expected.map((text) => ({ hint: expect.stringContaining(text) })));
  expect(errors[0]).toMatchObject({ code: 'disk-failed', message: failure.message });
});

test('an export warns of an eviction only if it is large, and goes to an emptyDir', async () => {
  vi.stubEnv('ETCD_WARDEN_IN_IMAGE', '1');
  vi.stubEnv('KUBERNETES_SERVICE_HOST', '10.96.0.1');
  const mounts = parseMounts('2 1 8:1 /pods/1/volumes/kubernetes.io~empty-dir/tmp /tmp rw - ext4 /dev/sda1 rw');
  const limit = 64 * 2 ** 20;
  expect(await findEvictionWarning('/tmp/snapshot.db', limit + 1, mounts)).toMatch(/evicts this pod.*export ID - >/);
  expect(await findEvictionWarning('/tmp/snapshot.db', limit, mounts)).toBeUndefined();
  expect(await findEvictionWarning('/backups/snapshot.db', limit + 1, mounts)).toBeUndefined();
});
