/** Shows, confirms and runs a rebuild, or the rest of one. */
import { resolve } from 'node:path';
import { hasConfiguredStore } from '../../recover/context.ts';
import { recordedIn } from '../../recover/decide/progress.ts';
import type { Command, RebuildDecision } from '../../recover/decide/types.ts';
import { finishedRebuildOf, rerunWarnings } from '../../recover/earlier-attempts.ts';
import type { RebuildJournal } from '../../recover/journal.ts';
import type { Health } from '../../recover/kubeadm/api-server.ts';
import { cleanUpSteps, evictionTimeOf, namesText, overdueNodesOf, stepsAfterRebuild } from '../../recover/next-steps.ts';
import type { RebuildRequest } from '../../recover/rebuild.ts';
import { prepareRebuild, prepareResume, type Rebuilt } from '../../recover/run/rebuild.ts';
import { hasUncheckedValues } from '../../restore/from-member/reconstruction.ts';
import { connectionFlags } from '../../suggest/config-flags.ts';
import { memberText } from '../../util/names.ts';
import type { CommandResult } from '../command.ts';
import { fields, type Text } from '../output/text.ts';
import { etcdFor, lossPolicyOf, parseRestoreOptions, salvageOf, searchOptionsOf } from '../restore/options.ts';
import { asRestore, type Call, confirmScreen, namedSourceOf, remoteFlagsOf, resultOf, type Screen } from './call.ts';
import { RECOVER_FLAGS } from './flags.ts';
import { continuingScreen, rebuildScreen, uncheckedText } from './rebuild-screen.ts';

const NO_BACKUP = 'the new cluster has no backup, because no store was given: run `etcd-warden backup --to STORE`, or start the daemon';

export async function rebuild(given: Call, decision: RebuildDecision, request: RebuildRequest, command: Command): Promise<CommandResult> {
  const prepared = await prepareRebuild(given, decision, request, command);
  const call = { ...given, member: prepared.member };
  const { clusters, undeclared } = decision;
  const shown = rebuildScreen(call, decision, prepared);
  const rerun = rerunWarnings(finishedRebuildOf(given.journal, given.member), command);
  const screen = { ...shown, warnings: [...shown.warnings, ...rerun] };
  const answer = await confirmScreen(call, screen, {
    what: `recover the cluster on ${memberText(call.member.name)}`,
    undeclared,
    clusters,
  });
  if (answer.kind === 'dry-run') return answer.result;
  return recoveredResult(call, screen, await prepared.run(answer.lost), request);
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
    applier: {
      ...etcdFor(invocation.options.etcd, context.cluster, stateDir),
      ...salvageOf(restore),
      ...lossPolicyOf('recover', RECOVER_FLAGS, invocation),
    },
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
  const prepared = await prepareResume(call, decision, journal, request);
  const { clusters, undeclared } = decision;
  const screen = continuingScreen(decision, journal, prepared);
  const answer = await confirmScreen(call, screen, {
    what: `continue the recovery on ${memberText(journal.member.name)}`,
    clusters,
    undeclared,
    isResumed: true,
  });
  if (answer.kind === 'dry-run') return answer.result;
  return recoveredResult(call, screen, await prepared.run(answer.lost), request);
}

export function recoveredResult(call: Call, screen: Screen, rebuilt: Rebuilt, request: RebuildRequest): CommandResult {
  const { journal, outcome, kept, health, endpoint, version } = rebuilt;
  const { member } = journal;
  const { clusterId, revision } = recordedIn(journal, 'restoreRecord');
  const overdue = overdueNodesOf(journal, health);
  const hasStore = hasConfiguredStore(call.context);
  const warnings = hasStore ? outcome.warnings : [...outcome.warnings, NO_BACKUP];
  return resultOf(
    call,
    screen,
    { ...outcome, warnings },
    {
      summary: `RECOVERED: cluster ${clusterId} runs on ${memberText(member.name)}, with one member, from revision ${revision}.${endpoint?.outcome === 'reaches' ? ` ${endpoint.endpoint} reaches its API server.` : ''}`,
      details: [healthText(health, overdue), uncheckedText(journal.rebuild.source)],
      ...stepsAfterRebuild(journal, {
        endpoint,
        health,
        version,
        flags: request.flags,
        connection: connectionFlags({ ...call.context.cluster, endpoints: [journal.member.clientUrl] }),
      }),
      kept,
      cleanUp: cleanUpSteps(journal, kept),
      isPartial: (hasStore && journal.owesStores === true) || hasUncheckedValues(journal.rebuild.source.valueCheck),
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

// Says what works in Kubernetes after a recovery, and what does not yet.

/** @param overdue the nodes that do not report, apart from those that were declared lost */
export function healthText(health: Health | undefined, overdue: readonly string[]): Text {
  if (health === undefined) return undefined;
  const reporting = health.nodes?.reporting ?? [];
  const works = [...health.works, ...(reporting.length === 0 ? [] : [`nodes that report: ${namesText(reporting)}`])];
  const problems = [...health.problems, ...(overdue.length === 0 ? [] : [`nodes that do not report: ${namesText(overdue)}`])];
  return fields([
    ['checked', works.length === 0 ? undefined : works.join('; ')],
    ['NOT YET', problems.length === 0 ? undefined : problems],
  ]);
}

export function healthJson(health: Health | undefined, evictionTime: string | undefined): Record<string, unknown> | null {
  if (health === undefined) return null;
  const { works, problems, nodes } = health;
  return { works, problems, nodes: nodes ?? null, evictionTime: evictionTime ?? null };
}
