/** The summary at the top of the page: is everything protected? */
import { ONE_STORE_CODES, restoreDangerOf } from '../../doctor/assessment/protection.ts';
import { type Problem, problemsOf } from '../../doctor/problems.ts';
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
  readonly lead?: Lead | undefined;
}

/** The problem that the banner is about. It follows the banner, and no cluster repeats it. */
export interface Lead {
  readonly problem: Problem;
  /** Whether the banner has its title. */
  readonly isNamed: boolean;
  /** The clusters that have it. Empty for a problem of the daemon. */
  readonly clusters: readonly PageCluster[];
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
  const broken = problemsOf(findings).find(isCritical);
  if (broken !== undefined) {
    const lead = { problem: broken, isNamed: true, clusters: [] };
    return { verdict: 'bad', headline: capitalize(broken.headline), detail: findingTextOf(broken.findings[0]).why, lead };
  }
  if (clusters.length === 0) {
    if (starting) return { verdict: 'unknown', headline: 'The daemon is starting', detail: undefined };
    return { verdict: 'unknown', headline: watching ? 'No backups found yet' : 'No cluster is configured', detail: undefined };
  }

  const groups = Object.groupBy(clusters, (cluster) => groupOf(cluster, nowMs));
  const { exposed = [], unlisted = [], unknown = [], limited = [], protected: safe = [], off = [], 'store-behind': oneStore = [] } = groups;
  if (exposed.length > 0) {
    return { verdict: 'bad', headline: `${subject(exposed, clusters)} not protected`, ...explainExposure(exposed, clusters) };
  }
  if (unlisted.length > 0)
    return { verdict: 'bad', headline: `The backups of ${namesOf(unlisted)} cannot be listed`, detail: FINDINGS['backups-unknown'].why };
  const unhealthy = clusters.filter((cluster) => cluster.verdict === 'bad' && !oneStore.includes(cluster));
  const offText = off.length === 0 ? undefined : `Backups are off for ${namesOf(off)}.`;
  const unknownText = unknown.length === 0 ? undefined : `The state of ${namesOf(unknown)} is not known yet.`;
  if (unhealthy.length > 0) {
    const lead = leadOf(unhealthy, isCritical);
    const headline =
      lead === undefined
        ? `${namesOf(unhealthy)} ${plural(unhealthy.length, 'needs', 'need')} immediate attention`
        : `${namesOf(unhealthy)}: ${lead.problem.headline}`;
    const detail = backupProblemsText(clusters, lead) ?? unknownText ?? offText ?? backupsDetail(unhealthy);
    return { verdict: 'bad', headline, detail, lead };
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

function findingsIn({ findings, consequences }: Problem): Finding[] {
  return [...findings, ...consequences];
}

function isCritical(problem: Problem): boolean {
  return findingsIn(problem).some((finding) => verdictOf(finding) === 'bad');
}

/** Returns the problems to list with a cluster, or with the daemon. */
export function problemsBeside(lead: Lead | undefined, findings: readonly Finding[], cluster?: PageCluster): Problem[] {
  const hasLead = cluster === undefined ? lead?.clusters.length === 0 : lead?.clusters.includes(cluster) === true;
  return problemsOf(findings).filter(({ headline }) => !hasLead || headline !== lead?.problem.headline);
}

/** Returns the first matching problem of a single cluster, for a banner that has its title. */
function leadOf(clusters: readonly PageCluster[], matches: (problem: Problem) => boolean): Lead | undefined {
  if (clusters.length !== 1) return undefined;
  const problem = problemsOf(clusters[0]!.findings).find(matches);
  return problem && { problem, isNamed: true, clusters };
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
    lead: sharedStoreLead(affected),
  };
}

/** Each cluster that uses a store reports its failure. */
function sharedStoreLead(affected: readonly PageCluster[]): Lead | undefined {
  const isOfStore = ({ findings: [{ code }] }: Problem): boolean => FINDINGS[code].behavior.scope === 'store';
  const failures = affected.map((cluster) => problemsOf(cluster.findings).find(isOfStore));
  const problem = failures.find((each) => each !== undefined);
  if (problem === undefined) return undefined;
  const clusters = affected.filter((_, index) => failures[index]?.headline === problem.headline);
  // The values of the consequences are those of one cluster. The banner and the clusters have the ages.
  return { problem: clusters.length > 1 ? { ...problem, consequences: [], effects: [] } : problem, isNamed: false, clusters };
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
  const lead = leadOf(limited, (problem) => findingsIn(problem).some((finding) => restoreDangerOf(finding) !== 'no'));
  const headline = `${namesOf(limited)} ${plural(limited.length, 'is', 'are')} only partly protected`;
  return { verdict: 'warn', headline, detail: lead && `${capitalize(lead.problem.headline)}.`, lead };
}

/** The stored backups are recent enough, but the last attempt has failed. */
function summarizeFailures(failing: readonly PageCluster[]): PageSummary {
  return {
    verdict: 'warn',
    headline: `${namesOf(failing)}: ${FINDINGS['backup-failed'].title}`,
    detail: 'An earlier backup is still recent enough.',
    lead: leadOf(failing, ({ findings: [{ code }] }) => code === 'backup-failed'),
  };
}

/** Returns undefined if the details show no problem with any backup or store, beyond the lead. */
function backupProblemsText(all: readonly PageCluster[], lead: Lead | undefined): string | undefined {
  const told = lead === undefined ? [] : findingsIn(lead.problem);
  const affected = all
    .map((cluster) => ({ ...cluster, findings: cluster.findings.filter((each) => !told.includes(each)) }))
    .filter(hasBackupProblem);
  const [first] = affected;
  if (first === undefined) return undefined;
  const ofBackups = first.findings.filter(({ code }) => code in BACKUP_FINDINGS);
  const finding = ofBackups.find(({ code }) => code === 'backup-failed') ?? ofBackups[0];
  if (affected.length > 1 || finding === undefined) return `Check the backups of ${namesOf(affected)} too.`;
  const { title } = findingTextOf(finding);
  return all.length === 1 ? `${capitalize(title)}.` : `${first.name}: ${title}.`;
}

function hasBackupProblem({ protection, findings, backups, stores }: PageCluster): boolean {
  const hasFaultyCopies = backups.partial + backups.damaged > 0 || stores.some(({ error, missing }) => error !== undefined || missing > 0);
  return hasFaultyCopies || protection === 'limited' || findings.some(({ code }) => code in BACKUP_FINDINGS);
}

function backupsDetail(unhealthy: readonly PageCluster[]): string | undefined {
  const findings = unhealthy.flatMap((cluster) => cluster.findings);
  const ofBackups = findings.filter(({ code }) => code in BACKUP_FINDINGS);
  // The lead has these, and the banner must not contradict it.
  if (ofBackups.some(({ code, isShortfall }) => code !== 'backup-failed' || isShortfall === true)) return undefined;
  const isUnreachable = findings.some(({ code, isUnreached }) => code === 'cluster-unreachable' || isUnreached === true);
  if (isUnreachable) return 'The stored backups are healthy, but no new backup can be taken.';
  return ofBackups.length > 0 ? 'An earlier backup is still recent enough.' : 'All backups are healthy.';
}

/** Returns the subject and verb of the headline. */
function subject(some: readonly PageCluster[], all: readonly PageCluster[]): string {
  if (some.length === 1) return `${some[0]!.name} is`;
  if (some.length === 2 && all.length === 2) return 'Both clusters are';
  return some.length === all.length ? `All ${all.length} clusters are` : `${some.length} of ${all.length} clusters are`;
}

function explainExposure(exposed: readonly PageCluster[], all: readonly PageCluster[]): Pick<PageSummary, 'detail' | 'lead'> {
  if (exposed.length > 1) return { detail: exposed.length === all.length ? undefined : `Affected: ${namesOf(exposed)}.` };
  const lead = leadOf(exposed, (problem) => findingsIn(problem).some((finding) => restoreDangerOf(finding) === 'yes'));
  return { detail: `${capitalize(lead?.problem.headline ?? 'it has no recent backup')}.`, lead };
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
