import type { PruneLine, PruneResult } from '../../../backup/cleanup/prune.ts';
import type { ChangesLine } from '../../../changes/remove-segments.ts';
import { clusterText } from '../../../util/names.ts';
import { count } from '../../../util/words.ts';
import { formatBytes } from '../../../util/units.ts';
import { usageError } from '../../../errors.ts';
import { RECOMMENDED_FLAGS } from '../../../retention/recommended.ts';
import { ETCD_FLAGS, RETENTION_FLAGS, COVERS_ALL_CLUSTERS } from '../../flags.ts';
import { withWarnings } from '../../output/json.ts';
import { type Column, table } from '../../output/table.ts';
import type { Text } from '../../output/text.ts';
import { noteInheritedTrust, withBackups } from '../../selection.ts';
import { defineCommand } from '../../command.ts';

export const definition = defineCommand({
  description: `Removes backups that no retention rule keeps, and shows the reason for each backup. Without a rule, nothing is removed. A store with its own rules follows those.\nThe last verified backup on each store is always kept. So are held backups, the newest verified backup of each earlier generation, backups that the change log needs for point-in-time recovery, and undated imported snapshots. A backup that another store lacks and would keep stays until space runs short.\n${COVERS_ALL_CLUSTERS}`,
  exitCodes: {
    1: 'a backup could not be removed',
    2: 'a period such as 6m is ambiguous, so nothing was removed',
    3: 'a store could not be listed, so only stores that are short of space were pruned',
    14: 'the backups belong to another cluster, so nothing was removed',
  },
  examples: [
    ['etcd-warden prune --dry-run', 'show the reasons without removing anything'],
    [`etcd-warden prune --from /srv/backups ${RECOMMENDED_FLAGS}`, 'without a configuration file'],
  ],
  mainFlags: ['dry-run', 'yes', 'from', 'keep-within', 'keep-daily', 'keep-weekly', 'keep-monthly', 'cluster'],
  options: [
    ['--dry-run', 'only show what would be removed'],
    ['--yes', 'has no effect, because prune does not prompt'],
  ],
  shows: [...RETENTION_FLAGS, 'time-zone', 'changes-keep', 'runs-keep', ...ETCD_FLAGS],
  describes: {
    'time-zone': 'time zone in which the rules count days, weeks, months and years (default: UTC)',
    endpoints: 'comma-separated client URLs of the members. If they lead to an unrelated cluster, nothing is removed',
  },
  hasSideEffects: true,
  allClusters: () => ({ load: 'heavy', output: 'each', needsBackups: true, changesStores: true }),
  run: async (invocation) =>
    withBackups(invocation, async ({ stores, cluster, settings }) => {
      if (settings === undefined)
        throw usageError(
          `cluster ${cluster} has no retention rules`,
          'add it to the configuration file, or use rules such as --keep-within without a file',
        );
      const { pruneCluster } = await import('../../../backup/cleanup/prune.ts');
      const { readTrustedCatalog } = await import('../../../catalog/load.ts');
      const { findUnmanagedData } = await import('../../../doctor/backups/unmanaged.ts');
      const dryRun = invocation.options.dryRun === true;
      const catalog = await readTrustedCatalog(stores, cluster, invocation.context);
      await noteInheritedTrust(invocation, catalog);
      const result = await pruneCluster(stores, cluster, settings.retention, { dryRun, catalog }, invocation.context);
      if (!dryRun && result.skipped.length === 0)
        await (await import('../../../runs/tidy.ts')).tidyRecord(stores, cluster, invocation.context);
      const notes = await findUnmanagedData(stores, catalog, invocation.context);
      const hasFailed = [...result.lines, ...(result.changes ?? [])].some(({ outcome }) => outcome === 'failed');
      const exitCodeOfSkips = result.skipped.length > 0 ? 3 : 0;
      return {
        exitCode: hasFailed ? 1 : exitCodeOfSkips,
        json: withWarnings({ ...result, ...(notes.length > 0 && { notes }) }, invocation.loaded.warnings),
        text: [pruneText(result), notes.map(({ message }) => `note: ${message}`)],
      };
    }),
});

const COLUMNS: readonly Column<PruneLine>[] = [
  { title: 'STORE', value: 'store' },
  { title: 'ID', value: 'id' },
  { title: 'VERDICT', value: 'outcome' },
  { title: 'REASON', wrap: true, hasCommands: true, value: reasonText },
];

function reasonText({ reasons, detail, timeZone }: PruneLine): string {
  const zone = timeZone === undefined ? '' : ` (days in ${timeZone})`;
  return [`${reasons.join('; ')}${zone}`, detail].filter(Boolean).join('; ');
}

export function pruneText({ cluster, lines, skipped, remarks, dryRun, changes = [], rules = [] }: PruneResult): Text {
  if (lines.length === 0 && skipped.length === 0) return `no backups of ${clusterText(cluster)}`;
  const removedOf = (some: readonly PruneLine[]): number =>
    some.filter(({ outcome }) => outcome === (dryRun ? 'would-remove' : 'removed')).length;
  const summary = (some: readonly PruneLine[]): string => `${removedOf(some)} of ${some.length} ${dryRun ? 'would be removed' : 'removed'}`;
  const byStore = Map.groupBy(lines, ({ store }) => store);
  const effect = dryRun || removedOf(lines) > 0 ? 'backups are removed only where space is short' : 'nothing was removed';
  return [
    table(COLUMNS, lines),
    rules.map(({ store, rules: text }) => byStore.has(store) && `${store} (${text}): ${summary(byStore.get(store)!)}`),
    summary(lines),
    changes.map(changesText),
    skipped.map(({ store, message }) => `${effect}, because store ${store} could not be listed: ${message}`),
    remarks.map(({ message }) => `warning: ${message}`),
  ];
}

function changesText({ store, outcome, segments, bytes, detail }: ChangesLine): string {
  const size = `${count(segments, 'old change log segment')}, ${formatBytes(bytes)}`;
  if (outcome === 'would-remove') return `${store}: ${size} would be removed`;
  return `${store}: ${size} removed${detail === undefined ? '' : `; ${detail}`}`;
}
