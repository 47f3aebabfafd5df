/**
 * The errors with which etcd rejects membership changes. It returns them before a proposal, or after one that changed
 * nothing, so the member list is certainly unchanged. After any other error (a timeout, a lost connection, `request
 * timed out`) the change may have happened.
 * Sources: mayAddMember, mayRemoveMember and mayPromoteMember in server/etcdserver/server.go,
 * ValidateConfigurationChange in api/membership/cluster.go, and the texts in api/v3rpc/rpctypes/error.go. They are the
 * same from 3.4 to 3.7.
 */
import { type ErrorCode, WardenError } from '../../errors.ts';

const REJECTIONS: readonly { readonly text: string; readonly code: ErrorCode; readonly message: string; readonly hint: string }[] = [
  {
    text: 'unhealthy cluster',
    code: 'peers-not-connected',
    message: 'this member has not been connected to enough other members for the last 5 s',
    hint: 'start all members and wait a few seconds. Before 3.5.30, and in 3.6 releases without the same fix, etcd rejects new members while any voter is down (etcd #21640): start that voter, remove it, or upgrade',
  },
  {
    text: 're-configuration failed due to not enough started members',
    code: 'too-few-started',
    message: 'after the change, too few voters would have been started to form a quorum',
    hint: 'start or remove the members that were added earlier; `etcd-warden member list` shows them',
  },
  {
    text: 'can only promote a learner member which is in sync with leader',
    code: 'learner-behind',
    message: "the learner has not yet received 90 % of the leader's raft log",
    hint: 'wait until the learner has caught up. If it makes no progress, it is not running or cannot reach the leader',
  },
  {
    text: 'can only promote a learner member',
    code: 'not-learner',
    message: 'the member is already a voter',
    hint: 'no promotion is needed',
  },
  {
    text: 'too many learner members in cluster',
    code: 'too-many-learners',
    message: 'the cluster already has the maximum number of learners',
    hint: "promote or remove the existing learner; since 3.6, etcd's --max-learners flag allows more than one",
  },
  {
    text: 'Peer URLs already exists',
    code: 'member-exists',
    message: 'another member has that peer URL',
    hint: 'if that member no longer exists, remove it by its ID first; `etcd-warden member list` shows the ID',
  },
  {
    text: 'member ID already exist',
    code: 'member-exists',
    message: 'a member with that ID already exists',
    hint: 'retry after a second: etcd derives the ID from the peer URLs and the current time',
  },
  {
    text: 'member not found',
    code: 'member-missing',
    message: 'the cluster has no such member',
    hint: '`etcd-warden member list` shows the members',
  },
  {
    text: 'given member URLs are invalid',
    code: 'usage',
    message: 'etcd does not accept these peer URLs',
    hint: 'a peer URL has a scheme, a host and a port, and no path: https://10.0.0.1:2380',
  },
];

/** @param what the method and endpoint of the call */
export function explainMembershipRejection(details: string, what: string, cause: Error): WardenError | undefined {
  const rejection = REJECTIONS.find(({ text }) => details.includes(text));
  return rejection === undefined
    ? undefined
    : new WardenError(rejection.code, `${what}: ${rejection.message}`, { hint: rejection.hint, cause });
}

const NO_CHANGE_CODES: ReadonlySet<ErrorCode> = new Set([
  ...REJECTIONS.map(({ code }) => code),
  'permission-denied',
  'login-failed',
  'login-needs-quorum',
  'tls-failed',
  'config-invalid',
  'no-space',
  'corrupt',
  'learner',
  'refused',
]);

/** Whether the failed call certainly changed nothing. Otherwise only the member list shows what happened. */
export function changedNothing(error: unknown): boolean {
  return error instanceof WardenError && NO_CHANGE_CODES.has(error.code);
}
