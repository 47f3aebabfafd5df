/** The rules for membership changes. docs/guides/members.md and docs/guides/replace.md explain each of them. */
import { refused } from '../errors.ts';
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
