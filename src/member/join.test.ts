import { expect, test } from 'vitest';
import { memberView, clusterViewOf } from '../../test/support/etcd/membership.ts';
import { successorIn } from '../etcd/cluster/voters.ts';
import { joinProgress, joinInstructions, joinSettings } from './join.ts';

test('the settings for a new member list all members', () => {
  const members = [
    memberView(2n),
    memberView(10n),
    memberView(1n),
    memberView(9n, { is: 'unstarted', peerUrls: ['https://[::1]:2380', 'https://b:2380'] }),
  ];
  expect(joinSettings('m9', 9n, members)).toEqual({
    name: 'm9',
    peerUrls: ['https://[::1]:2380', 'https://b:2380'],
    initialCluster: 'm1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m9=https://[::1]:2380,m9=https://b:2380,m10=http://10.0.0.10:2380',
    environment: {
      ETCD_NAME: 'm9',
      ETCD_INITIAL_ADVERTISE_PEER_URLS: 'https://[::1]:2380,https://b:2380',
      ETCD_INITIAL_CLUSTER:
        'm1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m9=https://[::1]:2380,m9=https://b:2380,m10=http://10.0.0.10:2380',
      ETCD_INITIAL_CLUSTER_STATE: 'existing',
    },
    flags: [
      '--name=m9',
      '--initial-advertise-peer-urls=https://[::1]:2380,https://b:2380',
      '--initial-cluster=m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m9=https://[::1]:2380,m9=https://b:2380,m10=http://10.0.0.10:2380',
      '--initial-cluster-state=existing',
    ],
  });
});

test.each([
  [undefined, false, 'does not show m3 yet'],
  [memberView(3n, { is: 'unstarted' }), false, 'm3 has not been started yet'],
  [memberView(3n, { is: 'down' }), false, 'm3 was started, but does not respond: m3 is down'],
  [
    { ...memberView(3n, { is: 'down' }), error: { code: 'unreachable', message: 'not from here', hint: 'name it' } as const },
    false,
    'm3 was started, but does not respond: not from here (name it)',
  ],
  [memberView(3n, { learner: true, leader: 0n }), false, 'm3 is running, but has no leader yet'],
  [memberView(3n, { learner: true, lag: 1_001n }), false, 'm3 is catching up, 1001 raft entries behind'],
  [memberView(3n, { is: 'deaf' }), false, 'm3 is running, but does not serve linearizable reads: m3 is deaf'],
  [memberView(3n, { learner: true, lag: 1_000n }), true, 'm3 is running and has caught up'],
  [memberView(3n), true, 'm3 is running and has caught up'],
])('reports the progress of a new member: %#', (member, done, message) => {
  expect(joinProgress('m3', member)).toEqual({ done, message: expect.stringContaining(message) });
});

test('leadership is transferred to the voter with the least lag', () => {
  const members = [
    memberView(1n),
    memberView(2n, { lag: 5n }),
    memberView(3n, { lag: 2n }),
    memberView(4n, { is: 'deaf' }),
    memberView(5n, { learner: true }),
  ];
  expect(successorIn(clusterViewOf(members), members[0]!)?.name).toBe('m3');
  expect(successorIn(clusterViewOf(members.slice(0, 1)), members[0]!)).toBeUndefined();
});

test('prints settings that can be copied', () => {
  const start = joinSettings('m9', 9n, [memberView(1n), memberView(9n, { is: 'unstarted' })]);
  expect(joinInstructions(start).split('\n').slice(2)).toEqual([
    'ETCD_NAME="m9"',
    'ETCD_INITIAL_ADVERTISE_PEER_URLS="http://10.0.0.9:2380"',
    'ETCD_INITIAL_CLUSTER="m1=http://10.0.0.1:2380,m9=http://10.0.0.9:2380"',
    'ETCD_INITIAL_CLUSTER_STATE="existing"',
    '',
    'or as flags:',
    '',
    '  --name=m9 \\',
    '  --initial-advertise-peer-urls=http://10.0.0.9:2380 \\',
    '  --initial-cluster=m1=http://10.0.0.1:2380,m9=http://10.0.0.9:2380 \\',
    '  --initial-cluster-state=existing',
  ]);
});
