import { describe, expect, test } from 'vitest';
import { apiServerManifest } from '../../../test/support/kubernetes/encrypted-values.ts';
import { ControlPlaneFiles } from './control-plane.ts';

const CONFIGURATION = 'apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\n';

const MANIFEST = '/etc/kubernetes/manifests/kube-apiserver.yaml';

function stored(files: Readonly<Record<string, string | Buffer>>): ControlPlaneFiles {
  const seen = new ControlPlaneFiles();
  for (const [path, content] of Object.entries(files)) seen.add(path, Buffer.from(content));
  return seen;
}

function found(files: Readonly<Record<string, string | Buffer>>): string[] {
  return stored(files)
    .candidates()
    .map(({ path }) => path);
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
  ])('is tried first if the API server references it: %s', (flag, path) => {
    const copies = { '/etc/kubernetes/enc/enc.old': CONFIGURATION, [path]: CONFIGURATION };
    expect(found({ [MANIFEST]: flag, ...copies })).toEqual([path, '/etc/kubernetes/enc/enc.old']);
    expect(found(copies)).toHaveLength(2);
  });
});

describe('the file that the API server names', () => {
  test("is the host path behind the flag of the static pod, whatever kubeadm's leftovers say", async () => {
    const files = stored({
      '/etc/kubernetes/tmp/kubeadm-backup-manifests-2026/kube-apiserver.yaml': apiServerManifest('/etc/kubernetes/old/enc.yaml'),
      [MANIFEST]: apiServerManifest('/srv/keys/enc.yaml'),
    });
    expect(await files.namedPaths()).toEqual(['/srv/keys/enc.yaml']);
  });

  test('is none if the static pod has no flag', async () => {
    const files = stored({ [MANIFEST]: apiServerManifest(), '/etc/kubernetes/kubeadm.yaml': 'encryption-provider-config: /a.yaml' });
    expect(await files.namedPaths()).toEqual([]);
  });

  test.each([
    [
      '/etc/systemd/system/kube-apiserver.service',
      '# --encryption-provider-config=/old.yaml\n --encryption-provider-config /a.yaml \\',
      ['/a.yaml'],
    ],
    ['/etc/rancher/k3s/config.yaml', 'kube-apiserver-arg: [encryption-provider-config=/a.yaml]', ['/a.yaml']],
    ['/etc/default/kube-apiserver', 'ARGS=--encryption-provider-config-automatic-reload=true', []],
    ['/etc/kubernetes/enc.yaml', CONFIGURATION, []],
    ['/k3s/server/cred/encryption-config.json', CONFIGURATION, ['/k3s/server/cred/encryption-config.json']],
  ])('without a static pod, comes from the other settings: %s', async (path, text, named) => {
    expect(await stored({ [path]: text }).namedPaths()).toEqual(named);
  });
});
