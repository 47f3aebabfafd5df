/** Compares each member's database size with its quota, and finds out what uses the space. */
import { loadIdentities } from '../../archive/age/age.ts';
import { newestFor } from '../../catalog/choice.ts';
import { ASSUMED_OWNER } from '../../catalog/generations/owner.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { asError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { integer, list, record, text } from '../../format/json-readers.ts';
import { openCopies } from '../../inspect/copies.ts';
import { openKeyIndex } from '../../inspect/index/reader.ts';
import { displayPrefix, PREFIX_DEPTH, summarize } from '../../inspect/summary.ts';
import { caveatTexts } from '../../maintenance/observe/caveats.ts';
import { diskReader } from '../../maintenance/observe/local-members.ts';
import { type MaintenanceReport, quotaForecastOf } from '../../maintenance/status.ts';
import type { Step } from '../../step.ts';
import { codesNeeding } from '../../telemetry/findings/findings.ts';
import { orUndefined } from '../../util/values.ts';
import { memberText } from '../../util/names.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { formatDurationShort } from '../../util/units.ts';
import { probedAlarm } from '../assessment/alarms.ts';
import {
  evaluateQuota,
  forecastText,
  fullest,
  IN_DANGER,
  isQuotaAssumed,
  quotasAboveDisk,
  usedText,
  warningFinding,
} from '../quota/evaluate.ts';
import { quotaFacts } from '../quota/facts.ts';
import { evaluateProbedQuota } from '../quota/probed.ts';
import type { Contents, QuotaFacts, QuotaFinding, WardenStep } from '../quota/types.ts';
import { reportOf } from '../report.ts';
import { wardenCommand } from '../rolling/command-builders.ts';
import { planRollout } from '../rolling/rolling.ts';
import type { OpenedBackups } from '../stored-backups.ts';
import type { CheckContext, CheckReport, DoctorCheck, Finding } from '../types.ts';

export const quota: DoctorCheck = { name: 'quota', run };

async function run(checkContext: CheckContext): Promise<CheckReport> {
  const { context, cluster, by, view } = checkContext;
  const catalog = loadQuotaCatalog(checkContext);
  let report: MaintenanceReport;
  try {
    report = await checkContext.maintenance();
  } catch (error) {
    context.signal.throwIfAborted();
    const gap = `what uses the space, and what maintenance would do: ${asError(error).message}`;
    const unknown = reportOf('quota', { ...evaluateProbedQuota(view), gaps: [gap] });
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
  // A member may have reported its alarm, and then been too slow for the further calls.
  const alarm = findings.some(({ code }) => code === 'no-space') ? [] : probedAlarm('NOSPACE', view);
  const warnings = (facts.warnings ?? []).map(warningFinding);
  const aboveDisk = by === 'operator' ? await compareWithDisks(checkContext, state) : [];
  const gaps = gapsOf(allFacts);
  // A gap fails `doctor --strict`, so an assumed quota is one only if the database is near it.
  const caveats = gaps.length > 0 ? [] : caveatTexts(report.observation.caveats);
  const measured = [measuredText(allFacts, by), ...caveats].join('; ');
  return reportOf('quota', { measured, findings: [...alarm, ...findings, ...warnings, ...aboveDisk], gaps });
}

/** Maintenance measures the disks only before a defragmentation. */
async function compareWithDisks({ cluster, view, context }: CheckContext, { members }: QuotaFacts['state']): Promise<Finding[]> {
  const readDisks = diskReader(cluster, context.config);
  return quotasAboveDisk(members, await readDisks(view, context.signal));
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
export function loadQuotaCatalog(checkContext: Pick<CheckContext, 'by' | 'stored' | 'cluster' | 'view'>): Promise<Catalog> | undefined {
  const { by, stored, cluster, view } = checkContext;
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

// Determines what uses the space in the database, from the key index of the newest backup.

const MAX_SHOWN_PREFIXES = 4;
/** The index of a million keys is about 30 MB. */
const INDEX_READ_TIMEOUT_MS = 30_000;

/**
 * Reads an index only if the cached result is for a different backup.
 * @returns undefined if no backup of this cluster has a readable index
 * @throws only when the signal aborts
 */
async function loadContents(checkContext: CheckContext): Promise<Contents | undefined> {
  const { state, newestBackup, stored, context } = checkContext;
  const { signal, logger } = context;
  const known = state.learned.quota;
  if (known !== undefined && known.backup === newestBackup) return parseCached(known.value);
  try {
    const found = await stored.read();
    const backup = found && newestOf(found, checkContext);
    if (found === undefined || backup === undefined) return undefined;
    if (known?.backup === backup.id) return parseCached(known.value);
    const contents = await readContents(backup, found, checkContext);
    state.learned.quota = { backup: backup.id, value: contents ?? null };
    return contents;
  } catch (error) {
    signal.throwIfAborted();
    logger.debug({ reason: asError(error).message, error }, 'the key index of the newest backup cannot be read');
    return undefined;
  }
}

/** Backups of an earlier cluster are irrelevant to this one. */
function newestOf({ catalog }: OpenedBackups, { view }: CheckContext): Backup | undefined {
  const clusterId = hex(view.clusterId);
  return newestFor('quota-report', catalog.backups, ({ manifest }) => manifest.clusterId === clusterId);
}

async function readContents(backup: Backup, { stores }: OpenedBackups, { cluster, context }: CheckContext): Promise<Contents | undefined> {
  const signal = abortAfter(INDEX_READ_TIMEOUT_MS, context.signal);
  const identities = await loadIdentities(cluster);
  const snapshot = await openCopies(backup, { stores, identities, signal });
  try {
    const keyIndex = await openKeyIndex(snapshot, { identities, signal });
    if (keyIndex === undefined) return undefined;
    try {
      const { prefixes, total } = await summarize(keyIndex.entries({}, signal), {
        revision: BigInt(backup.manifest.revision),
        depth: PREFIX_DEPTH,
        separator: Buffer.from('/'),
      });
      return {
        atMs: backup.asOfMs,
        liveBytes: total.liveBytes,
        historyBytes: total.historyBytes,
        prefixes: prefixes.slice(0, MAX_SHOWN_PREFIXES).map(({ prefix, liveBytes, historyBytes }) => ({
          prefix: displayPrefix(prefix),
          bytes: liveBytes + historyBytes,
        })),
      };
    } finally {
      await keyIndex.close();
    }
  } finally {
    await snapshot.close();
  }
}

const readShape = record<Contents>({
  atMs: integer,
  liveBytes: integer,
  historyBytes: integer,
  prefixes: list(record<Contents['prefixes'][number]>({ prefix: text, bytes: integer }), MAX_SHOWN_PREFIXES),
});

/** The cached result may have been written by a different etcd-warden version. */
function parseCached(value: unknown): Contents | undefined {
  return orUndefined(() => readShape(value, ''));
}
