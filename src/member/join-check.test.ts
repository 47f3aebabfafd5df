import { expect, test } from 'vitest';
import { freePorts } from '../../test/support/network/ports.ts';
import { unknownLaunch } from '../platform/instances/launch.ts';
import { givenSettings } from '../platform/settings.ts';
import { findJoinObstacle, type JoinedMember } from './join-check.ts';

const service = {
  name: 'etcd.service',
  readVersion: async () => '3.5.21',
  readLaunch: async () => ({ ...unknownLaunch(''), complete: true, settings: givenSettings(['--quota-backend-bytes=1000'], []) }),
};

function other(status: Partial<JoinedMember['status']>, peerUrls: string[] = []): JoinedMember {
  return { peerUrls, status: { version: '3.5.30', dbSize: 500, alarms: [], ...status } };
}

async function obstacleAmong(...others: JoinedMember[]): Promise<string | undefined> {
  return (await findJoinObstacle(service, others, new AbortController().signal))?.message;
}

test('a binary may join while any member still has its minor release', async () => {
  expect(await obstacleAmong(other({ version: '3.6.1' }), other({}))).toBeUndefined();
  expect(await obstacleAmong(other({ version: '3.6.1' }))).toContain('cannot join a cluster of etcd 3.6');
});

test('a quota below the database prevents a join, unless the cluster is full already', async () => {
  expect(await obstacleAmong(other({ dbSize: 2_000 }))).toContain('has a quota of');
  expect(await obstacleAmong(other({ dbSize: 2_000, alarms: [{ type: 'NOSPACE', memberId: 1n }] }))).toBeUndefined();
});

test('a host that reaches no peer port cannot join', async () => {
  const [port] = await freePorts(1);
  expect(await obstacleAmong(other({}, [`http://127.0.0.1:${port}`]))).toContain('none of their peer ports');
});
