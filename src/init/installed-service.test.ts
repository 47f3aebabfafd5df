import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { listEnabledUnitsFor, readStartAdvice } from './installed-service.ts';
import { dropInOf } from './units.ts';

const BOOTED = { 'run/systemd/system': '' };
const DEBIAN = { ...BOOTED, 'usr/lib/systemd/system/etcd-warden.service': '' };
const TARBALL = { ...BOOTED, 'usr/local/lib/systemd/system/etcd-warden.service': '' };
const OTHER_FILE = '/srv/100% ours/config.yaml';
const needs = { config: OTHER_FILE, credentials: new Map<string, string>(), environmentFile: undefined, paths: [], readsAllFiles: false };
const AFTER_INIT = { ...DEBIAN, 'etc/systemd/system/etcd-warden.service.d/init.conf': dropInOf(needs) };

function adviceOn(files: Readonly<Record<string, string>>, config: string | undefined, env = {}): Promise<string> {
  return onHost(files, (root) => readStartAdvice(config, env, root));
}

async function onHost<Result>(files: Readonly<Record<string, string>>, read: (root: string) => Promise<Result>): Promise<Result> {
  const root = mkdtempSync(join(tmpdir(), 'etcd-warden-host-'));
  try {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
    return await read(root);
  } finally {
    rmSync(root, { recursive: true });
  }
}

test.each([
  ['the Debian package', DEBIAN, DEFAULT_FILE],
  ['the tarball', TARBALL, DEFAULT_FILE],
  ['init with another configuration file', AFTER_INIT, OTHER_FILE],
])('after %s, the advice is to start the service', async (_, files, config) => {
  expect(await adviceOn(files, config)).toContain('systemctl enable --now etcd-warden`');
});

test.each([
  ['there is no unit', BOOTED, DEFAULT_FILE],
  ['systemd is not running', { 'usr/lib/systemd/system/etcd-warden.service': '' }, DEFAULT_FILE],
  ['the service reads another file', AFTER_INIT, DEFAULT_FILE],
  ['there is no configuration file', DEBIAN, undefined],
])('the advice is to run the daemon if %s', async (_, files, config) => {
  expect(await adviceOn(files, config)).toBe('start `etcd-warden run`');
});

test('in a pod, the advice is not to start a second daemon', async () => {
  expect(await adviceOn({}, DEFAULT_FILE, { KUBERNETES_SERVICE_HOST: '10.96.0.1' })).toContain('pods');
});

const OWN_TIMER = { ...DEBIAN, 'etc/systemd/system/timers.target.wants/etcd-warden-nightly.timer': '' };

test.each([
  ['takes backups', 'ExecStart=etcd-warden backup --prune', DEFAULT_FILE, true],
  ['runs once behind a wrapper', 'ExecStart=flock /run/a /opt/bin/etcd-warden run --once', DEFAULT_FILE, true],
  ['names this file', 'ExecStart=etcd-warden backup --config=/srv/b.yaml', '/srv/b.yaml', true],
  ['names another file in a flag', 'ExecStart=etcd-warden backup --config /srv/b.yaml', DEFAULT_FILE, false],
  ['names another file in its environment', 'ExecStart=etcd-warden backup\nEnvironment=ETCD_WARDEN_CONFIG=/b', DEFAULT_FILE, false],
  ['only maintains', 'ExecStart=etcd-warden maintain', DEFAULT_FILE, false],
  ['runs another binary', 'ExecStart=docker run report', DEFAULT_FILE, false],
  ['runs as root', 'ExecStart=etcd-warden backup\nUser=root', DEFAULT_FILE, false],
])("an operator's timer counts only if it takes the backups of this configuration: its service %s", async (_, lines, config, counts) => {
  const files = { ...OWN_TIMER, 'etc/systemd/system/etcd-warden-nightly.service': `[Service]\nUser=etcd-warden\n${lines}\n` };
  const unit = await onHost(files, async (root) => (await listEnabledUnitsFor(config, root))[0]);
  expect(unit).toEqual(counts ? { kind: 'timer', name: 'etcd-warden-nightly.timer' } : undefined);
});

test('a timer that is enabled, but whose units are gone, does not count', async () => {
  expect(await onHost(OWN_TIMER, async (root) => (await listEnabledUnitsFor(DEFAULT_FILE, root))[0])).toBeUndefined();
});

test('an enabled timer counts only for its configuration file, and only without an enabled service', async () => {
  const timer = { ...DEBIAN, 'etc/systemd/system/timers.target.wants/etcd-warden-once.timer': '' };
  const both = { ...timer, 'etc/systemd/system/multi-user.target.wants/etcd-warden.service': '' };
  expect(await onHost(timer, async (root) => (await listEnabledUnitsFor(DEFAULT_FILE, root))[0])).toEqual({
    kind: 'timer',
    name: 'etcd-warden-once.timer',
  });
  expect(await onHost(both, async (root) => (await listEnabledUnitsFor(DEFAULT_FILE, root))[0])).toMatchObject({ kind: 'daemon' });
  expect(await onHost(timer, async (root) => (await listEnabledUnitsFor(OTHER_FILE, root))[0])).toBeUndefined();
  expect(await onHost(DEBIAN, async (root) => (await listEnabledUnitsFor(DEFAULT_FILE, root))[0])).toBeUndefined();
});
