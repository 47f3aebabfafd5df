/** Implements `restore --plan`. */
import { describeLackingKeys } from '../../backup/inventory/kept-keys.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { errorDetails, WardenError } from '../../errors.ts';
import type { DetectedPlatform } from '../../platform/platform.ts';
import { planCommand, viaKubectlExec } from '../../platform/statefulset/hosts.ts';
import { chooseData } from '../../restore/candidates/choose.ts';
import type { DataSource, DiskLocation, RankedSources } from '../../restore/candidates/types.ts';
import { withUncomparedPeers } from '../../restore/candidates/uncompared.ts';
import { runPlan, type SurvivorCommands } from '../../restore/flows/plan.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from '../../restore/prepare/prepare.ts';
import type { CommandResult } from '../command.ts';
import type { RestoreInvocation } from './flags.ts';
import { labelled, type Text } from '../output/text.ts';
import {
  candidatesJson,
  candidatesText,
  notRolledBackText,
  planBackupFirst,
  planOnOtherHost,
  type ReportedSources,
} from './candidates-report.ts';
import { commandBuilderFor, storeFlags } from './commands.ts';
import { readPeerSource } from './for-peers.ts';
import { localDataJson, remoteDataJson } from './member-data-json.ts';
import { etcdFor, salvageOf, searchOptionsOf } from './options.ts';
import { ownFlags, planFlagsOf } from './plan-input.ts';
import { leftOutHeadline, planText } from './plan-text.ts';
import { previewOptionsOf, previewResult } from './preview.ts';
import type { GivenStatefulSet } from './statefulset.ts';
import { containerEndpointFlags } from '../../restore/plan/docker.ts';

export interface RestoreCall {
  readonly invocation: RestoreInvocation;
  readonly settings: ClusterConfig | undefined;
  readonly inputs: RestoreInputs;
  /** Set if the plan is for a StatefulSet. */
  readonly pods: GivenStatefulSet | undefined;
}

/** The etcd-warden image does not contain etcdutl. */
const JOB_BUILDER = { name: 'native', reason: 'etcdutl is not available in the Jobs' } as const;

/** @param noBackupError the reason why there is no backup, which is thrown unless a member has the data */
export async function printPlan(call: RestoreCall, given: RestoreOptions, noBackupError?: WardenError): Promise<CommandResult> {
  const { invocation, settings, inputs, pods } = call;
  const { context } = invocation;
  const inPods = pods?.podRestoreFor(given);
  const applier = { ...etcdFor(undefined, settings, context.config.stateDir), ...salvageOf(invocation) };
  const search = { ...searchOptionsOf(invocation), applier };
  const choice = await chooseData(inPods?.restoreOptions ?? given, inputs, search, context);
  const memberData = { best: choice.ranked?.best, cluster: inputs.catalog?.cluster ?? settings?.name, now: context.now() };
  if (choice.kind === 'elsewhere') {
    const { json, ...result } = planElsewhere(call, withBackupPlan(choice.ranked, call), choice.best);
    return { ...result, json: { ...remoteDataJson(memberData), ...(json as object) } };
  }
  const { options } = choice;
  if (noBackupError !== undefined && !('member' in options.source)) throw withUnfitDisks(noBackupError, choice.ranked);
  const { prepared, plan, preview } = await runPlan(
    options,
    inputs,
    {
      flags: planFlagsOf(invocation),
      preview: previewOptionsOf('summary', invocation, settings),
      findWarnings: (backup) => describeLackingKeys(backup, settings, context.signal),
      survivorCommands: (platform, stagingDir) => survivorCommandsOf(call, platform, stagingDir),
      async adapt(input, prepared) {
        if (inPods !== undefined) return { ...input, planPods: await inPods.plannerFor(settings, prepared, inputs), builder: JOB_BUILDER };
        const hasPeers = input.targets.some(({ here }) => here !== true);
        const onHosts = { ...input, peers: hasPeers ? await readPeerSource(call, prepared) : undefined };
        if (invocation.inPod !== true) return onHosts;
        return (await import('./from-pod.ts')).adaptToHosts(onHosts, invocation, settings, prepared, inputs);
      },
    },
    context,
  );
  const found = choice.ranked && withUncomparedPeers(choice.ranked, prepared.running.found.peers, prepared.clusterIds);
  // If no etcd of this host shows its directories, only the search for the newest data has found them.
  const isDirectoryKnown = options.dataDir !== undefined || prepared.platform.dataDir !== undefined;
  const ranked = found && withBackupPlan(found, call, isDirectoryKnown ? undefined : options.foundIn);
  const compared = preview && previewResult('summary', invocation, preview, inputs);
  return {
    json: {
      outcome: 'planned',
      ...plan,
      notes: prepared.notes,
      reconstruction: prepared.survivor?.reconstruction,
      refusals: prepared.refusals.map(errorDetails),
      ...(compared === undefined ? localDataJson(plan, prepared, memberData) : { preview: compared.json }),
      ...(ranked === undefined ? {} : { newest: candidatesJson(ranked) }),
    },
    text: [
      leftOutHeadline(plan),
      ranked && candidatesText(ranked, commandBuilderFor(invocation), pods === undefined),
      refusalsAndNotesText(prepared),
      compared?.text,
      '',
      planText(plan),
      ranked && notRolledBackText(ranked),
    ],
  };
}

/** Adds the command that prints the same plan for the newest backup. */
function withBackupPlan(ranked: RankedSources, { invocation, pods }: RestoreCall, foundIn?: DiskLocation): ReportedSources {
  const backup = ranked.sources.find(({ kind }) => kind === 'backup');
  if (backup === undefined || ranked.best === undefined || ranked.best.kind === 'backup') return ranked;
  const warden = commandBuilderFor(invocation);
  const args = ['restore', backup.name, '--plan', ...ownFlags({ ...foundIn, ...invocation.options })];
  const backupPlan =
    pods === undefined ? warden(...args) : planCommand(pods.unit, warden(...args, '--manifest', '-'), undefined, pods.beside);
  return { ...ranked, backupPlan };
}

/** Without a backup, it matters why a disk cannot be used. */
function withUnfitDisks(error: WardenError, ranked: RankedSources | undefined): WardenError {
  const reasons = (ranked?.sources ?? []).flatMap(({ place, doubts, unfit }) => (unfit === true ? [`${place}: ${doubts.at(-1)}`] : []));
  return reasons.length === 0
    ? error
    : new WardenError(error.code, [error.message, ...reasons].join('; '), { hint: error.hint, cause: error });
}

function planElsewhere({ invocation, settings, pods }: RestoreCall, ranked: ReportedSources, best: DataSource): CommandResult {
  const warden = commandBuilderFor(invocation);
  if (pods === undefined) return planOnOtherHost(ranked, best, warden, settings);
  const planner = warden('restore', '--latest', '--plan', '--manifest', '-', ...ownFlags(invocation.options));
  return planBackupFirst(
    ranked,
    best,
    viaKubectlExec(pods.unit, warden('backup')),
    planCommand(pods.unit, planner, undefined, pods.beside),
  );
}

function survivorCommandsOf({ invocation }: RestoreCall, host: DetectedPlatform, stagingDir: string): SurvivorCommands {
  const { config, selected } = invocation.loaded;
  const hasStore = selected.from.length > 0 || Object.keys(config.stores).length > 0;
  const build = commandBuilderFor(invocation, host.platform);
  const endpointFlags = invocation.loaded.hasConnection ? [] : containerEndpointFlags(host);
  const warden = (...args: readonly string[]): string => [build(...args), ...endpointFlags].join(' ');
  return {
    storeFlags: storeFlags(invocation),
    backup: hasStore ? warden('backup') : warden('backup', '--to', stagingDir),
    accept: hasStore ? warden('accept-cluster') : undefined,
  };
}

/** A running cluster is no obstacle, because the plan stops it. */
function refusalsAndNotesText({ running: { refusal, ifStopped }, ...prepared }: PreparedRestore): Text {
  const refusals = prepared.refusals.filter((each) => each !== refusal || ifStopped === undefined);
  const notes = [...(ifStopped === undefined ? [] : [ifStopped]), ...prepared.notes];
  if (notes.length + refusals.length === 0) return undefined;
  return [
    refusals.map(({ message, hint }) => `this restore would currently be refused: ${message}${hint === undefined ? '' : ` (${hint})`}`),
    labelled('note', notes),
    '',
  ];
}
