import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { detectPlatform, type DetectedPlatform } from './platform.ts';

const FIXTURES = join(import.meta.dirname, '../../test/fixtures');

let root: string;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'warden-platform-'));
});
afterEach(() => rm(root, { recursive: true, force: true }));

async function file(path: string, content = ''): Promise<void> {
  await mkdir(dirname(join(root, path)), { recursive: true });
  await writeFile(join(root, path), content);
}

const detect = (): Promise<DetectedPlatform> => detectPlatform(new AbortController().signal, root);

const UNIT = '[Service]\nExecStart=/usr/bin/etcd --data-dir /srv/etcd --wal-dir=/srv/wal\n';
const MANIFEST = 'spec:\n  containers:\n  - command:\n    - etcd\n    - --data-dir=/var/lib/etcd\n';

describe('the platform of a host', () => {
  test('is plain when nothing indicates another platform', async () => {
    expect(await detect()).toEqual({
      platform: 'plain',
      reason: 'this host has no RKE2, k3s, kubeadm or systemd unit for etcd',
    });
  });

  test('is RKE2 or k3s regardless of what else is installed, because they own their etcd', async () => {
    await file('lib/systemd/system/etcd.service', UNIT);
    await file('etc/kubernetes/manifests/etcd.yaml', MANIFEST);
    await file('etc/rancher/k3s/k3s.yaml');
    expect(await detect()).toEqual({ platform: 'k3s', reason: '/etc/rancher/k3s exists' });
    await file('var/lib/rancher/rke2/server/token');
    expect(await detect()).toEqual({ platform: 'rke2', reason: '/var/lib/rancher/rke2/server exists' });
  });

  test('is kubeadm when there is an etcd static pod, which specifies the data directory', async () => {
    await file('lib/systemd/system/etcd.service', UNIT);
    await file('etc/kubernetes/manifests/etcd.yaml', MANIFEST);
    expect(await detect()).toEqual({ platform: 'kubeadm', reason: '/etc/kubernetes/manifests/etcd.yaml exists', dataDir: '/var/lib/etcd' });
  });

  test.each(['v1.31.14/etcd', 'v1.31.14/etcd-joined', 'v1.37.2/etcd', 'v1.37.2/etcd-joined', 'v1.37.2/etcd-ipv6'])(
    'is kubeadm for the manifest that kubeadm %s wrote',
    async (written) => {
      await file('etc/kubernetes/manifests/etcd.yaml', await readFile(join(FIXTURES, `kubeadm-${written}.yaml`), 'utf8'));
      expect(await detect()).toMatchObject({ platform: 'kubeadm', dataDir: '/var/lib/etcd' });
    },
  );

  test.each(['manifests.before-restore/etcd.yaml', 'etcd.yaml.held-by-etcd-warden'])(
    'is still kubeadm while a restore or a replacement keeps the static pod at %s',
    async (path) => {
      await file(`etc/kubernetes/${path}`, MANIFEST);
      expect(await detect()).toMatchObject({ platform: 'kubeadm', reason: `/etc/kubernetes/${path} exists`, dataDir: '/var/lib/etcd' });
    },
  );

  test("is systemd when there is an etcd unit, and the administrator's unit overrides the distribution's", async () => {
    await file('lib/systemd/system/etcd.service', UNIT);
    expect(await detect()).toEqual({
      platform: 'systemd',
      reason: 'etcd.service is in /lib/systemd/system',
      unit: 'etcd',
      dataDir: '/srv/etcd',
      walDir: '/srv/wal',
    });
    await file('etc/systemd/system/etcd-member.service', '[Service]\nEnvironment="ETCD_DATA_DIR=/data/etcd"\nExecStart=/usr/bin/etcd\n');
    expect(await detect()).toMatchObject({ unit: 'etcd-member', dataDir: '/data/etcd' });
  });

  test('is not systemd when the unit is masked or belongs to another service', async () => {
    await mkdir(join(root, 'etc/systemd/system'), { recursive: true });
    await symlink('/dev/null', join(root, 'etc/systemd/system/etcd.service'));
    await file('lib/systemd/system/etcd.service', UNIT);
    await file('lib/systemd/system/etcd-warden.service', UNIT);
    expect(await detect()).toMatchObject({ platform: 'plain' });
  });

  test('is systemd with the unit itself, not with the symlink for its alias', async () => {
    await file('lib/systemd/system/etcd.service', UNIT);
    await mkdir(join(root, 'etc/systemd/system'), { recursive: true });
    await symlink('/lib/systemd/system/etcd.service', join(root, 'etc/systemd/system/etcd2.service'));
    expect(await detect()).toMatchObject({ unit: 'etcd' });
  });

  test('is systemd on Debian, where the environment file overrides the data directory of the unit', async () => {
    await file(
      'lib/systemd/system/etcd.service',
      '[Service]\nEnvironment=DAEMON_ARGS=\nEnvironment=ETCD_NAME=%H\nEnvironment=ETCD_DATA_DIR=/var/lib/etcd/default\nEnvironmentFile=-/etc/default/%p\n#ExecStart=/usr/bin/etcd --data-dir=/no\nExecStart=/usr/bin/etcd $DAEMON_ARGS\n',
    );
    expect(await detect()).toMatchObject({ unit: 'etcd', dataDir: '/var/lib/etcd/default' });
    await file('etc/default/etcd', '# ETCD_DATA_DIR="/commented"\nETCD_DATA_DIR="/srv/etcd"\nETCD_WAL_DIR=/srv/wal\n');
    expect(await detect()).toMatchObject({ dataDir: '/srv/etcd', walDir: '/srv/wal', settings: '/etc/default/etcd', form: 'variable' });
    await file('etc/default/etcd', 'DAEMON_ARGS="--name m1 --data-dir /srv/by-flag"\nETCD_DATA_DIR=/srv/etcd\n');
    expect(await detect()).toMatchObject({ dataDir: '/srv/by-flag' });
    await file('etc/default/etcd', 'DAEMON_ARGS="--name m1 --data-dir /srv/by-flag --initial-cluster m1=http://10.0.0.1:2380"\n');
    expect(await detect()).not.toHaveProperty('form');
  });

  test('is systemd with overrides applied: ordered drop-ins, glob patterns and an empty list', async () => {
    await file('lib/systemd/system/etcd.service', '[Service]\nEnvironmentFile=/etc/old.env\nExecStart=/usr/bin/etcd\n');
    await file('etc/old.env', 'ETCD_DATA_DIR=/old\n');
    await file('etc/systemd/system/etcd.service.d/20-mine.conf', '[Service]\nEnvironmentFile=\nEnvironmentFile=/etc/etcd-*.env\n');
    await file('usr/lib/systemd/system/etcd.service.d/10-theirs.conf', '[Service]\nEnvironment=ETCD_WAL_DIR=/wal\n');
    await file('run/systemd/system/etcd.service.d/README', 'ETCD_WAL_DIR=/read-me\n');
    await file('etc/etcd-1.env', 'ETCD_DATA_DIR=/one\n');
    await file('etc/etcd-2.env', 'ETCD_DATA_DIR=/two\n');
    expect(await detect()).toMatchObject({ dataDir: '/two', walDir: '/wal' });
  });

  test('is systemd with a configuration file, which makes etcd ignore all other settings', async () => {
    await file(
      'etc/systemd/system/etcd.service',
      '[Service]\nEnvironment=ETCD_DATA_DIR=/no\nExecStart=/usr/bin/etcd --config-file /etc/etcd/etcd.conf.yml\n',
    );
    expect(await detect()).toEqual({
      platform: 'systemd',
      reason: 'etcd.service is in /etc/systemd/system',
      unit: 'etcd',
      settings: '/etc/etcd/etcd.conf.yml',
      form: 'file',
    });
    await file('etc/etcd/etcd.conf.yml', "name: m1\ndata-dir: '/data/etcd' # ours\n# wal-dir: /no\nwal-dir: /data/wal\n");
    expect(await detect()).toMatchObject({ dataDir: '/data/etcd', walDir: '/data/wal' });
  });

  test('is systemd with flags that span several lines and are separated from their values', async () => {
    await file(
      'lib/systemd/system/etcd.service',
      '[Service]\nExecStart=/usr/bin/etcd \\\n  --data-dir   /srv/etcd \\\n  --wal-dir \\\n  /srv/wal\n',
    );
    expect(await detect()).toMatchObject({ dataDir: '/srv/etcd', walDir: '/srv/wal' });
  });

  test('a path that contains a variable is ignored', async () => {
    await file('lib/systemd/system/etcd.service', '[Service]\nExecStart=/usr/bin/etcd --data-dir=${DATA}\n');
    expect(await detect()).toEqual({ platform: 'systemd', reason: 'etcd.service is in /lib/systemd/system', unit: 'etcd' });
  });

  test('on OpenShift, the reason points to the OpenShift restore procedure', async () => {
    await file('etc/kubernetes/static-pod-resources/etcd-certs/x');
    await file('etc/kubernetes/manifests/etcd-pod.yaml');
    expect((await detect()).reason).toContain('cluster-restore.sh');
  });

  test('is not detected after an abort', async () => {
    await expect(detectPlatform(AbortSignal.abort(new Error('stop')), root)).rejects.toThrow('stop');
  });
});
