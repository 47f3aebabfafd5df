/** Facts about pods for unit tests. Cluster `aa` is the old one, and a recovery builds `bb`. */
import type { PastPodRun, PodFacts, Volume, VolumeData } from '../../../../src/recover/decide/pods/types.ts';
import type { DataSource } from '../../../../src/restore/candidates/types.ts';

export const UNKNOWN = { kind: 'unknown', reason: 'its node n2 is not ready' } as const;
export const EMPTY = { kind: 'empty' } as const;
export const ABSENT = { kind: 'absent' } as const;
export const OLD_PATH = 'data.before-restore';
export const BEFORE = { hasData: true, isEmpty: false, index: '900', movedBefore: [] };

export function pod(ordinal: number, volume: Volume): PodFacts {
  const name = `etcd-${ordinal}`;
  const place = { claim: `data-${name}`, podName: name, node: `n${ordinal}`, peerUrls: [`http://${name}:2380`] };
  return { name, ...place, isRunning: false, volume, moved: [] };
}

export function withData(ordinal: number, facts: Partial<DataSource> = {}, objection?: VolumeData['objection']): PodFacts {
  const usual = { clusterId: 'aa', term: '3', index: '900', revision: '800', time: '2026-11-22T10:00:00.000Z', doubts: [] };
  const disk = { kind: 'disk', name: `etcd-${ordinal}`, place: '/data', ...usual, ...facts } as const;
  return pod(ordinal, { kind: 'data', disk, fingerprints: [], objection });
}

/** New data on which etcd has run. Until the first election, it has term 1 and counts as unfit. */
export function built(ordinal: number, facts: Partial<DataSource> = {}): PodFacts {
  return { ...withData(ordinal, { clusterId: 'bb', term: '2', index: '3', ...facts }), moved: [OLD_PATH] };
}

export function running(stopped: PodFacts): PodFacts {
  return { ...stopped, isRunning: true };
}

export function three(make: (ordinal: number) => PodFacts): PodFacts[] {
  return [make(0), make(1), make(2)];
}

export function withRebuild(run: PastPodRun, changes: Partial<PastPodRun['rebuild']>): PastPodRun {
  return { ...run, rebuild: { ...run.rebuild, ...changes } };
}

/** The journal of one recovery from the volume of etcd-0, as it advances. */
export const CONFIRMED: PastPodRun = {
  mode: 'rebuild',
  state: 'running',
  done: [],
  rebuild: { named: '', hadQuorum: false, clusters: [{ clusterId: 'aa', members: [] }], lost: [], running: [], source: { kind: 'disk' } },
  builder: 'etcd-0',
  lostAs: [],
  hasStores: true,
  histories: { kept: { kind: 'disk', name: 'data-etcd-0', revision: '800' }, others: [], omissions: [] },
  paused: [],
  oldData: {},
};
export const STOPPED: PastPodRun = {
  ...CONFIRMED,
  done: ['stop-etcd'],
  successor: 'bb',
  before: { 'etcd-0': BEFORE, 'etcd-1': BEFORE, 'etcd-2': BEFORE },
};
export const RESTORED: PastPodRun = {
  ...STOPPED,
  done: ['stop-etcd', 'restore'],
  restoreRecord: { revision: '800' },
  oldData: { 'etcd-0': [OLD_PATH] },
};
export const STARTED: PastPodRun = {
  ...RESTORED,
  done: [...RESTORED.done, 'copy', 'start-etcd'],
  mayHaveServed: true,
  oldData: { 'etcd-0': [OLD_PATH], 'etcd-1': [OLD_PATH], 'etcd-2': [OLD_PATH] },
};
export const FINISHED: PastPodRun = { ...STARTED, state: 'finished' };
