import { describe, expect, test } from 'vitest';
import { bitnamiManifest, customManifest, podsIn, sidecarManifest } from '../../../../test/support/kubernetes/statefulsets.ts';
import { refuseUnstartable } from './members.ts';

const facts = (text: string, given: Parameters<typeof podsIn>[2] = {}): unknown =>
  podsIn(text, {}, given).members.map(({ name, peerUrls, clientUrls, dataDir, mounts }) => [
    name,
    peerUrls.join(),
    clientUrls.join(),
    dataDir,
    mounts.map(({ claim, path }) => `${claim} at ${path}`).join(),
  ]);

describe('the members of a StatefulSet', () => {
  test('are found in our chart', () => {
    expect(facts(sidecarManifest())).toEqual(
      [0, 1, 2].map((n) => [
        `etcd-${n}`,
        `http://etcd-${n}.etcd:2380`,
        `http://etcd-${n}.etcd:2379`,
        '/var/lib/etcd/data',
        `data-etcd-${n} at /var/lib/etcd`,
      ]),
    );
  });

  test('are found in the Bitnami chart, without the Service address', () => {
    const host = 'db-headless.shop.svc.cluster.local';
    expect(facts(bitnamiManifest())).toEqual(
      [0, 1, 2].map((n) => [
        `db-${n}`,
        `http://db-${n}.${host}:2380`,
        `http://db-${n}.${host}:2379`,
        '/bitnami/etcd/data',
        `data-db-${n} at /bitnami/etcd`,
      ]),
    );
  });

  test.each([
    'registry.example.org:5000/bitnami/etcd:3.5.21',
    `localhost:5000/etcd:v3.5.21@sha256:${'3'.repeat(64)}`,
    '10.0.3.5:5000/rancher/mirrored-coreos-etcd:v3.5.21',
  ])('are found with the image %s', (image) => {
    const { set, warden } = podsIn(
      `${bitnamiManifest().replace(/image: .*/, `image: ${image}`)}---\n{ kind: Pod, spec: { containers: [{ name: w, image: 'r:5000/etcd-warden@sha256:1' }] } }`,
    );
    expect([set.release, warden?.image]).toEqual(['3.5.21', 'r:5000/etcd-warden@sha256:1']);
  });

  test.each([
    [`env: [{ name: SERVICE, valueFrom: { fieldRef: { fieldPath: "metadata.annotations['a.b/service']" } } }]`, 'annotated'],
    [`env: [{ name: SERVICE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['service']" } } }]`, 'labeled'],
    ['env: [{ name: SERVICE, valueFrom: { configMapKeyRef: { name: settings, key: VICE } } }]', 'mapped'],
    ['envFrom: [{ prefix: SER, configMapRef: { name: settings } }]', 'mapped'],
  ])('take a name from anywhere in the manifests: %s', (env, service) => {
    const args = 'args: [--name=kv-0, --data-dir=/var/run/etcd/a, --initial-advertise-peer-urls=http://kv-0.$(SERVICE):2380]';
    const text = customManifest(`${args}\n${env}`, { replicas: 1 }).replace(
      '  template:',
      '  template:\n    metadata: { annotations: { a.b/service: annotated }, labels: { service: labeled } }',
    );
    const { members } = podsIn(`${text}---\n{ kind: ConfigMap, metadata: { name: settings }, data: { VICE: mapped } }`);
    expect(members[0]!.peerUrls).toEqual([`http://kv-0.${service}:2380`]);
  });

  const script = `
command:
- /bin/sh
- -ec
- |
  exec etcd --name $(hostname) --data-dir /var/run/etcd/default.etcd \\
    --initial-advertise-peer-urls http://\${HOSTNAME}.kv:2380 \\
    --advertise-client-urls http://\${HOSTNAME}.kv:2379 --initial-cluster $(/scripts/members.sh)`;

  test('are found if a shell script starts etcd, even if another script generates the initial cluster', () => {
    expect(podsIn(customManifest(script)).initialCluster).toBe(
      'kv-0=http://kv-0.kv:2380,kv-1=http://kv-1.kv:2380,kv-2=http://kv-2.kv:2380',
    );
  });

  test.each([
    ['for the etcd binary', 'command: [/usr/local/bin/etcd]', ['--data-dir=/var/run/etcd', '--wal-dir=/var/run/etcd/wal']],
    ['as separate arguments', 'command: [etcd]', ['--data-dir', '/var/run/etcd', '--wal-dir', '/var/run/etcd/wal']],
    ['for the image entrypoint', '', ['--data-dir', '/var/run/etcd', '--wal-dir', '/var/run/etcd/wal']],
    ['in a script', 'command: [sh, -c, "exec etcd $0 $*"]', []],
  ])('are found if the data directory is named etcd, with flags %s', (_, start, directoryFlags) => {
    const flags = ['--name=kv-0', '--initial-advertise-peer-urls=http://kv-0.kv:2380', ...directoryFlags, '--log-level=info'];
    const command = start.replace('$0 $*', `${flags.join(' ')} --data-dir /var/run/etcd --wal-dir /var/run/etcd/wal`);
    const text = customManifest(`${command}\nargs: ${JSON.stringify(flags)}`, { replicas: 1 });
    expect(podsIn(text).members).toMatchObject([{ name: 'kv-0', dataDir: '/var/run/etcd', walDir: '/var/run/etcd/wal' }]);
  });

  test('are found after it was scaled to zero', () => {
    const text = bitnamiManifest().replace('replicas: 3', 'replicas: 0');
    expect(podsIn(text).members).toHaveLength(3);
    expect(() => podsIn(customManifest(script, { replicas: 0 }))).toThrow(
      expect.objectContaining({
        code: 'usage',
        message: expect.stringContaining('the StatefulSet kv has no replicas, so its members are unknown'),
      }),
    );
    const three = { initialCluster: 'kv-0=http://a:1,kv-1=http://b:1,kv-2=http://c:1' };
    expect(podsIn(customManifest(script, { replicas: 0 }), {}, three).members.map(({ pod }) => pod.name)).toEqual(['kv-0', 'kv-1', 'kv-2']);
  });

  test('can have names that only the user knows', () => {
    const given = { initialCluster: 'm1=http://kv-0.kv:2380,m2=http://kv-1.kv:2380', dataDir: '/var/run/etcd/{member}' };
    expect(
      podsIn(customManifest('command: [/start]'), {}, given).members.map(({ name, pod, dataDir }) => [name, pod.name, dataDir]),
    ).toEqual([
      ['m1', 'kv-0', '/var/run/etcd/m1'],
      ['m2', 'kv-1', '/var/run/etcd/m2'],
    ]);
    expect(() => podsIn(customManifest('command: [/start]'), {}, { ...given, initialCluster: 'm1=http://10.0.0.1:2380' })).toThrow(
      expect.objectContaining({
        code: 'usage',
        message: expect.stringContaining('--initial-cluster lists member m1, which is not a pod of the StatefulSet kv'),
      }),
    );
  });
});

describe('the error for an incomplete manifest names what is missing', () => {
  const flags = (...args: readonly string[]): string => customManifest(`command: [etcd]\nargs: ${JSON.stringify(args)}\n${ENV}`);
  const ENV = `env:
- { name: NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
- { name: IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
- { name: PLACE, valueFrom: { configMapKeyRef: { name: settings, key: place } } }`;
  const name = '--name=$(NAME)';
  const urls = '--initial-advertise-peer-urls=http://$(NAME).kv:2380';

  test.each([
    [
      [urls, '--data-dir=/var/run/etcd/a'],
      'usage',
      /determine the name of kv-0 from the manifest: it depends on --name, which the pod does not set/,
      /--initial-cluster kv-0=http:\/\/kv-0\.kv:2380,/,
    ],
    [
      [name, '--data-dir=/var/run/etcd/a', '--initial-advertise-peer-urls=http://$(IP):2380'],
      'usage',
      /comes from status\.podIP/,
      /--initial-cluster /,
    ],
    [
      [name, urls, '--data-dir=$(PLACE)'],
      'usage',
      /data-dir of kv-0 from the manifest: it depends on the environment variable PLACE, which comes from the ConfigMap settings/,
      /--data-dir PATH/,
    ],
    [
      [name, urls, '--data-dir=kv.etcd'],
      'usage',
      /the data-dir of kv-0 is the relative path kv\.etcd, and the manifest does not set a working directory/,
      /--data-dir PATH/,
    ],
    [[name, urls, '--data-dir=/data'], 'refused', /\/data of kv-0 is not in a volume: Kubernetes deletes it with the pod/, /--data-dir/],
  ])('%j', (args, code, message, hint) => {
    expect(() => podsIn(flags(...args))).toThrow(
      expect.objectContaining({ code, message: expect.stringMatching(message) as string, hint: expect.stringMatching(hint) as string }),
    );
  });

  test('a volume that is deleted with the pod is refused', () => {
    const text = flags(name, urls, '--data-dir=/var/run/etcd/a')
      .replace('volumeClaimTemplates: [{ metadata: { name: data } }]', '')
      .replace('      containers:', '      volumes: [{ name: data, emptyDir: {} }]\n      containers:');
    expect(() => podsIn(text)).toThrow(
      expect.objectContaining({
        code: 'refused',
        message: expect.stringContaining('/var/run/etcd/a of kv-0 is in the volume data, which is of type emptyDir, not a PVC'),
      }),
    );
  });

  test('a manifest with no etcd StatefulSet, or with two, is refused', () => {
    expect(() => podsIn('kind: Deployment\nmetadata: { name: a }')).toThrow(
      expect.objectContaining({ code: 'usage', message: expect.stringContaining('the manifest contains no StatefulSet, only Deployment') }),
    );
    expect(() => podsIn(customManifest('').replaceAll('etcd', 'redis'))).toThrow(
      expect.objectContaining({ code: 'usage', message: expect.stringContaining('no container of the StatefulSet kv runs etcd') }),
    );
    expect(() => podsIn(`${sidecarManifest()}---\n${bitnamiManifest()}`)).toThrow(
      expect.objectContaining({
        code: 'usage',
        message: expect.stringContaining('several StatefulSets in the manifest run etcd: etcd, db'),
      }),
    );
  });
});

describe('a StatefulSet that would not start after the restore is refused', () => {
  const refusal = (text: string, members = 3): void => refuseUnstartable(podsIn(text).set, members);
  const own = (probe: string, spec = 'podManagementPolicy: OrderedReady'): string =>
    customManifest(
      `command: [etcd]\nargs: [--name=kv-0, --data-dir=/var/run/etcd/a, --initial-advertise-peer-urls=http://a:1]\nreadinessProbe: ${probe}`,
      { spec, replicas: 1 },
    );

  test.each([
    ['{ httpGet: { path: /readyz, port: 2381 } }', true],
    ['{ httpGet: { path: /health, port: 2379 } }', true],
    ['{ exec: { command: [sh, -c, etcdctl endpoint health] } }', true],
    ['{ exec: { command: [sh, -c, "wget -qO- http://localhost:2379/health | grep true"] } }', true],
    ['{ exec: { command: [curl, -f, "http://localhost:2379/health?serializable=true"] } }', false],
    ['{ httpGet: { path: "/health?serializable=true", port: 2379 } }', false],
    ['{ httpGet: { path: /livez, port: 2381 } }', false],
    ['{ exec: { command: [etcdctl, endpoint, status] } }', false],
    ['{ tcpSocket: { port: 2379 } }', false],
  ])('OrderedReady with the readiness probe %s: %s', (probe, isRefused) => {
    const reason = /starts kv-1 only when kv-0 is ready, and the readinessProbe of kv-0 needs a quorum/;
    // OrderedReady is the default policy.
    for (const spec of ['podManagementPolicy: OrderedReady', ''])
      if (isRefused) expect(() => refusal(own(probe, spec))).toThrow(reason);
      else refusal(own(probe, spec));
    refusal(own(probe), 1);
  });

  test('disaster recovery in the Bitnami chart would replace the restored data', () => {
    refusal(bitnamiManifest());
    refusal(bitnamiManifest({ env: "            - { name: ETCD_DISASTER_RECOVERY, value: 'no' }" }));
    expect(() => refusal(bitnamiManifest({ env: "            - { name: ETCD_DISASTER_RECOVERY, value: 'yes' }" }))).toThrow(
      expect.objectContaining({ code: 'refused', hint: expect.stringContaining('disasterRecovery.enabled=false') as string }),
    );
    expect(() => refusal(bitnamiManifest({ policy: 'OrderedReady' }))).toThrow(/OrderedReady/);
  });
});
