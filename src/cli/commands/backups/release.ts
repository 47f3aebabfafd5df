import { findBackup } from '../../../catalog/find.ts';
import { FACT_EXIT_CODES, factResult } from '../../facts.ts';
import { withCatalog } from '../../selection.ts';
import { defineCommand } from '../../command.ts';
import { signedFactContext } from '../../../catalog/signing/settings.ts';

export const definition = defineCommand({
  description:
    'Releases a hold, so that the retention rules apply to the backup again. If it is the newest verified backup of an earlier generation, that generation is no longer protected either.',
  exitCodes: FACT_EXIT_CODES,
  examples: [['etcd-warden release 20261122T100000123Z-k3f9qa', '`etcd-warden list` shows the IDs']],
  uses: ['stores'],
  hasSideEffects: true,
  watchedPrefixes: true,
  run: async (invocation) =>
    withCatalog(invocation, async ({ stores, catalog }) => {
      const { releaseBackup } = await import('../../../catalog/facts.ts');
      const { id, ...backup } = findBackup(catalog, invocation.arguments[0]!);
      const { outcomes, releasedGeneration } = await releaseBackup(
        stores,
        catalog,
        { id, ...backup },
        signedFactContext(invocation.context, catalog.cluster),
      );
      const generation = releasedGeneration === undefined ? '' : `, and so is its generation ${releasedGeneration}`;
      return factResult({ id, held: false, releasedGeneration: releasedGeneration ?? null }, `${id} is released${generation}`, outcomes);
    }),
});
