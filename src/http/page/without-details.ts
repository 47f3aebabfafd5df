import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { UNREACHED_TEXT } from '../../telemetry/findings/members.ts';
import type { Finding } from '../../doctor/types.ts';
import type { ReadyReport, Reason } from '../types.ts';
import type { PageCluster, PageModel } from './model.ts';

/**
 * Keeps only what /readyz and /metrics show to everyone: cluster and store names, times, sizes, counts and finding
 * codes, and the address of the manual. Each field is copied by name, so that a new field stays private.
 */
export function withoutDetails(model: PageModel): PageModel {
  const { version, nowMs, runbookUrl, findings, clusters, starting = false, watching = false } = model;
  return {
    version,
    nowMs,
    reduced: true,
    runbookUrl,
    findings: publicFindings(findings),
    // /metrics also exposes the names of watched clusters.
    clusters: clusters.filter(({ configured, watched }) => configured || watched).map(publicCluster),
    starting,
    watching,
  };
}

/** The measured text of a finding can contain an error with internal addresses. */
export function reportWithoutDetails({ ready, reasons, warnings, clusters }: ReadyReport): ReadyReport {
  return { ready, reasons: reasons.map(publicReason), ...(warnings && { warnings: warnings.map(publicReason) }), clusters };
}

function publicReason({ cluster, code, unreached }: Reason): Reason {
  const text = unreached === true ? { message: UNREACHED_TEXT.title, unreached } : { message: fixedText(code) };
  return { ...(cluster === undefined ? {} : { cluster }), code, ...text };
}

function fixedText(code: string): string {
  return code in FINDINGS ? FINDINGS[code as keyof typeof FINDINGS].title : 'see the daemon log for the reason';
}

function publicCluster({
  name,
  configured,
  watched,
  verdict,
  protection,
  listing,
  backupsOff,
  sinceMs,
  findings,
  doctorRunMs,
  nextDoctorRunMs,
  unchecked = [],
  backups,
  stores,
  etcd,
  role,
}: PageCluster): PageCluster {
  const { newestMs, maxAgeMs, oldestMs, provedMs, drilledMs, verifiedMs, nextMs, complete, partial, damaged, recoveryWindow } = backups;
  return {
    name,
    configured,
    ...(watched === undefined ? {} : { watched }),
    verdict,
    protection,
    listing,
    backupsOff,
    sinceMs,
    findings: publicFindings(findings),
    doctorRunMs,
    nextDoctorRunMs,
    unchecked: unchecked.map(({ check }) => ({ check, gaps: [] })),
    backups: {
      newestMs,
      maxAgeMs,
      oldestMs,
      provedMs,
      drilledMs,
      isDrillOffline: backups.isDrillOffline,
      verifiedMs,
      nextMs,
      complete,
      partial,
      damaged,
      recoveryWindow,
      days: [],
    },
    stores: stores.map((store) => ({
      name: store.name,
      backups: store.backups,
      bytes: store.bytes,
      newestMs: store.newestMs,
      oldestMs: store.oldestMs,
      rules: store.rules,
      waiting: store.waiting,
      missing: store.missing,
      isIdle: store.isIdle,
      error: store.error === undefined ? undefined : '',
    })),
    etcd: etcd && {
      quorum: etcd.quorum,
      quota: etcd.quota && {
        usedBytes: etcd.quota.usedBytes,
        bytes: etcd.quota.bytes,
        ...(etcd.quota.isAssumed === true && { isAssumed: true }),
        reachedMs: etcd.quota.reachedMs,
      },
      leaderChanges: etcd.leaderChanges,
      // Only the member count remains.
      members: etcd.members.map(({ role }) => ({
        name: '',
        role: role === 'unreachable' ? role : 'follower',
        version: undefined,
        dbSize: undefined,
        dbSizeInUse: undefined,
        quotaBytes: undefined,
        error: undefined,
      })),
    },
    running: [],
    role,
  };
}

/** Without their subjects, several findings can be identical. */
function publicFindings(findings: readonly Finding[]): Finding[] {
  const byCode = new Map(findings.filter(({ code }) => code in FINDINGS).map((finding) => [finding.code, finding]));
  return [...byCode.values()].map(({ code, isUnreached, isShortfall, lacksData, isUnsigned, isRestored, hasRecentCopy, role }) => ({
    code,
    measured: '',
    ...(isUnreached && { isUnreached }),
    ...(isShortfall && { isShortfall }),
    ...(lacksData && { lacksData }),
    ...(isUnsigned && { isUnsigned }),
    ...(isRestored && { isRestored }),
    ...(hasRecentCopy && { hasRecentCopy }),
    ...(role && { role }),
  }));
}
