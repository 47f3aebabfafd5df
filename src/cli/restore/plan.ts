/** Prints the plan for a source that is known: `restore --plan`, and `recover --plan` where `recover` cannot act. */
import { describeLackingKeys } from '../../backup/inventory/kept-keys.ts';
import { errorDetails } from '../../errors.ts';
import { releaseOf } from '../../mvcc/head.ts';
import { type DetectedPlatform, hasOwnProcedure } from '../../platform/platform.ts';
import { planCommand, viaKubectlExec } from '../../platform/statefulset/hosts.ts';
import type { DataSource } from '../../restore/candidates/types.ts';
import { readPeerSource } from '../../restore/flows/peer-stores.ts';
import { type PlannedRestore, type PlanOptions, runPlan, withPlanToken } from '../../restore/flows/plan.ts';
import type { PlanLoss } from '../../restore/loss/restore.ts';
import { containerEndpointFlags } from '../../restore/plan/docker.ts';
import type { RestorePlan } from '../../restore/plan/types.ts';
import type { PreparedRestore, RestoreOptions } from '../../restore/prepare/prepare.ts';
import { stepJson } from '../../step.ts';
import { nullable } from '../../util/values.ts';
import type { CommandResult } from '../command.ts';
import { loginsText, lostText } from '../output/loss.ts';
import { labelled, type Text, verbatim } from '../output/text.ts';
import { hasStores } from '../selection.ts';
import type { RestoreCall } from './call.ts';
import { commandBuilderFor, newestDataFlags, planFlagsOf, storeFlags } from './commands.ts';
import { searchOptionsOf } from './options.ts';
import { leftOutHeadline, narrow, planText, shorterText } from './plan-text.ts';
import { previewOptionsOf, previewResult } from './preview.ts';

/** The etcd-warden image does not contain etcdutl. */
const JOB_BUILDER = { name: 'native', reason: 'etcdutl is not available in the Jobs' } as const;

/** What a plan says about its data, before the steps. */
interface Introduction {
  readonly json: Readonly<Record<string, unknown>>;
  readonly text: Text;
  readonly hasLostRow?: boolean;
  /** The facts about a member's data that a search has found. */
  readonly best?: MemberData['best'];
}

/** Plans the source that the operator has named, whatever newer data there is. */
export async function printPlan(call: RestoreCall, options: RestoreOptions): Promise<CommandResult> {
  const { invocation, inputs } = call;
  const planned = await makePlan(call, options);
  const { readPlanLoss } = await import('../../restore/loss/restore.ts');
  const { elsewhere } = searchOptionsOf(invocation);
  const loss = await readPlanLoss({ ...planned, source: options.source, elsewhere }, inputs, invocation.context);
  return planResult(call, planned, loss === undefined ? { json: {}, text: undefined } : lossIntroduction(call, planned, loss));
}

export function makePlan(call: RestoreCall, options: RestoreOptions): Promise<PlannedRestore> {
  const inPods = call.pods?.podRestoreFor(options);
  return runPlan(withPlanToken(inPods?.restoreOptions ?? options), call.inputs, planOptionsOf(call, inPods), call.invocation.context);
}

type PodRestore = ReturnType<NonNullable<RestoreCall['pods']>['podRestoreFor']>;

export function planOptionsOf(call: RestoreCall, inPods?: PodRestore): PlanOptions {
  const { invocation, settings, inputs } = call;
  const { context } = invocation;
  return {
    storeFlags: hasStores(invocation.loaded) ? storeFlags(invocation) : undefined,
    commandFor: (platform) => hostCommandBuilder(call, platform),
    flags: planFlagsOf(invocation, settings),
    preview: previewOptionsOf('summary', invocation, settings),
    findWarnings: (backup) => describeLackingKeys(backup, settings, context.signal),
    async adapt(input, prepared) {
      if (inPods !== undefined) return { ...input, planPods: await inPods.plannerFor(settings, prepared, inputs), builder: JOB_BUILDER };
      const hasPeers = input.targets.some(({ here }) => here !== true);
      const onHosts = { ...input, peers: hasPeers ? await readPeerSource(invocation, settings, prepared, inputs) : undefined };
      if (invocation.inPod !== true) return onHosts;
      return (await import('../../restore/flows/from-pod.ts')).adaptToHosts(onHosts, invocation, settings, prepared, inputs);
    },
  };
}

export function planResult(
  call: RestoreCall,
  { prepared, plan, shorter, preview, logins }: PlannedRestore,
  introduction: Introduction,
): CommandResult {
  const { invocation, inputs } = call;
  const compared = preview && previewResult('summary', invocation, preview, inputs);
  return {
    json: {
      outcome: 'planned',
      ...plan,
      shorter: shorter.map(stepJson),
      notes: prepared.notes,
      reconstruction: prepared.survivor?.reconstruction,
      refusals: prepared.refusals.map(errorDetails),
      logins: logins ?? null,
      ...(compared === undefined ? localDataJson(plan, prepared, memberDataOf(call, introduction.best)) : { preview: compared.json }),
      ...introduction.json,
    },
    text: [
      leftOutHeadline(plan),
      shorterText(shorter),
      introduction.text,
      introduction.hasLostRow !== true && logins !== undefined && [narrow(loginsText(logins)), ''],
      refusalsAndNotesText(prepared),
      compared?.text,
      '',
      planText(plan),
    ],
  };
}

export function memberDataOf({ invocation, inputs, settings }: RestoreCall, best: MemberData['best']): MemberData {
  return { best, cluster: inputs.catalog?.cluster ?? settings?.name, now: invocation.context.now() };
}

/** Builds the command that prints another plan for the same hosts or pods. */
export function replanCommand({ invocation, pods }: RestoreCall, args: readonly string[]): string {
  const warden = commandBuilderFor(invocation);
  return pods === undefined ? warden(...args) : planCommand(pods.unit, warden(...args, '--manifest', '-'), undefined, pods.beside);
}

function lossIntroduction(call: RestoreCall, { prepared }: PlannedRestore, loss: PlanLoss): Introduction {
  const { title, commands } = keepAdviceOf(call, prepared.platform, loss);
  return {
    json: { loss: loss.account, keepCommand: commands[0] },
    hasLostRow: true,
    text: [narrow([lostText(loss.account), '', `${title}:`]), '', verbatim(`    ${commands[0]}`), ''],
  };
}

/** Says how to keep the writes that a named source gives up. */
export function keepAdviceOf(
  call: RestoreCall,
  host: DetectedPlatform,
  { hasQuorum }: PlanLoss,
): { readonly title: string; readonly commands: readonly [string] } {
  if (hasQuorum)
    return {
      title: 'To keep these writes, first back up the running cluster. That backup becomes `latest`, but this plan keeps its source',
      commands: [backupCommandOf(call, host)],
    };
  const keepsMembers = call.pods === undefined && !hasOwnProcedure(host);
  const options = { ...call.invocation.options, ...(keepsMembers && { initialCluster: undefined }) };
  return {
    title: 'To keep these writes, plan with the newest data instead',
    commands: [replanCommand(call, ['recover', '--plan', ...newestDataFlags(options)])],
  };
}

function backupCommandOf(call: RestoreCall, host: DetectedPlatform): string {
  const { invocation, pods } = call;
  if (pods !== undefined) return viaKubectlExec(pods.unit, commandBuilderFor(invocation)('backup'));
  return hostCommandBuilder(call, host)('backup', ...(hasStores(invocation.loaded) ? [] : ['--to', 'DIRECTORY']));
}

function hostCommandBuilder({ invocation }: RestoreCall, host: DetectedPlatform): (...args: readonly string[]) => string {
  const build = commandBuilderFor(invocation, host.platform);
  const endpointFlags = invocation.loaded.hasConnection ? [] : containerEndpointFlags(host);
  return (...args) => [build(...args), ...endpointFlags].join(' ');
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

// Gives every plan in JSON the fields `source` and `preview`, also if a member's data is newer than the backups.

interface MemberData {
  /** Undefined for a data directory that the user specified. */
  readonly best: DataSource | undefined;
  readonly cluster: string | undefined;
  readonly now: Date;
}

/** For data on this host. */
export function localDataJson(
  { source }: Pick<RestorePlan, 'source'>,
  { summary }: PreparedRestore,
  data: MemberData,
): Record<string, unknown> {
  const preview = previewJson(source.revision, data);
  const etcdVersion = summary && releaseOf(summary.head);
  return {
    source: { ...source, time: preview.time ?? undefined, cluster: data.cluster, storedBytes: source.databaseBytes, etcdVersion },
    preview,
  };
}

/** For data on another host or in a pod. Only a running member reports its size and version. */
export function remoteDataJson(data: MemberData): Record<string, unknown> {
  const { kind, name, revision, reported } = data.best ?? {};
  const preview = previewJson(revision, data);
  const facts = { time: preview.time, cluster: data.cluster, revision, storedBytes: reported?.bytes, etcdVersion: reported?.version };
  return { source: nullable({ kind, name, ...facts }), preview };
}

/** A member's data is the current state, so there is nothing to compare it with. */
function previewJson(revision: string | undefined, { best, now }: MemberData) {
  const time = best?.time ?? (best?.kind === 'member' ? now.toISOString() : null);
  const ageMs = time === null ? null : Math.max(0, now.getTime() - Date.parse(time));
  return { time, ageMs, revision: revision ?? null, compared: null, logins: null, newer: [] };
}
