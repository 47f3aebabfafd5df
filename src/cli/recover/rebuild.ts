/** Shows, confirms and runs a rebuild, or the rest of one. */
import { resolve } from 'node:path';
import { asError } from '../../errors.ts';
import { findLaterObstacles } from '../../recover/assess.ts';
import { saveControlPlane, withControlPlane } from '../../recover/control-plane.ts';
import { isRunning, othersOf, resolveLost } from '../../recover/decide/members.ts';
import { hasApiServer } from '../../recover/decide/order.ts';
import type { RebuildDecision } from '../../recover/decide/types.ts';
import { checkHost } from '../../recover/host/local-member.ts';
import { listOldData } from '../../recover/host/old-data.ts';
import { newJournal, type RebuildJournal } from '../../recover/journal.ts';
import { predictMove } from '../../recover/kubeadm/adapt.ts';
import { checkEndpoint } from '../../recover/kubeadm/api-server.ts';
import { checkHealth } from '../../recover/kubeadm/health.ts';
import { checkKubelet } from '../../recover/kubeadm/preflight.ts';
import { cleanUpSteps, evictionTimeOf, overdueNodesOf, stepsAfterRebuild } from '../../recover/next-steps.ts';
import { type RebuildRequest, rebuildSteps } from '../../recover/rebuild.ts';
import { refused } from '../../restore/errors.ts';
import type { CommandResult } from '../command.ts';
import { etcdFor, parseRestoreOptions, salvageOf, searchOptionsOf } from '../restore/options.ts';
import { ask, type Call, namedSourceOf, perform, remoteFlagsOf, resultOf, type Screen, asRestore } from './call.ts';
import { healthJson, healthText } from './health-text.ts';
import { continuingScreen, rebuildScreen } from './rebuild-screen.ts';

export async function rebuild(given: Call, decision: RebuildDecision, request: RebuildRequest): Promise<CommandResult> {
  const { situation, proposal: draft } = given.findings;
  const { planned, databaseBytes, warnings } = draft!;
  const call = { ...given, member: planned?.member ?? given.member };
  const { context, member } = call;
  const { clusters, running, undeclared } = decision;
  const obstacles = planned === undefined ? await findLaterObstacles(member, clusters, databaseBytes, context.signal) : [];
  const proposal = { ...draft!, warnings: [...obstacles, ...warnings] };
  const survivors = request.elsewhere.flatMap(({ memberId }) => memberId ?? []);
  const proposed = { ...proposal.rebuild, clusters, running, survivors, hadQuorum: decision.quorum === 'yes' };
  const declared = [...undeclared, ...resolveLost(call.invocation.options.lost ?? [], clusters)].map(({ name }) => name);
  const move = member.pods.includes('kube-apiserver') ? await predictMove({ ...proposed, lost: declared }) : undefined;
  const screen = rebuildScreen(call, decision, proposal, rebuildSteps(member, proposed, request, []), move);
  const lost = await ask(call, screen, { what: `recover the cluster on ${member.name}`, undeclared, clusters });
  if (!Array.isArray(lost)) return lost;
  const journal: RebuildJournal = {
    ...(await newJournal(member, situation!.successions, context.now())),
    mode: 'rebuild',
    rebuild: { ...proposed, lost: lost.map(({ name }) => name) },
  };
  if (planned !== undefined) await saveControlPlane(journal, planned);
  return finish(call, journal, screen, request);
}

export function requestOf(
  { invocation, context, member }: Pick<Call, 'invocation' | 'context' | 'member'>,
  needsControlPlane: boolean,
): RebuildRequest {
  const controlPlane = {
    newCa: invocation.options.newCa === true,
    name: invocation.options.nodeName?.trim().toLowerCase(),
    address: invocation.options.apiserverAdvertiseAddress?.replaceAll(/[[\]\s]/g, '').toLowerCase(),
    criSocket: invocation.options.criSocket?.trim(),
  };
  const { stateDir } = context.config;
  const { fromDataDir } = invocation.options;
  const own = fromDataDir !== undefined && resolve(fromDataDir) === member.dataDir ? { fromWalDir: member.walDir } : {};
  const named = namedSourceOf(invocation);
  // Here --etcd and --salvage also apply if the recovery chooses a disk by itself.
  const forAnyDisk = { ...(fromDataDir === undefined && { etcd: undefined }), ...(named === '' && { salvage: undefined }) };
  const restore = asRestore(invocation);
  const flags = { ...own, ...restore.options, ...forAnyDisk };
  const options = parseRestoreOptions({ ...invocation, options: flags }, context.cluster, stateDir);
  return {
    options: { ...options, owner: options.owner ?? member.owner },
    named,
    applier: { ...etcdFor(invocation.options.etcd, context.cluster, stateDir), ...salvageOf(restore) },
    elsewhere: searchOptionsOf(restore).elsewhere,
    flags: remoteFlagsOf(invocation),
    controlPlane: needsControlPlane ? controlPlane : undefined,
  };
}

export async function resume(
  call: Call,
  decision: RebuildDecision,
  journal: RebuildJournal,
  request: RebuildRequest,
): Promise<CommandResult> {
  const { member, rebuild: confirmed } = journal;
  const { context } = call;
  const { clusters, running, undeclared, again } = decision;
  Object.assign(confirmed, { clusters, running });
  journal.done = journal.done.filter((name) => !again.includes(name));
  const lacksStores = context.inputs.catalog === undefined;
  const needsStores = 'id' in confirmed.source || (confirmed.source.kind === 'disk' && confirmed.source.onto !== undefined);
  if (lacksStores && needsStores && !journal.done.includes('restore'))
    throw refused('the source of this recovery is a backup, and no store can be read', 'name its store with --from');
  const isChecked = journal.mayHaveServed !== true && confirmed.controlPlane === undefined;
  const warnings = isChecked ? await checkHost(member, { joins: false, isResumed: true }, context) : [];
  // A reboot may have turned swap on again.
  if (confirmed.controlPlane !== undefined && journal.done.includes('control-plane'))
    await checkKubelet(Object.values(confirmed.controlPlane.manifests), context);
  const screen = { ...continuingScreen(call, decision, journal, rebuildSteps(member, confirmed, request, journal.done)), warnings };
  const lost = await ask(call, screen, { what: `continue the recovery on ${member.name}`, clusters, undeclared, isResumed: true });
  if (!Array.isArray(lost)) return lost;
  const returned = othersOf(clusters).flatMap((other) => (isRunning(other) && journal.mayHaveServed !== true ? [other.name] : []));
  confirmed.lost = [...new Set([...confirmed.lost, ...lost.map(({ name }) => name)])].filter((name) => !returned.includes(name));
  journal.state = 'running';
  return finish(call, journal, screen, request);
}

async function finish(call: Call, journal: RebuildJournal, screen: Screen, request: RebuildRequest): Promise<CommandResult> {
  const { member } = journal;
  const { signal, progress } = call.context;
  const outcome = await perform(
    { ...call, context: withControlPlane(call.context, journal) },
    journal,
    rebuildSteps(member, journal.rebuild, request, journal.done),
  );
  const { clusterId, revision } = journal.restoreRecord!;
  progress({ step: 'endpoint', message: "checking the cluster's endpoint, the kubelet and the nodes" });
  const oldHosts = othersOf(journal.rebuild.clusters).map(({ name }) => name);
  const isAwaited = (node: string): boolean => journal.moved === undefined && !oldHosts.includes(node);
  const health = hasApiServer(member) ? await checkHealth(member, { revision: BigInt(revision), isAwaited }, signal) : undefined;
  const checked = member.pods.includes('kube-apiserver') ? await checkEndpoint({ signal }).catch(asError) : undefined;
  const endpoint = checked instanceof Error ? undefined : checked;
  const unchecked = checked instanceof Error ? [`cannot check the cluster's endpoint: ${checked.message}`] : [];
  const kept = await listOldData(journal);
  const overdue = overdueNodesOf(journal, health);
  return resultOf(
    call,
    screen,
    { ...outcome, warnings: [...outcome.warnings, ...unchecked] },
    {
      summary: `RECOVERED: cluster ${clusterId} runs on ${member.name}, with one member, from revision ${revision}.${endpoint?.outcome === 'reaches' ? ` ${endpoint.endpoint} reaches its API server.` : ''}`,
      details: healthText(health, overdue),
      ...stepsAfterRebuild(journal, { endpoint, health, flags: request.flags }),
      kept,
      cleanUp: cleanUpSteps(journal, kept),
      isPartial: journal.owesStores === true,
      json: {
        clusterId,
        revision,
        oldData: kept,
        endpoint: endpoint === undefined ? null : { url: endpoint.endpoint, outcome: endpoint.outcome },
        kubernetes: healthJson(health, overdue.length === 0 ? undefined : evictionTimeOf(journal, health)),
      },
    },
  );
}
