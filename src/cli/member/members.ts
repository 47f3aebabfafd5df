/** Formats the members of a cluster for the `member` command. */
import { hex } from '../../etcd/ids.ts';
import { knownQuorum, labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView, Member, Stray } from '../../etcd/types.ts';
import type { MemberGate } from '../../member/rules.ts';
import { countText, healthyOf, isUnknown, reachHint, unknownText } from '../../etcd/cluster/voters.ts';
import { command } from '../../util/quote.ts';
import { pick } from '../output/json.ts';
import { rulesText } from '../output/rules.ts';
import { type Column, table } from '../output/table.ts';
import type { Text } from '../output/text.ts';
import { compareNames, nullable } from '../../util/values.ts';
import { memberArgument, memberText } from '../../util/names.ts';

type Row = ReturnType<typeof rowOf>;

/** Builds a table row, whose fields are also the JSON fields in docs/reference/json.md. */
function rowOf(member: Member, leader: bigint | undefined) {
  const { id, name, learner, status, lag, readMs, endpoint, peerUrls, clientUrls, error } = member;
  return {
    id: hex(id),
    name: name || null,
    status: statusOf(member),
    role: learner ? 'learner' : id === leader ? 'leader' : 'voter',
    version: status?.version,
    dbSize: status?.dbSize,
    lag,
    readMs: readMs && Math.round(readMs),
    endpoint,
    peerUrls,
    clientUrls,
    error: error?.message,
  };
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'ID', value: 'id' },
  { title: 'NAME', value: 'name' },
  { title: 'STATUS', value: ({ status }) => (status === 'silent' ? 'unreachable' : status) },
  { title: 'ROLE', value: 'role' },
  { title: 'VERSION', spare: 4, value: 'version' },
  { title: 'SIZE', type: 'bytes', spare: 5, value: 'dbSize' },
  { title: 'LAG', type: 'number', spare: 2, value: 'lag' },
  { title: 'READ', type: 'duration', spare: 6, value: 'readMs' },
  { title: 'PEER URLS', spare: 3, value: ({ peerUrls }) => peerUrls.join(' ') },
  { title: 'CLIENT URLS', wrap: true, value: ({ clientUrls }) => clientUrls.join(' ') || '-' },
];

/** The statuses are documented in docs/guides/members.md. */
function statusOf(member: Member): 'unstarted' | 'silent' | 'started' | 'no quorum' {
  if (!member.started) return 'unstarted';
  if (!member.reachable) return 'silent';
  return member.learner || member.readMs !== undefined ? 'started' : 'no quorum';
}

export function membersText(view: ClusterView): Text {
  const { cluster, clusterId, voters, leader, alarms, strays, listed, notes } = view;
  const known = knownQuorum(view);
  // etcd sorts members by ID. Sort them by name instead, with unnamed members last.
  const members = view.members.toSorted((a, b) => Number(a.name === '') - Number(b.name === '') || compareNames(a.name, b.name));
  const rows = members.map((member) => rowOf(member, leader));
  return [
    `cluster ${cluster} (${hex(clusterId)}): ${known === undefined ? 'quorum unknown' : `${known ? 'has quorum' : 'NO QUORUM'}, ${countText(healthyOf(view).length, voters)}${members.some((member) => isUnknown(member, view)) ? ' (counted from this host)' : ''}`}`,
    table(COLUMNS, rows),
    [
      ...members.flatMap((member) => {
        const { error } = member;
        // The note about the stray endpoint is more informative than this error.
        const known = error === undefined || strays.some(({ endpoint }) => endpoint === error.otherMemberAt);
        if (isUnknown(member, view)) return [`${memberText(labelOf(member))} ${unknownText(member)}`];
        return known ? [] : [`${memberText(labelOf(member))}: ${error.message}`];
      }),
      ...new Set(members.filter((member) => isUnknown(member, view)).map(reachHint)),
      ...alarms.map(({ type, memberId }) => `the ${type} alarm is active${alarmMemberText(view, memberId)}`),
      ...strays.map((stray) => strayText(stray, clusterId)),
      ...(listed === 'memory'
        ? [`${view.proxy === undefined ? 'without quorum' : 'through a proxy'}, the member list may be out of date`]
        : []),
      ...notes,
    ].map((line) => `note: ${line}`),
  ];
}

function alarmMemberText({ members }: ClusterView, id: bigint): string {
  if (id === 0n) return '';
  const member = members.find((one) => one.id === id);
  return ` for ${member === undefined ? `${hex(id)}, which is not a member` : labelOf(member)}`;
}

function strayText({ endpoint, clusterId, memberId, advertisedBy, removed }: Stray, own: bigint): string {
  const where = `${endpoint}${advertisedBy === undefined ? '' : `, an address of ${advertisedBy},`}`;
  if (removed) return `${where} belongs to ${hex(memberId)}, which is not a current member`;
  if (clusterId === own) return `${where} belongs to a different etcd with the same cluster ID`;
  const advice = `; if this member was started as a new cluster by mistake: \`${command('etcd-warden', 'member', 'replace', memberArgument(advertisedBy ?? ''))}\``;
  return `${where} belongs to a different cluster (${hex(clusterId)})${advertisedBy === undefined ? '' : advice}`;
}

export function membersJson(view: ClusterView): Record<string, unknown> {
  const { cluster, clusterId, voters, listed, members, leader, alarms, strays, notes } = view;
  return {
    cluster,
    clusterId: hex(clusterId),
    quorum: knownQuorum(view) ?? null,
    voters,
    listed,
    members: members.map((member) => nullable(rowOf(member, leader))),
    alarms: alarms.map(({ type, memberId }) => ({ type, memberId: hex(memberId) })),
    strays: strays.map(({ endpoint, clusterId: other, memberId, advertisedBy, removed }) =>
      nullable({ endpoint, clusterId: hex(other), memberId: hex(memberId), advertisedBy, removed }),
    ),
    notes,
  };
}

/** Formats the rules that have one of these verdicts, for example the rules that refuse the change. */
export function gatesText(gates: readonly MemberGate[], ...verdicts: readonly MemberGate['verdict'][]): Text {
  const shown = gates.filter(({ verdict }) => verdicts.includes(verdict));
  return rulesText(shown, ({ verdict }) => (verdict === 'refused' ? 'refused' : 'warning'));
}

export function gatesJson(gates: readonly MemberGate[]): unknown[] {
  return gates.map((gate) => pick(gate, 'rule', 'member', 'verdict', 'message', 'hint'));
}
