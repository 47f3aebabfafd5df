import { expect, test } from 'vitest';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { storeIdsOf } from '../../config/store-locations.ts';
import type { Config } from '../../config/types.ts';
import { type DaemonFacts, mayEnd } from './ownership.ts';

const ACTIVE: DaemonFacts = {
  config: { clusters: {}, stores: {} },
  cluster: clusterConfig(),
  leadership: { role: 'leader' },
  host: { label: 'host a', isStable: true },
  inPod: false,
  sender: 'a',
  ownRecord: 'a/daemon',
  receiverIds: ['own'],
};
const POD = { ...ACTIVE, host: { label: 'node a', isStable: true }, inPod: true, sender: 'job', ownRecord: 'job/daemon' };
const leadership = { role: 'standby', leader: 'b' } as const;
const DAEMONS = {
  'the active daemon': ACTIVE,
  'a standby': { ...ACTIVE, leadership },
  'a daemon without backups': { ...ACTIVE, cluster: clusterConfig({ backup: { enabled: false } }) },
  'the active pod': POD,
  'a standby pod': { ...POD, leadership },
};

test.each([
  ['a standby', 'ends', 'backup-failed', 'a/daemon', undefined],
  ['a standby', 'ends', 'member-disk-low', 'a/daemon', 'host a'],
  ['a standby', 'leaves', 'retention-failed', 'a/daemon', undefined],
  ['the active daemon', 'ends', 'retention-failed', 'b/daemon', undefined],
  ['the active daemon', 'leaves', 'retention-failed', 'b/daemon', 'host b'],
  ['the active daemon', 'leaves', 'backup-failed', 'b/daemon', undefined],
  ['the active daemon', 'leaves', 'retention-failed', 'b', undefined],
  ['a daemon without backups', 'leaves', 'backup-failed', 'a', undefined],
  ['a daemon without backups', 'ends', 'backup-failed', 'a/daemon', undefined],
  ['the active pod', 'ends', 'backup-failed', 'job/daemon', 'node b'],
  ['the active pod', 'leaves', 'too-old', 'job/daemon', 'node b'],
  ['the active pod', 'leaves', 'verification-failed', 'job', 'node b'],
  ['the active pod', 'ends', 'too-old', 'job/daemon', undefined],
  ['the active pod', 'leaves', 'member-disk-low', 'job/daemon', 'node b'],
  ['a standby pod', 'leaves', 'store-unreachable', 'job/daemon', undefined],
  ['a standby pod', 'ends', 'member-disk-low', 'job/daemon', 'node a'],
] as const)('%s %s %s in the record %s, found on %s', (daemon, verdict, code, record, host) => {
  const notice = { receiver: 'webhook', code, severity: 'warning', sinceMs: 0, sentMs: 0, host, receiverId: 'own' } as const;
  expect(mayEnd({ record, notice }, DAEMONS[daemon])).toBe(verdict === 'ends');
});

test.each([
  ['ends', 'a', 'own'],
  ['leaves', 'a', 'other'],
  ['leaves', 'a/backup', 'other'],
  ['leaves', 'a', undefined],
  ['ends', 'a/daemon', undefined],
] as const)('a daemon %s a problem in the record %s that was sent to the receiver %s', (verdict, record, receiverId) => {
  const notice = { receiver: 'webhook', code: 'no-quorum', severity: 'warning', sinceMs: 0, sentMs: 0, receiverId } as const;
  expect(mayEnd({ record, notice }, ACTIVE)).toBe(verdict === 'ends');
});

const STORES = { disk: { type: 'local', path: '/disk' }, nas: { type: 'local', path: '/nas' } } as unknown as Config['stores'];

test.each([
  ['ends', 'backup-failed', ['disk'], ['disk']],
  ['ends', 'store-unreachable', ['disk'], ['disk', 'nas']],
  ['leaves', 'backup-failed', ['nas'], ['disk']],
  ['leaves', 'store-unreachable', ['disk', 'nas'], ['disk']],
  ['leaves', 'retention-failed', ['nas'], ['disk']],
  ['leaves', 'verification-failed', ['nas'], ['disk']],
  ['ends', 'no-quorum', ['nas'], ['disk']],
] as const)('a daemon %s %s of a timer with the stores %j, if it has %j', (verdict, code, ofTimer, ofDaemon) => {
  const storeIds = storeIdsOf(ofTimer, STORES);
  const notice = { receiver: 'webhook', code, severity: 'warning', sinceMs: 0, sentMs: 0, storeIds, receiverId: 'own' } as const;
  const daemon = { ...ACTIVE, config: { clusters: {}, stores: STORES }, cluster: clusterConfig({ backup: { stores: ofDaemon } }) };
  expect(mayEnd({ record: 'a', notice }, daemon)).toBe(verdict === 'ends');
});
