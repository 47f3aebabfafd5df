import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { probePeers } from '../probe.ts';
import { staticPodManager } from './static-pod-manager.ts';
import { unitManager } from './systemd-manager.ts';

const { signal } = new AbortController();
let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'warden-local-'));
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(directory, { recursive: true, force: true });
});

test('a peer port is reported as open, refused or unknown', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as { port: number };
  for (const host of ['127.0.0.1', '[127.0.0.1]']) expect(await probePeers([`http://${host}:${port}`], signal)).toBe('open');
  server.close();
  await once(server, 'close');
  expect(await probePeers([`http://127.0.0.1:${port}`], signal)).toBe('refused');
  expect(await probePeers([], signal)).toBe('unknown');
});

describe('a static pod', () => {
  const manifest = (): string => join(directory, 'kubernetes/manifests/etcd.yaml');
  const held = (): string => join(directory, 'kubernetes/etcd.yaml.held-by-etcd-warden');
  const pod = 'kind: Pod\nspec:\n  containers:\n  - name: etcd\n    command:\n    - etcd\n    - --initial-cluster=m3=u # all\n';

  test('is stopped by moving its manifest out, edited outside, and started by moving the manifest back', async () => {
    mkdirSync(join(directory, 'kubernetes/manifests'), { recursive: true });
    writeFileSync(manifest(), pod, { mode: 0o600 });
    const manager = staticPodManager(manifest(), join(directory, 'logs'));
    expect(await manager.isRunning(signal)).toBe(true);
    await expect(manager.setExisting('NOW', signal)).rejects.toMatchObject({ code: 'refused' });
    await manager.stop(signal);
    await manager.stop(signal);
    expect(await manager.isRunning(signal)).toBe(false);
    expect(readdirSync(join(directory, 'kubernetes/manifests'))).toEqual([]);
    const copy = join(directory, 'kubernetes/etcd.yaml.replaced-NOW');
    expect(await manager.setExisting('NOW', signal)).toMatchObject({ path: held(), copy, line: 8 });
    expect(readFileSync(copy, 'utf8')).toBe(pod);
    expect(statSync(held()).mode & 0o777).toBe(0o600);
    expect(await manager.setExisting('NOW', signal)).toBeUndefined();
    expect(await manager.readConfig(signal)).toMatchObject({ initialClusterState: 'existing', initialCluster: 'm3=u' });
    await manager.start(signal);
    expect(readFileSync(manifest(), 'utf8')).toBe(`${pod}    - --initial-cluster-state=existing\n`);
    expect(existsSync(held())).toBe(false);
  });

  test.each([
    ['    - sh\n    - -c\n    - exec etcd --initial-cluster=m3=u\n', /0 of its containers run etcd/],
    ['    - etcd\n    - "--initial-cluster=m2=u,\\\n      m3=u"\n', /notation .* is not supported/],
  ])('with the command %j fails the trial of the edit while it still runs', async (command, message) => {
    mkdirSync(join(directory, 'kubernetes/manifests'), { recursive: true });
    writeFileSync(manifest(), pod);
    expect(await staticPodManager(manifest()).tryEdit(signal)).toBe('possible');
    expect(readFileSync(manifest(), 'utf8')).toBe(pod);
    writeFileSync(manifest(), pod.slice(0, pod.indexOf('    - etcd')) + command);
    await expect(staticPodManager(manifest()).tryEdit(signal)).rejects.toThrow(message);
  });

  test('is left alone if its manifest is missing or was recreated in the meantime', async () => {
    mkdirSync(join(directory, 'kubernetes/manifests'), { recursive: true });
    const manager = staticPodManager(manifest(), join(directory, 'logs'));
    await expect(manager.isRunning(signal)).rejects.toMatchObject({ code: 'usage' });
    writeFileSync(manifest(), pod);
    writeFileSync(held(), pod);
    await expect(manager.isRunning(signal)).rejects.toMatchObject({ code: 'refused' });
  });

  test('has its log read from the kubelet log of the latest start', async () => {
    const logs = join(directory, 'logs/kube-system_etcd-node_uid/etcd');
    mkdirSync(logs, { recursive: true });
    writeFileSync(join(logs, '9.log'), 'old');
    writeFileSync(join(logs, '10.log'), 'new\nlines');
    expect(await staticPodManager(manifest(), join(directory, 'logs')).readLog(signal)).toEqual(['new', 'lines']);
    expect(await staticPodManager(manifest(), join(directory, 'none')).readLog(signal)).toEqual([]);
  });
});

describe('a unit', () => {
  /** Installs a fake `systemctl` that prints the contents of a file. */
  function systemctl(show: string, active = 'active'): void {
    const bin = join(directory, 'bin');
    mkdirSync(bin);
    writeFileSync(join(directory, 'show'), show);
    writeFileSync(
      join(bin, 'systemctl'),
      `#!/bin/sh\necho "$@" >> ${directory}/calls\ncase $1 in show) cat ${directory}/show ;; is-active) echo ${active}; [ ${active} = active ] || exit 3 ;; stop) echo broken >&2; exit 1 ;; esac\n`,
      { mode: 0o755 },
    );
    vi.stubEnv('PATH', `${bin}:${process.env['PATH']}`);
  }

  test('is read with its environment, its environment files and its expanded command line', async () => {
    const file = join(directory, 'etcd.env');
    writeFileSync(file, 'ETCD_INITIAL_CLUSTER=file\nOPTIONS="--name m3 --initial-cluster-state=existing"\n');
    systemctl(
      `LoadState=loaded\nExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd $OPTIONS --data-dir=\${DIR} ; ignore_errors=no ; pid=0 }\nEnvironment="ETCD_INITIAL_CLUSTER=unit file" DIR=/d\nEnvironmentFiles=${file} (ignore_errors=no)\nEnvironmentFiles=/none (ignore_errors=yes)\n`,
    );
    const manager = unitManager('etcd.service', undefined);
    expect(await manager.readConfig(signal)).toEqual({
      where: 'etcd.service',
      name: 'm3',
      dataDir: '/d',
      initialCluster: 'file',
      initialClusterState: 'existing',
    });
    // No editable file was specified.
    expect(await manager.setExisting('NOW', signal)).toBeUndefined();
    await expect(manager.stop(signal)).rejects.toThrow(/systemctl stop etcd.service: broken/);
    await manager.start(signal);
    expect(readFileSync(join(directory, 'calls'), 'utf8')).toContain('start --no-block etcd.service');
  });

  test('is read with all environment files that match a glob pattern, as systemd does', async () => {
    writeFileSync(join(directory, 'etcd-1.env'), 'ETCD_NAME=m1\nETCD_INITIAL_CLUSTER=one\n');
    writeFileSync(join(directory, 'etcd-2.env'), 'ETCD_NAME=m2\n');
    systemctl(
      `LoadState=loaded\nExecStart={ argv[]=/usr/bin/etcd ; ignore_errors=no ; }\nEnvironment=ETCD_NAME=unit\nEnvironmentFiles=${directory}/etcd-*.env (ignore_errors=no)\n`,
    );
    const manager = unitManager('etcd.service', undefined);
    expect(await manager.readConfig(signal)).toMatchObject({ name: 'm2', initialCluster: 'one' });
    rmSync(join(directory, 'etcd-1.env'));
    rmSync(join(directory, 'etcd-2.env'));
    // systemd would not start it either.
    await expect(manager.readConfig(signal)).rejects.toMatchObject({ code: 'disk-failed' });
  });

  test('with a configuration file is read from that file only', async () => {
    const file = join(directory, 'etcd.yaml');
    writeFileSync(file, 'name: m3\ninitial-cluster: m3=u\ninitial-cluster-state: existing\n');
    systemctl(
      `ExecStart={ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd --config-file ${file} --name=no ; ignore_errors=no ; }\n`,
      'activating',
    );
    const manager = unitManager('etcd.service', undefined);
    expect(await manager.readConfig(signal)).toMatchObject({
      where: file,
      name: 'm3',
      initialCluster: 'm3=u',
      initialClusterState: 'existing',
    });
    // Between two start attempts by systemd, the unit counts as running.
    expect(await manager.isRunning(signal)).toBe(true);
  });

  test('is rejected if it does not exist or has no ExecStart', async () => {
    systemctl('LoadState=not-found\n', 'inactive');
    const manager = unitManager('etcd.service', undefined);
    await expect(manager.readConfig(signal)).rejects.toMatchObject({ code: 'usage' });
    writeFileSync(join(directory, 'show'), 'LoadState=loaded\n');
    await expect(manager.readConfig(signal)).rejects.toMatchObject({ code: 'refused' });
    expect(await manager.isRunning(signal)).toBe(false);
  });

  test('has the edit of its environment file tried in memory, including whether it takes effect', async () => {
    const file = join(directory, 'etcd.env');
    const show = (flags: string): string =>
      `ExecStart={ argv[]=/usr/bin/etcd${flags} ; ignore_errors=no ; }\nEnvironmentFiles=${file} (ignore_errors=no)\n`;
    writeFileSync(file, 'ETCD_INITIAL_CLUSTER=m3=u\n');
    systemctl(show(''));
    const manager = unitManager('etcd.service', file);
    expect(await manager.tryEdit(signal)).toBe('possible');
    expect(await unitManager('etcd.service', undefined).tryEdit(signal)).toBe('manual');
    writeFileSync(join(directory, 'show'), show(' --initial-cluster-state=new'));
    expect(await manager.tryEdit(signal)).toBe('manual');
    expect(await manager.setExisting('NOW', signal)).toBeUndefined();
    expect(readFileSync(file, 'utf8')).toBe('ETCD_INITIAL_CLUSTER=m3=u\n');
    writeFileSync(file, 'ETCD_INITIAL_CLUSTER="m2=u,\nm3=u"\n');
    await expect(manager.tryEdit(signal)).rejects.toThrow('ETCD_INITIAL_CLUSTER continues on the next line');
  });

  test('has one line of its environment file changed, after a backup copy is made', async () => {
    const file = join(directory, 'etcd.env');
    writeFileSync(file, 'ETCD_INITIAL_CLUSTER_STATE=new\n', { mode: 0o640 });
    systemctl(`ExecStart={ argv[]=/usr/bin/etcd ; ignore_errors=no ; }\nEnvironmentFiles=${file} (ignore_errors=no)\n`);
    const manager = unitManager('etcd.service', file);
    expect(await manager.setExisting('NOW', signal)).toMatchObject({ copy: `${file}.replaced-NOW`, line: 1 });
    expect(readFileSync(file, 'utf8')).toBe('ETCD_INITIAL_CLUSTER_STATE=existing\n');
    expect(statSync(file).mode & 0o777).toBe(0o640);
    expect(await manager.setExisting('NOW', signal)).toBeUndefined();
  });
});
