import { describe, expect, test } from 'vitest';
import { plannedInput, plannedSource } from '../../../test/support/restore/restore-plans.ts';
import { planRestore } from '../plan/plan.ts';
import type { PlanInput, RestorePlan } from '../plan/types.ts';
import { type PlannedSurvivor, SAVED_DATA, withSurvivor } from './plan.ts';

const STOPPED: PlannedSurvivor = {
  name: 'm1',
  usedBy: undefined,
  noEtcd: undefined,
  dataDir: '/var/lib/etcd',
  walDir: undefined,
  etcd: undefined,
  onto: [],
  backup: 'etcd-warden backup --to /b',
  accept: 'etcd-warden accept-cluster --from /b',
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
    expect(steps.slice(0, 5)).toEqual(['stop-clients', 'stop-others', 'save', 'fetch', 'restore']);
    expect(steps.slice(-2)).toEqual(['accept', 'clean-up']);
    expect(commandsOf(plan(STOPPED), 'save')).toContain(`etcd-warden export /var/lib/etcd ${SAVED_DATA} --force`);
    expect(commandsOf(plan(STOPPED), 'fetch')).toContain(SAVED_DATA);
  });

  test('first backs up a running member, and stops it after all other members', () => {
    expect(names(plan(RUNNING)).slice(0, 5)).toEqual(['safety-copy', 'stop-clients', 'stop-others', 'stop-etcd', 'save']);
    expect(commandsOf(plan(RUNNING), 'safety-copy')).toBe('etcd-warden backup --to /b');
  });

  test('copies the binary of an etcd that runs in a container, to apply the raft log', () => {
    const found = plan({ ...RUNNING, noEtcd: 'there is no etcd on the PATH' }, { platform: 'kubeadm' });
    expect(commandsOf(found, 'keep-program')).toContain('cp /proc/71/exe /var/tmp/etcd-warden-restore/etcd');
    expect(commandsOf(found, 'save')).toContain('--etcd /var/tmp/etcd-warden-restore/etcd');
    const late = plan({ ...STOPPED, noEtcd: 'there is no etcd on the PATH' }).steps.find(({ name }) => name === 'save');
    expect(late?.notes.join('\n')).toContain('there is no etcd on the PATH: add --etcd');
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
