/** Implements `doctor --upgrade`. */
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import type { Step } from '../../step.ts';
import { findLocalMembers } from '../local-members.ts';
import { restartHazards, withPrecautions } from '../members/next-restart.ts';
import { reportOf } from '../report.ts';
import { detectHostSetup } from '../rolling/host-setup.ts';
import type { CheckReport, CheckContext } from '../types.ts';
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
import { readUsedSettings } from '../used-settings.ts';
import { probeV2Api, type V2Api } from '../../etcd/client/v2-api.ts';

export interface UpgradeReport extends CheckReport {
  /** The steps of the whole upgrade. The steps of a finding only fix that finding. */
  readonly steps: readonly Step[];
}

/** The last minor version with the v2 API, and whose effective member list is not the one in its database. */
const LAST_WITH_V2 = 5;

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
  // The `members` check reports these.
  const hazards = restartHazards(await findLocalMembers(checkContext.cluster, view, checkContext.context.signal));
  const findings = [
    evaluateHealth(view),
    evaluateRunningReleases(view),
    evaluateReleases(facts),
    evaluateStoredMembership(facts),
    evaluateSettings(facts),
    evaluateV2Api(facts),
    evaluateAuth(facts),
  ].flat();
  const plan = {
    stages,
    platform: host.platform,
    from: Math.min(...statusesOf(view).map(({ version }) => releaseOf(version)?.minor ?? target.minor)),
    unread: view.members.some(({ id }) => settings.get(id)?.complete !== true),
    commandTarget: checkContext,
  };
  const clear =
    findings.length + hazards.length === 0 && lists.gaps.length === 0
      ? `; nothing was found that prevents an upgrade to etcd 3.${target.minor}`
      : '';
  const result =
    stages.length === 0
      ? ', so no member needs this upgrade'
      : `${listsText(facts)}${clear}${plan.unread ? '; the settings of members on other hosts were not checked' : ''}`;
  return {
    ...reportOf('upgrade', { measured: `${versionsText(view)}${result}`, findings, gaps: lists.gaps }),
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
