import { expect, test } from 'vitest';
import { useFakeHost } from '../../test/support/fake-host.ts';
import { readKeysCredential, withKeysAdvice } from './encryption-config.ts';

const host = useFakeHost();

test('a copy counts only for the path that it was made from', async () => {
  host.write({ 'encryption-config_etc_enc.yaml': 'keys', 'encryption-config_etc_gone.yaml': 'missing' });
  const env = { CREDENTIALS_DIRECTORY: host.root };
  expect(await readKeysCredential('/etc/enc.yaml', env)).toBe('keys');
  expect(await readKeysCredential('/srv/enc.yaml', env)).toBeUndefined();
  expect(await readKeysCredential('/etc/gone.yaml', env)).toBeUndefined();
});

test("in a pod, the advice names the chart's value and the path on the node", () => {
  const advice = withKeysAdvice('unreadable', '/srv/enc.yaml', { KUBERNETES_SERVICE_HOST: '192.0.2.1' });
  expect(advice).toMatch(/controlPlane\.encryptionConfig .*nodes: \/srv\/enc\.yaml/);
  expect(withKeysAdvice('unreadable', '/srv/enc.yaml', {})).toBe('unreadable');
});
