/** Waits until the other members have stopped, and starts the new member only if no other host recovers the same cluster. */
import { listRecoveries, publishClaim } from '../backup/succession/in-stores.ts';
import { WardenError } from '../errors.ts';
import { withMember } from '../etcd/client/member-client.ts';
import { hex } from '../etcd/ids.ts';
import { openMaintenanceClient } from '../etcd/kv/maintenance-client.ts';
import { ownKey } from '../etcd/kv/own-keys.ts';
import type { ListedMember } from '../etcd/types.ts';
import { type Claim, CLAIM_SCHEMA } from '../format/claim.ts';
import { parseKeyValue } from '../mvcc/key-value.ts';
import { isAnyOnThisHost } from '../platform/instances/match.ts';
import { listenPeerUrlsOf } from '../platform/service/start.ts';
import type { Store } from '../store/types.ts';
import { pushAll } from '../util/values.ts';
import { plural } from '../util/words.ts';
import { AGAIN, poll, wait } from '../util/waiting.ts';
import { withTimeout } from '../util/timeouts.ts';
import { formatDurationShort } from '../util/units.ts';
import { accessAt, type RecoverContext } from './context.ts';
import { evaluateOthers, type Gate, yieldsToQuorum } from './decide/gates.ts';
import { addsHosts, type LateMember, locationOf, othersOf, ownClusterOf, possibleJoinersOf, withLateMembers } from './decide/members.ts';
import { evaluateLateList } from './decide/quorum.ts';
import { claimedBy, hasChangedHost, recordedIn } from './decide/progress.ts';
import type { OldCluster, OldMember } from './decide/types.ts';
import { locateOldData } from './host/old-data.ts';
import { knowsPeerListener, serviceOf, startAndWait } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { type RebuildJournal, retireJournal, saveJournal } from './journal.ts';
import { joinCommandOf } from './next-steps.ts';
import { AddressProbe, type Recorded, serveClaim } from './old-cluster.ts';
import { listedFrom, readMembersIn } from './situation.ts';
import { publishSuccessions } from './succession/in-stores.ts';
import { addSuccessions } from './succession/records.ts';

const POLL_MS = 500;
const KEY_TIMEOUT_MS = 3_000;
/** A rival's peer port is closed between its claim and the start of its etcd. A claim is held for longer than that takes. */
const HOLD_MS = 5_000;
/** A rival that gives way needs a round of probes, and a write to its stores. */
const GIVE_WAY_MS = 30_000;
const NOTHING_RECORDED: Recorded = { successions: [], claims: [] };

async function probeOthers(
  journal: RebuildJournal,
  { awaited = [], stored = NOTHING_RECORDED }: { readonly awaited?: readonly string[]; readonly stored?: Recorded },
  context: RecoverContext,
): Promise<{ readonly gate: Gate; readonly probe: AddressProbe }> {
  const probe = new AddressProbe(journal.member, context);
  const clusters = await probe.describeAgain(journal.rebuild.clusters);
  const reads = yieldsToQuorum(journal) ? (await probe.readThrough(ownClusterOf({ clusters }))).reads : [];
  const observed = await probe.observe(clusters, reads, { ...stored, successions: [...journal.earlier, ...stored.successions] });
  return { gate: evaluateOthers(observed, journal, awaited), probe };
}

/**
 * Also probes the members that were off at the confirmation, which may have been long ago.
 * @param flags those that a command on another host needs
 * @param running the names of the members that must be seen to have stopped
 * @returns the names of the members that it waited for
 * @throws WardenError `timeout`; `refused` if the cluster has regained its quorum, or has another successor
 */
export async function waitForOthers(
  journal: RebuildJournal,
  { flags, running }: { readonly flags: readonly string[]; readonly running: readonly string[] },
  context: RecoverContext,
): Promise<string[]> {
  const { lost } = journal.rebuild;
  let awaited = running.filter((name) => !lost.includes(name));
  const all = new Set(awaited);
  const printed = new Set<string>();
  return poll({ timeoutMs: context.waitMs, intervalMs: POLL_MS, signal: context.signal }, async ({ isOverdue }) => {
    const { gate, probe } = await probeOthers(journal, { awaited }, context);
    if (gate.action === 'go') return [...all];
    if (gate.action !== 'wait') {
      if (!hasChangedHost(journal)) await retireJournal(journal);
      throw gate.action === 'refuse' ? gate : gate.refusal;
    }
    awaited = gate.members.map(({ name }) => name);
    const unprinted = gate.members.filter(({ name }) => !printed.has(name));
    if (unprinted.length > 0) {
      // A resume must not take these members for lost ones.
      journal.rebuild.running = [...new Set([...journal.rebuild.running, ...awaited])];
      await saveJournal(journal);
      await announce(ownClusterOf(journal.rebuild), probe, context);
      context.print(instructionsFor(unprinted, journal, flags));
    }
    for (const name of awaited) {
      all.add(name);
      printed.add(name);
    }
    const names = awaited.join(', ');
    if (isOverdue())
      throw new WardenError('timeout', `${names} did not stop within ${formatDurationShort(context.waitMs)}`, {
        hint: `if a host is off by now, add --lost ${awaited.join(',')}`,
      });
    context.progress({ step: 'stop-others', message: `waiting until ${names} ${plural(awaited.length, 'has', 'have')} stopped` });
    pushAll(awaited, await addReportedMembers(journal, probe));
    return AGAIN;
  });
}

/** @throws WardenError `refused` if another host recovers the cluster, or the old cluster has regained its quorum */
export async function startWithoutRival(journal: RebuildJournal, flags: readonly string[], context: RecoverContext): Promise<void> {
  const { member } = journal;
  const { signal } = context;
  const service = serviceOf(member);
  const wasStarted = await service.isStarted(signal);
  let mayBeStarting = false;
  while (!(await service.isStarted(signal))) {
    const late = await addLateMembers(journal, context);
    if (late.length > 0) await waitForOthers(journal, { flags, running: late }, context);
    const gate = await claimCluster(journal, context);
    if (gate.action === 'refuse') throw gate;
    if (gate.action === 'go') {
      ({ mayBeStarting } = gate);
      break;
    }
    await waitForOthers(journal, { flags, running: gate.members.map(({ name }) => name) }, context);
  }
  journal.mayHaveServed = true;
  // Its own record is written only after the start, so until then the stores have to show what it supersedes.
  if (journal.rebuild.verifiesInPlace === true && journal.isPublished !== true) await publishBeforeStart(journal, context);
  const closedMs = performance.now();
  await startAndWait(member, member.localUrl, context);

  // A rival may have seen neither the claim nor etcd: the start took long, or a supervisor made it without a claim.
  const isSlow = performance.now() - closedMs >= HOLD_MS;
  const isUnclaimed = wasStarted ? !journal.done.includes('start-etcd') : !knowsPeerListener(member);
  const mayHaveMissedRival = member.operated === undefined ? isSlow && mayBeStarting : isSlow || isUnclaimed;
  if (mayHaveMissedRival) await stopBesideRival(journal, context);
}

/** @throws WardenError `refused`, once the new member has stopped again, if another host recovers the cluster */
export async function stopBesideRival(journal: RebuildJournal, context: RecoverContext): Promise<void> {
  const { gate } = await probeOthers(journal, {}, context);
  if (gate.action !== 'refuse' || gate.rule !== 'rival') return;
  await serviceOf(journal.member, context).stop(context.signal);
  throw gate;
}

/** The step after the check publishes the records again, and reports a store that fails. */
async function publishBeforeStart(journal: RebuildJournal, context: RecoverContext): Promise<void> {
  addSuccessions(journal, context.cluster.name, context.now());
  await saveJournal(journal);
  await publishSuccessions(journal, context);
  await saveJournal(journal);
}

/** Returns the URLs at which this host can take the place of the member's peer port. */
async function listClaimUrls(member: LocalMember, signal: AbortSignal): Promise<string[]> {
  if (knowsPeerListener(member)) return listenPeerUrlsOf(await serviceOf(member).readLaunch(signal));
  const areHere = await Promise.all(member.peerUrls.map((url) => isAnyOnThisHost([url], signal)));
  return member.peerUrls.filter((_, index) => areHere[index]);
}

type FinalGate = Exclude<Gate, { action: 'await-withdrawal' }>;

/** Makes the claim visible in the stores and at the peer port, and only then looks for rivals. Unless it may go on, it withdraws. */
async function claimCluster(journal: RebuildJournal, context: RecoverContext): Promise<FinalGate> {
  const { signal, inputs, cluster } = context;
  context.progress({ step: 'start-etcd', message: 'checking that no other host recovers this cluster' });
  const claim = await nextClaim(journal, context);
  const hasPeers = othersOf(journal.rebuild.clusters).length > 0;
  const close = hasPeers ? await serveClaim(claim, await listClaimUrls(journal.member, signal)) : undefined;
  try {
    const claimedMs = performance.now();
    const stores = await publishClaim(inputs.stores, cluster.name, claim, context);
    const gate = await holdClaim(journal, { stores, claimedMs }, context);
    if (gate.action === 'go') {
      journal.mayHaveServed = true;
      await saveJournal(journal);
    } else if (journal.mayHaveServed !== true) {
      const withdrawal = await nextClaim(journal, context);
      await publishClaim(stores, cluster.name, { ...withdrawal, withdrawn: true }, context);
    }
    return gate;
  } finally {
    await close?.();
  }
}

/** Probes until the result is final: a rival that is starting has had time to appear, and one that gives way to withdraw. */
async function holdClaim(
  journal: RebuildJournal,
  { stores, claimedMs }: { readonly stores: readonly Store[]; readonly claimedMs: number },
  context: RecoverContext,
): Promise<FinalGate> {
  const { signal, cluster } = context;
  let stored = await listRecoveries(stores, cluster.name, context);
  for (;;) {
    const heldMs = performance.now() - claimedMs;
    const { gate } = await probeOthers(journal, { stored }, context);
    if (gate.action === 'await-withdrawal') {
      if (heldMs >= GIVE_WAY_MS) return gate.refusal;
      const latest = await listRecoveries(stores, cluster.name, context);
      // A store that no longer responds has not withdrawn anything.
      if (latest.isComplete) stored = latest;
    } else {
      const mayMissRival = gate.action === 'go' && gate.mayBeStarting && heldMs < HOLD_MS;
      if (!mayMissRival) return gate;
    }
    await wait(pauseSince(claimedMs), signal);
  }
}

/** The last probe starts when the hold ends, not up to a poll later. */
function pauseSince(claimedMs: number): number {
  const leftMs = Math.ceil(claimedMs + HOLD_MS - performance.now());
  return leftMs > 0 ? Math.min(leftMs, POLL_MS) : POLL_MS;
}

async function nextClaim(journal: RebuildJournal, { now }: RecoverContext): Promise<Claim> {
  const serial = (journal.claimSerial ?? 0) + 1;
  journal.claimSerial = serial;
  await saveJournal(journal);
  const predecessors = claimedBy(journal, journal.earlier);
  const { clientUrl } = journal.member;
  const successor = recordedIn(journal, 'successor');
  return { schema: CLAIM_SCHEMA, successor, predecessors, serial, time: now().toISOString(), clientUrl };
}

function instructionsFor(others: readonly OldMember[], { member }: RebuildJournal, flags: readonly string[]): string {
  const lines = others.flatMap((other) => [`on ${locationOf(other)}:`, `    ${joinCommandOf(member, other, flags)}`]);
  const heading = 'Run this on the other hosts now. It stops the member there, and joins it to the new cluster later.';
  return ['', heading, 'If `recover` is waiting there too, stop that one with Ctrl-C first.', '', ...lines, ''].join('\n');
}

/** Lets `--join` tell a new recovery from a repeated command. Under an alarm etcd rejects the write, and `--join` needs none. */
async function announce({ clusterId }: OldCluster, probe: AddressProbe, { cluster: { keyPrefix }, signal }: RecoverContext): Promise<void> {
  const members = (await probe.responses()).filter((each) => each.clusterId === clusterId);
  const hasLeader = members.some(({ status }) => status !== undefined && status.leader !== 0n);
  if (clusterId === undefined || !hasLeader) return;
  const access = await probe.accessTo(clusterId);
  if (access === undefined) return;
  const client = openMaintenanceClient(access, { keyPrefix });
  await withTimeout(KEY_TIMEOUT_MS, signal, (limited) => client.writeKey(ownKey(keyPrefix, 'recovering'), clusterId, limited))
    .catch(() => undefined)
    .finally(() => client.close());
}

/** Whether a recovery of this cluster has waited for its members. A restored database can carry the key of an earlier cluster. */
export async function isAnnounced(endpoint: string, clusterId: string, context: RecoverContext): Promise<boolean> {
  const request = { key: Buffer.from(ownKey(context.cluster.keyPrefix, 'recovering')), serializable: true };
  const page = await withTimeout(KEY_TIMEOUT_MS, context.signal, (limited) =>
    withMember(accessAt(context, endpoint), endpoint, (client) => client.page(request, limited)),
  ).catch(() => undefined);
  return page?.records.some((record) => parseKeyValue(record).value.toString() === clusterId) === true;
}

// Adds to a rebuild the members that have joined its old cluster since the confirmation. Each function returns the names
// of the members that the rebuild now has to wait for, and refuses if others have to be declared lost.

/** Reads the member list of the old data, and asks the hosts of earlier clusters. */
async function addLateMembers(journal: RebuildJournal, context: RecoverContext): Promise<string[]> {
  const { member, rebuild } = journal;
  const probe = new AddressProbe(member, context);
  const wasMember = member.identity?.clusterId === ownClusterOf(rebuild).clusterId;
  const oldData = wasMember ? await locateOldData(journal) : undefined;
  const onDisk = oldData === undefined ? [] : await readMembersIn(oldData.dataDir, context.signal);
  const listed = await addMemberList(journal, onDisk.map(listedFrom), probe);
  return [...listed, ...(await addRespondingJoiners(journal, probe))];
}

/** Fetches the member list from each old member that has responded to the probe. */
async function addReportedMembers(journal: RebuildJournal, probe: AddressProbe): Promise<string[]> {
  const { clusterId } = ownClusterOf(journal.rebuild);
  const responding = (await probe.responses()).filter((each) => each.clusterId === clusterId && each.status !== undefined);
  const lists = await Promise.all(responding.map((each) => probe.fetchMembers(each)));
  const names: string[] = [];
  for (const list of lists) pushAll(names, await addMemberList(journal, list, probe));
  return names;
}

async function addMemberList(journal: RebuildJournal, members: readonly ListedMember[], probe: AddressProbe): Promise<string[]> {
  const { rebuild } = journal;
  const identities = members.map(({ id, peerUrls }) => ({ id: hex(id), peerUrls }));
  if (!addsHosts(identities, rebuild.clusters)) return [];
  const list = await probe.describe(ownClusterOf(rebuild).clusterId, members);
  const { running, refusal } = evaluateLateList(list, rebuild);
  if (running.length === 0 && refusal === undefined) return [];
  rebuild.clusters = [...rebuild.clusters, list];
  await saveJournal(journal);
  if (refusal !== undefined) throw refusal;
  return running;
}

async function addRespondingJoiners({ rebuild, earlier }: RebuildJournal, probe: AddressProbe): Promise<string[]> {
  const found = await Promise.all(
    possibleJoinersOf(rebuild.clusters, earlier).map(async (former): Promise<LateMember[]> => {
      const clientUrls = probe.clientUrlsOf(former);
      const response = await probe.responseAt(clientUrls);
      return response === undefined ? [] : [{ clusterId: response.clusterId, member: { ...former, id: response.memberId, clientUrls } }];
    }),
  );
  const known = othersOf(rebuild.clusters);
  rebuild.clusters = withLateMembers(rebuild.clusters, found.flat());
  return othersOf(rebuild.clusters)
    .filter((other) => !known.includes(other))
    .map(({ name }) => name);
}
