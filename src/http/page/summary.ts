/** The summary at the top of the page: is everything protected? */
import { endsProtection } from '../../doctor/assessment/assess.ts';
import { isOutage } from '../../doctor/assessment/outage.ts';
import type { Verdict } from '../../doctor/types.ts';
import { BACKUP_FINDINGS } from '../../telemetry/findings/backups.ts';
import { FINDINGS, findingTextOf } from '../../telemetry/findings/findings.ts';
import { listText, plural } from '../../util/plural.ts';
import type { PageCluster, PageModel } from './model.ts';
import { capitalize } from '../../util/capitalize.ts';

export interface PageSummary {
  readonly verdict: Verdict;
  readonly headline: string;
  /** Details that the headline omits. */
  readonly detail: string | undefined;
}

/** `unknown`: the daemon has not listed the stores yet. `unlisted`: it has tried and failed. */
export type Protection = 'protected' | 'exposed' | 'unlisted' | 'unknown' | 'off';

export function protectionOf({ backups, findings, verdict, listing, backupsOff }: PageCluster, nowMs: number): Protection {
  if (backupsOff === true) return 'off';
  if (findings.some(({ code }) => code === 'backups-unknown')) return 'unlisted';
  if (findings.some(endsProtection)) return 'exposed';
  if (backups.newestMs === undefined) return listing === true || verdict === 'unknown' ? 'unknown' : 'exposed';
  return backups.maxAgeMs !== undefined && nowMs - backups.newestMs > backups.maxAgeMs ? 'exposed' : 'protected';
}

export function summarize({ clusters, findings, nowMs, starting = false, watching = false }: PageModel): PageSummary {
  const broken = findings.find(({ code }) => FINDINGS[code].verdict === 'bad');
  if (broken !== undefined) return { verdict: 'bad', headline: capitalize(findingTextOf(broken).title), detail: findingTextOf(broken).why };
  if (clusters.length === 0) {
    if (starting) return { verdict: 'unknown', headline: 'The daemon is starting', detail: undefined };
    return { verdict: 'unknown', headline: watching ? 'No backups found yet' : 'No cluster is configured', detail: undefined };
  }

  const byProtection = Map.groupBy(clusters, (cluster) => protectionOf(cluster, nowMs));
  const {
    exposed = [],
    unlisted = [],
    unknown = [],
    protected: safe = [],
    off = [],
  } = Object.fromEntries(byProtection) as Partial<Record<Protection, PageCluster[]>>;
  if (exposed.length > 0) {
    return { verdict: 'bad', headline: `${subject(exposed, clusters)} not protected`, detail: reasonOf(exposed) };
  }
  if (unlisted.length > 0)
    return { verdict: 'bad', headline: `The backups of ${namesOf(unlisted)} cannot be listed`, detail: FINDINGS['backups-unknown'].why };
  if (unknown.length > 0)
    return { verdict: 'unknown', headline: 'Listing backups', detail: `The state of ${namesOf(unknown)} is not known yet.` };

  const unhealthy = clusters.filter(({ verdict }) => verdict === 'bad');
  const offText = off.length === 0 ? undefined : `Backups are off for ${namesOf(off)}.`;
  if (unhealthy.length > 0) return { verdict: 'bad', headline: unhealthyHeadline(unhealthy), detail: offText ?? backupsDetail(unhealthy) };
  const unprobed = off.filter(({ verdict, etcd }) => verdict === 'unknown' && etcd === undefined);
  if (unprobed.length > 0) return { verdict: 'unknown', headline: `The state of ${namesOf(unprobed)} is not known yet`, detail: offText };
  const headline = safe.length > 0 ? `${subject(safe, clusters)} protected` : `${subject(off, clusters)} available`;
  const warned = clusters.filter(({ verdict }) => verdict === 'warn');
  if (warned.length === 0 && findings.length === 0) return { verdict: 'ok', headline, detail: offText };
  return { verdict: 'warn', headline, detail: `Check ${warned.length === 0 ? 'the daemon' : namesOf(warned)} today.` };
}

function backupsDetail(unhealthy: readonly PageCluster[]): string {
  const isUnreachable = unhealthy.some(({ findings }) => findings.some(({ code }) => code === 'cluster-unreachable'));
  return isUnreachable ? 'The stored backups are healthy, but no new backup can be taken.' : 'All backups are healthy.';
}

function unhealthyHeadline(unhealthy: readonly PageCluster[]): string {
  const [first] = unhealthy;
  const worst = first?.findings.find(({ code }) => FINDINGS[code].verdict === 'bad');
  if (unhealthy.length > 1 || first === undefined || worst === undefined)
    return `${namesOf(unhealthy)} ${plural(unhealthy.length, 'needs', 'need')} immediate attention`;
  return `${first.name}: ${findingTextOf(worst).title}`;
}

/** Returns the subject and verb of the headline. */
function subject(some: readonly PageCluster[], all: readonly PageCluster[]): string {
  if (some.length === 1) return `${some[0]!.name} is`;
  if (some.length === 2 && all.length === 2) return 'Both clusters are';
  return some.length === all.length ? `All ${all.length} clusters are` : `${some.length} of ${all.length} clusters are`;
}

/** Returns the reason for a single cluster, or the names of the clusters that the headline counts. */
function reasonOf(exposed: readonly PageCluster[]): string {
  if (exposed.length > 1) return `Affected: ${namesOf(exposed)}.`;
  const { findings } = exposed[0]!;
  const finding = findings.find(({ code }) => code in BACKUP_FINDINGS);
  const symptom = finding === undefined ? 'it has no recent backup' : findingTextOf(finding).title;
  const outage = findings.find(isOutage);
  return `${capitalize(outage === undefined ? symptom : `${findingTextOf(outage).title}, and ${symptom}`)}.`;
}

function namesOf(clusters: readonly PageCluster[]): string {
  const names = clusters.map(({ name }) => name);
  if (names.length > 3) return `${names.length} clusters`;
  return listText(names);
}
