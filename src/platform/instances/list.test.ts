import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { podOf, unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { fakeProcess } from '../../../test/support/fake-proc.ts';
import { listInstances, shareInstances } from './list.ts';

const host = useFakeHost();
const list = () => listInstances(new AbortController().signal, host.root);
const directories = async () => (await list()).map(({ effective: { dataDir, walDir } }) => [dataDir, walDir].filter(Boolean).join(' + '));

const UNIT = 'etc/systemd/system/etcd.service';
const MANIFEST = 'etc/kubernetes/manifests/etcd.yaml';
const withEnvironment = (text: string) => ({
  [UNIT]: unitOf('EnvironmentFile=-/etc/default/%p', 'ExecStart=/usr/bin/etcd $ARGS'),
  'etc/default/etcd': text,
});
const withConfig = (text: string | Buffer) => ({
  [UNIT]: unitOf('Environment=ETCD_WAL_DIR=/no', 'ExecStart=/usr/bin/etcd --config-file /etc/etcd.yml --data-dir=/no'),
  'etc/etcd.yml': text,
});
const unit = (...lines: string[]) => ({ [UNIT]: unitOf(...lines) });

describe('the data directory of a stopped etcd', () => {
  test.each<[string, Record<string, string | Buffer>, string?]>([
    ['a backslash without a space', unit('ExecStart=/usr/bin/etcd \\', ' --data-dir=/srv/etcd\\', ' --name=m1')],
    ['CRLF and a value on the next line', unit('ExecStart=/usr/bin/etcd \\\r', ' --data-dir \\\r', '# comment\r', ' /srv/etcd\r')],
    ['a second command', unit('ExecStart=/usr/bin/etcd --data-dir=/srv/etcd', 'ExecStopPost=/usr/bin/etcdutl defrag --data-dir /no')],
    ['a working directory', unit('WorkingDirectory=/srv', 'ExecStart=-/usr/bin/etcd --data-dir etcd')],
    ["etcd's default", unit('WorkingDirectory=/srv', 'ExecStart=/usr/bin/etcd --name m1'), '/srv/m1.etcd'],
    ['a specifier', unit('Environment=ETCD_DATA_DIR=%S/%H', 'ExecStart=/usr/bin/etcd'), `/var/lib/${hostname()}`],
    ['a variable', unit('Environment="A=b c" DATA=/srv/etcd', 'ExecStart=/usr/bin/etcd --data-dir=${DATA}')],
    ['a state directory', unit('StateDirectory=db', 'ExecStart=/usr/bin/etcd --data-dir=${STATE_DIRECTORY}'), '/var/lib/db'],
    ['quotes', unit('ExecStart=/usr/bin/etcd --data-dir="/srv/my etcd" \'--wal-dir=/srv/100%%\''), '/srv/my etcd + /srv/100%'],
    ['wrappers', unit('ExecStart=/usr/bin/ionice -c2 /usr/bin/env ETCD_DATA_DIR=/srv/etcd runuser -u etcd -- /opt/etcd-v3.6.4')],
    [
      'the shell of the CentOS package',
      unit(
        'Environment=ETCD_DATA_DIR=/srv/etcd',
        String.raw`ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd --data-dir=\"$${'{ETCD_DATA_DIR}'}\""`,
      ),
    ],
    ['a bind mount', unit('BindPaths=/srv/etcd:/data', 'ExecStart=/usr/bin/etcd --data-dir=/data')],
    [
      'docker run',
      unit('ExecStart=/usr/bin/docker run --rm --name etcd -v /srv/etcd:/data:Z quay.io/coreos/etcd:v3.6.4 etcd --data-dir=/data'),
    ],
    [
      'podman run with the command of the image',
      unit('ExecStart=/usr/bin/podman run -it --mount type=bind,src=/srv,dst=/x -e ETCD_DATA_DIR=/x/etcd host:5000/etcd@sha256:ab'),
    ],
    ['spaces in an environment file', withEnvironment('ETCD_DATA_DIR = /srv/etcd \r\n')],
    [
      'similar names and comments',
      withEnvironment('ETCD_DATA_DIR="/srv/etcd"\nOLD_ETCD_DATA_DIR=/no\n#ETCD_DATA_DIR=/no\nexport ETCD_DATA_DIR=/no'),
    ],
    ['values on several lines', withEnvironment('A="x\nETCD_WAL_DIR=/no"\nETCD_DATA_DIR=/srv/\\\netcd\n')],
    ['flags in a variable', withEnvironment('ARGS="--name m1 --data-dir /srv/etcd"\nETCD_WAL_DIR=\n')],
    ['a configuration file', withConfig('name: m1\ndata-dir: /srv/etcd # ssd\nwal-dir:\n')],
    ['a byte order mark and a quoted key', withConfig('\uFEFF"data-dir" :\n  /srv/etcd\n')],
    ['UTF-16', withConfig(Buffer.from('\uFEFFdata-dir: /srv/etcd\n', 'utf16le'))],
    ['a repeated key in another case', withConfig('data-dir: /no\ndata-dir: /no\nData-Dir: /srv/etcd\n')],
    [
      'drop-ins in the order of their names',
      {
        'lib/systemd/system/etcd.service': unitOf('EnvironmentFile=/etc/old.env', 'ExecStart=/usr/bin/etcd --data-dir=/no'),
        'etc/old.env': 'ETCD_WAL_DIR=/no\n',
        'etc/systemd/system/etcd.service.d/20-mine.conf': unitOf(
          'EnvironmentFile=',
          'EnvironmentFile=/etc/etcd-*.env',
          'ExecStart=',
          'ExecStart=/usr/bin/etcd',
        ),
        'usr/lib/systemd/system/etcd.service.d/10-theirs.conf': unitOf('Environment=ETCD_WAL_DIR=/wal'),
        'etc/etcd-1.env': 'ETCD_DATA_DIR=/no\n',
        'etc/etcd-2.env': 'ETCD_DATA_DIR=/srv/etcd\n',
      },
      '/srv/etcd + /wal',
    ],
    ['a unit with another name', { 'etc/systemd/system/kv.service': unitOf('ExecStart=/opt/etcd --data-dir=/srv/etcd') }],
    [
      'an instance of a template',
      {
        'lib/systemd/system/etcd@.service': unitOf('ExecStart=/usr/bin/etcd --data-dir=/srv/%i'),
        'etc/systemd/system/a.target.wants/etcd@etcd.service': '',
      },
    ],
    ['a moved hostPath', { [MANIFEST]: podOf(['etcd', '--data-dir=/var/lib/etcd'], '/srv/etcd') }],
    [
      'a directory in the volume',
      { [MANIFEST]: podOf(['etcd'], '/srv', { args: ['--data-dir', '/var/lib/etcd/$(D)'], env: [{ name: 'D', value: 'etcd' }] }) },
    ],
    ['a shell in a pod', { [MANIFEST]: podOf(['/bin/sh', '-ec', 'exec etcd \\\n --data-dir /var/lib/etcd'], '/srv/etcd') }],
    [
      'a manifest that a restore or a replacement holds',
      { 'etc/kubernetes/etcd.yaml.held-by-etcd-warden': podOf(['etcd', '--data-dir=/var/lib/etcd'], '/srv/etcd') },
    ],
    [
      "the kubelet's own manifest directory",
      {
        'var/lib/kubelet/config.yaml': 'staticPodPath: /etc/pods\n',
        'etc/pods/a.json': podOf(['etcd', '--data-dir=/var/lib/etcd'], '/srv/etcd'),
      },
    ],
    [
      'a Docker container',
      {
        'var/lib/docker/containers/ab/config.v2.json': JSON.stringify({
          Name: '/etcd',
          Path: '/usr/local/bin/etcd',
          Args: ['--data-dir=/data'],
          MountPoints: { '/data': { Source: '/srv/etcd' } },
        }),
      },
    ],
    [
      'k3s with another data-dir',
      { 'etc/rancher/k3s/config.yaml': 'data-dir: /srv\n', 'srv/server/db/etcd/member/x': '' },
      '/srv/server/db/etcd',
    ],
    ['k0s', { 'var/lib/k0s/etcd/member/x': '' }, '/var/lib/k0s/etcd'],
  ])('is found with %s', async (_, files, expected = '/srv/etcd') => {
    host.write(files);
    expect(await directories()).toEqual([expected]);
  });

  test.each(['v1.31.14/etcd', 'v1.37.2/etcd-joined', 'v1.37.2/etcd-ipv6'])('is found in the manifest of kubeadm %s', async (name) => {
    host.write({ [MANIFEST]: readFileSync(join(import.meta.dirname, `../../../test/fixtures/kubeadm-${name}.yaml`)) });
    expect(await list()).toMatchObject([{ platform: 'kubeadm', unit: 'etcd', effective: { dataDir: '/var/lib/etcd' } }]);
  });

  test.each<[string, Record<string, string>, string]>([
    ['a start script', unit('ExecStart=/opt/start.sh'), 'start.sh'],
    ['a script called etcd', { ...unit('ExecStart=/opt/etcd --data-dir=/no'), 'opt/etcd': '#!/bin/sh\n' }, 'is a script'],
    ['the output of a command', unit("ExecStart=/bin/sh -c 'etcd --data-dir=$(cat /etc/dir)'"), 'cat /etc/dir'],
    ['a sourced file', unit("ExecStart=/bin/sh -c '. /etc/etcd.env; exec etcd'"), 'sets environment variables'],
    ['a named volume', unit('ExecStart=/usr/bin/docker run -v data:/data etcd etcd --data-dir=/data'), '/data is a path in its container'],
    ['an invalid configuration file', withConfig('- a list') as Record<string, string>, '/etc/etcd.yml'],
    ['a path outside the volumes of a pod', { [MANIFEST]: podOf(['etcd', '--data-dir=/var/lib/etcd-new']) }, 'in its container'],
  ])('is unknown with %s', async (_, files, reason) => {
    host.write(files);
    expect(await list()).toMatchObject([{ effective: { dataDir: undefined, unknown: expect.stringContaining(reason) } }]);
  });
});

test('masked units, aliases, proxies, clients and k3s without etcd are no instances', async () => {
  host.write({
    'lib/systemd/system/etcd.service': unitOf('ExecStart=/usr/bin/etcd'),
    'lib/systemd/system/etcd-warden.service': unitOf('ExecStart=/usr/bin/etcd-warden run'),
    'lib/systemd/system/etcd-proxy.service': unitOf('ExecStart=/usr/bin/etcd grpc-proxy start'),
    'lib/systemd/system/backup.service': unitOf('ExecStart=/usr/bin/tar -cf /a.tar /var/lib/etcd'),
    'etc/kubernetes/manifests/kube-apiserver.yaml': podOf(['kube-apiserver', '--etcd-servers=a']),
    'var/lib/rancher/k3s/server/db/state.db': '',
  });
  mkdirSync(join(host.root, 'etc/systemd/system'), { recursive: true });
  symlinkSync('/dev/null', join(host.root, UNIT));
  symlinkSync(join(host.root, 'lib/systemd/system/etcd.service'), join(host.root, 'etc/systemd/system/etcd2.service'));
  fakeProcess(host.root, 7, { argv: ['etcd', '--version'] });
  fakeProcess(host.root, 8, { argv: ['etcd', 'gateway', 'start'] });
  fakeProcess(host.root, 9, { argv: ['etcd', '--listen-peer-urls=https://127.0.0.1:0'] });
  expect(await list()).toEqual([]);
});

describe('a running etcd', () => {
  const HOST_MOUNTS = [
    '1 0 8:1 / / rw - ext4 /dev/sda1 rw',
    '2 1 8:17 / /mnt/ssd rw - ext4 /dev/sdb1 rw',
    '3 1 0:50 / /run/c/rootfs rw - overlay o rw',
  ];
  const OVERLAY = '5 0 0:50 / / rw - overlay o rw';

  test('in a container has the directories of the host that are mounted there', async () => {
    host.write({ 'proc/self/mountinfo': HOST_MOUNTS.join('\n') });
    const mounts = [OVERLAY, '6 5 8:1 /srv/volume /data rw - ext4 /dev/sda1 rw', '7 5 8:17 /wal /data/member/wal rw - ext4 /dev/sdb1 rw'];
    fakeProcess(host.root, 7, { argv: ['etcd', '--data-dir=/data'], environment: [], mounts });
    fakeProcess(host.root, 8, { argv: ['etcd', '--data-dir=/data'], environment: [], mounts: [OVERLAY] });
    expect(await directories()).toEqual(['/srv/volume + /mnt/ssd/wal', '']);
  });

  test('uses the files that it has open, although its configuration file has changed', async () => {
    host.write(withConfig('name: m1\ndata-dir: /srv/new\n'));
    const open = ['/srv/old/member/snap/db', '/srv/old/member/wal/0-0.wal'];
    fakeProcess(host.root, 7, {
      argv: ['etcd', '--config-file=/etc/etcd.yml'],
      environment: [],
      open,
      cgroup: '0::/system.slice/etcd.service',
    });
    expect(await list()).toMatchObject([
      { pid: 7, conflict: 'the running process uses /srv/old, but the next start of etcd.service uses /srv/new' },
    ]);
  });

  test('has no separate WAL directory while it creates its first WAL file', async () => {
    const open = ['/srv/new/member/snap/db', '/srv/new/member/wal.tmp/0-0.wal'];
    fakeProcess(host.root, 7, { argv: ['etcd', '--data-dir=/srv/new'], environment: [], open });
    expect(await list()).toMatchObject([{ effective: { dataDir: '/srv/new', walDir: undefined } }]);
  });

  test('is one instance with its manifest, also through a symlink, and a second process is another', async () => {
    host.write({ [MANIFEST]: podOf(['etcd', '--name=cp1', '--data-dir=/var/lib/etcd'], '/etcd') });
    host.writeData('/srv/etcd', 0xa1n);
    symlinkSync('srv/etcd', join(host.root, 'etcd'));
    fakeProcess(host.root, 7, { argv: ['etcd', '--name=gw', '--data-dir=/srv/gw'], environment: [] });
    fakeProcess(host.root, 8, { argv: ['etcd', '--name=cp1', '--data-dir=/srv/etcd'], environment: [] });
    expect(await list()).toMatchObject([
      { platform: 'kubeadm', pid: 8, conflict: undefined, identity: { clusterId: 'a1', memberId: '7' }, effective: { dataDir: '/etcd' } },
      { platform: 'plain', label: 'process 7', identity: undefined },
    ]);
  });

  test('in a unit of the same name inside a container is not taken for the unit of the host', async () => {
    host.write(unit('ExecStart=/usr/bin/etcd --data-dir=/srv/etcd'));
    const run = (pid: number, dataDir: string, cgroup: string) =>
      fakeProcess(host.root, pid, { argv: ['etcd', `--data-dir=${dataDir}`], environment: [], cgroup });
    run(7, '/srv/nested', '0::/lxc.payload.a/system.slice/etcd.service');
    run(8, '/srv/etcd', '0::/system.slice/etcd.service');
    expect(await list()).toMatchObject([{ label: 'etcd.service', pid: 8, conflict: undefined }, { label: 'process 7' }]);
  });

  test('with a device as its configuration file has an unknown directory', async () => {
    fakeProcess(host.root, 7, { argv: ['etcd', '--config-file=/device'], environment: [] });
    symlinkSync('/dev/zero', join(host.root, 'device'));
    expect(await list()).toMatchObject([{ effective: { unknown: 'its configuration file /device cannot be read' } }]);
  });

  test("of another user gets its directory from its unit, not from etcd's default", async () => {
    fakeProcess(host.root, 7, { argv: ['/usr/bin/etcd'], cgroup: '0::/system.slice/etcd.service' });
    expect(await directories()).toEqual(['']);
    host.write(withEnvironment('ETCD_DATA_DIR=/srv/etcd\n'));
    expect(await directories()).toEqual(['/srv/etcd']);
  });
});

test.each([
  ['/bin/bash -c "GOMAXPROCS=$(nproc) /opt/etcd"', '/opt/etcd'],
  ['/bin/sh -ec "ulimit -n 65536; exec nice -n -5 /opt/etcd --name=m1"', '/opt/etcd'],
  ['/bin/sh -c "exec etcd"', '/usr/local/bin/etcd'],
  ['/usr/bin/env PATH=/opt etcd', '/opt/etcd'],
  ['etcd', '/usr/local/bin/etcd'],
  ['/bin/sh -c "PATH=/opt etcd"', undefined],
  ['/bin/sh -c "docker run image /opt/etcd"', undefined],
  ['/bin/sh -c "$(cat /etc/bin)/etcd"', undefined],
  ['/bin/sh -c /script/etcd', undefined],
])('the binary of `%s` is %s', async (command, binary) => {
  host.write({ ...unit(`ExecStart=${command}`), 'opt/etcd': '', 'usr/local/bin/etcd': '', 'script/etcd': '#!/bin/sh' });
  expect((await list()).map(({ next }) => next?.binary)).toEqual([binary]);
});

test("a shell's redirection is not the value of a flag", async () => {
  host.write(unit('ExecStart=/bin/sh -c "/opt/etcd --client-cert-auth >> /var/log/etcd.log 2>&1"'));
  expect((await list())[0]?.next?.settings).toEqual([{ name: 'client-cert-auth', value: 'true', source: 'flag' }]);
});

test('concurrent diagnoses share one listing, and one that gives up costs the others nothing', async () => {
  const { signal } = new AbortController();
  const [first, second] = await Promise.all([shareInstances(signal, host.root), shareInstances(signal, host.root)]);
  expect(second).toBe(first);
  expect(await shareInstances(signal, host.root)).not.toBe(first);

  const givesUp = new AbortController();
  const listings = [shareInstances(givesUp.signal, host.root), shareInstances(signal, host.root)];
  givesUp.abort();
  expect((await Promise.allSettled(listings)).map(({ status }) => status)).toEqual(['rejected', 'fulfilled']);
});
