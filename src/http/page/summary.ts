/** The summary at the top of the page: is everything protected? */
import { isOutage } from '../../doctor/assessment/outage.ts';
import { ONE_STORE_CODES, restoreDangerOf } from '../../doctor/assessment/protection.ts';
import { verdictOf, worst } from '../../doctor/report.ts';
import type { Finding, Verdict } from '../../doctor/types.ts';
import { BACKUP_FINDINGS } from '../../telemetry/findings/backups.ts';
import { FINDINGS, findingTextOf } from '../../telemetry/findings/findings.ts';
import { maximum } from '../../util/values.ts';
import { capitalize, listText, plural } from '../../util/words.ts';
import { formatRelative } from './html.ts';
import type { PageCluster, PageModel, PageStore } from './model.ts';

export interface PageSummary {
  readonly verdict: Verdict;
  readonly headline: string;
  /** Details that the headline omits. */
  readonly detail: string | undefined;
}

/** The daemon has tried to list the stores, and failed. */
export function isUnlisted({ findings }: PageCluster): boolean {
  return findings.some(({ code }) => code === 'backups-unknown');
}

/** The verdict is never better than that of a cluster. */
export function summarize(model: PageModel): PageSummary {
  const summary = explain(model);
  const pending: Verdict = model.starting === true ? 'unknown' : 'ok';
  const ofDaemon = model.findings.map(verdictOf);
  return { ...summary, verdict: worst([summary.verdict, pending, ...ofDaemon, ...model.clusters.map(({ verdict }) => verdict)]) };
}

function explain({ nowMs, clusters, findings, starting = false, watching = false }: PageModel): PageSummary {
  const broken = findings.find(({ code }) => FINDINGS[code].verdict === 'bad');
  if (broken !== undefined) return { verdict: 'bad', headline: capitalize(findingTextOf(broken).title), detail: findingTextOf(broken).why };
  if (clusters.length === 0) {
    if (starting) return { verdict: 'unknown', headline: 'The daemon is starting', detail: undefined };
    return { verdict: 'unknown', headline: watching ? 'No backups found yet' : 'No cluster is configured', detail: undefined };
  }

  const groups = Object.groupBy(clusters, (cluster) => groupOf(cluster, nowMs));
  const { exposed = [], unlisted = [], unknown = [], limited = [], protected: safe = [], off = [], 'store-behind': oneStore = [] } = groups;
  if (exposed.length > 0) {
    return { verdict: 'bad', headline: `${subject(exposed, clusters)} not protected`, detail: reasonOf(exposed) };
  }
  if (unlisted.length > 0)
    return { verdict: 'bad', headline: `The backups of ${namesOf(unlisted)} cannot be listed`, detail: FINDINGS['backups-unknown'].why };
  const unhealthy = clusters.filter((cluster) => cluster.verdict === 'bad' && !oneStore.includes(cluster));
  const offText = off.length === 0 ? undefined : `Backups are off for ${namesOf(off)}.`;
  const unknownText = unknown.length === 0 ? undefined : `The state of ${namesOf(unknown)} is not known yet.`;
  if (unhealthy.length > 0) {
    const detail = backupProblemsText(clusters) ?? unknownText ?? offText ?? backupsDetail(unhealthy);
    return { verdict: 'bad', headline: unhealthyHeadline(unhealthy), detail };
  }
  if (oneStore.some(({ verdict }) => verdict === 'bad')) return summarizeStores(oneStore);
  if (unknown.length > 0) return { verdict: 'unknown', headline: 'Listing backups', detail: unknownText };
  if (limited.length > 0) return summarizeLimits(limited);
  const failing = clusters.filter(({ findings: own }) => own.some(({ code }) => code === 'backup-failed'));
  if (failing.length > 0) return summarizeFailures(failing);
  if (oneStore.length > 0) return summarizeStores(oneStore);
  const unprobed = off.filter(({ verdict, etcd }) => verdict === 'unknown' && etcd === undefined);
  if (unprobed.length > 0) return { verdict: 'unknown', headline: `The state of ${namesOf(unprobed)} is not known yet`, detail: offText };
  const headline = safe.length > 0 ? `${subject(safe, clusters)} protected` : `${subject(off, clusters)} available`;
  const warned = clusters.filter(({ verdict }) => verdict === 'warn');
  const behind = warned.filter(({ stores }) => stores.some(lacksCopies));
  if (behind.length > 0) return { verdict: 'warn', headline: `Not every store has the backups of ${namesOf(behind)}`, detail: offText };
  if (warned.length > 0 || findings.length > 0)
    return { verdict: 'warn', headline, detail: `Check ${warned.length === 0 ? 'the daemon' : namesOf(warned)} today.` };
  const unchecked = clusters.filter(({ verdict }) => verdict === 'unknown');
  if (unchecked.length > 0) return { verdict: 'unknown', headline, detail: uncheckedDetail(unchecked, nowMs) };
  return { verdict: 'ok', headline, detail: starting ? 'Other clusters are still starting.' : offText };
}

/** Three causes have a headline of their own. */
function groupOf(cluster: PageCluster, nowMs: number): PageCluster['protection'] | 'off' | 'unlisted' | 'store-behind' {
  if (cluster.backupsOff === true) return 'off';
  if (isOnlyStoreBehind(cluster, nowMs)) return 'store-behind';
  return isUnlisted(cluster) ? 'unlisted' : cluster.protection;
}

/** Whether a store is away or lacks backups, another one still gets them, and nothing else is urgent. */
function isOnlyStoreBehind({ verdict, stores, findings, backups: { maxAgeMs = Infinity } }: PageCluster, nowMs: number): boolean {
  const hasRecentBackup = ({ newestMs }: PageStore): boolean => newestMs !== undefined && nowMs - newestMs <= maxAgeMs;
  const isUrgent = (finding: Finding): boolean =>
    verdictOf(finding) === 'bad' || restoreDangerOf(finding) !== 'no' || finding.code === 'backup-failed';
  const hasOtherProblem = findings.some((finding) => isUrgent(finding) && !ONE_STORE_CODES.has(finding.code));
  const hasWorkingStore = stores.some((store) => !isBehind(store) && hasRecentBackup(store));
  return verdict !== 'unknown' && stores.some(isBehind) && hasWorkingStore && !hasOtherProblem;
}

function isBehind(store: PageStore): boolean {
  return store.error !== undefined || lacksCopies(store);
}

function summarizeStores(affected: readonly PageCluster[]): PageSummary {
  const stores = affected.flatMap((cluster) => cluster.stores);
  const distinctNames = (some: readonly PageStore[]): string[] => [...new Set(some.map(({ name }) => name))];
  const behind = distinctNames(stores.filter(isBehind));
  const working = distinctNames(stores.filter((store) => !behind.includes(store.name) && store.isIdle !== true));
  const isAway = behind.every((store) => stores.some(({ name, error }) => name === store && error !== undefined));
  const subjectOf = (names: readonly string[]): string => `${plural(names.length, 'Store')} ${listText(names)}`;
  const others = working.length === 0 ? 'Another store' : subjectOf(working);
  return {
    verdict: 'warn',
    headline: `${subjectOf(behind)} ${plural(behind.length, 'is', 'are')} ${isAway ? 'unavailable' : 'missing backups'}`,
    detail: `${others} still ${working.length > 1 ? 'get' : 'gets'} backups.`,
  };
}

function uncheckedDetail(clusters: readonly PageCluster[], nowMs: number): string {
  const withChecks = clusters.filter(({ unchecked = [] }) => unchecked.length > 0);
  if (withChecks.length === 0) return `Not every store of ${namesOf(clusters)} has been listed yet.`;
  const checks = new Set(withChecks.flatMap(({ unchecked = [] }) => unchecked.map(({ check }) => check)));
  const timesMs = withChecks.flatMap(({ nextDoctorRunMs }) => nextDoctorRunMs ?? []);
  return `${namesOf(withChecks)}: ${uncheckedText([...checks], timesMs.length === 0 ? undefined : maximum(timesMs), nowMs)}`;
}

/** Names the checks without a result, and says when they run again. */
export function uncheckedText(checks: readonly string[], nextMs: number | undefined, nowMs: number): string {
  const lack = `No result from the ${listText(checks)} ${plural(checks.length, 'check')}.`;
  if (nextMs === undefined) return lack;
  return `${lack} ${plural(checks.length, 'It runs', 'They run')} again ${nextMs <= nowMs ? 'now' : formatRelative(nextMs, nowMs)}.`;
}

export function lacksCopies({ missing, isIdle = false }: PageStore): boolean {
  return missing > 0 && !isIdle;
}

function summarizeLimits(limited: readonly PageCluster[]): PageSummary {
  const limit = limited.length === 1 ? limited[0]!.findings.find((finding) => restoreDangerOf(finding) !== 'no') : undefined;
  const detail = limit && `${capitalize(findingTextOf(limit).title)}.`;
  return { verdict: 'warn', headline: `${namesOf(limited)} ${plural(limited.length, 'is', 'are')} only partly protected`, detail };
}

/** The stored backups are recent enough, but the last attempt has failed. */
function summarizeFailures(failing: readonly PageCluster[]): PageSummary {
  return {
    verdict: 'warn',
    headline: `The last backup of ${namesOf(failing)} failed`,
    detail: 'An earlier backup is still recent enough.',
  };
}

/** Returns undefined if the details show no problem with any backup or store. */
function backupProblemsText(clusters: readonly PageCluster[]): string | undefined {
  const affected = clusters.filter(hasBackupProblem);
  const [first] = affected;
  if (first === undefined) return undefined;
  const ofBackups = first.findings.filter(({ code }) => code in BACKUP_FINDINGS);
  const finding = ofBackups.find(({ code }) => code === 'backup-failed') ?? ofBackups[0];
  if (affected.length > 1 || finding === undefined) return `Check the backups of ${namesOf(affected)} too.`;
  const { title, why } = findingTextOf(finding);
  const isInHeadline =
    first.verdict === 'bad' && finding === worstFindingOf(first) && clusters.filter(({ verdict }) => verdict === 'bad').length === 1;
  if (isInHeadline) return why;
  return clusters.length === 1 ? `${capitalize(title)}.` : `${first.name}: ${title}.`;
}

function hasBackupProblem({ protection, findings, backups, stores }: PageCluster): boolean {
  const hasFaultyCopies = backups.partial + backups.damaged > 0 || stores.some(({ error, missing }) => error !== undefined || missing > 0);
  return hasFaultyCopies || protection === 'limited' || findings.some(({ code }) => code in BACKUP_FINDINGS);
}

function worstFindingOf({ findings }: PageCluster): Finding | undefined {
  return findings.find((finding) => findingTextOf(finding).verdict === 'bad');
}

function backupsDetail(unhealthy: readonly PageCluster[]): string {
  const isUnreachable = unhealthy.some(({ findings }) =>
    findings.some(({ code, isUnreached }) => code === 'cluster-unreachable' || isUnreached === true),
  );
  return isUnreachable ? 'The stored backups are healthy, but no new backup can be taken.' : 'All backups are healthy.';
}

function unhealthyHeadline(unhealthy: readonly PageCluster[]): string {
  const [first] = unhealthy;
  const finding = first && worstFindingOf(first);
  if (unhealthy.length > 1 || first === undefined || finding === undefined)
    return `${namesOf(unhealthy)} ${plural(unhealthy.length, 'needs', 'need')} immediate attention`;
  return `${first.name}: ${findingTextOf(finding).title}`;
}

/** Returns the subject and verb of the headline. */
function subject(some: readonly PageCluster[], all: readonly PageCluster[]): string {
  if (some.length === 1) return `${some[0]!.name} is`;
  if (some.length === 2 && all.length === 2) return 'Both clusters are';
  return some.length === all.length ? `All ${all.length} clusters are` : `${some.length} of ${all.length} clusters are`;
}

function reasonOf(exposed: readonly PageCluster[]): string {
  if (exposed.length > 1) return `Affected: ${namesOf(exposed)}.`;
  const { findings } = exposed[0]!;
  const finding = findings.find((each) => restoreDangerOf(each) === 'yes');
  const symptom = finding === undefined ? 'it has no recent backup' : findingTextOf(finding).title;
  const outage = findings.find(isOutage);
  return `${capitalize(outage === undefined ? symptom : `${findingTextOf(outage).title}, and ${symptom}`)}.`;
}

function namesOf(clusters: readonly PageCluster[]): string {
  const names = clusters.map(({ name }) => name);
  if (names.length > 3) return `${names.length} clusters`;
  return listText(names);
}

/** The page gives the age of the newest complete backup. It says so if the table of stores shows a newer one. */
export function newestLabelOf(clusters: readonly PageCluster[]): string {
  const hasNewerPartial = clusters.some(({ backups, stores }) => {
    const isNewer = ({ newestMs }: PageStore): boolean => newestMs !== undefined && newestMs > (backups.newestMs ?? -Infinity);
    return backups.partial > 0 && stores.some(isNewer);
  });
  return hasNewerPartial ? 'Newest complete' : 'Newest';
}
