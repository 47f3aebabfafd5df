/** Implements `doctor --upgrade`. */
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import type { Step } from '../../step.ts';
import { findLocalMembers } from '../local-members.ts';
import { restartHazards, withPrecautions } from '../members/next-restart.ts';
import { reportOf } from '../report.ts';
import { detectHostSetup } from '../rolling/host-setup.ts';
import type { CheckReport, CheckContext } from '../types.ts';
import { minimum } from '../../util/arrays.ts';
import { downgradeMinorOf, downgradeSuffix } from './downgrade.ts';
import {
  evaluateHealth,
  evaluateReleases,
  evaluateRunningReleases,
  evaluateStoredMembership,
  namesOf,
  versionsText,
} from './evaluate-members.ts';
import { evaluateAuth, evaluateSettings, evaluateV2Api } from './evaluate-settings.ts';
import { isSame } from './membership.ts';
import { releaseOf, type Target } from './releases.ts';
import { stagesOf, upgradeSteps } from './steps.ts';
import { type StreamedLists, streamLists } from './stream-lists.ts';
import type { UpgradeFacts } from './types.ts';
import { evaluateV2Files, LAST_WITH_V2, namesWith, readV2Files, type V2Files } from './v2-leftovers.ts';
import { readUsedSettings } from '../used-settings.ts';
import { probeV2Api, type V2Api } from '../../etcd/client/http-json.ts';

export interface UpgradeReport extends CheckReport {
  /** The steps of the whole upgrade. The steps of a finding only fix that finding. */
  readonly steps: readonly Step[];
}

const V2_GAP = 'v2 data from an earlier --enable-v2, which stops etcd 3.6: run this command as root on the host of a member';

const NO_LISTS: StreamedLists = { stored: new Map(), auth: false, gaps: [] };

/** @throws only when the signal aborts */
export async function checkUpgrade(checkContext: CheckContext, target: Target): Promise<UpgradeReport> {
  const { view, access } = checkContext;
  const dropsV2 = target.minor > LAST_WITH_V2;
  const [host, settings, v2, lists] = await Promise.all([
    detectHostSetup(checkContext),
    readUsedSettings(view, checkContext.context.signal),
    dropsV2 ? probeV2Apis(checkContext) : new Map<bigint, V2Api>(),
    dropsV2 ? streamLists(checkContext) : NO_LISTS,
  ]);
  const facts: UpgradeFacts = { view, target, settings, v2, stored: lists.stored, auth: lists.auth || access.user !== undefined };
  const stages = stagesOf(view, target);
  const local = await findLocalMembers(checkContext.cluster, view, checkContext.context.signal);
  // A member that still serves the v2 API has a finding of its own.
  const v2Files: V2Files = dropsV2 && v2.size === 0 ? await readV2Files(view, local, checkContext.context.signal) : new Map();
  const unreadV2 = namesWith(v2Files, 'unread');
  // All members have the same v2 keys, so the files of one are evidence.
  const isV2Unknown = v2Files.size > 0 && unreadV2.length === v2Files.size;
  const gaps = [...lists.gaps, ...(isV2Unknown ? [V2_GAP] : [])];
  // The `members` check reports these.
  const hazards = restartHazards(local);
  const findings = [
    evaluateHealth(view),
    evaluateRunningReleases(view),
    evaluateReleases(facts),
    evaluateStoredMembership(facts),
    evaluateSettings(facts),
    evaluateV2Api(facts),
    evaluateV2Files(v2Files),
    evaluateAuth(facts),
  ].flat();
  const plan = {
    stages,
    platform: host.platform,
    from: minimum(statusesOf(view).map(({ version }) => releaseOf(version)?.minor ?? target.minor)),
    unread: view.members.some(({ id }) => settings.get(id)?.complete !== true),
    commandTarget: checkContext,
    downgradeMinor: downgradeMinorOf(view),
  };
  const clear =
    findings.length + hazards.length === 0 && gaps.length === 0 && plan.downgradeMinor === undefined
      ? `; nothing was found that prevents an upgrade to etcd 3.${target.minor}`
      : '';
  const result =
    stages.length === 0
      ? ', so no member needs this upgrade'
      : `${listsText(facts)}${clear}${plan.unread ? '; the settings and files of members on other hosts were not checked' : ''}`;
  return {
    ...reportOf('upgrade', { measured: `${versionsText(view)}${result}${downgradeSuffix(view)}`, findings, gaps }),
    steps: withPrecautions(upgradeSteps(plan), hazards),
  };
}

function listsText({ stored, view }: UpgradeFacts): string {
  const correct = view.members.filter(({ id }) => {
    const differences = stored.get(id);
    return differences !== undefined && isSame(differences);
  });
  if (correct.length === 0) return '';
  return correct.length === view.members.length
    ? ', and the stored member list is correct'
    : `, and the member list stored by ${namesOf(correct)} is correct`;
}

async function probeV2Apis({ view, access, context }: CheckContext): Promise<ReadonlyMap<bigint, V2Api>> {
  const old = statusesOf(view).filter(({ version }) => (releaseOf(version)?.minor ?? 0) <= LAST_WITH_V2);
  const results = await Promise.all(
    old.map(async ({ memberId, endpoint }) => [memberId, await probeV2Api(access, endpoint, context.signal)] as const),
  );
  return new Map(results.flatMap(([id, result]) => (result === undefined ? [] : [[id, result] as const])));
}
