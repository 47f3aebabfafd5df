/** Plans a restore for all hosts. Nothing is changed. */
import { randomBytes } from 'node:crypto';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { DetectedPlatform } from '../../platform/platform.ts';
import { readRancherNode } from '../../platform/instances/distributions.ts';
import type { Step } from '../../step.ts';
import { compareNames, pushAll } from '../../util/values.ts';
import { ACCEPT_MISSING_WRITES } from '../from-member/loss-policy.ts';
import type { LoginChanges } from '../logins/changes.ts';
import { isListed } from '../membership.ts';
import { besideOriginal, formerMemberWarnings, omittedMemberWarnings } from '../plan/old-members.ts';
import { planRestore } from '../plan/plan.ts';
import { type PlannedSurvivor, withAcceptance, withSurvivor } from '../plan/survivor.ts';
import type { PlanInput, RestorePlan } from '../plan/types.ts';
import { type PreparedRestore, prepareRestore, type RestoreInputs, type RestoreOptions } from '../prepare/prepare.ts';
import { findLeftOutNotes, type PreviewOptions, previewPrepared, v2WarningsOf } from './preview.ts';
import type { Preview } from '../preview/preview.ts';
import { absentMemberWarnings } from './absent-members.ts';
import { findOwnCopiedManifests } from './host-state.ts';
import { checkRestoreLogins } from './logins.ts';
import { inspectOldData, type OldData, refuseForeignData } from './old-data.ts';
import { type PlanFlags, planInputOf } from './plan-input.ts';
import { quotaWarningsOf } from './quota.ts';
import { refuseUnfinishedRecovery } from './recoveries.ts';
import { putBackSteps, recoverSteps, type WardenCommand } from './shorter.ts';

export interface PlanOptions {
  /** The flags that name the stores. Undefined if there is none. */
  readonly storeFlags: readonly string[] | undefined;
  /** Builds a command for this host that reaches the cluster and the stores. */
  commandFor(platform: DetectedPlatform): WardenCommand;
  readonly flags: PlanFlags;
  readonly preview: PreviewOptions;
  findWarnings(backup: Backup | undefined): Promise<readonly string[]>;
  /** Adapts the input of a plan to the pods or the other hosts that run its commands. */
  adapt(input: PlanInput, prepared: PreparedRestore): Promise<PlanInput>;
}

export interface PlannedRestore {
  /** Its source is closed. */
  readonly prepared: PreparedRestore;
  readonly plan: RestorePlan;
  /** What can replace all steps of the plan. */
  readonly shorter: readonly Step[];
  /** Undefined for a member's data, which is the current state. */
  readonly preview: Preview | undefined;
  readonly logins: LoginChanges | undefined;
  /** The data on this host that the plan moves aside. */
  readonly replaced: OldData['paths'];
}

/** A member's data is not yet in the file that decides the cluster ID. With a random token, that cluster cannot have run before. */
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
    const basic = await completePlan(input, [...quotaWarningsOf(options, prepared), ...warnings]);

    const warden = planning.commandFor(prepared.platform);
    const survivor = plannedSurvivorOf(options, prepared, { input, planning, inputs, isEtcdRunningHere });
    const saved = survivor === undefined ? basic : withSurvivor(basic, survivor);
    const storeCommands = planning.storeFlags && { accept: warden('accept-cluster'), backup: warden('backup') };
    const accepted = needsAcceptance(input, prepared) ? withAcceptance(saved, storeCommands) : saved;
    const token = options.isTokenGenerated === true ? { tokenGenerated: true as const } : {};
    const plan = { ...accepted, ...token };

    const preview = survivor ? undefined : await previewPrepared(prepared, inputs, { ...planning.preview, store: options.store }, context);
    const shorter = [...putBackSteps(input, preview, warden), ...recoverSteps(options, prepared, input, warden)];
    const { changes: logins, refusal } = await checkRestoreLogins(options, prepared, old.paths, inputs, context);
    const refusals = refusal === undefined ? prepared.refusals : [refusal, ...prepared.refusals];
    return { prepared: { ...prepared, refusals }, plan, shorter, preview: preview && { ...preview, logins }, logins, replaced: old.paths };
  } finally {
    await prepared.close();
  }
}

/** A restore records its cluster only in the stores that it reads. Other hosts may read a copy, or lack the signing key. */
function needsAcceptance(input: PlanInput, { survivor, replacement }: PreparedRestore): boolean {
  const { source, cluster, oldMembers = [], targets, fromPod, planPods } = input;
  const isClone = replacement.original.length > 0;
  if (isClone || fromPod !== undefined || planPods !== undefined) return false;
  if (survivor !== undefined) return true;
  // The endpoints of this host lead only to old addresses.
  const isInPlace = cluster.members.some((member) => isListed(member, [...oldMembers, ...replacement.members]));
  const isRecordedHere = source.kind === 'backup' && targets.some(({ here }) => here === true);
  return isInPlace && !isRecordedHere;
}

interface Planning {
  readonly input: PlanInput;
  readonly planning: PlanOptions;
  readonly inputs: RestoreInputs;
  readonly isEtcdRunningHere: boolean;
}

/**
 * Adds the paths and flags with which the plan exports a member's data.
 * @returns undefined for any other source
 */
function plannedSurvivorOf(
  { source }: RestoreOptions,
  { survivor, platform, replacement }: PreparedRestore,
  { input, planning, inputs: { catalog }, isEtcdRunningHere }: Planning,
): PlannedSurvivor | undefined {
  if (!('member' in source) || survivor === undefined) return undefined;
  const { member } = source;
  const { storeFlags } = planning;
  const base = member.onto ?? survivor.reconstruction?.backup;
  const maySalvage = member.salvage !== undefined;
  const isComparedWithBackup = typeof survivor.valueCheck?.backup === 'string';
  // A salvage takes older versions of lost keys from the backups.
  const mayNeedStores = base !== undefined || isComparedWithBackup || (maySalvage && catalog !== undefined);

  const flags: string[] = [];
  if (base !== undefined) flags.push('--onto', base);
  else if (maySalvage) flags.push('--salvage');
  if (member.acceptsMissingWrites === true) flags.push(ACCEPT_MISSING_WRITES);
  if (mayNeedStores) pushAll(flags, storeFlags ?? []);
  return {
    ...survivor,
    stagingDir: input.stagingDir,
    dataDir: member.path,
    walDir: member.walDir,
    etcd: member.etcd,
    onto: flags,
    backup: storeFlags && planning.commandFor(platform)('backup', '--accept-no-quorum'),
    isCloned: replacement.original.length > 0 && survivor.usedBy === undefined,
    isEtcdRunningHere,
  };
}

function absentMembersOf(
  { request, summary, running, clusterIds, replacement }: PreparedRestore,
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
  });
}

/** Adds what only this host knows about Rancher and its static pods, and puts the given warnings first. */
async function completePlan(input: PlanInput, warnings: readonly string[]): Promise<RestorePlan> {
  const { rancher } = PLATFORM_TABLE[input.platform];
  const rancherNode = rancher && (await readRancherNode(rancher));
  const plan = planRestore({ ...input, rancherNode, copiedManifests: await findOwnCopiedManifests(input) });
  return { ...plan, warnings: [...warnings, ...plan.warnings] };
}
