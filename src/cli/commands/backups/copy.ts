import type { CopyLine } from '../../../backup/transfer/copy.ts';
import type { SegmentCopyLine } from '../../../backup/transfer/copy-segments.ts';
import { backupsFor } from '../../../catalog/choice/selectors.ts';
import { possibleSourcesOf } from '../../../catalog/copies.ts';
import { isAccepted } from '../../../catalog/generations/states.ts';
import { findBackup } from '../../../catalog/find.ts';
import { isEncrypted } from '../../../catalog/safeguards.ts';
import type { Backup, Catalog } from '../../../catalog/types.ts';
import { usageError } from '../../../errors.ts';
import { IMPORTED_GENERATION } from '../../../format/ids.ts';
import type { Store } from '../../../store/types.ts';
import { command } from '../../../util/quote.ts';
import { commonExitCode } from '../../output/failure.ts';
import { hintLine } from '../../output/hint.ts';
import { type Column, table } from '../../output/table.ts';
import { printNote } from '../../output/terminal.ts';
import { resolveCluster, clusterSettings, configuredStores, withCopyStores } from '../../selection.ts';
import { defineCommand } from '../../command.ts';

export const definition = defineCommand({
  description:
    'Copies one backup, or with --missing all backups that a store lacks. The checksum is verified during the copy.\nWithout --to, each configured store receives only the backups that are intended for it and that its retention rules would keep, and the segments and base backups of its change log. A full store loses what `prune` would remove to make room for such a backup, except with --missing --to.',
  exitCodes: { 3: 'some backups could not be copied', 13: 'no intact copy exists' },
  examples: [
    ['etcd-warden copy --missing --to s3 --config /etc/etcd-warden/config.yaml', 'every backup that the store named s3 lacks'],
    ['etcd-warden copy latest --from /var/backups/etcd --to s3://bucket/prefix', 'without a configuration file'],
  ],
  options: [['--missing', 'copy every backup that the destination lacks']],
  shows: ['from', 'to'],
  uses: ['stores'],
  hasSideEffects: true,
  createsStores: () => true,
  async run(invocation) {
    const { arguments: args, options, context, loaded, output } = invocation;
    const [id] = args;
    if ((id === undefined) === (options.missing !== true))
      throw usageError(
        'specify either a backup ID or --missing',
        'for example: etcd-warden copy latest --from STORE --to STORE, or: etcd-warden copy --missing',
      );
    return withCopyStores(invocation, async (sources, destinations, named) => {
      const [
        { loadCatalog },
        { asCopyLine, tryCopy },
        { copySegments },
        { isPresent, missingOn, missingWithDoubtfulSource, pendingCopiesFor },
        { readChangesAndBases },
      ] = await Promise.all([
        import('../../../catalog/load.ts'),
        import('../../../backup/transfer/copy.ts'),
        import('../../../backup/transfer/copy-segments.ts'),
        import('../../../backup/transfer/missing.ts'),
        import('../../../changes/cluster-changes.ts'),
      ]);
      const cluster = await resolveCluster(invocation, sources);
      const settings = clusterSettings(loaded, cluster);
      const stores = [...new Set([...sources, ...destinations])];
      const { catalog, changes } = await readChangesAndBases(
        stores,
        await loadCatalog(stores, cluster, context, { except: args }),
        context,
      );
      const { withHeadroom } = await import('../../../platform/headroom/rule.ts');
      const guarded = <T>(work: () => T): T => withHeadroom(context.config, cluster, work);
      const lines: CopyLine[] = [];
      const segmentLines: SegmentCopyLine[] = [];
      for (const to of destinations) {
        const unreachable = catalog.unreachable.find(({ store }) => store === to.name);
        if (unreachable !== undefined) throw unreachable.error;
        const pending = settings === undefined ? [] : pendingCopiesFor(catalog, to.name, settings.retention);
        const missing = named || settings === undefined ? missingOn(catalog, to.name) : pending;
        // With --missing --to, the store is meant to have every backup, so none is removed for another.
        const mayMakeRoom = new Set(named && id === undefined ? [] : pending.map((backup) => backup.id));
        for (const backup of id === undefined ? missing : [findBackup(onSources(catalog, sources, id), id)]) {
          const warning = named ? foreignClusterWarning(catalog, backup, to.name) : undefined;
          if (warning !== undefined) printNote(output, warning, 'warning');
          const present = isPresent(backup, to.name);
          const line: CopyLine = { id: backup.id, from: '', to: to.name, outcome: 'present', bytes: 0 };
          const rules = mayMakeRoom.has(backup.id) ? settings : undefined;
          lines.push(present ? line : await guarded(() => tryCopy(backup, sources, to, context, rules)));
        }
        const segments = id === undefined ? await guarded(() => copySegments({ catalog, changes, sources, to }, context)) : undefined;
        if (segments !== undefined) segmentLines.push(segments);
      }
      const destinationNames = destinations.map(({ name }) => name);
      const skipped = id === undefined ? missingWithDoubtfulSource(catalog, destinationNames) : [];
      // The suggested command would otherwise inherit --to, and read only the destination.
      const unnamedSources = named && loaded.selected.from.length === 0 ? configuredStores(loaded) : [];
      for (const backup of skipped) printNote(output, doubtfulSourceWarning(backup, unnamedSources), 'warning');
      const nothingCopied = skipped.length === 0 ? 'nothing is missing' : 'nothing was copied';
      const rows = [...lines, ...segmentLines.map(asCopyLine)];
      const hints = [...new Set(rows.flatMap(({ error }) => error?.hint ?? []))];
      return {
        exitCode: commonExitCode(rows.map(({ error }) => error?.code)),
        json: { cluster, results: lines, ...(segmentLines.length > 0 && { changes: segmentLines }) },
        text: rows.length === 0 ? nothingCopied : [table(COLUMNS, rows), hints.map((hint) => hintLine(hint))],
      };
    });
  },
});

/** `latest` and times refer to backups on the source stores, not to newer backups on the destination. */
function onSources(catalog: Catalog, sources: readonly Store[], id: string): Catalog {
  if (catalog.backups.some((backup) => backup.id === id)) return catalog;
  const names = new Set(sources.map(({ name }) => name));
  const backups = catalog.backups.filter(({ copies }) => copies.some(({ store, data }) => names.has(store) && data === 'present'));
  return backups.length === 0 ? catalog : { ...catalog, backups };
}

function doubtfulSourceWarning(backup: Backup, unnamedSources: readonly string[]): string {
  const from = possibleSourcesOf(backup).filter((name) => unnamedSources.includes(name));
  const verify = command('etcd-warden', 'verify', backup.id, ...from.flatMap((name) => ['--from', name]));
  const withKey = isEncrypted(backup) ? ' with the identity' : '';
  return `${backup.id} was not copied, because every copy has a failed check. A mirror may have only the synced failure of its original. Run \`${verify}\`${withKey}, and then copy again`;
}

/** Different clusters often have the same name, such as `default`. */
function foreignClusterWarning(
  { backups, generations }: Catalog,
  { id, generationId, manifest }: Backup,
  store: string,
): string | undefined {
  const backupsOnStore = backupsFor('own', backups).filter((backup) => backup.copies.some((copy) => copy.store === store));
  const generationIds = new Set(backupsOnStore.map((backup) => backup.generationId));
  if (generationIds.size === 0 || generationIds.has(generationId) || generationId === IMPORTED_GENERATION) return undefined;
  const later = generations.findLast((each) => each.id === generationId || generationIds.has(each.id));
  if (later === undefined || isAccepted(later)) return undefined;
  return `${store} has backups of a different cluster with the same name, and ${id} belongs to cluster ${manifest.clusterId}. If the copy does not belong there, delete it: \`restore --latest\` uses the newest backup`;
}

const COLUMNS: readonly Column<CopyLine>[] = [
  { title: 'ID', value: 'id' },
  { title: 'FROM', value: ({ from }) => from || '-' },
  { title: 'TO', value: 'to' },
  { title: 'RESULT', value: 'outcome' },
  { title: 'SIZE', type: 'bytes', value: 'bytes' },
  { title: 'REASON', wrap: true, value: ({ error }) => error?.message },
];
