import { afterEach, expect, test, vi } from 'vitest';
import { missingIdentityHint } from '../../archive/age/age.ts';
import { diskError } from '../../archive/disk-errors.ts';
import { localError } from '../../store/local/errors.ts';
import { withCopyOutHint } from './pod.ts';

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
