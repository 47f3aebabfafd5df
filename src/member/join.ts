/** Builds the settings for a new member, and waits until it has caught up. */
import { asError, WardenError } from '../errors.ts';
import { interruption } from '../etcd/client/call-errors.ts';
import { argumentOf } from '../etcd/cluster/cluster-view.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { MAX_LAG } from '../etcd/cluster/voters.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterView, ListedMember, Member } from '../etcd/types.ts';
import { writtenSettings } from '../platform/settings.ts';
import { compareNames } from '../util/values.ts';
import { AGAIN, poll } from '../util/waiting.ts';
import { assignment, quote } from '../util/quote.ts';
import type { ChangeOptions } from './requests.ts';

/** All other settings are the same as on the other members. */
export interface JoinSettings {
  readonly name: string;
  /** The comma-separated `name=url` pairs of all members. */
  readonly initialCluster: string;
  readonly peerUrls: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly flags: readonly string[];
}

/** etcd matches the other members by their peer URLs, so an ID can stand for a name that would break the list. */
function peerNameOf(member: ListedMember): string {
  return /[,=]/u.test(member.name) ? hex(member.id) : argumentOf(member);
}

/** @param memberId the new member, whose name etcd does not know yet */
export function joinSettings(name: string, memberId: bigint, members: readonly ListedMember[]): JoinSettings {
  const peerUrls = members.find(({ id }) => id === memberId)?.peerUrls ?? [];
  const initialCluster = members
    .map((one) => ({ name: one.id === memberId ? name : peerNameOf(one), urls: one.peerUrls }))
    .toSorted((a, b) => compareNames(a.name, b.name))
    .flatMap((one) => one.urls.map((url) => `${one.name}=${url}`))
    .join(',');
  const settings = [
    ['name', name],
    ['initial-advertise-peer-urls', peerUrls.join(',')],
    ['initial-cluster', initialCluster],
    ['initial-cluster-state', 'existing'],
  ] as const;
  return {
    name,
    initialCluster,
    peerUrls,
    ...writtenSettings(settings),
  };
}

/** The lines are meant to be copied, so do not wrap them. */
export function joinInstructions({ name, environment, flags }: JoinSettings): string {
  return [
    `start etcd on ${name} with an empty data directory and these settings; all other settings are the same as on the other members:`,
    '',
    ...Object.entries(environment).map(([key, value]) => assignment(key, value)),
    '',
    'or as flags:',
    '',
    `  ${flags.map(quote).join(' \\\n  ')}`,
  ].join('\n');
}

const POLL_MS = 1_000;

/**
 * Waits until the member is running and has applied nearly all entries.
 * @param name the future name of the member
 * @throws WardenError `timeout`, `interrupted`, `member-missing`
 */
export async function waitUntilCaughtUp(
  { id, name }: { readonly id: bigint; readonly name: string },
  timeoutMs: number | undefined,
  { access, context: { signal, progress } }: ChangeOptions,
): Promise<ClusterView> {
  let last = '';
  let missing = 0;
  const abortError = (): Error => interruptedError(signal, name);
  return poll({ timeoutMs: timeoutMs ?? Infinity, intervalMs: POLL_MS, signal, abortError }, async ({ isOverdue }) => {
    if (signal.aborted) throw abortError();
    const view = await probeCluster(access, { signal, reads: true }).catch(asError);
    let state: JoinProgress;
    if (view instanceof Error) state = { done: false, message: `the members do not respond: ${view.message}` };
    else {
      const member = view.members.find((one) => one.id === id);
      // etcd 3.4 serves the list from one member's memory, which may be slightly stale.
      missing = member === undefined && view.listed === 'quorum' ? missing + 1 : 0;
      if (missing > 3) throw new WardenError('member-missing', `${name} (${hex(id)}) was removed from the member list in the meantime`);
      state = joinProgress(name, member);
      if (state.done) {
        progress({ step: 'join', subject: name, message: state.message, finished: true });
        return view;
      }
    }
    if (state.message !== last) progress({ step: 'join', subject: name, message: state.message });
    last = state.message;
    if (isOverdue())
      throw new WardenError('timeout', `${last} after ${Math.round((timeoutMs ?? 0) / 1000)} s`, {
        hint: 'start the member with the settings shown, or check its log; then run the same command again to continue',
      });
    return AGAIN;
  });
}

interface JoinProgress {
  readonly done: boolean;
  readonly message: string;
}

export function joinProgress(name: string, member: Member | undefined): JoinProgress {
  const waiting = (message: string): JoinProgress => ({ done: false, message });
  if (member === undefined) return waiting(`the member list does not show ${name} yet`);
  const { error, lag = 0n } = member;
  if (!member.started) return waiting(`${name} has not been started yet`);
  if (!member.reachable)
    return waiting(
      `${name} was started, but does not respond: ${error?.message ?? ''}${error?.hint === undefined ? '' : ` (${error.hint})`}`,
    );
  if (member.status?.leader === 0n) return waiting(`${name} is running, but has no leader yet`);
  if (lag > MAX_LAG) return waiting(`${name} is catching up, ${lag} raft entries behind`);
  if (!member.learner && member.readMs === undefined)
    return waiting(`${name} is running, but does not serve linearizable reads: ${error?.message ?? ''}`);
  return { done: true, message: `${name} is running and has caught up` };
}

function interruptedError(signal: AbortSignal, name: string): WardenError {
  const reason = interruption(signal, `waiting for ${name}`);
  if (reason.code !== 'interrupted') return reason;
  return new WardenError('interrupted', `interrupted while waiting for ${name}, which is already in the member list`, {
    hint: 'run the same command again to continue, or undo the addition with `etcd-warden member remove`',
    cause: signal.reason,
  });
}
