/** Gathers the facts that the decision requests, until it has a plan. Changes nothing. */
import { diagnoseHost } from '../doctor/host/diagnose.ts';
import { hex } from '../etcd/ids.ts';
import { inspectDataDir } from '../local-data/data-dir.ts';
import type { EtcdInstance } from '../platform/instances/types.ts';
import { isSet } from '../platform/settings.ts';
import { listClaims } from '../succession/claims.ts';
import { watchStoredWrites } from '../succession/stored-writes.ts';
import type { FindingCode } from '../telemetry/findings/findings.ts';
import { wait } from '../util/waiting.ts';
import { type Proposal, proposeRebuild } from './assess.ts';
import type { RecoverContext } from './context.ts';
import { withControlPlane } from './control-plane.ts';
import { decide, type Plan } from './decide/decide.ts';
import { joinStartOf } from './decide/join.ts';
import { isUnreachable } from './decide/members.ts';
import type { Command, Facts, GatheredFacts, HostFacts, Observation } from './decide/types.ts';
import { compareWithMember } from './history.ts';
import { listOldData } from './host/old-data.ts';
import { serviceOf } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { endpointOf, probeTarget } from './join.ts';
import { newJournal, type SavedJournal } from './journal.ts';
import { AddressProbe, type Recorded } from './old-cluster.ts';
import type { RebuildRequest } from './rebuild.ts';
import { healthOf, openLocalReplace, type Replacement } from './repair.ts';
import { readSituation, type Situation } from './situation.ts';
import { newestBackupIn } from './source.ts';
import { storedSuccessions } from './succession.ts';
import { observeSuccessor, withdrawnOf } from './undo.ts';

const POLL_MS = 500;
/** A recovery announces itself after its checks. */
const TARGET_GRACE_MS = 20_000;
/** These causes name no fault that a new member would meet again. */
const NO_FAULT: ReadonlySet<FindingCode> = new Set([
  'etcd-held',
  'etcd-stopped',
  'unit-disabled',
  'force-new-cluster-set',
  'waiting-for-peers',
  'crashed',
] as const);

export interface PlanRequest {
  /** Undefined on a new host. */
  readonly instance: EtcdInstance | undefined;
  readonly command: Command;
  /** As it is now. */
  readonly member: LocalMember;
  /** Of the last recovery or join on this host. */
  readonly journal: SavedJournal | undefined;
  readonly controlPlane: HostFacts['controlPlane'];
  /** Undefined with `--join` and `--undo`. */
  readonly rebuild: RebuildRequest | undefined;
  readonly degraded: boolean;
  /** In a helper pod: what only Kubernetes knows. */
  readonly fromCluster?: Pick<GatheredFacts, 'diagnosis'> & { readonly refine: (situation: Situation) => Promise<Situation> };
}

/** What was read for the facts, and is needed again for the screen or the steps. */
export interface Findings {
  readonly recorded: Recorded;
  situation?: Situation;
  proposal?: Proposal;
  /** Set only for a repair. The caller closes its task. */
  replacement?: Replacement | undefined;
  /** Has the responses from the addresses of the old members. */
  probe?: AddressProbe;
}

/** Returns a finding that the decision has requested on its way to the plan. */
export function gathered<Name extends keyof Findings>(findings: Findings, name: Name): NonNullable<Findings[Name]> {
  const found = findings[name];
  if (found === undefined) throw new TypeError(`the plan was made without its ${name}`);
  return found;
}

/** @throws WardenError the refusal of the decision, or why the source or the host is unfit */
export async function planRun(
  request: PlanRequest,
  context: RecoverContext,
): Promise<{ readonly plan: Plan; readonly findings: Findings }> {
  const { command, journal } = request;
  const findings: Findings = { recorded: await readRecorded(journal, context) };
  const gatherers = gatherersOf(request, findings, context);
  let facts: Facts = { command, journal, host: await readHostFacts(request, context) };
  let isRepair = false;
  try {
    for (;;) {
      const decision = decide(facts);
      if (decision.action === 'refuse') throw decision;
      isRepair = decision.action === 'repair';
      if (decision.action !== 'gather') return { plan: decision, findings };
      facts = { ...facts, [decision.fact]: await gatherers[decision.fact](facts) };
    }
  } finally {
    if (!isRepair) await findings.replacement?.task.close();
  }
}

async function readRecorded(journal: SavedJournal | undefined, context: RecoverContext): Promise<Recorded> {
  const { stores, catalog } = context.inputs;
  const listed = stores.filter(({ name }) => catalog?.unreachable.every(({ store }) => store !== name));
  const { claims } = await listClaims(listed, context.cluster.name, context);
  return { claims, successions: [...storedSuccessions(context), ...(journal === undefined ? [] : withdrawnOf(journal))] };
}

async function readHostFacts({ member, journal, controlPlane }: PlanRequest, context: RecoverContext): Promise<HostFacts> {
  const { inputs, signal } = context;
  const { name, dataDir, hasData, identity } = member;
  const service = serviceOf(member);
  const launch = await service.readLaunch(signal).catch(() => undefined);
  const files = await inspectDataDir(member, signal).catch(() => undefined);
  return {
    name,
    dataDir: member.pod?.claim ?? dataDir,
    isPod: member.pod !== undefined,
    hasData,
    clusterId: identity?.clusterId,
    isStarted: await service.isStarted(signal),
    forcesNewCluster: launch !== undefined && isSet(launch, 'force-new-cluster'),
    hasDamagedFiles: files?.damageCode !== undefined,
    controlPlane,
    hasLostOldData: journal?.member.hasData === true && (await listOldData(journal)).length === 0,
    hasStores: inputs.stores.length > 0,
    newestBackup: newestBackupIn(context),
    backedUp: inputs.catalog?.backups.map(({ manifest }) => manifest.clusterId),
  };
}

type Gatherers = { readonly [Name in keyof GatheredFacts]: (facts: Facts) => Promise<GatheredFacts[Name]> };

function gatherersOf(request: PlanRequest, findings: Findings, context: RecoverContext): Gatherers {
  const { member, journal, command } = request;
  const { recorded } = findings;
  let targetDeadlineMs: number | undefined;
  return {
    async situation() {
      const found = await readSituation(member, recorded, context);
      findings.probe = found.probe;
      return (findings.situation = (await request.fromCluster?.refine(found)) ?? found);
    },
    superseded: () => observeSuperseded(journal!, findings, context),
    successor: () => observeSuccessor(journal!, recorded, context),
    history: () => compareHistories(findings.situation!, context),
    writes: (facts) => watchWrites(facts, request, findings, context),
    async diagnosis() {
      if (request.fromCluster !== undefined) return request.fromCluster.diagnosis;
      const options = { keyPrefix: context.cluster.keyPrefix, view: findings.situation?.quorum?.view };
      const { cause } = request.instance === undefined ? {} : await diagnoseHost(request.instance, context.signal, options);
      return {
        fault: cause === undefined || cause.gone.data || cause.gone.members || NO_FAULT.has(cause.code) ? undefined : cause,
        isDataGone: cause?.gone.data === true,
      };
    },
    async health() {
      const { quorum, probe } = findings.situation!;
      const own = quorum!.view.members.find((each) => probe.isSelf(each));
      findings.replacement = await openLocalReplace(
        { ...(await newJournal(member, [], context.now())), mode: 'repair' },
        // A member that is not listed, or has never started, has no old entry to remove. etcd keeps running on deleted files.
        { endpoints: quorum!.access.endpoints, isListed: own?.started === true, degraded: request.degraded, healthy: !member.hasData },
        context,
      );
      return healthOf(findings.replacement.task.preview, own !== undefined);
    },
    async source() {
      findings.proposal = await proposeRebuild(findings.situation!, request.rebuild!, context);
      return findings.proposal.origin;
    },
    async target({ target, situation }) {
      if (target !== undefined) await wait(POLL_MS, context.signal);
      targetDeadlineMs ??= performance.now() + TARGET_GRACE_MS;
      const start = joinStartOf(journal, command.joinHost);
      const joiner = start === 'new' ? member : journal!.member;
      const { members } = situation?.clusters[0] ?? (journal?.mode === 'rebuild' ? journal.rebuild.clusters[0]! : { members: [] });
      const endpoint =
        start === 'resume' && journal?.mode === 'join' ? journal.joining.endpoint : endpointOf(command.joinHost, joiner, members);
      const found = await probeTarget(endpoint, joiner, (situation ?? recorded).successions, context);
      return { ...found, isFinal: performance.now() > targetDeadlineMs };
    },
  };
}

async function observeSuperseded(journal: SavedJournal, findings: Findings, given: RecoverContext): Promise<Observation> {
  if (journal.mode !== 'rebuild') throw new TypeError('only a rebuild supersedes clusters');
  const context = withControlPlane(given, journal);
  context.progress({ step: 'look', message: 'probing the members' });
  const probe = new AddressProbe(journal.member, context);
  const clusters = await probe.describeAgain(journal.rebuild.clusters);
  const old = clusters[0]!;
  findings.probe = probe;
  const { reads } = await probe.readThrough(old);
  return probe.observe(clusters, reads, { ...findings.recorded, successions: [...journal.earlier, ...findings.recorded.successions] });
}

async function compareHistories(situation: Situation, { cluster, signal }: RecoverContext): Promise<GatheredFacts['history']> {
  const { disk, own, current, sightings, probe } = situation;
  const access = await probe.accessTo(current.clusterId);
  if (disk === undefined || own === undefined || access === undefined) return { differs: undefined };
  for (const { id, name } of current.members.filter(({ state }) => state === 'responds')) {
    const status = sightings.find((each) => each.status !== undefined && hex(each.status.memberId) === id)?.status;
    const reason = status && (await compareWithMember(disk, status, { access, keyPrefix: cluster.keyPrefix }, signal));
    if (reason !== undefined) return { differs: { member: name, reason } };
  }
  return { differs: undefined };
}

/** A store that shows nothing proves nothing, so this only ever adds a refusal. */
async function watchWrites(
  { situation, superseded }: Facts,
  { journal }: PlanRequest,
  findings: Findings,
  context: RecoverContext,
): Promise<GatheredFacts['writes']> {
  const { catalog, stores } = context.inputs;
  const { clusters, reads } = (situation ?? superseded)!;
  const all = [...clusters, ...(situation?.stored === undefined ? [] : [situation.stored])];
  const known = findings.situation?.revision ?? BigInt((journal?.mode === 'rebuild' ? journal.rebuild.revision : undefined) ?? 0);
  for (const { clusterId, members } of reads.some(({ outcome }) => outcome === 'ok') ? all.slice(1) : all) {
    if (catalog === undefined || clusterId === undefined || !members.some(isUnreachable)) continue;
    const isOwn = clusterId === clusters[0]!.clusterId;
    const writes = await watchStoredWrites(stores, { cluster: catalog.cluster, clusterId, revision: isOwn ? known : 0n }, context);
    if (writes.state !== 'writing') continue;
    const { kind, store, revision } = writes.newest;
    const what = kind === 'backup' ? 'a backup' : 'its change log';
    return { writing: { clusterId, evidence: `store ${store} has just received ${what} at revision ${revision}` } };
  }
  return { writing: undefined };
}
