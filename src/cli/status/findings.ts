/** Derives the findings of `status` with the same rules as `doctor`, but without additional requests. */
import { newestReadable } from '../../backup/inventory/inventory.ts';
import type { BackupLimit } from '../../backup/inventory/limits.ts';
import { generationFor } from '../../catalog/history/generations.ts';
import { isImported, type Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { BackupFacts, StoresInventory } from '../../doctor/backups/facts.ts';
import { evaluateBackups } from '../../doctor/backups/evaluate.ts';
import { evaluateMembers } from '../../doctor/members/evaluate.ts';
import { quotaFacts } from '../../doctor/quota/facts.ts';
import { evaluateQuota } from '../../doctor/quota/evaluate.ts';
import type { Finding } from '../../doctor/types.ts';
import { errorDetails } from '../../errors.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { filesGapOf } from '../../format/files-gap.ts';
import type { MaintenanceReport, QuotaForecast } from '../../maintenance/status.ts';
import { command } from '../../util/quote.ts';
import { drillsOn } from '../../verify/drill-summary.ts';
import { provableBackups } from '../../verify/proof/history.ts';
import { summarizeVerification } from '../../verify/verification-plan.ts';
import type { Protection } from './protection.ts';
import { backupsOfCluster } from '../../catalog/history/successions.ts';

/** @param view must include the results of linearizable reads */
export function clusterFindings(view: ClusterView): Finding[] {
  const full = view.alarms.filter(({ type }) => type === 'NOSPACE');
  const names = full
    .map(({ memberId }) => labelOf(view.members.find(({ id }) => id === memberId) ?? { id: memberId, name: '' }))
    .join(', ');
  return [
    ...evaluateMembers(view),
    ...(full.length === 0 ? [] : [{ code: 'no-space' as const, subject: names, measured: `the NOSPACE alarm is active for ${names}` }]),
  ];
}

/** A member that is close to its quota will raise the next NOSPACE alarm. `doctor` also determines what is filling it. */
export function quotaFindings(
  report: MaintenanceReport,
  maintenance: ClusterConfig['maintenance'],
  forecast: QuotaForecast | undefined,
): Finding[] {
  return evaluateQuota(quotaFacts(report, maintenance, { by: 'operator', forecast }))
    .filter(({ code }) => ['quota-near', 'defrag-lacks-space', 'defrag-paused'].includes(code))
    .map(({ before = [], change: _change, after: _after, ...finding }) => ({
      ...finding,
      steps: before.map(({ title, args }) => ({ title, commands: [command('etcd-warden', ...args)] })),
    }));
}

interface BackupCheckContext {
  readonly drillsEnabled: boolean;
  readonly limits: readonly BackupLimit[];
  readonly foreign: string | undefined;
  readonly nowMs: number;
  readonly maxAgeMs: number;
  /** The running cluster, if it is known. */
  readonly clusterId?: string | undefined;
}

/** For `status`, a backup counts if at least one store has a verified copy. */
export function backupFindings(
  catalog: Catalog,
  protection: Protection,
  cluster: ClusterConfig,
  { drillsEnabled, limits, foreign, nowMs, maxAgeMs, clusterId }: BackupCheckContext,
): Finding[] {
  const { backups } = catalog;
  const { latest, disagreement, proved } = protection;
  const { stores } = cluster.backup;
  const generation = generationFor(catalog, clusterId);
  const newest = backupsOfCluster(catalog, clusterId).findLast(({ state }) => state !== 'damaged');
  const facts: BackupFacts = {
    cluster: catalog.cluster,
    maxAgeMs,
    counted: 'verified',
    newest: newest && {
      id: newest.id,
      timeMs: newest.timeMs,
      suspect: newest.suspect,
      kubernetes: newest.manifest.kubernetes,
      ...filesGapOf(newest.manifest.warnings),
    },
    newestComplete: latest && { id: latest.id, timeMs: Date.parse(latest.time), suspect: undefined },
    unaccepted: generation?.accepted === false ? generation : undefined,
    foreign,
    disagreement,
    inventory: {
      stores: stores.map((store) => copiesOn(catalog, store)),
      readable: newestReadable(backups),
      limits,
      verification: summarizeVerification(catalog, stores, undefined, nowMs),
      proof: {
        newestProvedMs: proved && Date.parse(proved.time),
        wanting: provableBackups(catalog, generation?.lineage).map(({ id, manifest }) => ({ id, code: manifest.unproved?.code ?? '' })),
      },
    },
    drills: { enabled: drillsEnabled, maxAgeMs: cluster.drill.maxAgeMs, stores: stores.map((store) => drillsOn(catalog, store)) },
  };
  return evaluateBackups(facts, nowMs);
}

/**
 * Counts only the backups after the newest verified copy. The daemon also evaluates the retention rules for each older
 * backup, which takes longer than everything else combined.
 */
function copiesOn({ backups, unreachable }: Catalog, store: string): StoresInventory['stores'][number] {
  const error = unreachable.find((each) => each.store === store)?.error;
  if (error !== undefined) return { store, error: errorDetails(error), newestVerifiedMs: undefined, missing: 0 };
  const intended = backups.filter((backup) => !isImported(backup) && backup.manifest.stores.includes(store));
  const newest = intended.findLastIndex(({ copies }) => copies.some((copy) => copy.store === store && copy.verified));
  return { store, newestVerifiedMs: intended[newest]?.timeMs, missing: intended.length - 1 - newest };
}
