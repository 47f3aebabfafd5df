import { describe, expect, test } from 'vitest';
import { plannedInput, plannedSource, STAGING_DIR } from '../../../test/support/restore/restore-plans.ts';
import { planRestore } from './plan.ts';
import type { PlanInput, RestorePlan } from './types.ts';
import { type PlannedSurvivor, withAcceptance, withSurvivor } from './survivor.ts';

const SAVED_DATA = `${STAGING_DIR}-saved/survivor.db`;
const STOPPED: PlannedSurvivor = {
  name: 'm1',
  usedBy: undefined,
  noEtcd: undefined,
  etcdOrigin: undefined,
  lostEntries: 0,
  dataDir: '/var/lib/etcd',
  walDir: undefined,
  stagingDir: STAGING_DIR,
  etcd: undefined,
  onto: [],
  backup: 'etcd-warden backup --to /b',
};
const RUNNING: PlannedSurvivor = { ...STOPPED, usedBy: { pid: '71', description: 'etcd holds the database open' } };

function plan(survivor: PlannedSurvivor, changes: Partial<PlanInput> = {}): RestorePlan {
  const source = plannedSource({ kind: 'file', name: SAVED_DATA, time: undefined, cluster: undefined, stores: [] });
  return withSurvivor(planRestore(plannedInput({ source, sourceFlags: [], ...changes })), survivor);
}

function names({ steps }: RestorePlan): string[] {
  return [...new Set(steps.map(({ name }) => name))];
}

function commandsOf({ steps }: RestorePlan, name: string): string {
  return steps
    .filter((step) => step.name === name)
    .flatMap(({ commands }) => commands)
    .join('\n');
}

describe("the plan to restore from a member's data directory", () => {
  test('writes the file after every etcd has stopped, and only then copies it to the other hosts', () => {
    const steps = names(plan(STOPPED));
    expect(steps.slice(0, 6)).toEqual(['prepare-hosts', 'stop-clients', 'stop-others', 'save', 'fetch', 'restore']);
    expect(commandsOf(plan(STOPPED), 'save')).toContain(`etcd-warden export /var/lib/etcd ${SAVED_DATA} --force`);
    expect(commandsOf(plan(STOPPED), 'fetch')).toContain(SAVED_DATA);
  });

  test("for a copy of the data, stops this host's etcd too, but not the original of a clone", () => {
    expect(names(plan({ ...STOPPED, isEtcdRunningHere: true })).join()).toContain('stop-others,stop-etcd,save');
    expect(names(plan({ ...STOPPED, isCloned: true }))).not.toContain('stop-others');
  });

  test('first backs up a running member, and stops it after all other members', () => {
    expect(names(plan(RUNNING)).slice(0, 6)).toEqual(['safety-copy', 'prepare-hosts', 'stop-clients', 'stop-others', 'stop-etcd', 'save']);
    expect(commandsOf(plan(RUNNING), 'safety-copy')).toBe('etcd-warden backup --to /b');
    expect(plan(RUNNING).steps[0]!.notes).toContainEqual(expect.stringContaining('refused or fails, follow its hint, or continue'));
  });

  test('without a store, takes no backup, because the old data stays on this host anyway', () => {
    expect(names(plan({ ...RUNNING, backup: undefined }))).not.toContain('safety-copy');
  });

  test('accepts the cluster before its clients return, and ends with a backup', () => {
    const accepted = withAcceptance(plan(STOPPED), { accept: 'accept', backup: 'backup' });
    expect(names(accepted).slice(-6)).toEqual(['check', 'accept', 'start-clients', 'restart-caches', 'backup', 'clean-up']);
  });

  test.each(['systemd', 'rke2'] as const)('on %s, no step removes the saved data before the clean-up', (platform) => {
    const later = plan(STOPPED, { platform }).steps.filter(({ name }) => !['save', 'clean-up'].includes(name));
    expect(later.flatMap(({ commands }) => commands).join()).not.toContain(`d=${STAGING_DIR}-saved`);
  });

  const BINARY_DIR = `${STAGING_DIR.replace('/var/tmp', '/opt')}-etcd`;
  const NO_ETCD = { reason: 'there is no etcd on the PATH', parent: '/opt', running: '/proc/71/exe', release: '3.6' };

  test('copies the binary of an etcd that runs in a container, and tests the copy before anything is stopped', () => {
    const found = plan({ ...RUNNING, noEtcd: NO_ETCD }, { platform: 'kubeadm' });
    expect(names(found).slice(0, 4)).toEqual(['safety-copy', 'keep-program', 'prepare-hosts', 'stop-clients']);
    expect(commandsOf(found, 'keep-program')).toMatch(
      new RegExp(`cp /proc/71/exe ${BINARY_DIR}/etcd .* ${BINARY_DIR}/etcd --version`, 'u'),
    );
    expect(commandsOf(found, 'save')).toContain(`--etcd ${BINARY_DIR}/etcd`);
    expect(commandsOf(found, 'clean-up')).toContain(`rm -rf ${BINARY_DIR}`);
  });

  test.each([RUNNING, STOPPED])('asks for a binary if there is none to copy, and requires it for the export', (survivor) => {
    const found = plan({ ...survivor, noEtcd: { ...NO_ETCD, running: undefined } }, { platform: 'k3s' });
    expect(found.steps.find(({ name }) => name === 'keep-program')).toMatchObject({ title: 'get an etcd 3.6 binary', decision: true });
    expect(commandsOf(found, 'keep-program')).not.toContain('/proc');
    expect(commandsOf(found, 'save')).toContain(`--etcd ${BINARY_DIR}/etcd`);
  });

  test('needs no step for a binary in an image, but fails if that is gone by the time of the export', () => {
    const found = plan({ ...STOPPED, etcdOrigin: 'example.org/etcd:3.6.4-0' }, { platform: 'kubeadm' });
    expect(names(found)).not.toContain('keep-program');
    expect(commandsOf(found, 'save')).toContain('--etcd auto');
  });

  test('says how many entries are lost without a binary', () => {
    const { steps } = plan({ ...STOPPED, noEtcd: NO_ETCD, lostEntries: 17 });
    expect(steps.find(({ name }) => name === 'save')?.notes.join()).toContain('currently 17 raft log entries');
  });

  test('with Rancher, saves the data before any node is deleted', () => {
    const steps = names(plan(RUNNING, { platform: 'rke2', rancherNode: { managedBy: '/marker', splitRoles: false } }));
    expect(steps.slice(0, 5)).toEqual(['safety-copy', 'stop-etcd', 'save', 'export', 'replace-nodes']);
  });

  test('passes the WAL directory, and the backup that replaces a damaged database', () => {
    const save = commandsOf(plan({ ...STOPPED, walDir: '/fast/wal', onto: ['--onto', 'B', '--from', '/b'] }), 'save');
    expect(save).toContain('--from-wal-dir /fast/wal --onto B --from /b');
  });

  test('on RKE2, saves the data before exporting it for the cluster reset', () => {
    const steps = names(plan(STOPPED, { platform: 'rke2' }));
    expect(steps.slice(0, 4)).toEqual(['stop-clients', 'save', 'export', 'reset']);
  });
});
