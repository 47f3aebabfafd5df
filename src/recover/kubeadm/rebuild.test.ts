/** kubeadm is replaced by manifests that it wrote. test/nodes/recover-from-nothing.test.ts runs the real one. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { boltFile, inMemory } from '../../../test/support/database/bolt-file.ts';
import { recordsOf } from '../../../test/support/database/records.ts';
import { memoryScratch } from '../../../test/support/database/history.ts';
import { configurationText, encryptedValue, type TestKey, testKey } from '../../../test/support/kubernetes/encrypted-values.ts';
import { createCa } from '../../../test/support/network/certificates.ts';
import { writeTar } from '../../archive/tar.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { dataReaderOf } from './keys.ts';
import { type FileSet, readArchive } from './file-sets.ts';
import { evaluatePreflight, type Rendered, type RenderRequest } from './kubeadm.ts';
import { describePod, PODS, withAddress, withEncryption, withFlags } from './manifests.ts';
import { planRebuild, type Rebuild, stepsAfterNewControlPlane } from './rebuild.ts';

type Files = Record<string, string>;

const { signal } = new AbortController();
const PKI = '/etc/kubernetes/pki';
const API_SERVER = '/etc/kubernetes/manifests/kube-apiserver.yaml';
/** The fixtures have 10.0.0.1. No host has either address. */
const [OLD, NEW] = ['198.51.100.1', '203.0.113.7'];
const fixture = (name: string, release = 'v1.37.2'): string =>
  readFileSync(join(import.meta.dirname, `../../../test/fixtures/kubeadm-${release}/${name}.yaml`), 'utf8');
const manifestsAt = (address: string, release?: string): Files =>
  Object.fromEntries(PODS.map((pod) => [`/etc/kubernetes/manifests/${pod}.yaml`, fixture(pod, release).replaceAll('10.0.0.1', address)]));

function createKeys(): Files {
  const pairs = ['ca', 'sa', 'front-proxy-ca', 'etcd/ca'].flatMap((name): [string, string][] => {
    const { certificate, key } = createCa().issue({ commonName: name });
    return [
      [`${PKI}/${name}.crt`, certificate],
      [`${PKI}/${name}.key`, key],
    ];
  });
  return Object.fromEntries(pairs);
}
const KEYS = createKeys();
const COMPLETE = { ...KEYS, ...manifestsAt(OLD) };

function setOf(name: string, files: Files): FileSet {
  return { name, files: new Map(Object.entries(files).map(([path, text]) => [path, { content: Buffer.from(text), mode: 0o600 }])) };
}

async function render({ keys, kubelet }: RenderRequest): Promise<Rendered> {
  const manifests = manifestsAt(NEW);
  const inputs = await Promise.all(Object.values(manifests).map(async (text) => [...(await describePod(text)).inputs.values()]));
  const { files } = setOf('kubeadm', {
    ...Object.fromEntries(inputs.flat().map((path) => [path, 'generated'])),
    ...Object.fromEntries([...keys].map(([path, { content }]) => [`${PKI}/${path}`, content.toString()])),
    ...manifests,
    ...(kubelet !== undefined && { '/var/lib/kubelet/config.yaml': kubelet }),
    '/etc/kubernetes/kubelet.conf': JSON.stringify({
      clusters: [{ cluster: { server: 'https://lb:6443' } }],
      users: [{ user: { 'client-certificate-data': btoa('certificate'), 'client-key-data': btoa('key') } }],
    }),
  });
  return { files: new Map(files), warnings: [] };
}

interface Scene {
  readonly stored?: readonly Files[];
  readonly host?: Files;
  readonly cluster?: object;
  readonly encryptWith?: TestKey;
  readonly newCa?: boolean;
}

async function plan({ stored = [COMPLETE], host = {}, cluster = {}, encryptWith, newCa = false }: Scene): Promise<Rebuild> {
  const root = mkdtempSync(join(tmpdir(), 'rebuild-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [path, text] of Object.entries(host)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  const configMaps = {
    'kube-system/kubeadm-config': { ClusterConfiguration: JSON.stringify({ kubernetesVersion: 'v1.37.2', ...cluster }) },
    'kube-system/kubelet-config': { kubelet: 'maxPods: 7' },
    'kube-system/kube-root-ca.crt': { 'ca.crt': KEYS[`${PKI}/ca.crt`] },
    'kube-public/cluster-info': { kubeconfig: `clusters:\n- cluster:\n    server: https://${OLD}:6443\n` },
  };
  const changes = Object.entries(configMaps).map(([name, data], index) => {
    const [key, main] = [`/registry/configmaps/${name}`, BigInt(index + 2)];
    const plain = Buffer.from(JSON.stringify({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data }));
    const value = encryptWith === undefined ? plain : encryptedValue(encryptWith, key, plain);
    return { key: Buffer.from(key), main, sub: 0n, tombstone: false, createRevision: main, version: 1n, lease: 0n, value };
  });
  const db = await openBolt(inMemory(boltFile({ key: recordsOf(changes), meta: [] }).bytes), signal);
  const request = {
    readData: dataReaderOf(db, memoryScratch(), signal),
    stored: stored.map((files, index) => () => Promise.resolve(setOf(`backup-${index}`, files))),
    newCa,
    lostHosts: [OLD],
    ...(host['/etc/kubernetes/kubelet.conf'] === undefined && { name: 'new' }),
    scratchDirectory: root,
    root,
  };
  return planRebuild(request, signal, { checkVersions: () => Promise.resolve(), render });
}

function textAt({ files }: Rebuild, path: string): string | undefined {
  const file = files.find((each) => each.path === path);
  return file !== undefined && 'content' in file ? file.content.toString() : undefined;
}

describe('a new host', () => {
  test('gets the stored keys, the kubelet configuration of the data, and the old manifests with its own name and address', async () => {
    const issuer = `https://${OLD}:6443`;
    const edited = withFlags(COMPLETE[API_SERVER]!, { 'service-account-issuer': issuer });
    const rebuild = await plan({ stored: [{ ...COMPLETE, [API_SERVER]: edited, '/etc/kubernetes/manifests/kube-vip.yaml': '' }] });
    expect(textAt(rebuild, `${PKI}/sa.key`)).toBe(KEYS[`${PKI}/sa.key`]);
    expect(textAt(rebuild, '/var/lib/kubelet/config.yaml')).toBe('maxPods: 7');
    expect(textAt(rebuild, '/etc/kubernetes/kubelet.conf')).toContain(`server: https://${NEW}:6443`);
    expect(
      Object.values(rebuild.manifests)
        .join('')
        .match(/.*198\.51.*/g),
    ).toEqual([`    - --service-account-issuer=${issuer}`]);
    expect((await describePod(rebuild.manifests.etcd)).flags.get('initial-cluster')).toBe(`new=https://${NEW}:2380`);
    expect(rebuild.facts).toMatchObject({ oldServer: issuer, endpoint: undefined, filesFrom: ['backup-0'], createdKeys: [] });
    expect(rebuild.facts.warnings).toEqual([expect.stringContaining('kube-vip.yaml is not started')]);
    expect(stepsAfterNewControlPlane(rebuild.facts)[0]?.commands[0]).toContain(`s|server: .*|server: https://${NEW}:6443|`);
  });

  test.each([OLD, `${OLD}:6443`])(
    'replaces the controlPlaneEndpoint %s, which is the address of a lost host',
    async (controlPlaneEndpoint) => {
      const { facts } = await plan({ cluster: { controlPlaneEndpoint } });
      expect(facts).toMatchObject({ endpoint: undefined, oldServer: `https://${OLD}:6443` });
    },
  );

  test('keeps a virtual IP as the controlPlaneEndpoint, even if the old API server advertised it', async () => {
    const virtual = '198.51.100.200';
    const stored = [{ ...COMPLETE, [API_SERVER]: withFlags(COMPLETE[API_SERVER]!, { 'advertise-address': virtual }) }];
    const { facts } = await plan({ stored, cluster: { controlPlaneEndpoint: virtual } });
    expect(facts).toMatchObject({ endpoint: `https://${virtual}:6443`, oldServer: undefined });
  });

  test('takes its keys from another backup if the first has none, or those of another cluster', async () => {
    const rebuild = await plan({ stored: [{}, { ...COMPLETE, ...createKeys() }, COMPLETE] });
    expect(rebuild.facts.filesFrom).toEqual(['backup-2']);
    expect(textAt(rebuild, `${PKI}/ca.key`)).toBe(KEYS[`${PKI}/ca.key`]);
  });

  test('does not use stored manifests of another minor version', async () => {
    const { manifests, facts } = await plan({ stored: [{ ...KEYS, ...manifestsAt(OLD, 'v1.31.14') }] });
    expect(manifests['kube-apiserver']).toContain('kube-apiserver:v1.37.2');
    expect(facts.warnings).toEqual([expect.stringContaining('manual edits')]);
  });

  test('is refused without the keys, with the cost of new ones, and goes on with --new-ca', async () => {
    await expect(plan({ stored: [] })).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringMatching(/the cluster CA \(ca\.key\).*no backup has stored files/),
      hint: expect.stringMatching(/--new-ca.*joined again.*token becomes invalid/),
    });
    expect((await plan({ stored: [], newCa: true })).facts.createdKeys).toEqual(['ca', 'sa', 'front-proxy-ca', 'etcd/ca']);
  });

  test('gets only the missing keys from --new-ca', async () => {
    const { facts } = await plan({ stored: [{ ...COMPLETE, [`${PKI}/etcd/ca.key`]: KEYS[`${PKI}/ca.key`]! }], newCa: true });
    expect(facts.createdKeys).toEqual(['etcd/ca']);
  });

  test('needs the files that its pods read: its own come first, then stored ones', async () => {
    const path = `${PKI}/audit.yaml`;
    const files = { ...COMPLETE, [API_SERVER]: withFlags(COMPLETE[API_SERVER]!, { 'audit-policy-file': path }) };
    await expect(plan({ stored: [files] })).rejects.toThrow(`neither stored nor on this host: ${path} (kube-apiserver)`);
    expect(textAt(await plan({ stored: [files, { [path]: 'stored' }] }), path)).toBe('stored');
    expect(textAt(await plan({ stored: [{ ...files, [path]: 'stored' }], host: { [path]: 'own' } }), path)).toBeUndefined();
  });

  test('is refused for a cluster with an external etcd', async () => {
    await expect(plan({ cluster: { etcd: { external: {} } } })).rejects.toThrow('has an external etcd');
  });
});

describe('encrypted data', () => {
  const [key, wrong] = [testKey('aescbc', 'key1', 'a'), testKey('aescbc', 'key1', 'b')];
  const path = '/etc/kubernetes/enc/enc.yaml';
  const configOf = (each: TestKey, identity = true): string => configurationText([{ resources: ['configmaps'], keys: [each], identity }]);
  const withConfig = (text: string): Files => ({ ...COMPLETE, [API_SERVER]: withEncryption(COMPLETE[API_SERVER]!, path), [path]: text });

  test('is read with the first stored configuration that decrypts it', async () => {
    const rebuild = await plan({ encryptWith: key, stored: [withConfig(configOf(wrong)), withConfig(configOf(key))] });
    expect(textAt(rebuild, path)).toBe(configOf(key));
  });

  test('makes a manifest without the flag use the configuration', async () => {
    const { manifests } = await plan({ encryptWith: key, stored: [KEYS], host: { [path]: configOf(key) } });
    expect((await describePod(manifests['kube-apiserver'])).inputs.get('encryption-provider-config')).toBe(path);
  });

  test('is refused without its key, also with --new-ca', async () => {
    await expect(plan({ encryptWith: key, newCa: true })).rejects.toThrow('4 configmaps need the aescbc key key1');
    await expect(plan({ encryptWith: key, stored: [withConfig(configOf(wrong))] })).rejects.toThrow('need a different aescbc key');
  });

  test('a later configuration that cannot read plain data is refused', async () => {
    await expect(plan({ stored: [withConfig(configOf(key, false))] })).rejects.toThrow('has no identity provider');
  });
});

test('a host whose address has changed needs no backup, and keeps its node name and its kubelet settings', async () => {
  const { certificate } = createCa().issue({ commonName: 'system:node:cp1.example' });
  const kubeconfig = {
    clusters: [{ cluster: { server: 'https://lb' } }],
    users: [{ user: { 'client-certificate-data': btoa(certificate) } }],
  };
  const host = {
    ...COMPLETE,
    '/etc/kubernetes/kubelet.conf': JSON.stringify(kubeconfig),
    '/var/lib/kubelet/config.yaml': 'maxPods: 9',
    '/etc/default/kubelet': `KUBELET_EXTRA_ARGS=--node-ip=${OLD} --cluster-dns=${OLD}`,
  };
  const rebuild = await plan({ stored: [], host });
  expect(rebuild.facts).toMatchObject({ name: 'cp1.example', address: NEW, filesFrom: ['this host'] });
  expect(textAt(rebuild, '/etc/default/kubelet')).toBe(`KUBELET_EXTRA_ARGS=--node-ip=${NEW} --cluster-dns=${OLD}`);
  expect([textAt(rebuild, '/var/lib/kubelet/config.yaml'), textAt(rebuild, `${PKI}/ca.key`)]).toEqual([undefined, undefined]);
});

test('an address is replaced only where it stands alone', () => {
  expect(withAddress('- --etcd-servers=https://10.0.0.1:2379,https://10.0.0.12:2379\n', ['10.0.0.1'], '10.9.9.9')).toBe(
    '- --etcd-servers=https://10.9.9.9:2379,https://10.0.0.12:2379\n',
  );
  expect(withAddress(fixture('etcd-ipv6'), ['fd00::11'], 'fd00::99')).toBe(fixture('etcd-ipv6').replaceAll('fd00::11', 'fd00::99'));
});

test('stored files are also found through the symlinks that were stored with them', async () => {
  const owner = { mode: 0o600, uid: 0, gid: 0, modifiedNs: 0n };
  const tar = writeTar([
    { ...owner, name: 'etc/kubernetes/pki', type: 'link', target: 'ssl', content: Buffer.alloc(0) },
    { ...owner, name: 'etc/kubernetes/ssl/ca.key', type: 'file', content: Buffer.from('key') },
  ]);
  expect((await readArchive('backup', tar)).files.get(`${PKI}/ca.key`)?.content.toString()).toBe('key');
});

test("of kubeadm's preflight errors, only those that stop a control plane refuse the recovery", () => {
  const output = '\t[ERROR NumCPU]: 1 is less than 2\n\t[ERROR DirAvailable--var-lib-etcd]: not empty\n\t[ERROR Port-10250]: in use\n';
  expect(evaluatePreflight(output)).toEqual(["kubeadm's preflight check NumCPU fails: 1 is less than 2"]);
  expect(() => evaluatePreflight(`${output}\t[ERROR CRI]: container runtime is not running`)).toThrow('container runtime is not running');
});

test("kubeadm's warnings are shown, and a port may be held only by a pod that the recovery stops", () => {
  const output = '\t[WARNING Hostname]: unknown\n\t[WARNING Service-Kubelet]: not enabled\n\t[ERROR Port-8443]: Port 8443 is in use\n';
  expect(evaluatePreflight(output, ['kube-apiserver'])).toEqual(["kubeadm's preflight check Hostname warns: unknown"]);
  expect(() => evaluatePreflight(output, ['etcd'])).toThrow(expect.objectContaining({ hint: expect.stringContaining('sport = :8443') }));
});
