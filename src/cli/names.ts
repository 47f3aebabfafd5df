/** Deals with the other cluster names in the stores of a command. src/backup/series has the rules. */
import { findNameBesideDefault, findNamesWithBackup } from '../backup/series/choose-name.ts';
import { dataOfBackup, type LatestGuard, OtherNames } from '../backup/series/latest.ts';
import { findBackup } from '../catalog/find.ts';
import { listOtherNames } from '../catalog/other-names.ts';
import type { Catalog } from '../catalog/types.ts';
import { traitsOf } from '../config/command-traits.ts';
import { WardenError } from '../errors.ts';
import { isIdPrefix } from '../format/ids.ts';
import type { Store } from '../store/types.ts';
import { seriesFlags } from '../suggest/store-flags.ts';
import { command } from '../util/quote.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { orUndefined } from '../util/values.ts';
import { backupArgumentsOf } from './backup-arguments.ts';
import type { Invocation } from './command.ts';
import { printNote } from './output/terminal.ts';
import { rerunWithSource } from './rerun.ts';

const LISTING_TIMEOUT_MS = 10_000;

/** @returns undefined if only the operator can choose among these names */
export async function inferName(invocation: Invocation, stores: readonly Store[], names: readonly string[]): Promise<string | undefined> {
  const { definition, arguments: args, options, context, output } = invocation;
  if (definition === undefined || traitsOf(definition.name).needsGivenName === true) return undefined;
  const id = backupArgumentsOf(invocation).find(isIdPrefix);
  const withId = id === undefined ? [] : await findNamesWithBackup(stores, names, id, context.signal);
  const [holder, otherHolder] = new Set(withId.map(({ name }) => name));
  if (holder !== undefined && otherHolder === undefined) return holder;

  const member = definition.hostMember?.(args, options);
  const fitting = member && (await (await import('../recover/host/host-cluster.ts')).findHostNames(stores, names, member, context));
  const candidates = fitting === undefined || fitting.length === 0 ? names : fitting;
  const name = candidates.length === 1 ? candidates[0] : await findNameBesideDefault(stores, candidates, context);
  if (name !== undefined) printNote(output, `using the backups of cluster ${name}; --cluster selects another`);
  return name;
}

interface ReadSeries {
  readonly stores: readonly Store[];
  readonly catalog: Catalog;
}

function otherNamesOf({ options, context }: Invocation, { stores, catalog }: ReadSeries): OtherNames {
  const only: unknown = Reflect.get(options, 'store');
  const searched = stores.filter(({ name }) => only === undefined || name === only);
  return new OtherNames(searched, catalog, context);
}

/** The name of a store exists only in the file, and --yes of `get` confirms only what the typed command writes. */
function rerunOf(invocation: Invocation): (...source: string[]) => string {
  const omitted = invocation.definition?.name === 'get' ? ['--store', '--yes'] : ['--store'];
  return rerunWithSource(invocation, omitted) ?? ((...source) => command('etcd-warden', 'restore', ...source));
}

export function latestGuardOf(invocation: Invocation, series: ReadSeries, rerun = rerunOf(invocation)): LatestGuard {
  return otherNamesOf(invocation, series).guard(rerun);
}

/** @throws WardenError `refused` */
export async function checkLatest(invocation: Invocation, series: ReadSeries, policy: 'refuse' | 'note'): Promise<void> {
  const { stores, catalog } = series;
  // The command itself reports why there is no latest backup.
  const latest = orUndefined(() => findBackup(catalog, 'latest'));
  if (latest === undefined) return;
  let chosen = dataOfBackup(latest);
  if (Reflect.get(invocation.options, 'at') !== undefined) {
    const { readStoredChanges } = await import('../changes/segments/segments.ts');
    const { newestPointAfter } = await import('../changes/newest-point.ts');
    const { segments } = await readStoredChanges(stores, catalog.cluster, invocation.context.signal);
    chosen = dataOfBackup(latest, BigInt(newestPointAfter(latest, segments).revision));
  }
  const otherNames = otherNamesOf(invocation, series);
  const notes = await (policy === 'refuse' ? otherNames.guard(rerunOf(invocation))(chosen) : otherNames.findNotes(chosen));
  for (const note of notes) printNote(invocation.output, note);
}

/** Corrects the hint of an error about a backup ID that is stored under another name. Returns other errors unchanged. */
export async function withOtherNameHint(
  invocation: Invocation,
  { stores, cluster }: { readonly stores: readonly Store[]; readonly cluster: string },
  error: WardenError,
): Promise<WardenError> {
  const { config, signal } = invocation.context;
  const [id = ''] = backupArgumentsOf(invocation);
  if ((await findNamesWithBackup(stores, [cluster], id, signal)).length > 0) return error;
  const names = await raceTimeout(LISTING_TIMEOUT_MS, signal, (limited) => listOtherNames(stores, cluster, config, limited)).catch(
    () => [],
  );
  const [found] = await findNamesWithBackup(stores, names, id, signal);
  if (found === undefined) return error;
  const flags = seriesFlags(found.name, config.stores[found.store.name]);
  // `copy` has two kinds of stores, and `diff` two backups.
  const isRepeatable = invocation.definition?.name !== 'copy' && invocation.definition?.name !== 'diff';
  const line = isRepeatable ? rerunOf(invocation)(...flags) : command('etcd-warden', 'show', id, ...flags);
  return new WardenError(error.code, error.message, { hint: `it is stored under the cluster name ${found.name}: \`${line}\`` });
}
