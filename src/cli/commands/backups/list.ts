import { maxAgeFor } from '../../../catalog/backup-interval.ts';
import { newestFor } from '../../../catalog/choice.ts';
import { listClusters } from '../../../catalog/clusters.ts';
import { isImported, type Catalog } from '../../../catalog/types.ts';
import { promisedWindow } from '../../../changes/store-bases.ts';
import type { ClusterConfig } from '../../../config/types.ts';
import { clusterText } from '../../../util/names.ts';
import type { JobContext } from '../../../context.ts';
import { listCommandOf } from '../../../suggest/store-flags.ts';
import type { Store } from '../../../store/types.ts';
import { formatAgo, formatDurationShort } from '../../../util/units.ts';
import { count } from '../../../util/words.ts';
import {
  BACKUP_COLUMNS,
  backupJson,
  catalogJson,
  catalogNotes,
  describeLacks,
  legendOf,
  sameOrEach,
  termsOf,
  type BackupRow,
} from '../../output/backups.ts';
import { pick } from '../../output/json.ts';
import { table } from '../../output/table.ts';
import { labelled, type Text } from '../../output/text.ts';
import { changeLogNotes, windowText } from '../../output/recovery-window.ts';
import { allRejectedText } from '../../../catalog/unsigned.ts';
import { withCatalog } from '../../selection.ts';
import { defineCommand, firstGiven, type ClusterSummary, type ParsedFlags } from '../../command.ts';
import { COVERS_ALL_CLUSTERS } from '../../flags.ts';
import { LIST_FLAGS } from '../../list/flags.ts';

/**
 * Reports that a cluster has no backups, and names the other clusters in the stores. A backup taken without a
 * configuration file belongs to the cluster `default`, so it seems to disappear once a file names the cluster.
 */
export async function describeMissingBackups(cluster: string, stores: readonly Store[], { config, signal }: JobContext): Promise<string[]> {
  const { clusters: all, unreachable } = await listClusters(stores, { signal });
  const listed = stores.filter(({ name }) => !unreachable.some(({ store }) => store === name));
  const locations = listed.map(({ location }) => location);
  const clusters = all.filter((name) => name !== cluster && !Object.hasOwn(config.clusters, name));
  const [other] = clusters;
  const absence = `no backups of ${clusterText(cluster)} in ${locations.join(', ')}`;
  if (other === undefined) return [absence];
  const hint = `hint: there are backups of ${clusters.join(', ')}. If it is the same cluster, give it this name in the configuration. To see them, run: ${listCommandOf(config, listed[0]!.name, other)}`;
  return [absence, hint];
}

function usesKubectl(options: ParsedFlags<typeof LIST_FLAGS>): boolean {
  return firstGiven(options, ['statefulset', 'cronjob', 'context']) !== undefined;
}

export const definition = defineCommand({
  description: `Lists backups, newest last: age, revision, size, stores, the result of the last verification, and what the retention rules would do. If there is a change log, it also shows the window for point-in-time recovery. docs/reference/backups.md explains the columns.\n${COVERS_ALL_CLUSTERS}`,
  examples: [
    ['etcd-warden list --from /var/backups/etcd', 'without a configuration file'],
    ['etcd-warden list --cluster prod --json', 'for scripts'],
    ['etcd-warden list --cronjob shop/etcd-warden', 'on any host with kubectl: a temporary pod reads the stores of this CronJob'],
  ],
  mainFlags: ['from', 's3-endpoint', 'cronjob', 'cluster', 'json'],
  options: LIST_FLAGS,
  shows: ['include-deleted'],
  ignoresConfig: (_, options) => usesKubectl(options),
  allClusters: () => ({ load: 'light', output: 'overview' }),
  async run(invocation) {
    if (usesKubectl(invocation.options)) return (await import('../../list/in-pod.ts')).listThroughKubectl(invocation);
    return withCatalog(
      invocation,
      async ({ stores, cluster, settings, catalog: listed }) => {
        const { previewVerdicts } = await import('../../../backup/cleanup/verdicts.ts');
        const { describeUnreadable, findUnreadableBackups } = await import('../../../backup/unreadable-backups.ts');
        const { rulesByStore } = await import('../../../retention/apply.ts');
        const { readChangesAndBases } = await import('../../../changes/cluster-changes.ts');
        const { windowJson } = await import('../../../changes/recovery-window.ts');
        const { catalog, changes } = await readChangesAndBases(stores, listed, invocation.context);
        const now = invocation.context.now();
        const window = changes && promisedWindow(catalog, changes, now.getTime());
        const search = { catalog, stores, cluster: settings, signal: invocation.context.signal };
        const verdicts = settings === undefined ? [] : await previewVerdicts(search, settings.retention, now, changes);
        const byId = Map.groupBy(verdicts, ({ id }) => id);
        const generations = catalog.generations.filter(({ state }) => state !== 'imported').map(({ id }) => id);
        const lacksOf = describeLacks(catalog.backups, (settings?.encryption.recipients.length ?? 0) > 0);
        const unreadable = await findUnreadableBackups(catalog, settings, invocation.context);
        const rows = catalog.backups.map((backup): BackupRow => ({
          backup,
          generation: generations.length > 1 && !isImported(backup) ? generations.indexOf(backup.generationId) + 1 : undefined,
          retention: sameOrEach((byId.get(backup.id) ?? []).map(({ store, action, reasons }) => [store, `${action}: ${reasons[0] ?? ''}`])),
          lacks: lacksOf(backup),
          isUnreadable: unreadable.includes(backup),
          nowMs: now.getTime(),
          unreachable: catalog.unreachable.map(({ store }) => store),
        }));
        const rules = settings === undefined ? [] : rulesByStore(settings.retention);
        const rejection = allRejectedText(catalog);
        const absence = rows.length === 0 && (rejection ?? (await describeMissingBackups(cluster, stores, invocation.context)));
        const notes = [...catalogNotes(catalog), ...changeLogNotes(catalog, changes, now.getTime())];
        if (settings !== undefined && unreadable.length > 0) notes.push(describeUnreadable(unreadable, settings));
        return {
          json: {
            cluster,
            backups: catalog.backups.map((backup) => ({
              ...backupJson(backup),
              ...(unreadable.includes(backup) && { unreadable: true }),
              retention:
                byId.get(backup.id)?.map((verdict) => ({
                  ...pick(verdict, 'store', 'action', 'reasons'),
                  ...(verdict.waitsFor && { waitsFor: verdict.waitsFor }),
                })) ?? [],
            })),
            ...catalogJson(catalog),
            ...(rules.length > 0 && { rules }),
            ...(window && { window: windowJson(window) }),
          },
          text: [
            absence,
            table(BACKUP_COLUMNS, rows),
            legendOf(rows.flatMap(termsOf)),
            rules.map(({ store, rules: text }) => `retention on ${store}: ${text}`),
            windowText(window),
            labelled('note', notes),
          ],
          summary: listSummaryOf({ catalog, settings, notes, absence, nowMs: now.getTime() }),
        };
      },
      { quick: true, hidden: true },
    );
  },
});

interface Listing {
  readonly catalog: Catalog;
  readonly settings: ClusterConfig | undefined;
  readonly notes: readonly string[];
  /** What `list` says about stores without backups. */
  readonly absence: Text;
  readonly nowMs: number;
}

/** Summarizes the backups of one cluster, for the overview of all clusters. */
export function listSummaryOf({ catalog, settings, notes, absence, nowMs }: Listing): ClusterSummary {
  const { backups, unreachable } = catalog;
  const isOff = settings?.backup.enabled === false;
  if (isOff && backups.length === 0 && unreachable.length === 0) return { state: 'ok', line: 'no backups; backup.enabled is false' };

  const newest = newestFor('status', backups);
  const ageLimitMs = settings === undefined || isOff ? Infinity : maxAgeFor(settings.backup, backups);
  const isTooOld = newest !== undefined && nowMs - newest.timeMs > ageLimitMs;
  const flawed = {
    incomplete: backups.filter(({ state }) => state !== 'complete' && state !== 'damaged').length,
    damaged: backups.filter(({ state }) => state === 'damaged').length,
    suspect: backups.filter(({ suspect }) => suspect !== undefined).length,
  };
  const lacks = newest === undefined ? [] : describeLacks(backups, (settings?.encryption.recipients.length ?? 0) > 0)(newest);
  const flaws = [
    ...Object.entries(flawed).flatMap(([flaw, number]) => (number === 0 ? [] : `${number} ${flaw}`)),
    ...lacks.map((lack) => `newest: ${lack}`),
    ...unreachable.map(({ store }) => `store ${store} could not be listed`),
  ];
  const facts = [
    count(backups.length, 'backup'),
    newest === undefined ? backups.length > 0 && 'none is verified' : `newest ${newest.id}, ${formatAgo(nowMs - newest.timeMs)}`,
    isTooOld && `OLDER than ${formatDurationShort(ageLimitMs)}`,
  ];
  const needsAttention = flaws.length > 0 || notes.length > 0;
  return {
    state: newest === undefined || isTooOld ? 'bad' : needsAttention ? 'warn' : 'ok',
    line: [...facts, ...flaws].filter(Boolean).join(', '),
    details: [absence, labelled('note', notes), backups.length > 0 && 'to see each backup: `etcd-warden list`'],
  };
}
