/**
 * Warns about risks of the next etcd upgrade, and about releases that lose data. With `--upgrade`, it checks one
 * upgrade in detail and lists its steps.
 */
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { reportOf } from '../report.ts';
import type { DoctorCheck, CheckReport, Finding, CheckContext } from '../types.ts';
import { downgradeSuffix, mustUpdateFirst, parseTarget, recommendedRelease, releaseOf } from '../upgrade/releases.ts';
import { checkUpgrade } from '../upgrade/preflight.ts';
import { evaluateRunningReleases, nameAndId, versionsText } from '../upgrade/evaluate-members.ts';
import { type BackupLists, compareNewestBackup } from '../upgrade/membership.ts';

export const upgrade: DoctorCheck = {
  name: 'upgrade',
  async run(checkContext) {
    const { upgradeTo } = checkContext;
    if (upgradeTo === undefined) return checkRunningRelease(checkContext);
    return checkUpgrade(checkContext, parseTarget(upgradeTo));
  },
};

/** The last minor version whose effective member list is not the one in its database. */
const LAST_V2_MEMBERSHIP_MINOR = 5;

async function checkRunningRelease(checkContext: CheckContext): Promise<CheckReport> {
  const { view, cluster } = checkContext;
  // Later releases have already corrected the list in their database at startup.
  const mayBeWrong = statusesOf(view).some(
    ({ version }) => releaseOf(version)?.minor === LAST_V2_MEMBERSHIP_MINOR && mustUpdateFirst(version),
  );
  // Without backups, only `--upgrade` reads that list.
  const lists = mayBeWrong && cluster.backup.enabled ? await compareNewestBackup(checkContext) : undefined;
  return reportOf('upgrade', {
    measured: `${versionsText(view)}${downgradeSuffix(view)}`,
    findings: [...evaluateRunningReleases(view), ...(lists === undefined ? [] : evaluateBackupLists(lists))],
    gaps: lists?.gap === undefined ? [] : [`the member list that etcd 3.6 would use: ${lists.gap}`],
  });
}

export function evaluateBackupLists({ returning, demoted, backup }: BackupLists): Finding[] {
  const changes = [
    ...returning.map((member) => `${nameAndId(member)}, which was removed, would reappear`),
    ...demoted.map((member) => `${nameAndId(member)}, which is a voter, would become a learner`),
  ];
  if (changes.length === 0) return [];
  const remedy = `before an upgrade to etcd 3.6, update all members to etcd ${recommendedRelease(LAST_V2_MEMBERSHIP_MINOR)} or later, which corrects the list at startup`;
  return [{ code: 'stored-members-differ', measured: changes.join('; '), evidence: [`found in backup ${backup}`], remedy }];
}
