/** Opens the stores for a data directory, which needs a backup only if its database is damaged. */
import { loadIdentities } from '../../archive/age/age.ts';
import type { RestoreInputs } from '../../restore/prepare/prepare.ts';
import type { Invocation } from '../command.ts';
import { configuredStores, withCatalog } from '../selection.ts';

/** @returns undefined if neither a flag nor the configuration names a store */
export function backupsOnDemand(invocation: Invocation): RestoreInputs['withBackups'] {
  const { loaded } = invocation;
  if (loaded.selected.from.length + configuredStores(loaded).length === 0) return undefined;
  return async (work) => {
    await withCatalog(
      invocation,
      async ({ stores, settings, catalog }) => {
        await work({ stores, catalog, identities: await loadIdentities(settings) });
        return {};
      },
      { quick: true, signed: true },
    );
  };
}
