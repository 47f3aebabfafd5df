import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { readEnabledUnit, readStartAdvice } from './installed-service.ts';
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

test('an enabled timer counts only for its configuration file, and only without an enabled service', async () => {
  const timer = { ...DEBIAN, 'etc/systemd/system/timers.target.wants/etcd-warden-once.timer': '' };
  const both = { ...timer, 'etc/systemd/system/multi-user.target.wants/etcd-warden.service': '' };
  expect(await onHost(timer, (root) => readEnabledUnit(DEFAULT_FILE, root))).toEqual({ kind: 'timer', name: 'etcd-warden-once.timer' });
  expect(await onHost(both, (root) => readEnabledUnit(DEFAULT_FILE, root))).toMatchObject({ kind: 'daemon' });
  expect(await onHost(timer, (root) => readEnabledUnit(OTHER_FILE, root))).toBeUndefined();
  expect(await onHost(DEBIAN, (root) => readEnabledUnit(DEFAULT_FILE, root))).toBeUndefined();
});
