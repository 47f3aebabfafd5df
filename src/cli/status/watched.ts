/** Reports the clusters that are known only through `watch`, evaluated with the same rules as in the daemon. */
import { discoverAllClusters } from '../../backup/inventory/discovery.ts';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import { discoveryGapsOf, type ScannedCluster } from '../../backup/inventory/discovery-result.ts';
import { maximum, nullable } from '../../util/values.ts';
import { closest, didYouMean } from '../../util/suggestions.ts';
import type { LoadedConfig } from '../../config/load/load.ts';
import { watchedName } from '../../config/store-prefix.ts';
import type { Config } from '../../config/types.ts';
import { withKnownDrills } from '../../daemon/cluster/drill-schedule.ts';
import { drillStateFile, knownClustersFile } from '../../daemon/cluster/state-files.ts';
import type { DrillFacts } from '../../doctor/backups/facts.ts';
import { assessCluster } from '../../doctor/assessment/assess.ts';
import { listedFactsOf } from '../../doctor/assessment/backups.ts';
import { findingJson } from '../../doctor/report.ts';
import type { Finding } from '../../doctor/types.ts';
import { usageError, WardenError } from '../../errors.ts';
import { command } from '../../util/quote.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { type Column, table } from '../output/table.ts';
import { nextText } from '../output/steps.ts';
import { labelled, type Text } from '../output/text.ts';
import { otherClustersHint } from '../selection.ts';
import type { CommandResult, Invocation } from '../command.ts';

interface Row {
  readonly name: string;
  readonly inventory: BackupInventory;
  readonly findings: readonly Finding[];
  readonly ageMs: number | undefined;
  readonly isFailing: boolean;
}

export async function watchedStatus({ loaded: given, context: givenContext }: Invocation): Promise<CommandResult> {
  // The scan starts at the top of the stores, and reports clusters by their full names.
  const config = given.wholeConfig ?? given.config;
  const cluster = given.selected.cluster && watchedName(given.config.storePrefix, given.selected.cluster);
  const [loaded, context] = [
    { ...given, config, selected: { ...given.selected, cluster } },
    { ...givenContext, config },
  ];
  requireWatched(loaded);
  const nowMs = context.now().getTime();
  const only = loaded.selected.cluster;
  // The daemon records the known clusters, so that a cluster that has lost all its backups is still reported.
  const { state } = await knownClustersFile(context.config.stateDir).read();
  const known = Object.fromEntries(state.map((name) => [name, '']));
  const result = await discoverAllClusters({ configured: Object.keys(loaded.config.clusters), known }, context);
  const { clusters, failed, skipped = [] } = result;
  const [names, gaps] = [clusters.map(({ name }) => name).sort(), discoveryGapsOf(result, loaded.config.stores)];
  const found = clusters.filter(({ name }) => only === undefined || name === only);
  if (only !== undefined && found.length === 0 && Object.keys(failed).length === 0)
    throw new WardenError('nothing-found', `there is no backup of ${only} in the stores`, {
      hint: didYouMean(closest(only, [...Object.keys(loaded.config.clusters), ...names])) ?? otherClustersHint(only, names) ?? gaps[0],
    });
  const expected = found.filter(({ dismissed }) => dismissed !== true);
  const rows = (await Promise.all(expected.map((each) => loadRows(each, nowMs, loaded.config))))
    .flat()
    .sort((a, b) => rank(a) - rank(b) || (b.ageMs ?? Infinity) - (a.ageMs ?? Infinity) || a.name.localeCompare(b.name));
  const dismissed = found.flatMap(({ name, dismissed: isDismissed }) => (isDismissed === true ? [name] : []));
  return {
    exitCode: gaps.length > 0 || rows.some(({ isFailing }) => isFailing) ? 1 : 0,
    json: {
      watched: rows.map(({ name, inventory: { newestComplete, maxAgeMs, backups, stores }, findings }) =>
        nullable({
          cluster: name,
          newestComplete: newestComplete && { id: newestComplete.id, time: new Date(newestComplete.timeMs).toISOString() },
          maxAgeMs,
          backups,
          stores: stores.map(({ store, bytes }) => nullable({ store, bytes })),
          findings: findings.map(findingJson),
        }),
      ),
      dismissed,
      gaps,
      skipped,
    },
    text: [
      rows.length > 0 && table(COLUMNS, rows),
      found.length === 0 && gaps.length === 0 && 'no other cluster has backups in the stores',
      dismissed.length > 0 && `dismissed until they write again: ${dismissed.join(', ')}`,
      labelled('note', [
        ...gaps,
        ...skipped.map((each) => `${each} holds too much other data to be searched; if it has backups, add their prefix as a store`),
      ]),
      adviceText(rows.filter(({ findings }) => findings.length > 0)),
    ],
  };
}

/** With --watched, the configuration may also define its own clusters. */
function requireWatched({ config: { clusters, watched }, selected: { cluster = '' } }: LoadedConfig): void {
  if (watched === undefined)
    throw usageError('the configuration does not watch other clusters', 'set `watch: true` (docs/reference/watch.md)');
  if (Object.hasOwn(clusters, cluster))
    throw usageError(
      `${cluster} is a configured cluster, not a watched cluster`,
      'omit --watched to see this cluster, or omit --cluster to see all watched clusters',
    );
}

/** Shows the steps only if a single cluster has problems. Steps for many clusters would bury the table. */
function adviceText([first, ...others]: readonly Row[]): Text {
  const worst = first?.findings[0];
  if (first === undefined || worst === undefined) return undefined;
  if (others.length > 0) return `to see the next steps for one cluster: \`${command('etcd-warden', 'status', '--cluster', first.name)}\``;
  const { remedy = FINDINGS[worst.code].act, steps = [] } = worst;
  return steps.length > 0 ? nextText(steps) : ['', remedy];
}

async function loadRows({ name, inventory }: ScannedCluster, nowMs: number, config: Config): Promise<Row[]> {
  if (inventory === undefined) return [];
  const drillFacts = await readDrillFacts(name, inventory, config, nowMs);
  const { newestComplete } = inventory;
  const takenBy = { kind: 'watched', cluster: name, file: config.file } as const;
  const assessment = assessCluster({ backups: { ...listedFactsOf(inventory), cluster: name, drills: drillFacts, takenBy } }, nowMs);
  // The table shows one finding, and deleted backups are the cause of missing ones.
  const findings = assessment.findings.toSorted((a, b) => Number(b.code === 'backups-hidden') - Number(a.code === 'backups-hidden'));
  const isFailing = assessment.unready.length > 0 || assessment.protection.state === 'exposed';
  return [{ name, inventory, findings, ageMs: newestComplete && nowMs - newestComplete.timeMs, isFailing }];
}

/** Only the daemon on this host records since when drills were possible, and the drills whose record has been deleted. */
async function readDrillFacts(
  cluster: string,
  { drills }: BackupInventory,
  { watched, stateDir }: Config,
  nowMs: number,
): Promise<DrillFacts> {
  const { state } = await drillStateFile(stateDir, cluster).read();
  const stores = drills.map((entry) => withKnownDrills({ ...entry, firstMs: undefined }, state, nowMs));
  return { enabled: watched?.drill.schedule.cron !== undefined, maxAgeMs: watched?.drill.maxAgeMs ?? Infinity, stores };
}

/** Clusters with problems sort first. */
function rank({ findings: [worst] }: Row): number {
  return worst === undefined ? 2 : FINDINGS[worst.code].verdict === 'bad' ? 0 : 1;
}

function problemText({ code, measured }: Finding): string {
  const { title } = FINDINGS[code];
  return measured === title ? title : `${title}: ${measured}`;
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'CLUSTER', value: 'name' },
  { title: 'NEWEST', type: 'duration', value: 'ageMs' },
  { title: 'TOO OLD AFTER', type: 'duration', value: ({ inventory }) => inventory.maxAgeMs },
  { title: 'BACKUPS', type: 'number', value: ({ inventory: { backups } }) => backups.complete + backups.partial + backups.damaged },
  { title: 'SIZE', type: 'bytes', spare: 1, value: ({ inventory: { stores } }) => maximum([0, ...stores.map(({ bytes = 0 }) => bytes)]) },
  { title: 'PROBLEM', wrap: true, value: ({ findings: [worst] }) => worst && problemText(worst) },
];
