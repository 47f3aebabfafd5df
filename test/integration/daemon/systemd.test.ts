// @programs systemd-analyze
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { program } from '../../../tools/programs.ts';

const run = promisify(execFile);
const UNITS = ['etcd-warden.service', 'etcd-warden-once.service', 'etcd-warden-once.timer'] as const;
const SERVICES = UNITS.filter((unit) => unit.endsWith('.service'));
const MAX_EXPOSURE = 1.5;

/** Maps each exposure that systemd-analyze reports to the comment in the unit that explains it. */
const EXPLAINED: Readonly<Record<string, RegExp>> = {
  'RootDirectory=/RootImage=': /without RootDirectory=, the service uses/,
  'MemoryDenyWriteExecute=': /V8 compiles JavaScript/,
  'RestrictAddressFamilies=~AF_UNIX': /Relaxed: AF_UNIX is for/,
  'RestrictAddressFamilies=~AF_(INET|INET6)': /the service needs the network/,
  'PrivateNetwork=': /the service needs the network/,
  'IPAddressDeny=': /IPAddressDeny=any/,
  'NotifyAccess=': /a child of the daemon, sends the notifications/,
  'ProtectProc=': /so it must see other processes/,
  'SystemCallFilter=~@resources': /jobs lower their own priority/,
  'DeviceAllow=': /ProtectClock= leaves the clock device readable/,
};

describe('the systemd units', () => {
  let directory = '';
  let analyze = '';
  let env: NodeJS.ProcessEnv;

  // verify requires the ExecStart= binary to exist, but the package may not be installed, so the copies name an existing binary.
  beforeAll(() => {
    analyze = program('systemd-analyze');
    directory = mkdtempSync(join(tmpdir(), 'units-'));
    // Our units need sysinit.target. On a host without systemd, it is in the package that setup unpacked. A final `:`
    // adds the default directories.
    const root = dirname(analyze).replace(/(?:\/usr)?\/bin$/, '');
    env = { ...process.env, SYSTEMD_UNIT_PATH: `${directory}:${root}/lib/systemd/system:${root}/usr/lib/systemd/system:` };
    for (const unit of UNITS)
      writeFileSync(join(directory, unit), text(unit).replaceAll('ExecStart=etcd-warden', `ExecStart=${process.execPath}`));
  });
  afterAll(() => rmSync(directory, { recursive: true }));

  test.each(UNITS)('systemd-analyze verify reports nothing for %s', async (unit) => {
    const { stdout, stderr } = await run(analyze, ['verify', '--man=no', join(directory, unit)], { env });
    expect(stdout + stderr).toBe('');
  });

  test.each(SERVICES)(
    `systemd-analyze security rates %s at ${MAX_EXPOSURE} or better, and each relaxation is explained by a comment`,
    async (unit) => {
      const { stdout } = await run(analyze, ['security', '--offline=true', '--no-pager', join(directory, unit)], {
        env: { ...process.env, LC_ALL: 'C.UTF-8' },
      });
      const exposure = Number(/Overall exposure level for \S+: ([\d.]+)/.exec(stdout)?.[1]);
      expect(exposure).toBeLessThanOrEqual(MAX_EXPOSURE);
      const relaxed = stdout.split('\n').flatMap((line) => /^\S*✗\S*\s+(\S+)/.exec(line)?.[1] ?? []);
      expect(relaxed.length).toBeGreaterThan(0);
      for (const name of relaxed) {
        expect(EXPLAINED[name], `${name} is relaxed`).toBeDefined();
        expect(text(unit), `${name} is explained`).toMatch(EXPLAINED[name]!);
      }
    },
  );

  test.each(['kubeadm', 'RKE2', 'k3s'])('systemd-analyze accepts the drop-in of docs/reference/systemd.md for %s', async (platform) => {
    const manual = readFileSync(new URL('../../../docs/reference/systemd.md', import.meta.url), 'utf8');
    const [, dropIn = ''] = new RegExp(`^# ${platform}\\n(\\[Service\\]\\n(?:LoadCredential=.*\\n)+)`, 'm').exec(manual) ?? [];
    const directories = join(directory, 'etcd-warden.service.d');
    mkdirSync(directories, { recursive: true });
    writeFileSync(join(directories, 'etcd.conf'), dropIn);
    const { stdout, stderr } = await run(analyze, ['verify', '--man=no', join(directory, 'etcd-warden.service')], { env });
    rmSync(directories, { recursive: true });
    expect(stdout + stderr).toBe('');
    const named = [...dropIn.matchAll(/^LoadCredential=([^:]+):\/(.*)$/gm)].map(([, name]) => `credential:${name}`);
    expect(named).toHaveLength(3);
    const guide = readFileSync(new URL('../../../docs/guides/install.md', import.meta.url), 'utf8');
    for (const credential of named) expect(guide).toContain(`File: ${credential}\n`);
  });

  test('the daemon is ordered after etcd but not bound to it, because it must outlive a failing etcd', () => {
    const unit = text('etcd-warden.service');
    expect(unit).toMatch(/^After=.*\betcd\.service\b/m);
    expect(unit).not.toMatch(/^(Requires|BindsTo|PartOf|Requisite)=/m);
  });

  test('the daemon has Type=notify, a watchdog, a state directory, and credentials instead of readable files', () => {
    const unit = text('etcd-warden.service');
    for (const line of ['Type=notify', 'NotifyAccess=all', 'StateDirectory=etcd-warden']) expect(unit.split('\n')).toContain(line);
    expect(Number(/^WatchdogSec=(\d+)$/m.exec(unit)?.[1])).toBeGreaterThanOrEqual(60);
    expect(unit).toMatch(/^LoadCredential=etcd-password:/m);
  });

  test('the binary is found wherever npm installs it, and a manual backup leaves the daemon running', () => {
    for (const unit of SERVICES) {
      expect(text(unit)).toMatch(/^ExecStart=etcd-warden /m);
      expect(text(unit)).not.toMatch(/^Conflicts=/m);
    }
  });

  test('the stop timeout of systemd is longer than the grace period of the daemon', () => {
    for (const unit of SERVICES) expect(Number(/^TimeoutStopSec=(\d+)$/m.exec(text(unit))?.[1])).toBeGreaterThanOrEqual(45);
  });

  test('no unit has a directive that could hold a secret, such as Environment=', () => {
    for (const unit of UNITS) expect(text(unit)).not.toMatch(/^(Environment|EnvironmentFile|SetCredential)=/m);
  });
});

function text(unit: string): string {
  return readFileSync(new URL(`../../../systemd/${unit}`, import.meta.url), 'utf8');
}
