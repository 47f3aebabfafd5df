/** Stops the old member of this host, and adds it to the cluster that was recovered on another. */
import { isIPv6 } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { findJoinRefusal } from '../backup/succession/contest.ts';
import { readSuccession } from '../backup/succession/in-etcd.ts';
import { findFreshStartObstacle } from '../data-dir/data-dir.ts';
import { asError, refused, usageError, WardenError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { withMember } from '../etcd/client/member-client.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { hex } from '../etcd/ids.ts';
import { parseEndpoint } from '../etcd/transport/endpoint.ts';
import type { Succession } from '../format/succession.ts';
import { findJoinObstacle, findOlderBinary } from '../member/join-check.ts';
import type { StepNote } from '../member/procedure.ts';
import { findObstacles } from '../member/replace/probe.ts';
import { formatSurvivorArg, inspectDisk } from '../restore/candidates/collect.ts';
import { lossLines } from '../restore/loss/account/account.ts';
import type { LossAccount } from '../restore/loss/account/types.ts';
import { type DataCopy, readAccount } from '../restore/loss/compare.ts';
import { readDiskCopy, unreadableCopy } from '../restore/loss/copies.ts';
import { pushAll } from '../util/values.ts';
import { memberText } from '../util/names.ts';
import { hostOf } from '../util/net/host.ts';
import { AGAIN, poll } from '../util/waiting.ts';
import { command } from '../util/quote.ts';
import { withTimeout } from '../util/timeouts.ts';
import { formatDurationShort } from '../util/units.ts';
import { checkLogin } from './assess.ts';
import { accessAt, type RecoverContext } from './context.ts';
import { targetOf, unrelatedRefusal, waitedInVainHint, withoutParallel } from './decide/join.ts';
import { joinOrder } from './decide/order.ts';
import type { GatheredFacts, JoinDecision, OldMember, Target } from './decide/types.ts';
import { checkHost, withHostOf } from './host/local-member.ts';
import { locateOldData } from './host/old-data.ts';
import { checkJoinEdits, managerOf, serviceOf, stopIfRestarted } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { type JoinJournal, type SavedJournal, saveJournal } from './journal.ts';
import { readForeignData, readUnexpectedData } from './loss.ts';
import { openLocalReplace } from './repair.ts';
import { type RecoveryStep, stepsOf } from './run/runner.ts';
import type { Situation } from './situation.ts';
import { hostWorkOf } from './steps.ts';
import { storedSuccessions } from './succession/in-stores.ts';
import { isAnnounced } from './waiting.ts';

const POLL_MS = 500;
const READ_TIMEOUT_MS = 3_000;
const MAX_FAILURES = 5;
/** These pass while the cluster grows. */
const TRANSIENT_CODES: ReadonlySet<string> = new Set([
  'too-many-learners',
  'too-few-started',
  'peers-not-connected',
  'no-quorum',
  'request-timed-out',
  'unreachable',
  'outcome-unknown',
  'locked',
  'refused',
]);

/**
 * Accepts the name of an old member, a host, `host:port` or a URL.
 * @throws WardenError `usage` if it names this host's member
 */
export function endpointOf(host: string, member: LocalMember, members: readonly OldMember[]): string {
  const text = host.trim();
  const named = members.find(({ name }) => name.toLowerCase() === text.toLowerCase());
  const endpoint = named?.clientUrls[0] ?? clientUrlAt(text, member.clientUrl);
  if (named?.state === 'self' || [member.clientUrl, member.localUrl].includes(endpoint))
    throw usageError(`--join ${text} is this host`, 'name the host on which `etcd-warden recover` runs');
  return endpoint;
}

/** A host without a scheme or a port gets those of this host's client URL. */
export function clientUrlAt(host: string, ownUrl: string): string {
  const isBare = isIPv6(host) || /^(?:\[[^\]]*\]|[^:/]*)$/.test(host);
  if (!isBare) return parseEndpoint(host, parseEndpoint(ownUrl, false).secure).url;
  return withHostOf(`http://${isIPv6(host) ? `[${host}]` : host}:1`, ownUrl);
}

async function readTarget(endpoint: string, member: LocalMember, known: readonly Succession[], context: RecoverContext): Promise<Target> {
  const { signal, cluster } = context;
  const served = await withTimeout(READ_TIMEOUT_MS, signal, (limited) =>
    readSuccession(accessAt(context, endpoint), endpoint, { keyPrefix: cluster.keyPrefix, signal: limited }),
  ).catch(asError);
  signal.throwIfAborted();
  if (served instanceof WardenError && ['tls-failed', 'permission-denied', 'login-failed'].includes(served.code)) throw served;
  if (served instanceof Error) return { kind: 'unreachable', reason: served.message };
  return targetOf(served, { ...member, clusterId: member.identity?.clusterId }, known);
}

/** Also checks whether the recovery is contested. Call it before the old member is stopped, because running members are the evidence. */
export async function probeTarget(
  endpoint: string,
  member: LocalMember,
  known: readonly Succession[],
  context: RecoverContext,
): Promise<Omit<GatheredFacts['target'], 'isFinal'>> {
  const found = await readTarget(endpoint, member, known, context);
  const reach = { access: accessAt(context, endpoint), keyPrefix: context.cluster.keyPrefix, stores: context.inputs.stores };
  const refusal = found.kind === 'successor' ? await findJoinRefusal(reach, found.succession, context) : undefined;
  return {
    endpoint,
    found: refusal === undefined ? found : { kind: 'barred', refusal },
    isAnnounced: found.kind === 'same' && (await isAnnounced(endpoint, found.clusterId, context)),
  };
}

export interface JoinCheck {
  /** The files with settings that will change. */
  readonly edits: readonly string[];
  readonly warnings: readonly string[];
}

/**
 * Tries what the steps will need.
 * @param situation undefined if an earlier run has begun to replace the data
 * @throws WardenError `refused`
 */
export async function checkJoin(journal: JoinJournal, situation: Situation | undefined, context: RecoverContext): Promise<JoinCheck> {
  const { member } = journal;
  const { signal, cluster } = context;
  const databaseBytes = situation?.disk?.databaseBytes ?? 0;
  const warnings = await checkHost(member, { joins: true, databaseBytes, isResumed: situation === undefined }, context);
  await checkJoinTarget(journal, context);
  if (situation === undefined) return { edits: [], warnings };
  // The recovered cluster may not run yet. It most likely has the users of the old data.
  pushAll(warnings, await checkLogin(situation.disk?.summary, accessOf(cluster), { ...member, mayChange: true }));
  const edits = await checkJoinEdits(member, signal);
  const [obstacle] = await findObstacles(member, managerOf(journal, context), signal);
  if (obstacle !== undefined) throw refused(obstacle, 'fix that, and run the same command again');
  const noRoom = await findFreshStartObstacle(member, databaseBytes, signal);
  if (noRoom !== undefined) throw refused(noRoom.message, noRoom.hint);
  return { edits, warnings };
}

/** The recovered cluster is kept, as far as it continues the old one. The old data of this host is given up. */
export async function readJoinLoss(
  journal: SavedJournal,
  { endpoint, succession }: Pick<JoinDecision, 'endpoint' | 'succession'>,
  context: RecoverContext,
): Promise<LossAccount> {
  const { signal } = context;
  const { member } = journal;
  const oldData = member.hasData ? [await readDiskCopy((await locateOldData(journal)) ?? member, signal)] : [];
  // A rebuild is taken back first, and a join keeps the data that it has received.
  const readLaterData = journal.mode === 'rebuild' ? readUnexpectedData : readForeignData;
  pushAll(oldData, await readLaterData(journal, context));
  if (succession === undefined)
    return readAccount(unreadableCopy('member', `the new cluster on ${hostOf(endpoint)}`, 'it does not run yet'), oldData, signal);
  const recovered: DataCopy = {
    history: { kind: 'cluster', name: succession.successor, revision: succession.source.revision },
    records: { kind: 'member', access: accessAt(context, endpoint), endpoint },
  };
  return readAccount(recovered, oldData, signal);
}

/** At the question, the old member could still be written to, and the new cluster may not have existed. */
async function renewAccount(journal: JoinJournal, succession: Succession, context: RecoverContext): Promise<void> {
  const shown = journal.loss;
  journal.loss = await readJoinLoss(journal, { endpoint: journal.joining.endpoint, succession }, context);
  if (!isDeepStrictEqual(journal.loss.givenUp, shown?.givenUp)) context.print(`lost  ${lossLines(journal.loss).join('; ')}`);
}

export function joinSteps({ member, joining, done }: JoinJournal): RecoveryStep<JoinJournal>[] {
  const work = {
    ...hostWorkOf(member),
    wait: { title: `wait until the recovered cluster runs on ${hostOf(joining.endpoint)}`, run: waitForSuccessor },
    join: { title: 'move the old data aside, join as a learner, get promoted, and compare hashes', run: joinSuccessor },
  };
  return stepsOf(joinOrder(member), work, done);
}

async function readTargetAgain({ member, joining, earlier, mayJoinParallel }: JoinJournal, context: RecoverContext): Promise<Target> {
  const found = await readTarget(joining.endpoint, member, [...earlier, ...storedSuccessions(context)], context);
  return mayJoinParallel === true ? found : withoutParallel(found, member.identity?.clusterId);
}

async function waitForSuccessor(journal: JoinJournal, context: RecoverContext): Promise<StepNote[]> {
  const { member } = journal;
  const { endpoint } = journal.joining;
  const { signal, waitMs } = context;
  const disk = await inspectDisk(member, signal);
  if (disk !== undefined && disk.unfit !== true) journal.survivor = formatSurvivorArg(disk, member.dataDir);
  return poll({ timeoutMs: waitMs, intervalMs: POLL_MS, signal }, async ({ attempt, isOverdue }) => {
    // Old members that come back can form a quorum, and the recovery waits until they have stopped.
    await stopIfRestarted(member, context);
    const target = await readTargetAgain(journal, context);
    if (target.kind === 'barred') throw target.refusal;
    if (target.kind === 'successor') return [`${target.origin.host} has recovered the cluster`];
    if (attempt === 1 && journal.survivor !== undefined)
      context.print(
        `\n${memberText(member.name)} is stopped. If \`recover\` has not started yet, add this to it, so that it compares the data:\n\n    --survivor ${journal.survivor}\n`,
      );
    if (isOverdue()) {
      const found = target.kind === 'unreachable' ? target.reason : `cluster ${target.clusterId} responds there`;
      throw new WardenError('timeout', `no recovered cluster appeared at ${endpoint} within ${formatDurationShort(waitMs)}: ${found}`, {
        hint: waitedInVainHint(endpoint),
      });
    }
    context.progress({ step: 'wait', message: `waiting for the recovered cluster at ${endpoint}` });
    return AGAIN;
  });
}

/** etcd takes one learner at a time, so hosts that join together wait for each other. */
async function joinSuccessor(journal: JoinJournal, context: RecoverContext): Promise<StepNote[]> {
  const { member } = journal;
  const { endpoint } = journal.joining;
  const { signal } = context;
  const target = await readTargetAgain(journal, context);
  if (target.kind === 'unreachable') throw new WardenError('unreachable', target.reason);
  if (target.kind === 'barred') throw target.refusal;
  if (target.kind !== 'successor')
    throw unrelatedRefusal(endpoint, { ...target, kind: 'unrelated', predecessor: member.identity?.clusterId }, member);
  await renewAccount(journal, target.origin, context);
  let failures = 0;
  return poll({ timeoutMs: context.waitMs, intervalMs: POLL_MS, signal }, async ({ isOverdue }) => {
    try {
      const name = await findOtherJoiner(journal, context);
      if (name === undefined) return await addAndPromote(journal, context);
      if (isOverdue())
        throw new WardenError('timeout', `${name} did not finish joining`, {
          hint: `finish its \`recover --join\`, or remove it with \`${command('etcd-warden', 'member', 'list')}\` and \`member remove\``,
        });
      context.progress({ step: 'join', message: `waiting until ${name} has joined` });
      failures = 0;
    } catch (error) {
      failures++;
      const isTransient = error instanceof WardenError && TRANSIENT_CODES.has(error.code);
      if (!isTransient || failures > MAX_FAILURES) throw error;
    }
    return AGAIN;
  });
}

/** Returns the name of a member that has to finish joining before this host can be added. */
async function findOtherJoiner({ member, joining }: JoinJournal, context: RecoverContext): Promise<string | undefined> {
  const { members } = await probeCluster(accessAt(context, joining.endpoint), { signal: context.signal });
  const isAlreadyAdded = members.some(({ peerUrls }) => peerUrls.some((url) => member.peerUrls.includes(url)));
  const pending = members.find(({ started, learner }) => !started || learner);
  if (isAlreadyAdded || pending === undefined) return undefined;
  return pending.name || hostOf(pending.peerUrls[0] ?? '');
}

async function addAndPromote(journal: JoinJournal, context: RecoverContext): Promise<StepNote[]> {
  const { task } = await openLocalReplace(journal, { endpoints: [journal.joining.endpoint], isListed: false }, context);
  try {
    journal.successor = hex(task.preview.clusterId);
    await saveJournal(journal);
    const { warnings } = await task.run({ loss: task.preview.loss, print: context.print, confirm: undefined, onStep: () => undefined });
    const joined = `${memberText(journal.member.name)} has joined cluster ${journal.successor}`;
    return [joined, ...warnings.map((warning) => ({ warning }))];
  } finally {
    await task.close();
  }
}

// Compares this host with the member after `--join`. Old members that still run say nothing about the recovered cluster.

/**
 * A target that does not respond yet passes. It is checked again before this host is added to it.
 * @throws WardenError `refused`
 */
async function checkJoinTarget({ member, joining: { endpoint } }: JoinJournal, context: RecoverContext): Promise<void> {
  const { signal } = context;
  const target = await withTimeout(READ_TIMEOUT_MS, signal, (limited) =>
    withMember(accessAt(context, endpoint), endpoint, (client) =>
      Promise.all([client.status(limited), client.memberList({ signal: limited })]),
    ),
  ).catch(() => undefined);
  signal.throwIfAborted();
  if (target === undefined) return;
  const [status, { members }] = target;
  const peerUrls = members.find(({ id }) => id === status.memberId)?.peerUrls ?? [];
  // Of an old member that has yet to be recovered, only the binary stays.
  const isOldMember = hex(status.clusterId) === member.identity?.clusterId;
  const findObstacle = isOldMember ? findOlderBinary : findJoinObstacle;
  const obstacle = await findObstacle(serviceOf(member), [{ status, peerUrls }], signal);
  if (obstacle !== undefined) throw refused(obstacle.message, obstacle.hint);
}
