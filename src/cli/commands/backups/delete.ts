import { findBackup } from '../../../catalog/find.ts';
import { retentionView } from '../../../catalog/retention-view.ts';
import { WardenError } from '../../../errors.ts';
import { guardsAgainst } from '../../../retention/apply.ts';
import { storesNamed, withCatalog } from '../../selection.ts';
import { defineCommand } from '../../command.ts';

export const definition = defineCommand({
  description: 'Deletes one backup. Like `prune`, this command refuses to delete held backups and the last verified backup of a store.',
  exitCodes: { 3: 'a store does not allow the deletion yet (Object Lock)', 14: 'refused: the backup is protected' },
  examples: [['etcd-warden delete 20261122T100000123Z-k3f9qa', '`etcd-warden list` shows the IDs']],
  options: [['--store <name>', 'delete the backup only from this store']],
  uses: ['stores'],
  hasSideEffects: true,
  watchedPrefixes: true,
  run: async (invocation) =>
    withCatalog(invocation, async ({ stores: all, cluster, catalog, settings }) => {
      const { signal, now } = invocation.context;
      const stores = storesNamed(invocation, all);
      const unreachable = catalog.unreachable[0];
      if (unreachable !== undefined)
        throw new WardenError('refused', `store ${unreachable.store} could not be listed: ${unreachable.error.message}`, {
          hint: 'nothing was deleted, because this store may hold the backup; retry when the store responds',
        });
      const backup = findBackup(catalog, invocation.arguments[0]!);
      const holders = stores.filter(({ name }) => backup.copies.some((copy) => copy.store === name && copy.manifest === 'present'));
      if (holders.length === 0)
        throw new WardenError('nothing-found', `${backup.id} is not on ${stores.map(({ name }) => name).join(', ')}`, {
          hint: '`etcd-warden list` shows where it is',
        });
      const [{ readClusterChanges, unlistedChanges }, { neededBackups }] = await Promise.all([
        import('../../../changes/cluster-changes.ts'),
        import('../../../changes/retention.ts'),
      ]);
      const changes = await readClusterChanges(all, catalog, invocation.context);
      const [unlisted] = unlistedChanges(changes);
      if (unlisted !== undefined)
        throw new WardenError('refused', `cannot list the change log on ${unlisted.store}: ${unlisted.error.message}`, {
          hint: 'nothing was deleted, because the change log may need the backup; retry when the store responds',
        });
      const nowMs = now().getTime();
      const newerOn = new Map<string, string | undefined>();
      // All stores are checked before the first deletion.
      for (const { name } of holders) {
        const needed = changes === undefined ? [] : neededBackups(catalog, name, changes, nowMs);
        const { guards, newer } = guardsAgainst({ ...retentionView(catalog, name, needed), nowMs }, backup.id);
        newerOn.set(name, newer);
        if (guards.length > 0)
          throw new WardenError('refused', `cannot delete ${backup.id} from ${name}: ${guards.join('; ')}`, {
            hint:
              catalog.generations.length > 1
                ? '`prune` would keep it for the same reason. If it belongs to a different cluster, first back up the correct cluster with --accept-cluster, then run `etcd-warden release` for this backup'
                : '`prune` would keep it for the same reason',
          });
      }
      const { removeBackup } = await import('../../../catalog/removal/remove.ts');
      const results = [];
      const gone = new Set<string>();
      for (const store of holders) {
        const request = { cluster, id: backup.id, stores: all, newer: newerOn.get(store.name), signal };
        const { outcome, kept, reason: objection } = await removeBackup(store, request);
        // Nothing has been deleted yet, so the whole command is refused.
        if (objection !== undefined && results.length === 0)
          throw new WardenError('refused', `cannot delete ${backup.id} from ${store.name}: ${objection}`, {
            hint: '`etcd-warden list` shows the backups',
          });
        if (outcome === 'removed') gone.add(store.name);
        const objects = kept.map(({ key, until, reason }) => ({ key, until: until?.toISOString() ?? null, reason }));
        results.push({ store: store.name, outcome, kept: objects, ...(objection === undefined ? {} : { reason: objection }) });
      }
      if (settings !== undefined && gone.size > 0) {
        const { forgetBackup } = await import('../../../backup/inventory/last-listing.ts');
        await forgetBackup(backup.id, settings, invocation.context);
      }
      if (backup.copies.every(({ store, manifest }) => manifest === 'missing' || gone.has(store))) {
        const { pruneFilesOnlyStores } = await import('../../../backup/files/prune.ts');
        await pruneFilesOnlyStores(all, catalog, new Set([backup.id]), invocation.context);
      }
      return {
        exitCode: results.some(({ outcome }) => outcome === 'kept' || outcome === 'spared') ? 3 : 0,
        json: { id: backup.id, results },
        text: results.map(({ store, outcome, reason, kept: [first] }) => {
          if (reason !== undefined) return `${backup.id} on ${store}: ${outcome}: ${reason}`;
          const until = first === undefined ? '' : ` until ${first.until ?? 'the store allows the deletion'}: ${first.reason}`;
          return `${backup.id} on ${store}: ${outcome}${until}`;
        }),
      };
    }),
});
