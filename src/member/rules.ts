/** The rules for membership changes. docs/guides/members.md explains each of them. */
import { refused } from '../errors.ts';
import { votersOf } from '../etcd/cluster/voters.ts';
import { bugsOf, bugText } from '../etcd/known-bugs.ts';
import type { Member } from '../etcd/types.ts';

export interface Addition {
  readonly kind: 'add';
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly learner: boolean;
  /** --voter was given. */
  readonly forced: boolean;
  /** Peer URLs where a process responds, with its cluster ID if the response includes one. */
  readonly busy: readonly { readonly url: string; readonly clusterId: bigint | undefined }[];
}

export type Change = Addition | { readonly kind: 'remove' | 'promote'; readonly member: Member };

export const MEMBER_RULES = [
  'no-quorum',
  'quorum-after',
  'last-voter',
  'member-down',
  'change-under-way',
  'corrupt-alarm',
  'voter-untried',
  'leader-leaves',
  'even-voters',
  'name-taken',
  'peer-url-taken',
  'peer-url-busy',
  'peer-url-local',
  'peer-url-scheme',
  'version-hazard',
  'not-learner',
  'not-started',
  'not-caught-up',
  'unknown-member',
  'name-ambiguous',
  'not-broken',
  'corrupt-elsewhere',
  'wrong-data',
  'start-settings',
  'out-of-reach',
  'last-endpoint',
  'managed',
] as const;

export type MemberRule = (typeof MEMBER_RULES)[number];

export interface MemberGate {
  readonly rule: MemberRule;
  /** A name or hex ID. Undefined if the rule applies to the whole cluster. */
  readonly member: string | undefined;
  /** `warned`: the change is made anyway. `overridden`: an option allows what would be refused. */
  readonly verdict: 'passed' | 'refused' | 'overridden' | 'warned';
  readonly message: string;
  readonly hint?: string;
}

export function gate(
  rule: MemberRule,
  verdict: MemberGate['verdict'],
  message: string,
  { member, hint }: { readonly member?: string; readonly hint?: string | (() => string) } = {},
): MemberGate {
  const result = { rule, member, verdict, message };
  if (hint === undefined || verdict === 'passed') return result;
  if (typeof hint === 'string') return { ...result, hint };
  // The hint is computed lazily, because it checks whether the commands that it suggests would also be refused, which
  // evaluates all rules.
  return Object.defineProperty(result, 'hint', { enumerable: true, get: hint });
}

export function refusedBy(gates: readonly MemberGate[]): MemberGate[] {
  return gates.filter(({ verdict }) => verdict === 'refused');
}

export function stopIfRefused(gates: readonly MemberGate[]): void {
  const refusals = refusedBy(gates);
  if (refusals.length === 0) return;
  const message = refusals.map(({ rule, message }) => `${rule}: ${message}`).join('; ');
  throw refused(message, refusals[0]?.hint);
}

// Whether a new member joins as a learner, which does not vote until it has caught up, or directly as a voter.

export interface JoinRole {
  readonly as: 'learner' | 'voter';
  readonly why: string;
  readonly warning: string | undefined;
}

/** @param members the current members, without the new member */
export function chooseJoinRole(members: readonly Member[]): JoinRole {
  const voters = votersOf({ members }).length;
  const versions = members.flatMap(({ status }) => status?.version ?? []);
  const harmful = versions.flatMap((version) =>
    bugsOf(version).flatMap((bug) => {
      const verdict = bug.affects.promotion;
      const applies = verdict === 'avoid' || (verdict === 'impossible-alone' && voters === 1);
      return applies ? [{ verdict, text: bugText(bug, version) }] : [];
    }),
  );
  const [bug] = harmful;
  if (bug === undefined) return { as: 'learner', why: 'a learner does not vote until it has caught up', warning: undefined };
  if (voters > 1) return { as: 'voter', why: bug.text, warning: undefined };
  // A second voter is half of the cluster, which accepts no writes until that voter is running.
  return bug.verdict === 'avoid'
    ? {
        as: 'learner',
        why: 'a second voter would block the cluster until it is running',
        warning: `${bug.text}; upgrade to the latest patch release before any other upgrade`,
      }
    : { as: 'voter', why: bug.text, warning: 'once the new member is added, the cluster accepts no writes until that member is running' };
}
