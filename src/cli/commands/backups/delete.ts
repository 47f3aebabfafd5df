import { hintLine } from '../../output/text.ts';
import { printNote } from '../../output/terminal.ts';
import { storesNamed, withCatalog } from '../../selection.ts';
import { defineCommand } from '../../command.ts';

export const definition = defineCommand({
  description: 'Deletes one backup. Like `prune`, this command refuses to delete held backups and the last verified backup of a store.',
  exitCodes: { 3: 'a store has failed, or does not allow the deletion yet (Object Lock)', 14: 'refused: the backup is protected' },
  examples: [['etcd-warden delete 20261122T100000123Z-k3f9qa', '`etcd-warden list` shows the IDs']],
  mainFlags: ['dry-run', 'store', 'from', 'cluster'],
  options: [
    ['--store <name>', 'delete the backup only from this store'],
    ['--dry-run', 'show which backup would be deleted, and from which stores'],
  ],
  hasSideEffects: true,
  run: async (invocation) =>
    withCatalog(invocation, async ({ stores, catalog, settings }) => {
      const from = storesNamed(invocation, stores);
      const dryRun = invocation.options.dryRun === true;
      const { deleteBackup } = await import('../../../backup/cleanup/delete.ts');
      const request = { id: invocation.arguments[0]!, from, stores, catalog, settings, dryRun };
      const { id, removals, warnings } = await deleteBackup(request, invocation.context);
      for (const warning of warnings) printNote(invocation.output, warning, 'warning');
      const results = removals.map(({ store, outcome, kept, reason: objection, error }) => {
        const objects = kept.map(({ key, until, reason }) => ({ key, until: until?.toISOString() ?? null, reason }));
        return { store, outcome, kept: objects, ...(objection === undefined ? {} : { reason: objection }), ...(error && { error }) };
      });
      const hints = new Set(results.flatMap(({ error }) => error?.hint ?? []));
      const lines = results.map(({ store, outcome, reason, kept: [first] }) => {
        if (outcome === 'planned') return `${id} on ${store}: would be removed`;
        if (reason !== undefined) return `${id} on ${store}: ${outcome}: ${reason}`;
        const until = first === undefined ? '' : ` until ${first.until ?? 'the store allows the deletion'}: ${first.reason}`;
        return `${id} on ${store}: ${outcome}${until}`;
      });
      return {
        exitCode: results.some(({ outcome }) => outcome === 'kept' || outcome === 'spared' || outcome === 'failed') ? 3 : 0,
        json: { id, dryRun, results },
        text: [...lines, ...Array.from(hints, (hint) => hintLine(hint))],
      };
    }),
});
