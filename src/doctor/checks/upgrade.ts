/**
 * Warns about risks of the next etcd upgrade, and about releases that lose data. With `--upgrade`, it checks one
 * upgrade in detail and lists its steps.
 */
import { statusesOf } from '../../etcd/view.ts';
import { reportOf } from '../report.ts';
import type { Check, CheckReport, Finding, Scene } from '../types.ts';
import { examineUpgrade } from '../upgrade/by-hand.ts';
import { judgeRunning, nameAndId, versionsText } from '../upgrade/judge-members.ts';
import { type BackupLists, compareNewestBackup } from '../upgrade/newest-backup.ts';
import { mustUpdateFirst, parseTarget, releaseOf, soundRelease } from '../upgrade/releases.ts';

export const upgrade: Check = {
  name: 'upgrade',
  async run(scene) {
    const { upgradeTo } = scene;
    if (upgradeTo === undefined) return examineRelease(scene);
    return examineUpgrade(scene, parseTarget(upgradeTo));
  },
};

/** The last minor version whose effective member list is not the one in its database. */
const LAST_WITH_OTHER_LIST = 5;

async function examineRelease(scene: Scene): Promise<CheckReport> {
  const { view } = scene;
  // Later releases have already corrected the list in their database at startup.
  const mayBeWrong = statusesOf(view).some(({ version }) => releaseOf(version)?.minor === LAST_WITH_OTHER_LIST && mustUpdateFirst(version));
  const lists = mayBeWrong ? await compareNewestBackup(scene) : undefined;
  return reportOf('upgrade', {
    measured: versionsText(view),
    findings: [...judgeRunning(view), ...(lists === undefined ? [] : judgeBackup(lists))],
    gaps: lists?.gap === undefined ? [] : [`the member list that etcd 3.6 would use: ${lists.gap}`],
  });
}

export function judgeBackup({ returning, demoted, backup }: BackupLists): Finding[] {
  const changes = [
    ...returning.map((member) => `${nameAndId(member)}, which was removed, would reappear`),
    ...demoted.map((member) => `${nameAndId(member)}, which is a voter, would become a learner`),
  ];
  if (changes.length === 0) return [];
  const remedy = `before an upgrade to etcd 3.6, update all members to etcd ${soundRelease(LAST_WITH_OTHER_LIST)} or later, which corrects the list at startup`;
  return [{ code: 'stored-members-differ', measured: changes.join('; '), evidence: [`found in backup ${backup}`], remedy }];
}
