import { expect, test } from 'vitest';
import { POLICY } from '../../test/support/maintenance/planner.ts';
import { loadConfig } from '../config/load/load.ts';
import { policyOf } from './maintain.ts';

const load = (flags: Record<string, unknown> = {}, env: Record<string, string> = {}) =>
  Object.values(loadConfig({ flags: { endpoints: 'http://127.0.0.1:1', ...flags }, env }).config.clusters)[0]!.maintenance;

test('the planner tests use the configuration defaults', () => {
  expect(policyOf(load(), false)).toMatchObject(POLICY);
});

test('during NOSPACE recovery, the daemon obeys the configuration and its flags, and a command obeys only its own flags', () => {
  const configured = load({}, { ETCD_WARDEN_EMERGENCY_KEEP_REVISIONS: '10000', ETCD_WARDEN_SETTLE: '30s' });
  expect(policyOf(configured, false).binding).toEqual({ ...POLICY.binding, emergencyKeep: true, settle: true });
  expect(policyOf(configured, true).binding).toEqual(POLICY.binding);
  const flags = load({ emergencyKeep: '1h', settle: '5s' });
  for (const manual of [false, true])
    expect(policyOf(flags, manual)).toMatchObject({
      settleMs: 5_000,
      binding: { ...POLICY.binding, emergencyKeep: true, settle: true },
    });
});

test('compaction: off binds the daemon, and a command only as its own flag', () => {
  const configured = load({}, { ETCD_WARDEN_COMPACTION: 'off' });
  expect([false, true].map((manual) => policyOf(configured, manual).binding.compaction)).toEqual([true, false]);
  expect(policyOf(load({ compaction: 'off' }), true).binding.compaction).toBe(true);
});

test('an option in the file counts as set, even if it has the default value', () => {
  const text =
    'clusters: { main: { endpoints: "http://127.0.0.1:1", maintenance: { allowSingleMember: false } } }\nstores: { disk: { type: local, path: /srv/b } }';
  const files = { read: () => text, stat: () => ({ kind: 'file', mode: 0o600 }) as const };
  const { config } = loadConfig({ flags: { config: '/srv/a.yaml' }, env: {}, files, uses: ['etcd'] });
  expect(policyOf(config.clusters['main']!.maintenance, false).binding).toEqual({ ...POLICY.binding, allowSingleMember: true });
});
