import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import type { Command } from '../../step.ts';
import type { OpenJournal } from '../../platform/attempts/journals.ts';
import { findSuspendedPolicy, hasChangedHost, unfinishedFinding } from './recoveries.ts';

const journalWith = (part: Partial<OpenJournal>): OpenJournal => ({
  stamp: '20261226T121041Z',
  state: 'running',
  done: ['stop-others', 'stop-etcd'],
  member: { platform: 'systemd', unit: 'etcd', name: 'm1', dataDir: '', peerUrls: [], localUrl: '', clientUrl: '' },
  rebuild: { named: '' },
  isLocked: false,
  ...part,
});
const commandsOf = (part: Partial<OpenJournal>): Command[] => unfinishedFinding(journalWith(part)).steps!.flatMap((step) => step.commands);

test('a recovery that has only waited for other hosts need not be finished', () => {
  expect(hasChangedHost(journalWith({ done: [] }), false)).toBe(false);
  expect(hasChangedHost(journalWith({ done: ['stop-others'] }), false)).toBe(false);
});

test('a recovery must be finished once etcd is held, even if its journal lacks that step', () => {
  expect(hasChangedHost(journalWith({ done: [] }), true)).toBe(true);
  expect(hasChangedHost(journalWith({ done: [], wasStopped: true }), false)).toBe(true);
  expect(hasChangedHost(journalWith({}), false)).toBe(true);
});

test('an interrupted recovery is continued with its own source, or undone', () => {
  expect(unfinishedFinding(journalWith({})).measured).toBe(
    'the recovery of m1 from 2026-12-26 12:10 UTC was interrupted after the step stop-etcd',
  );
  expect(commandsOf({ rebuild: { named: "'a b.db'" } })).toEqual(["etcd-warden recover 'a b.db'", 'etcd-warden recover --undo']);
  expect(commandsOf({ joining: { host: '10.0.0.1' } })).toEqual(['etcd-warden recover --join 10.0.0.1', 'etcd-warden recover --undo']);
});

test('an interrupted undo can only be finished, and a run in progress is left alone', () => {
  expect(commandsOf({ state: 'undoing' })).toEqual(['etcd-warden recover --undo']);
  expect(commandsOf({ isLocked: true })).toEqual([]);
});

/** @param files JSON documents, by their paths on the host */
function rootWithJson(files: Readonly<Record<string, object>>): string {
  const root = mkdtempSync(join(tmpdir(), 'host-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [path, document] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), JSON.stringify(document));
  }
  return root;
}

test.each([
  ['was started without its restart policy is reported', { id: 'c1', isRunning: true, policy: 'no' }, true],
  ['has a policy again is not reported', { id: 'c1', isRunning: true, policy: 'always' }, false],
  ['was created again is not reported', { id: 'c2', isRunning: true, policy: 'no' }, false],
  ['is stopped must stay so', { id: 'c1', isRunning: false, policy: 'no' }, false],
])('after an interrupted repair, a container that %s', async (_, { id, isRunning, policy }, isReported) => {
  const root = rootWithJson({
    '/var/lib/etcd-warden-recover/docker-etcd.hold': { containerId: 'c1', restartPolicy: 'unless-stopped' },
    [`/var/lib/docker/containers/${id}/config.v2.json`]: { Name: '/etcd', State: { Running: isRunning } },
    [`/var/lib/docker/containers/${id}/hostconfig.json`]: { RestartPolicy: { Name: policy } },
  });
  const instance = { platform: 'docker', unit: 'etcd', label: 'the container etcd', effective: { name: 'm1' } } as EtcdInstance;
  const finding = await findSuspendedPolicy(instance, root);
  expect(finding?.steps?.[0]?.commands).toEqual(isReported ? ['docker update --restart unless-stopped etcd'] : undefined);
});
