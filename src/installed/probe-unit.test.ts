import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { serviceDirectives } from '../platform/instances/unit-files.ts';
import { probeArgvOf, probeUnitOf } from './probe-unit.ts';

const NAME = 'etcd-warden.service';
const PACKAGED = readFileSync(new URL(`../../systemd/${NAME}`, import.meta.url), 'utf8');

function probeWith(dropIn: string): string {
  const request = { name: 'probe.service', argv: ['etcd-warden', 'config', 'check'], scope: 'all', outputFile: '/run/out' } as const;
  return probeUnitOf({ name: NAME, texts: [PACKAGED, dropIn] }, request);
}

test('the probe differs from the packaged unit only in its command and its supervision', () => {
  const probe = serviceDirectives([probeWith('')]);
  const changed = [...serviceDirectives([PACKAGED])].filter(([name, values]) => String(probe.get(name)) !== String(values));
  expect(changed.map(([name]) => name).join(' ')).toBe(
    'Type ExecStart ExecReload WatchdogSec Restart RestartSec RestartPreventExitStatus TimeoutStopSec',
  );
});

test('the probe starts no other unit, runs no hook, and takes no file of the service', () => {
  const ofUnit = '[Unit]\nOnFailure=harm.service\nRequires=harm.service\nConflicts=harm.service\n';
  const ofService = '[Service]\nExecStartPre=true \\\n harm\nExecStopPost=harm\nPIDFile=/run/harm\nStandardError=truncate:/harm\n';
  expect(probeWith(`${ofUnit}${ofService}`)).not.toContain('harm');
});

test('the probe waits for mounts as the service does', () => {
  const dependencies = 'Wants=etcd-warden-mounts.service\nAfter=etcd-warden-mounts.service\nWants=a.mount b.mount\nAfter=a.mount\n';
  expect(probeWith(`[Unit]\n${dependencies}Conflicts=c.mount\nWants=d.mount harm.service\n`)).toContain(`[Unit]\n${dependencies}[Service]`);
});

test('the probe reads the files that are named after the service, but its own copies of the credentials', () => {
  const text = probeWith('[Service]\nEnvironmentFile=/etc/default/%p\nEnvironment=A=/run/credentials/%n/ca B=100%%n');
  expect(text).toContain('EnvironmentFile=/etc/default/etcd-warden\nEnvironment=A=/run/credentials/probe.service/ca B=100%%n\n');
});

test.each([
  ['etcd-warden backup --prune', 'etcd-warden config check --json'],
  ['/opt/node /opt/etcd-warden run --once --metrics-file /m --config /c', '/opt/node /opt/etcd-warden config check --json --config /c'],
  ['/usr/bin/monitor etcd-warden backup', undefined],
  ['/opt/etcd-warden-wrapper.sh run', undefined],
])('the probe for `%s` is %s', (service, probe) => {
  expect(probeArgvOf(service.split(' '))?.join(' ')).toBe(probe);
});
