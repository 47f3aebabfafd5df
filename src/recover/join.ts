/** Stops the old member of this host, and adds it to the cluster that was recovered on another. */
import { isIPv6 } from 'node:net';
import { asError, usageError, WardenError } from '../errors.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { hex } from '../etcd/ids.ts';
import { parseEndpoint } from '../etcd/transport/endpoint.ts';
import { mergeSuccessions, type Succession, successionsAround, supersededBy, winnerOf } from '../format/succession.ts';
import { findFreshStartObstacle } from '../local-data/data-dir.ts';
import type { StepNote } from '../member/procedure.ts';
import { findObstacles } from '../member/replace/local/obstacles.ts';
import { inspectDisk } from '../restore/candidates/collect.ts';
import { formatSurvivorArg } from '../restore/candidates/survivor-arg.ts';
import { refused } from '../restore/errors.ts';
import { hostOf } from '../restore/plan/shell.ts';
import { findJoinRefusal } from '../succession/contest.ts';
import { readSuccession } from '../succession/in-etcd.ts';
import { command } from '../util/quote.ts';
import { withTimeout } from '../util/timeouts.ts';
import { formatDurationShort } from '../util/units.ts';
import { wait } from '../util/waiting.ts';
import { accessAt, type RecoverContext } from './context.ts';
import { checkHost, withHostOf } from './host/local-member.ts';
import { listOldData } from './host/old-data.ts';
import { checkJoinEdits, managerOf } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { type Journal, saveJournal } from './journal.ts';
import { majorityOf } from './old-cluster.ts';
import { openLocalReplace } from './repair.ts';
import type { Situation } from './situation.ts';
import { readySteps, type RecoveryStep, startClientsSteps, stopSteps } from './steps.ts';
import { storedSuccessions } from './succession.ts';
import { isAnnounced } from './waiting.ts';

const POLL_MS = 500;
const READ_TIMEOUT_MS = 3_000;
/** A recovered member serves clients a moment before it has its record, and a recovery announces itself after its checks. */
const GRACE_MS = 20_000;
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

export interface JoinProposal {
  readonly endpoint: string;
  /** Undefined if the new cluster does not run yet. */
  readonly succession: Succession | undefined;
  readonly endsQuorum: boolean;
  /** What this member has that the new cluster lacks. */
  readonly newer: string | undefined;
  readonly edits: readonly string[];
  readonly warnings: readonly string[];
}

/**
 * Accepts the name of an old member, a host, `host:port` or a URL.
 * @throws WardenError `usage` if it names this host's member
 */
export function endpointOf(host: string, { member, current }: Pick<Situation, 'member' | 'current'>): string {
  const text = host.trim();
  const isBare = isIPv6(text) || /^(?:\[[^\]]*\]|[^:/]*)$/.test(text);
  const named = current.members.find(({ name }) => name.toLowerCase() === text.toLowerCase());
  const given = (): string => {
    const { secure } = parseEndpoint(member.clientUrl, false);
    if (!isBare) return parseEndpoint(text, secure).url;
    return withHostOf(`http://${isIPv6(text) ? `[${text}]` : text}:1`, member.clientUrl);
  };
  const endpoint = named?.clientUrls[0] ?? given();
  if (named?.state === 'self' || [member.clientUrl, member.localUrl].includes(endpoint))
    throw usageError(`--join ${text} is this host`, 'name the host on which `etcd-warden recover` runs');
  return endpoint;
}

/** What runs at the endpoint. */
type Target =
  | { readonly kind: 'silent'; readonly reason: string }
  | { readonly kind: 'same' | 'unrelated'; readonly clusterId: string }
  | { readonly kind: 'successor'; readonly succession: Succession };

/** @throws WardenError `refused` while it is undecided which of the two clusters counts */
async function readTarget(endpoint: string, member: LocalMember, known: readonly Succession[], context: RecoverContext): Promise<Target> {
  const { signal, cluster } = context;
  const served = await withTimeout(READ_TIMEOUT_MS, signal, (limited) =>
    readSuccession(accessAt(context, endpoint), endpoint, { keyPrefix: cluster.keyPrefix, signal: limited }),
  ).catch(asError);
  signal.throwIfAborted();
  if (served instanceof WardenError && ['tls-failed', 'permission-denied', 'login-failed'].includes(served.code)) throw served;
  if (served instanceof Error) return { kind: 'silent', reason: served.message };
  const { clusterId, own } = served;
  if (clusterId === member.identity?.clusterId) return { kind: 'same', clusterId };
  // Only the cluster's own records count as a claim. The others can add a dispute or a choice.
  const claims = mergeSuccessions([...served.records, ...known.filter(({ id }) => served.records.some((each) => each.id === id))]);
  // A member without data is known only by its name and address.
  const lists = ({ members }: Succession): boolean =>
    members.some(({ name, peerUrls }) => name === member.name && peerUrls.some((url) => member.peerUrls.includes(url)));
  const predecessor = member.identity?.clusterId ?? claims.findLast(lists)?.predecessor;
  if (own === undefined || predecessor === undefined) return { kind: 'unrelated', clusterId };
  const related = successionsAround(claims, predecessor);
  const disputed = related.find((each) => each.predecessor === predecessor && each.withdrawn !== true && winnerOf(each) !== each.successor);
  if (supersededBy(related, predecessor) === clusterId)
    return {
      kind: 'successor',
      succession: related.findLast((each) => each.predecessor === predecessor && each.withdrawn !== true) ?? own,
    };
  if (disputed === undefined) return { kind: 'unrelated', clusterId };
  throw winnerOf(disputed) === undefined
    ? refused(
        `cluster ${predecessor} kept its quorum during the recovery, so the recovery may have been the mistake`,
        '`etcd-warden doctor` shows the writes of both sides. Run `etcd-warden accept-cluster` on the side that you keep',
      )
    : refused(`an operator chose cluster ${predecessor} over the recovered one`, `run \`etcd-warden recover --undo\` on ${disputed.host}`);
}

function unrelatedError(endpoint: string, clusterId: string, { name, identity }: LocalMember): WardenError {
  return refused(
    `cluster ${clusterId} at ${endpoint} has no record that it supersedes ${identity === undefined ? `a cluster with the member ${name}` : `cluster ${identity.clusterId}`}`,
    'check the host after --join. To add this host to that cluster anyway, use `etcd-warden member add`',
  );
}

/**
 * @param journal the one that would be saved after the question
 * @param hasJoined an earlier `--join` on this host has made the member what it is
 * @returns undefined if the member is in that cluster already
 */
export async function proposeJoin(
  situation: Situation,
  { journal, hasJoined }: { readonly journal: Journal; readonly hasJoined: boolean },
  context: RecoverContext,
): Promise<JoinProposal | undefined> {
  const { member, quorum, successions, disk } = situation;
  const { signal } = context;
  const { endpoint } = journal.joining!;
  const isHealthy = quorum?.view.alarms.length === 0 && quorum.view.members.some((each) => situation.probe.isSelf(each) && each.reachable);
  let target: Target;
  for (const deadlineMs = performance.now() + GRACE_MS; ; await wait(POLL_MS, signal)) {
    target = await readTarget(endpoint, member, successions, context);
    const isRepeated = target.kind === 'same' && hasJoined && isHealthy && !(await isAnnounced(quorum.access, target.clusterId, context));
    if (target.kind !== 'unrelated' && !isRepeated) break;
    if (performance.now() < deadlineMs) continue;
    if (target.kind === 'unrelated') throw unrelatedError(endpoint, target.clusterId, member);
    return undefined;
  }
  if (target.kind === 'successor') {
    const reach = { access: accessAt(context, endpoint), keyPrefix: context.cluster.keyPrefix, stores: context.inputs.stores };
    const refusal = await findJoinRefusal(reach, target.succession, context);
    if (refusal !== undefined) throw refusal;
  }
  const warnings = await checkHost(member, { joins: true, databaseBytes: disk?.databaseBytes }, context);
  const edits = await checkJoinEdits(member, signal);
  const [obstacle] = await findObstacles(member, managerOf(journal), signal);
  if (obstacle !== undefined) throw refused(obstacle, 'fix that, and run the same command again');
  const noRoom = await findFreshStartObstacle(member, disk?.databaseBytes ?? 0, signal);
  if (noRoom !== undefined) throw refused(noRoom.message, noRoom.hint);
  const healthy = (quorum?.view.members ?? []).filter(({ readMs }) => readMs !== undefined);
  const succession = target.kind === 'successor' ? target.succession : undefined;
  return {
    endpoint,
    succession,
    endsQuorum: healthy.some((each) => situation.probe.isSelf(each)) && healthy.length <= majorityOf(quorum!.view.members),
    newer: succession && (await describeNewer(member, succession, signal)),
    edits,
    warnings,
  };
}

async function describeNewer(member: LocalMember, { source }: Succession, signal: AbortSignal): Promise<string | undefined> {
  const { revision, waiting = 0, time } = (await inspectDisk(member, signal)) ?? {};
  if (revision === undefined || BigInt(revision) + BigInt(waiting) <= BigInt(source.revision)) return undefined;
  const ahead = BigInt(revision) - BigInt(source.revision);
  const parts = [
    ...(ahead > 0n ? [`revisions ${BigInt(source.revision) + 1n} to ${revision}`] : []),
    ...(waiting > 0 ? [`${waiting} raft log entries that it has not applied`] : []),
  ];
  return `the old data of ${member.name} ${ahead > 0n ? 'has' : 'may have'} writes that the recovered data lacks: ${parts.join(' and ')}, until ${time}`;
}

export function joinSteps(member: LocalMember, endpoint: string): RecoveryStep[] {
  const host = hostOf(endpoint);
  return [
    ...stopSteps(member),
    { name: 'wait', title: `wait until the recovered cluster runs on ${host}`, run: waitForSuccessor },
    {
      name: 'join',
      title: `move the old data aside, join as a learner, get promoted, and compare hashes`,
      run: joinSuccessor,
    },
    ...startClientsSteps(member),
    ...readySteps(member),
  ];
}

async function waitForSuccessor(journal: Journal, context: RecoverContext): Promise<StepNote[]> {
  const { member } = journal;
  const { endpoint } = journal.joining!;
  const { signal, waitMs } = context;
  const known = [...journal.earlier, ...storedSuccessions(context)];
  const disk = await inspectDisk(member, signal);
  if (disk !== undefined && disk.unfit !== true) journal.survivor = formatSurvivorArg(disk, member.dataDir);
  const deadlineMs = performance.now() + waitMs;
  for (let isFirst = true; ; isFirst = false) {
    const target = await readTarget(endpoint, member, known, context);
    if (target.kind === 'successor') {
      journal.newer = await describeNewer(member, target.succession, signal);
      return [`${target.succession.host} has recovered the cluster`];
    }
    if (isFirst && journal.survivor !== undefined)
      context.print(
        `\n${member.name} is stopped. If \`recover\` has not started yet, add this to it, so that it compares the data:\n\n    --survivor ${journal.survivor}\n`,
      );
    if (performance.now() > deadlineMs) {
      const found = target.kind === 'silent' ? target.reason : `cluster ${target.clusterId} responds there`;
      throw new WardenError('timeout', `no recovered cluster appeared at ${endpoint} within ${formatDurationShort(waitMs)}: ${found}`, {
        hint: `${member.name} stays stopped. Run the same command to keep waiting, or \`etcd-warden recover --undo\` to start it again`,
      });
    }
    context.progress({ step: 'wait', message: `waiting for the recovered cluster at ${endpoint}` });
    await wait(POLL_MS, signal);
  }
}

/** etcd takes one learner at a time, so hosts that join together wait for each other. */
async function joinSuccessor(journal: Journal, context: RecoverContext): Promise<StepNote[]> {
  const { member } = journal;
  const { endpoint } = journal.joining!;
  const { signal } = context;
  const target = await readTarget(endpoint, member, [...journal.earlier, ...storedSuccessions(context)], context);
  if (target.kind === 'silent') throw new WardenError('unreachable', target.reason);
  if (target.kind !== 'successor') throw unrelatedError(endpoint, target.clusterId, member);
  const deadlineMs = performance.now() + context.waitMs;
  for (let failures = 0; ; await wait(POLL_MS, signal)) {
    try {
      const { members } = await probeCluster(accessAt(context, endpoint), { signal });
      const isOwn = ({ peerUrls }: (typeof members)[number]): boolean => peerUrls.some((url) => member.peerUrls.includes(url));
      const pending = members.find((each) => (!each.started || each.learner) && !isOwn(each));
      if (pending !== undefined && !members.some(isOwn)) {
        const name = pending.name || hostOf(pending.peerUrls[0] ?? '');
        if (performance.now() > deadlineMs)
          throw new WardenError('timeout', `${name} did not finish joining`, {
            hint: `finish its \`recover --join\`, or remove it with \`${command('etcd-warden', 'member', 'list')}\` and \`member remove\`; then run the same command again`,
          });
        context.progress({ step: 'join', message: `waiting until ${name} has joined` });
        failures = 0;
        continue;
      }
      return await addAndPromote(journal, context);
    } catch (error) {
      if (!(error instanceof WardenError) || !TRANSIENT_CODES.has(error.code) || ++failures > MAX_FAILURES) throw error;
    }
  }
}

async function addAndPromote(journal: Journal, context: RecoverContext): Promise<StepNote[]> {
  const { task } = await openLocalReplace(journal, { endpoints: [journal.joining!.endpoint], isListed: false }, context);
  try {
    journal.successor = hex(task.preview.clusterId);
    await saveJournal(journal);
    const { warnings } = await task.run({ print: context.print, confirm: undefined, onStep: () => undefined });
    const joined = `${journal.member.name} has joined cluster ${journal.successor}`;
    return [joined, ...(await newerDataNotes(journal)), ...warnings.map((warning) => ({ warning }))];
  } finally {
    await task.close();
  }
}

async function newerDataNotes(journal: Journal): Promise<StepNote[]> {
  const [dataDir, walDir] = await listOldData(journal);
  if (dataDir === undefined || journal.newer === undefined) return [];
  const save = command('etcd-warden', 'export', dataDir, 'old.db', ...(walDir === undefined ? [] : ['--from-wal-dir', walDir]));
  return [{ warning: `${journal.newer}. \`${save}\` saves it for \`diff\` and \`get --put\`` }];
}
