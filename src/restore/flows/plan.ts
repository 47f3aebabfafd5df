/** Plans a restore for all hosts. Nothing is changed. */
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { type Platform, PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { mayRecover } from '../../platform/platform.ts';
import { readRancherNode } from '../../platform/rancher-node.ts';
import { refused } from '../../restore-build/errors.ts';
import { type PlannedSurvivor, withSurvivor } from '../../restore-plan/survivor.ts';
import { absentMemberWarnings } from './absent-members.ts';
import { planRestore } from '../../restore-plan/plan.ts';
import type { PlanInput, RestorePlan } from '../../restore-plan/types.ts';
import { type PreparedRestore, prepareRestore, type RestoreInputs, type RestoreOptions } from '../prepare.ts';
import type { Preview } from '../preview/preview.ts';
import { inspectOldData } from './old-data.ts';
import { type PlanFlags, planInputOf } from './plan-input.ts';
import { type PreviewOptions, previewPrepared } from './preview.ts';

export interface SurvivorCommands extends Pick<PlannedSurvivor, 'backup' | 'accept'> {
  /** The flags that `--onto` needs. */
  readonly storeFlags: readonly string[];
}

export interface PlanOptions {
  readonly flags: PlanFlags;
  readonly preview: PreviewOptions;
  /** Finds further warnings about the chosen backup. */
  findWarnings(backup: Backup | undefined): Promise<readonly string[]>;
  /** Called only if the source is a member's data. */
  survivorCommands(platform: Platform): SurvivorCommands;
  /** Adapts the input of a plan that is for pods, or is printed in one. */
  adapt(input: PlanInput, prepared: PreparedRestore): Promise<PlanInput>;
}

export interface PlannedRestore {
  /** Its source is closed. */
  readonly prepared: PreparedRestore;
  readonly plan: RestorePlan;
  /** Undefined for a member's data, which is the current state. */
  readonly preview: Preview | undefined;
}

export async function runPlan(
  options: RestoreOptions,
  inputs: RestoreInputs,
  planning: PlanOptions,
  context: JobContext,
): Promise<PlannedRestore> {
  const prepared = await prepareRestore(options, inputs, context);
  try {
    if (prepared.doubt !== undefined) throw prepared.doubt;
    const { platform } = prepared.platform;
    const old = await inspectOldData(prepared, inputs, context.signal);
    const [foreign] = old.warnings;
    const replacesHosts = options.inPods === undefined && PLATFORM_TABLE[platform].rancher === undefined;
    if (foreign !== undefined && replacesHosts && options.dataDir === undefined)
      throw refused(foreign, 'if you want to replace that cluster, name its directory with --data-dir');
    const input = await planning.adapt(planInputOf(options, prepared, inputs, planning.flags, context), prepared);
    const found = await planning.findWarnings(prepared.request.source.backup);
    const plan = await completePlan(input, [...(replacesHosts ? absentMembersOf(prepared, input, inputs) : []), ...old.warnings, ...found]);
    if (!('member' in options.source))
      return { prepared, plan, preview: await previewPrepared(prepared, inputs, { ...planning.preview, store: options.store }, context) };
    const { path, walDir, etcd, salvage, onto = prepared.survivor?.reconstruction?.backup } = options.source.member;
    const { storeFlags, ...commands } = planning.survivorCommands(platform);
    // A salvage takes older versions of lost keys from the backups.
    const mayNeedStores = onto !== undefined || (inputs.catalog !== undefined && salvage !== undefined);
    const ontoFlags = [
      ...(onto === undefined ? [] : ['--onto', onto]),
      ...(salvage ? ['--salvage'] : []),
      ...(mayNeedStores ? storeFlags : []),
    ];
    const survivor = { ...prepared.survivor!, ...commands, dataDir: path, walDir, etcd, onto: ontoFlags };
    return {
      prepared,
      plan: { ...withSurvivor(plan, survivor), ...(options.isTokenGenerated === true ? { tokenGenerated: true } : {}) },
      preview: undefined,
    };
  } finally {
    await prepared.close();
  }
}

function absentMembersOf(
  { request, summary, running, clusterIds, platform }: PreparedRestore,
  { targets }: PlanInput,
  { catalog }: RestoreInputs,
): string[] {
  const { backup } = request.source;
  const later =
    backup && catalog?.backups.findLast(({ asOfMs, manifest }) => asOfMs > backup.asOfMs && clusterIds.includes(manifest.clusterId));
  const from = later?.manifest.member?.name;
  return absentMemberWarnings({
    planned: request.cluster.members
      .map((member) => ({ ...member, here: targets.some((each) => each.member === member.name && each.here === true) }))
      .toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true })),
    old: summary?.members ?? [],
    clusterIds,
    found: running.found,
    later: later !== undefined && from ? { backup: later.id, member: from } : undefined,
    canRecover: mayRecover(platform),
  });
}

/** Adds what only this host knows about Rancher, and puts the given warnings first. */
export async function completePlan(input: PlanInput, warnings: readonly string[]): Promise<RestorePlan> {
  const { rancher } = PLATFORM_TABLE[input.platform];
  const plan = planRestore({ ...input, rancherNode: rancher && (await readRancherNode(rancher)) });
  return { ...plan, warnings: [...warnings, ...plan.warnings] };
}
