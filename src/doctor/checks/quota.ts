/** Compares each member's database size with its quota, and finds out what uses the space. */
import { ASSUMED_OWNER } from '../../catalog/generations/owner.ts';
import type { Catalog } from '../../catalog/types.ts';
import { formatDurationShort } from '../../util/units.ts';
import { asError } from '../../errors.ts';
import { caveatTexts } from '../../maintenance/observe/caveats.ts';
import { quotaForecastOf, type MaintenanceReport } from '../../maintenance/status.ts';
import type { Step } from '../../step.ts';
import { codesNeeding } from '../../telemetry/findings/findings.ts';
import { loadContents } from '../quota/contents.ts';
import { quotaFacts } from '../quota/facts.ts';
import { forecastText, fullest, IN_DANGER, isQuotaAssumed, evaluateQuota, usedText } from '../quota/evaluate.ts';
import type { QuotaFacts, QuotaFinding, WardenStep } from '../quota/types.ts';
import { warningFinding } from '../quota/warnings.ts';
import { reportOf } from '../report.ts';
import { planRollout } from '../rolling.ts';
import { wardenCommand } from '../rolling/command-builders.ts';
import type { DoctorCheck, CheckReport, Finding, CheckContext } from '../types.ts';
import { memberText } from '../../util/names.ts';

export const quota: DoctorCheck = { name: 'quota', run };

async function run(checkContext: CheckContext): Promise<CheckReport> {
  const { context, cluster, by } = checkContext;
  const catalog = loadQuotaCatalog(checkContext);
  let report: MaintenanceReport;
  try {
    report = await checkContext.maintenance();
  } catch (error) {
    context.signal.throwIfAborted();
    const gap = `the database sizes of the members: ${asError(error).message}`;
    const unknown = reportOf('quota', { measured: 'the database sizes are unknown', findings: [], gaps: [gap] });
    return { ...unknown, unchecked: codesNeeding('database-sizes') };
  }
  const { state } = report.observation;
  const quotaForecast = quotaForecastOf(report, await catalog?.catch(() => undefined), state.nowMs);
  const facts = quotaFacts(report, cluster.maintenance, { by, forecast: quotaForecast });
  // The daemon reads an index only for a cluster that needs it.
  const contents = by === 'operator' || evaluateQuota(facts).length > 0 ? await loadContents(checkContext) : undefined;
  const known = { ...facts, contents };
  const isInDanger = evaluateQuota(known).some(({ code }) => IN_DANGER.has(code));
  const allFacts = { ...known, writer: isInDanger ? await describeLargestWriter(checkContext, state) : undefined };
  const findings = await Promise.all(evaluateQuota(allFacts).map((finding) => withSteps(finding, checkContext)));
  const warnings = (facts.warnings ?? []).map(warningFinding);
  const gaps = gapsOf(allFacts);
  // A gap fails `doctor --strict`, so an assumed quota is one only if the database is near it.
  const caveats = gaps.length > 0 ? [] : caveatTexts(report.observation.caveats);
  const measured = [measuredText(allFacts, by), ...caveats].join('; ');
  return reportOf('quota', { measured, findings: [...findings, ...warnings], gaps });
}

async function describeLargestWriter(checkContext: CheckContext, { live, nowMs }: QuotaFacts['state']): Promise<string | undefined> {
  const { cluster, view, stored, context } = checkContext;
  const { findLargestWriter, largestWriterText, summaryArgs } = await import('../../inspect/writers/largest-writer.ts');
  // Without a configuration file, the cluster name can only be taken from the backups.
  const name = context.config.file === undefined ? (await stored.read().catch(() => undefined))?.catalog.cluster : cluster.name;
  const writer = await findLargestWriter({ cluster, view, name, fromLiveKeys: live?.writer }, context);
  return writer && largestWriterText(writer, nowMs, wardenCommand(checkContext, ...summaryArgs(writer)));
}

const NO_CATALOG: Omit<Catalog, 'cluster'> = {
  backups: [],
  generations: [],
  discontinuities: [],
  owner: ASSUMED_OWNER,
  facts: [],
  anomalies: [],
  leftovers: [],
  drills: [],
  addresses: new Map(),
  unreachable: [],
};

/** The daemon has its own samples of sizes and revisions. It lists the stores only during NOSPACE, when a backup matters. */
export function loadQuotaCatalog({
  by,
  stored,
  cluster,
  view,
}: Pick<CheckContext, 'by' | 'stored' | 'cluster' | 'view'>): Promise<Catalog> | undefined {
  if (by === 'schedule' && !view.alarms.some(({ type }) => type === 'NOSPACE'))
    return Promise.resolve({ cluster: cluster.name, ...NO_CATALOG });
  if (cluster.backup.stores.length === 0) return undefined;
  const listing = stored.read().then((found) => found?.catalog ?? { cluster: cluster.name, ...NO_CATALOG });
  // The backups check reports a store that cannot be read.
  listing.catch(() => undefined);
  return listing;
}

function measuredText(facts: QuotaFacts, by: CheckContext['by']): string {
  const member = fullest(facts.state);
  if (member === undefined) return 'no member reports its database size';
  // This names keys, so the daemon's reports omit it.
  const details = by === 'operator' ? [largestPrefixText(facts)] : [];
  return [usedText(member), forecastText(facts), ...details].filter((part) => part !== undefined).join('; ');
}

function largestPrefixText({ state: { live, nowMs }, contents }: QuotaFacts): string | undefined {
  if (live?.largest?.[0] !== undefined) return `the largest prefix is ${live.largest[0].prefix}`;
  if (contents?.prefixes[0] === undefined) return undefined;
  return `${formatDurationShort(Math.max(0, nowMs - contents.atMs))} ago the largest prefix was ${contents.prefixes[0].prefix}`;
}

function gapsOf(facts: QuotaFacts): string[] {
  const member = fullest(facts.state);
  if (member === undefined || !isQuotaAssumed(facts)) return [];
  const why = member.gaugesError === undefined ? '' : ` (${member.gaugesError})`;
  return [`the quota of ${memberText(member.name)}, which does not report it${why}: set \`maintenance.quota\``];
}

async function withSteps(
  { before = [], change, unchanged, after = [], ...finding }: QuotaFinding,
  checkContext: CheckContext,
): Promise<Finding> {
  const stepOf = ({ title, args }: WardenStep): Step => ({ title, commands: [wardenCommand(checkContext, ...args)] });
  const rolling = change === undefined ? [] : await planRollout(checkContext, [change], unchanged);
  return { ...finding, steps: [...before.map(stepOf), ...rolling, ...after.map(stepOf)] };
}
