/** Plans a restore for all hosts. Nothing is changed. */
import { randomBytes } from 'node:crypto';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import type { DataDirOptions } from '../from-member/data-dir-source.ts';
import type { Survivor } from '../from-member/survivor.ts';
import { ACCEPT_MISSING_WRITES } from '../from-member/way-on.ts';
import { findCopiedManifests } from '../../platform/instances/manifest-copies.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { type DetectedPlatform, mayRecover } from '../../platform/platform.ts';
import { readRancherNode } from '../../platform/rancher-node.ts';
import { CONTROL_PLANE } from '../../platform/static-pods.ts';
import { type PlannedSurvivor, withSurvivor } from '../plan/survivor.ts';
import { absentMemberWarnings } from './absent-members.ts';
import { besideOriginal, formerMemberWarnings, omittedMemberWarnings } from '../plan/old-members.ts';
import { planRestore } from '../plan/plan.ts';
import type { PlanInput, RestorePlan } from '../plan/types.ts';
import { type PreparedRestore, prepareRestore, type RestoreInputs, type RestoreOptions } from '../prepare/prepare.ts';
import type { Preview } from '../preview/preview.ts';
import { v2WarningsOf } from '../prepare/v2-data.ts';
import { inspectOldData, type OldData } from './old-data.ts';
import { type PlanFlags, planInputOf } from './plan-input.ts';
import { quotaWarningsOf } from './quota.ts';
import { type PreviewOptions, previewPrepared } from './preview.ts';
import { refuseUnfinishedRecovery } from './recoveries.ts';
import { findLeftOutNotes } from './left-out-keys.ts';
import { refuseForeignData } from '../old-data.ts';
import { pushAll } from '../../util/arrays.ts';
import { compareNames } from '../../util/values.ts';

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
  survivorCommands(platform: DetectedPlatform, stagingDir: string): SurvivorCommands;
  /** Adapts the input of a plan to the pods or the other hosts that run its commands. */
  adapt(input: PlanInput, prepared: PreparedRestore): Promise<PlanInput>;
}

export interface PlannedRestore {
  /** Its source is closed. */
  readonly prepared: PreparedRestore;
  readonly plan: RestorePlan;
  /** Undefined for a member's data, which is the current state. */
  readonly preview: Preview | undefined;
  /** The data on this host that the plan moves aside. */
  readonly replaced: OldData['paths'];
}

/** All hosts must use the same token. A member's data is not yet in the file from which the token could be derived. */
export function withPlanToken(options: RestoreOptions): RestoreOptions {
  if (!('member' in options.source)) return options;
  return {
    ...options,
    source: { member: options.source.member, revision: undefined },
    attempt: 1,
    token: options.token ?? `restore-${randomBytes(12).toString('hex')}`,
    isTokenGenerated: options.token === undefined,
  };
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
    await refuseUnfinishedRecovery(prepared, options.purpose);
    const old = await inspectOldData(prepared, inputs, context.signal);
    const isRancher = PLATFORM_TABLE[prepared.platform.platform].rancher !== undefined;
    const replacesHostDirectories = options.purpose.kind === 'host-plan' && !isRancher;
    if (replacesHostDirectories) refuseForeignData(old.doubts, { isNamed: options.dataDir !== undefined, isPrompted: false });

    const detected = planInputOf(options, prepared, inputs, planning.flags, context);
    const isEtcdRunningHere = replacesHostDirectories && prepared.platform.local?.some(({ isRunning }) => isRunning) === true;
    const input = await planning.adapt(isEtcdRunningHere ? besideOriginal(detected) : detected, prepared);
    const backupWarnings = await planning.findWarnings(prepared.request.source.backup);
    const memberWarnings = replacesHostDirectories
      ? [...omittedMemberWarnings(input), ...formerMemberWarnings(input), ...absentMembersOf(prepared, input, inputs)]
      : [];
    const keyWarnings = isRancher ? [] : [...prepared.leases.warnings, ...(await findLeftOutNotes(options, prepared, inputs, context))];
    const sourceWarnings = [...prepared.warnings, ...v2WarningsOf(prepared)];
    const warnings = [...sourceWarnings, ...memberWarnings, ...old.warnings, ...backupWarnings, ...keyWarnings];
    const plan = await completePlan(input, [...quotaWarningsOf(options, prepared), ...warnings]);

    if ('member' in options.source && prepared.survivor !== undefined) {
      const commands = planning.survivorCommands(prepared.platform, input.stagingDir);
      const survivor = plannedSurvivorOf(prepared.survivor, options.source.member, commands, inputs, input.stagingDir);
      const isCloned = prepared.replacement.original.length > 0 && survivor.usedBy === undefined;
      const token = options.isTokenGenerated === true ? { tokenGenerated: true as const } : {};
      const withSave = withSurvivor(plan, { ...survivor, isCloned, isEtcdRunningHere });
      return { prepared, plan: { ...withSave, ...token }, preview: undefined, replaced: old.paths };
    }
    const preview = await previewPrepared(prepared, inputs, { ...planning.preview, store: options.store }, context);
    return { prepared, plan, preview, replaced: old.paths };
  } finally {
    await prepared.close();
  }
}

/** Adds the paths and flags with which the plan exports a member's data. */
function plannedSurvivorOf(
  survivor: Survivor,
  member: DataDirOptions,
  { storeFlags, ...commands }: SurvivorCommands,
  { catalog }: RestoreInputs,
  stagingDir: string,
): PlannedSurvivor {
  const base = member.onto ?? survivor.reconstruction?.backup;
  const maySalvage = member.salvage !== undefined;
  const isComparedWithBackup = typeof survivor.valueCheck?.backup === 'string';
  // A salvage takes older versions of lost keys from the backups.
  const mayNeedStores = base !== undefined || isComparedWithBackup || (maySalvage && catalog !== undefined);

  const flags: string[] = [];
  if (base !== undefined) flags.push('--onto', base);
  else if (maySalvage) flags.push('--salvage');
  if (member.acceptsMissingWrites === true) flags.push(ACCEPT_MISSING_WRITES);
  if (mayNeedStores) pushAll(flags, storeFlags);
  return { ...survivor, ...commands, stagingDir, dataDir: member.path, walDir: member.walDir, etcd: member.etcd, onto: flags };
}

function absentMembersOf(
  { request, summary, running, clusterIds, platform, replacement }: PreparedRestore,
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
      .toSorted((a, b) => compareNames(a.name, b.name)),
    old: [...(summary?.members ?? []), ...replacement.members],
    clusterIds,
    found: running.found,
    later: later !== undefined && from ? { backup: later.id, member: from } : undefined,
    canRecover: mayRecover(platform),
  });
}

/** Adds what only this host knows about Rancher and its static pods, and puts the given warnings first. */
export async function completePlan(input: PlanInput, warnings: readonly string[]): Promise<RestorePlan> {
  const { rancher } = PLATFORM_TABLE[input.platform];
  const rancherNode = rancher && (await readRancherNode(rancher));
  const plan = planRestore({ ...input, rancherNode, copiedManifests: await findCopiedManifests(staticPodsOf(input)) });
  return { ...plan, warnings: [...warnings, ...plan.warnings] };
}

/** Returns the static pods of this host that belong to the restored cluster. */
function staticPodsOf({ platform, units = [], apiServer }: PlanInput): string[] {
  return [...(apiServer?.usesThisEtcd === true ? CONTROL_PLANE : []), ...(platform === 'kubeadm' ? units : [])];
}
