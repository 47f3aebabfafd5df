import { expect, test } from 'vitest';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import { jsonText } from '../output/json.ts';
import { render } from '../output/text.ts';
import { gatesJson, gatesText, membersJson, membersText } from './members.ts';

const observation = clusterViewOf(
  [
    memberView(1n),
    memberView(2n, { lag: 7n }),
    memberView(3n, { is: 'down' }),
    memberView(4n, { learner: true }),
    memberView(5n, { learner: true, is: 'unstarted' }),
    memberView(6n, { is: 'deaf' }),
  ],
  {
    listed: 'memory',
    alarms: [
      { type: 'CORRUPT', memberId: 2n },
      { type: 'NOSPACE', memberId: 0xffn },
      { type: 'CORRUPT', memberId: 0n },
    ],
    strays: [
      { endpoint: 'http://10.0.0.3:2379', clusterId: 0xbadn, memberId: 1n, version: '3.6.16', advertisedBy: 'm3', removed: false },
      { endpoint: 'http://10.0.0.8:2379', clusterId: 0xc1n, memberId: 8n, version: '3.6.16', advertisedBy: undefined, removed: true },
    ],
    notes: ['something to know'],
  },
);

test('lists all members, and foreign etcd instances at their addresses', () => {
  const text = render(membersText({ ...observation, members: observation.members.toReversed() }), Infinity);
  const lines = text.split('\n');
  expect(lines[0]).toBe('cluster prod (c1): NO QUORUM, 2 of 4 voters respond, 3 are needed');
  const rows = lines.slice(2, 8).map((line) => line.split(/ {2,}/).slice(0, 4));
  expect(rows).toEqual([
    ['1', 'm1', 'started', 'leader'],
    ['2', 'm2', 'started', 'voter'],
    ['3', 'm3', 'unreachable', 'voter'],
    ['4', 'm4', 'started', 'learner'],
    ['6', 'm6', 'no quorum', 'voter'],
    ['5', '-', 'unstarted', 'learner'],
  ]);
  expect(lines.slice(8)).toEqual([
    'note: m3: m3 is down',
    'note: m6: m6 is deaf',
    'note: 5: m5 is unstarted',
    'note: the CORRUPT alarm is active for m2',
    'note: the NOSPACE alarm is active for ff, which is not a member',
    'note: the CORRUPT alarm is active',
    'note: http://10.0.0.3:2379, an address of m3, belongs to a different cluster (bad); if this member was started as a new cluster by mistake: `etcd-warden member replace m3`',
    'note: http://10.0.0.8:2379 belongs to 8, which is not a current member',
    'note: without quorum, the member list may be out of date',
    'note: something to know',
  ]);
});

test('in JSON, IDs are hex and 64-bit numbers are strings', () => {
  const json = membersJson(observation) as { members: unknown[] };
  expect(json).toMatchObject({
    clusterId: 'c1',
    quorum: false,
    voters: 4,
    listed: 'memory',
    strays: [{ clusterId: 'bad' }, { removed: true }],
  });
  expect(json.members[1]).toMatchObject({ id: '2', status: 'started', role: 'voter', lag: 7n, dbSize: 1_000_000, readMs: 1, error: null });
  expect(json.members[4]).toMatchObject({ name: null, status: 'unstarted', role: 'learner', lag: null, version: null, endpoint: null });
  expect(jsonText(json)).toContain('"lag": "7"');
});

test('shows rules with their hints, and escapes control characters', () => {
  const gates = [
    { rule: 'no-quorum', member: undefined, verdict: 'passed', message: 'all is well' },
    { rule: 'member-down', member: 'm\u001b3', verdict: 'refused', message: 'it does not respond', hint: 'start it' },
    { rule: 'quorum-after', member: undefined, verdict: 'refused', message: 'two of five', hint: 'restore' },
    { rule: 'last-voter', member: undefined, verdict: 'refused', message: 'no voter is left', hint: 'restore' },
    { rule: 'even-voters', member: undefined, verdict: 'warned', message: 'four voters' },
  ] as const;
  expect(render(gatesText(gates, 'refused', 'warned'), Infinity).split('\n')).toEqual([
    'refused (member-down): m\\x1b3: it does not respond',
    'hint: start it',
    'refused (quorum-after): two of five',
    'refused (last-voter): no voter is left',
    'hint: restore',
    'warning (even-voters): four voters',
  ]);
  expect(gatesJson(gates.slice(0, 1))).toEqual([
    { rule: 'no-quorum', member: null, verdict: 'passed', message: 'all is well', hint: null },
  ]);
});
