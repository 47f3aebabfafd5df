/** Implements `doctor --upgrade`. */
import { statusesOf } from '../../etcd/view.ts';
import type { Step } from '../../step.ts';
import { reportOf } from '../report.ts';
import { machineOf } from '../rolling/machine.ts';
import type { CheckReport, Scene } from '../types.ts';
import { judgeHealth, judgeReleases, judgeRunning, judgeStored, namesOf, versionsText } from './judge-members.ts';
import { judgeAuth, judgeSettings, judgeV2 } from './judge-settings.ts';
import { isSame } from './membership.ts';
import { releaseOf, type Target } from './releases.ts';
import { stagesOf, upgradeSteps } from './steps.ts';
import { type StreamedLists, streamLists } from './stream-lists.ts';
import type { UpgradeFacts } from './types.ts';
import { usedSettings } from './used-settings.ts';
import { askV2Api, type V2Api } from './v2-api.ts';

export interface UpgradeReport extends CheckReport {
  /** The steps of the whole upgrade. The steps of a finding only fix that finding. */
  readonly steps: readonly Step[];
}

/** The last minor version with the v2 API, and whose effective member list is not the one in its database. */
const LAST_WITH_V2 = 5;

const NO_LISTS: StreamedLists = { stored: new Map(), auth: false, gaps: [] };

/** @throws only when the signal aborts */
export async function examineUpgrade(scene: Scene, target: Target): Promise<UpgradeReport> {
  const { view, access } = scene;
  const loses = target.minor > LAST_WITH_V2;
  const [machine, settings, v2, lists] = await Promise.all([
    machineOf(scene),
    usedSettings(view.members),
    loses ? askAll(scene) : new Map<bigint, V2Api>(),
    loses ? streamLists(scene) : NO_LISTS,
  ]);
  const facts: UpgradeFacts = { view, target, settings, v2, stored: lists.stored, auth: lists.auth || access.user !== undefined };
  const stages = stagesOf(view, target);
  const findings = [
    judgeHealth(view),
    judgeRunning(view),
    judgeReleases(facts),
    judgeStored(facts),
    judgeSettings(facts),
    judgeV2(facts),
    judgeAuth(facts),
  ].flat();
  const plan = {
    stages,
    platform: machine.platform,
    from: Math.min(...statusesOf(view).map(({ version }) => releaseOf(version)?.minor ?? target.minor)),
    unread: view.members.some(({ id }) => settings.get(id)?.complete !== true),
    reach: scene,
  };
  const clear =
    findings.length === 0 && lists.gaps.length === 0 ? `; nothing was found that prevents an upgrade to etcd 3.${target.minor}` : '';
  const result = stages.length === 0 ? ', so no member needs this upgrade' : `${listsText(facts)}${clear}`;
  return { ...reportOf('upgrade', { measured: `${versionsText(view)}${result}`, findings, gaps: lists.gaps }), steps: upgradeSteps(plan) };
}

function listsText({ stored, view }: UpgradeFacts): string {
  const right = view.members.filter(({ id }) => {
    const differences = stored.get(id);
    return differences !== undefined && isSame(differences);
  });
  if (right.length === 0) return '';
  return right.length === view.members.length
    ? ', and the stored member list is correct'
    : `, and the member list stored by ${namesOf(right)} is correct`;
}

async function askAll({ view, access, context }: Scene): Promise<ReadonlyMap<bigint, V2Api>> {
  const old = statusesOf(view).filter(({ version }) => (releaseOf(version)?.minor ?? 0) <= LAST_WITH_V2);
  const answers = await Promise.all(
    old.map(async ({ memberId, endpoint }) => [memberId, await askV2Api(access, endpoint, context.signal)] as const),
  );
  return new Map(answers.flatMap(([id, answer]) => (answer === undefined ? [] : [[id, answer] as const])));
}
