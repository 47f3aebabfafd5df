// @programs prometheus
/** Checks the times that docs/reference/alerts.md gives under "When a member dies". */
import { expect, test } from 'vitest';
import { DEAD_VOTER_MS } from '../../../src/doctor/members/presence.ts';
import { MINUTE_MS } from '../../../src/util/units.ts';
import { expectAlerts, type Series } from '../../support/promtool.ts';

const REPLAY = {
  alerts: /^Etcd(Warden(MemberDown|NoQuorum)|DoctorNoSpareMember|MemberDown|NoLeader|InsufficientMembers)$/,
  interval: '1m',
};
const FAILURE_MINUTE = 2;
/** The daemon probes every minute. It may notice the failure one probe late, and its own deadline too. */
const PROBE_MINUTES = 2;
const DEAD_VOTER_MINUTES = DEAD_VOTER_MS / MINUTE_MS + PROBE_MINUTES;

const after = (minutes: number): string => `${FAILURE_MINUTE + minutes}m`;

function daemon(code: string, reportedAfterMinutes: number): Series {
  return {
    'etcd_warden_leader{cluster="main",instance="a"}': '1x30',
    [`etcd_warden_finding{cluster="main",instance="a",code="${code}"}`]: `_x${FAILURE_MINUTE + reportedAfterMinutes} 1x30`,
  };
}

/** The first `dead` members fail. */
function scraped(members: number, dead: number): Series {
  const before = `1x${FAILURE_MINUTE - 1}`;
  const survivorHasLeader = dead < members / 2 ? '1x30' : `${before} 0x30`;
  const series = Array.from({ length: members }, (_, index) => [
    [`up{job="etcd",instance="m${index}"}`, index < dead ? `${before} 0x30` : '1x30'],
    [`etcd_server_has_leader{job="etcd",instance="m${index}"}`, index < dead ? `${before} stale` : survivorHasLeader],
  ]);
  return Object.fromEntries(series.flat());
}

test.for([
  [3, 'no-spare-member', 'EtcdDoctorNoSpareMember{cluster="main"}'],
  [5, 'member-down', 'EtcdWardenMemberDown{cluster="main"}'],
] as const)('one dead member of %i alerts within 21 minutes, and after 10 if etcd is scraped', async ([members, code, ofDaemon]) => {
  const ofEtcd = 'EtcdMemberDown{job="etcd",instance="m0"}';
  const series = daemon(code, DEAD_VOTER_MINUTES);
  const replay = expectAlerts(REPLAY, {
    'only the daemon': { series, firing: { [after(20)]: [], [after(21)]: [ofDaemon] } },
    'etcd too': {
      series: { ...series, ...scraped(members, 1) },
      firing: { [after(9)]: [], [after(10)]: [ofEtcd], [after(21)]: [ofEtcd, ofDaemon] },
    },
  });
  await expect(replay).resolves.toBeUndefined();
});

test('a lost quorum alerts within 7 minutes, and after 1 if etcd is scraped', async () => {
  const series = daemon('no-quorum', PROBE_MINUTES);
  const noLeader = 'EtcdNoLeader{job="etcd"}';
  const replay = expectAlerts(REPLAY, {
    'only the daemon': { series, firing: { [after(6)]: [], [after(7)]: ['EtcdWardenNoQuorum{cluster="main"}'] } },
    'etcd too': {
      series: { ...series, ...scraped(3, 2) },
      firing: { [after(0)]: [], [after(1)]: [noLeader], [after(3)]: [noLeader, 'EtcdInsufficientMembers{job="etcd"}'] },
    },
  });
  await expect(replay).resolves.toBeUndefined();
});
