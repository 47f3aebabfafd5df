import { describe, expect, test } from 'vitest';
import { ControlPlaneFiles } from './control-plane.ts';

const CONFIGURATION = 'apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\n';

function found(files: Readonly<Record<string, string | Buffer>>): string[] {
  const seen = new ControlPlaneFiles();
  for (const [path, content] of Object.entries(files)) seen.add(path, Buffer.from(content));
  return seen.configurations().map(({ path }) => path);
}

describe('the encryption configuration among stored files', () => {
  test('is detected by its content, even if it was saved on Windows', () => {
    expect(found({ '/etc/kubernetes/admin.conf': 'kind: Config', '/etc/kubernetes/enc/enc.yaml': CONFIGURATION })).toEqual([
      '/etc/kubernetes/enc/enc.yaml',
    ]);
    expect(found({ '/a': Buffer.from(`\ufeff${CONFIGURATION}`, 'utf16le') })).toEqual(['/a']);
    expect(found({ '/a': JSON.stringify({ kind: 'EncryptionConfiguration' }) })).toEqual(['/a']);
  });

  test.each([
    ['    - --encryption-provider-config=/etc/kubernetes/enc/enc.yaml', '/etc/kubernetes/enc/enc.yaml'],
    // The path in the container differs from the path on the host.
    ['    - "--encryption-provider-config=/config/enc.yaml"', '/etc/kubernetes/enc/enc.yaml'],
    ['kube-apiserver-arg: ["encryption-provider-config=/etc/kubernetes/enc/enc.yaml"]', '/etc/kubernetes/enc/enc.yaml'],
  ])('is the one that the API server references: %s', (flag, path) => {
    const copies = { '/etc/kubernetes/enc/enc.old': CONFIGURATION, [path]: CONFIGURATION };
    expect(found({ '/etc/kubernetes/manifests/kube-apiserver.yaml': flag, ...copies })).toEqual([path]);
    expect(found(copies)).toHaveLength(2);
  });
});
