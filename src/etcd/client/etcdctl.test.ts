import { expect, test } from 'vitest';
import { unsetConflictingEnv } from './etcdctl.ts';

test('a printed command unsets the environment variables that conflict with its etcdctl flags', () => {
  const line = "etcdctl alarm disarm '--endpoints=https://[::1]:2379' --cacert /ca.crt --insecure-skip-tls-verify";
  const env = { ETCDCTL_ENDPOINTS: 'x', ETCDCTL_INSECURE_SKIP_TLS_VERIFY: '', ETCDCTL_KEY: '/a.key' };
  expect(unsetConflictingEnv(line, env)).toBe(`env -u ETCDCTL_ENDPOINTS -u ETCDCTL_INSECURE_SKIP_TLS_VERIFY ${line}`);
  expect(unsetConflictingEnv(line, {})).toBe(line);
  const asRoot = 'etcdctl user grant-role ops root --user root';
  expect(unsetConflictingEnv(asRoot, { ETCDCTL_PASSWORD: 'x' })).toBe(`env -u ETCDCTL_PASSWORD ${asRoot}`);
});
