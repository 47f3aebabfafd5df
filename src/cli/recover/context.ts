/** Opens the stores and the keys for `recover`, on a host or in a helper pod. */
import { loadIdentities } from '../../archive/age/identity.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { usageError, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { type RecoverContext, withCluster } from '../../recover/context.ts';
import type { RestoreInputs } from '../../restore/prepare/prepare.ts';
import type { CommandResult } from '../command.ts';
import { durationOption } from '../options.ts';
import { render, verbatim } from '../output/text.ts';
import { rerunWithSource } from '../rerun.ts';
import { withChangeStores } from '../restore/change-stores.ts';
import { hasStores, settingsForFile, storesNamed, withCatalog } from '../selection.ts';
import { namedSourceOf } from './call.ts';
import type { RecoverInvocation } from './flags.ts';

const DEFAULT_WAIT_MS = 30 * 60_000;

export type Backups = Pick<RestoreInputs, 'stores' | 'catalog' | 'changeStores'>;

/** A survivor recovers without the stores, so they are required only for a source that is in them. */
export async function withReachableStores(
  invocation: RecoverInvocation,
  warn: (message: string) => void,
  work: (settings: ClusterConfig, backups: Backups) => Promise<CommandResult>,
): Promise<CommandResult> {
  const { options, loaded } = invocation;
  const unclear = usageError('the configuration does not show which cluster to recover', 'choose one with --cluster');
  const withoutStores = (): Promise<CommandResult> => {
    const settings = settingsForFile(loaded);
    if (settings === undefined || (loaded.selected.cluster === undefined && Object.keys(loaded.config.clusters).length > 1)) throw unclear;
    return work(settings, { stores: [], catalog: undefined });
  };
  if (!hasStores(loaded)) return withoutStores();
  let isListed = false;
  const fromStores = withCatalog(
    invocation,
    (source) => {
      isListed = true;
      const { stores, settings, catalog, cluster: name } = source;
      storesNamed(invocation, stores);
      if (settings === undefined) throw unclear;
      return withChangeStores(invocation, source, (changeStores) => work({ ...settings, name }, { stores, catalog, changeStores }));
    },
    { quick: true, signed: true },
  );
  return fromStores.catch((error: unknown) => {
    const needsStores =
      namedSourceOf(invocation) !== '' && options.fromDataDir === undefined && !/[/.]/.test(invocation.arguments[0] ?? '');
    if (isListed || needsStores || !(error instanceof WardenError) || ['interrupted', 'usage'].includes(error.code)) throw error;
    warn(`continuing without the stores, which may hold newer data: ${error.message}`);
    return withoutStores();
  });
}

export async function openContext(invocation: RecoverInvocation, settings: ClusterConfig, backups: Backups): Promise<RecoverContext> {
  const { context, output } = invocation;
  const cluster = { ...settings, backup: { ...settings.backup, stores: backups.stores.map(({ name }) => name) } };
  return {
    ...withCluster(context, cluster),
    inputs: { ...backups, identities: await loadIdentities(settings), access: accessOf(cluster), rerun: rerunWithSource(invocation) },
    print: (text) => output.err(render(verbatim(text), output.errWidth)),
    waitMs: durationOption(invocation, 'timeout', 1) ?? DEFAULT_WAIT_MS,
  };
}
