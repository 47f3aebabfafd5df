import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { readPodLaunches } from '../instances/pods.ts';
import { givenSettings, settingOf } from '../settings.ts';
import { membershipChanges, withConfigValue, withPodFlag } from './settings-text.ts';
import { planUnitEdits } from './systemd.ts';

const ALONE = 'm1=https://10.0.0.1:2380';
const CHANGES = [
  { flag: 'initial-cluster', value: ALONE },
  { flag: 'initial-cluster-state', value: 'existing' },
];

test('a member is set to join only its own cluster, and loses the flags that would start another', () => {
  const args = ['--initial-advertise-peer-urls=https://10.0.0.1:2380', '--force-new-cluster', '--discovery-srv=example.org'];
  expect(membershipChanges(['https://10.0.0.1:2380'], ALONE, { settings: givenSettings(args, []), complete: true })).toEqual([
    ...CHANGES,
    { flag: 'force-new-cluster', value: undefined },
    { flag: 'discovery-srv', value: undefined },
  ]);
});

test('a member list in another order is left as it is', () => {
  const args = ['--initial-advertise-peer-urls=a', '--initial-cluster=m2=b,m1=a', '--initial-cluster-state=existing'];
  expect(membershipChanges(['a'], 'm1=a,m2=b', { settings: givenSettings(args, []), complete: true })).toEqual([]);
});

describe('the settings of a unit are changed where they are defined', () => {
  const host = useFakeHost();
  const UNIT = '/etc/systemd/system/etcd.service';
  const edit = async (files: Record<string, string>, changes: Parameters<typeof planUnitEdits>[1] = CHANGES) => {
    host.write(files);
    const edits = await planUnitEdits('etcd.service', changes, new AbortController().signal, { root: host.root });
    return Object.fromEntries(edits.map(({ path, text }) => [path.slice(host.root.length), text]));
  };

  test('in an environment file, with its quotes, comments and line ends', async () => {
    const text = '# ETCD_INITIAL_CLUSTER=old\r\nETCD_INITIAL_CLUSTER="m1=a,\\\r\nm2=b"\r\nETCD_INITIAL_CLUSTER_TOKEN=t\r\n';
    expect(await edit({ [UNIT]: unitOf('EnvironmentFile=/etc/etcd.env', 'ExecStart=/usr/bin/etcd'), '/etc/etcd.env': text })).toEqual({
      '/etc/etcd.env': `# ETCD_INITIAL_CLUSTER=old\r\nETCD_INITIAL_CLUSTER="${ALONE}"\r\nETCD_INITIAL_CLUSTER_TOKEN=t\r\nETCD_INITIAL_CLUSTER_STATE=existing\r\n`,
    });
  });

  test('on a command line of several lines', async () => {
    const lines = (cluster: string, state: string) =>
      unitOf(
        `ExecStart=/usr/local/bin/etcd \\\n  --initial-cluster-token t \\\n  --initial-cluster${cluster} \\\n  --initial-cluster-state${state}`,
      );
    expect(await edit({ [UNIT]: lines(' m1=a,m2=b', ' new') })).toEqual({ [UNIT]: lines(`=${ALONE}`, '=existing') });
  });

  test('in the variable that a flag refers to', async () => {
    const unit = unitOf('EnvironmentFile=/etc/e', 'ExecStart=/usr/bin/etcd --initial-cluster=${ETCD_INITIAL_CLUSTER}');
    expect(await edit({ [UNIT]: unit, '/etc/e': 'ETCD_INITIAL_CLUSTER=m2=b\n' }, CHANGES.slice(0, 1))).toEqual({
      '/etc/e': `ETCD_INITIAL_CLUSTER=${ALONE}\n`,
    });
  });

  test('in a Boolean flag without a value, which does not take the next word', async () => {
    const unit = (flag: string): string => unitOf(`ExecStart=/usr/bin/etcd ${flag} --name m1`);
    const changes = [{ flag: 'enable-pprof', value: 'false' }];
    expect(await edit({ [UNIT]: unit('--enable-pprof') }, changes)).toEqual({ [UNIT]: unit('--enable-pprof=false') });
  });

  test('in a variable that holds flags', async () => {
    const unit = unitOf('EnvironmentFile=/etc/e', 'ExecStart=/usr/bin/etcd $DAEMON_ARGS');
    const changes = [{ flag: 'force-new-cluster', value: undefined }];
    expect(await edit({ [UNIT]: unit, '/etc/e': 'DAEMON_ARGS="--force-new-cluster --name m1"\n' }, changes)).toEqual({
      '/etc/e': 'DAEMON_ARGS=" --name m1"\n',
    });
  });

  test('in a copy of a packaged unit, and in a drop-in if no file can take a variable', async () => {
    expect(await edit({ '/lib/systemd/system/etcd.service': unitOf('ExecStart=/usr/bin/etcd --initial-cluster=m2=b') })).toEqual({
      [UNIT]: unitOf(`ExecStart=/usr/bin/etcd --initial-cluster=${ALONE}`),
      [`${UNIT}.d/zz-etcd-warden.conf`]: '[Service]\nEnvironment=ETCD_INITIAL_CLUSTER_STATE=existing\n',
    });
  });

  test.each([
    ['# ours\nInitial-Cluster: m2=b\nname: m1\n', `# ours\nInitial-Cluster: ${ALONE}\nname: m1\ninitial-cluster-state: existing\n`],
    ['{"name": "m1"}', `{\n  "name": "m1",\n  "initial-cluster": "${ALONE}",\n  "initial-cluster-state": "existing"\n}\n`],
  ])('in the configuration file %j', async (before, after) => {
    const unit = unitOf('ExecStart=/usr/bin/etcd --config-file /etc/etcd.yml');
    expect(await edit({ [UNIT]: unit, '/etc/etcd.yml': before })).toEqual({ '/etc/etcd.yml': after });
  });

  test('and an edit that would have no effect is refused', async () => {
    const unit = unitOf('ExecStart=/usr/bin/etcd --config-file /etc/etcd.yml');
    await expect(edit({ [UNIT]: unit, '/etc/etcd.yml': 'name: [' })).rejects.toMatchObject({ code: 'refused' });
  });
});

describe('the manifest of a static pod', () => {
  test.each(['kubeadm-v1.31.14/etcd.yaml', 'kubeadm-v1.37.2/etcd.yaml', 'kubeadm-v1.37.2/etcd-ipv6.yaml'])(
    '%s changes in two lines',
    (name) => {
      const before = readFileSync(join(import.meta.dirname, '../../../test/fixtures', name), 'utf8');
      const added = CHANGES.reduce(withPodFlag, before)
        .split('\n')
        .filter((line) => !before.split('\n').includes(line));
      expect(added).toEqual([`    - --initial-cluster=${ALONE}`, '    - --initial-cluster-state=existing']);
    },
  );

  test.each(['\n', '\r\n'])('keeps its comments, quotes, spacing and the line end %j', (newline) => {
    const before = readFileSync(join(import.meta.dirname, '../../../test/support/static-pod.yaml'), 'utf8').replaceAll('\n', newline);
    const after = before
      .replace('INITIAL_CLUSTER', ALONE)
      .replace('=4294967296', `=4294967296${newline}    - --initial-cluster-state=existing`);
    expect(CHANGES.reduce(withPodFlag, before)).toBe(after);
  });

  test('can have a value as a separate argument or as a variable, and keeps octal numbers', async () => {
    const pod = `kind: Pod
spec:
  containers:
    - name: etcd
      command: [etcd]
      args: [--initial-cluster, m2=b, --name=m1]
      env: [{ name: ETCD_INITIAL_CLUSTER_STATE, value: new }]
  volumes: [{ name: keys, secret: { defaultMode: 0400 } }]
`;
    const text = CHANGES.reduce(withPodFlag, pod);
    const [launch] = await readPodLaunches(text, '/');
    expect(launch?.settings.map(({ name }) => name).toSorted()).toEqual(['initial-cluster', 'initial-cluster-state', 'name']);
    expect(settingOf(launch!, 'initial-cluster')).toBe(ALONE);
    expect(text).toContain('defaultMode: 0400');
  });
});

describe('a configuration file', () => {
  test.each([
    ['quota-backend-bytes', '4_096', "quota-backend-bytes: '1' # bytes\n", 'quota-backend-bytes: 4096 # bytes\n'],
    ['snapshot-count', '010', 'Snapshot-Count: 1\nsnapshot-count: 2\n', 'Snapshot-Count: 8\n'],
    ['auto-compaction-retention', '1', 'name: a\n', 'name: a\nauto-compaction-retention: "1"\n'],
    ['grpc-keepalive-timeout', '1m1.5s', 'name: a\n', 'name: a\ngrpc-keepalive-timeout: 61500000000\n'],
    ['pre-vote', '0', 'pre-vote: yes\n', 'pre-vote: false\n'],
    ['peer-cert-allowed-cn', 'a,b', 'peer-transport-security:\n', 'peer-transport-security:\n  allowed-cn:\n  - a\n  - b\n'],
    ['flag-of-a-later-release', '7', 'name: a\n', 'name: a\nflag-of-a-later-release: 7\n'],
  ])('gets %s=%s in the type that etcd expects', (flag, value, before, after) => {
    expect(withConfigValue(before, { flag, value })).toBe(after);
  });

  test('does not get a setting that etcd would ignore there', () => {
    expect(() => withConfigValue('name: a\n', { flag: 'peer-crl-file', value: '/crl' })).toThrow('does not read peer-crl-file');
  });

  test('is not changed where the change would also reach the other port', () => {
    const text = 'client-transport-security: &tls\n  cert-file: /a\npeer-transport-security: *tls\n';
    for (const flag of ['cert-file', 'peer-cert-file']) expect(() => withConfigValue(text, { flag, value: '/b' })).toThrow('YAML anchor');
  });
});
