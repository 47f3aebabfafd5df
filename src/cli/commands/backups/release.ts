import { absenceText, findBackup } from '../../../catalog/find.ts';
import { FACT_EXIT_CODES, factResult } from '../../facts.ts';
import { withCatalog } from '../../selection.ts';
import { defineCommand } from '../../command.ts';
import { signedFactContext } from '../../../catalog/signing.ts';
import type { Catalog } from '../../../catalog/types.ts';
import { shortList } from '../../../util/words.ts';
import { printNote } from '../../output/terminal.ts';
import { command } from '../../../util/quote.ts';

export const definition = defineCommand({
  description:
    'Releases a hold, so that the retention rules apply to the backup again. If it is the newest verified backup of an earlier generation, or of the imported backups, new backups then displace those too.',
  exitCodes: FACT_EXIT_CODES,
  examples: [['etcd-warden release 20261122T100000123Z-k3f9qa', '`etcd-warden list` shows the IDs']],
  mainFlags: ['from', 'cluster'],
  hasSideEffects: true,
  run: async (invocation) =>
    withCatalog(invocation, async ({ stores, catalog }) => {
      const { releaseBackup } = await import('../../../catalog/facts.ts');
      const backup = findBackup(catalog, invocation.arguments[0]!);
      const { id } = backup;
      const context = signedFactContext(invocation.context, catalog.cluster);
      const { outcomes, releasedGeneration } = await releaseBackup(stores, catalog, backup, context);
      const generation = releasedGeneration === undefined ? '' : `, and so is its generation ${releasedGeneration}`;
      const wasHeld = backup.held !== undefined;
      const hadEffect = wasHeld || releasedGeneration !== undefined;
      if (!hadEffect) printNote(invocation.output, notHeldWarningOf(id, catalog), 'warning');
      const text = hadEffect ? `${id} is released${generation}` : absenceText(catalog, `${id} was not held`);
      return factResult({ id, held: false, wasHeld, releasedGeneration: releasedGeneration ?? null }, text, outcomes);
    }),
});

const MAX_LISTED_HOLDS = 20;

function notHeldWarningOf(id: string, catalog: Catalog): string {
  const holds = catalog.backups.filter(({ held }) => held !== undefined).toReversed();
  if (holds.length === 0) return absenceText(catalog, `${id} has no hold, and neither has any other backup`);
  const listed = holds.map((backup) => `${backup.id} (${backup.held})`);
  const release = command('etcd-warden', 'release', holds.length === 1 ? holds[0]!.id : 'ID');
  return `${absenceText(catalog, `${id} has no hold`)}. Still held: ${shortList(listed, MAX_LISTED_HOLDS)}. To end a hold, run \`${release}\``;
}
