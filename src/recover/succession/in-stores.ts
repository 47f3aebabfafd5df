/** Records a recovery or its undo in the stores. A store that is down never stops either: the journal says that it is owed a record. */
import { publishSuccessions as publish } from '../../backup/succession/in-stores.ts';
import { successionsOf } from '../../catalog/generations/successions.ts';
import { mergeSuccessions, type Succession } from '../../format/succession.ts';
import type { StepNote } from '../../member/procedure.ts';
import type { Store } from '../../store/types.ts';
import { hasConfiguredStore, type RecoverContext } from '../context.ts';
import { recordedIn } from '../decide/progress.ts';
import { type BuiltCluster, lacksPredecessor } from './records.ts';

interface Written {
  readonly stores: readonly string[];
  /** Such as `store s3: access denied`. */
  readonly failures: readonly string[];
}

async function writeToStores(records: readonly Succession[], context: RecoverContext): Promise<Written> {
  const outcomes = await publish(context.inputs.stores, context.cluster.name, records, context);
  return {
    stores: outcomes.filter(({ error }) => error === undefined).map(({ store }) => store),
    failures: outcomes.flatMap(({ store, error }) => (error === undefined ? [] : `store ${store}: ${error.message}`)),
  };
}

export async function publishSuccessions(journal: BuiltCluster, context: RecoverContext): Promise<StepNote[]> {
  if (lacksPredecessor(journal)) return [];
  const hasStores = context.inputs.stores.length > 0;
  journal.owesStores = !hasStores;
  // The backup step reports stores that cannot be read.
  if (!hasStores) return [];

  journal.isPublished = true;
  const records = mergeSuccessions([...journal.earlier, ...recordedIn(journal, 'successions')]);
  const { stores, failures } = await writeToStores(records, context);
  journal.owesStores = failures.length > 0;
  const warnings = failures.map((failure) => ({
    warning: `cannot record the new cluster in ${failure}. The daemon records it once the store works`,
  }));
  return stores.length === 0 ? warnings : [`recorded the new cluster in ${stores.join(', ')}`, ...warnings];
}

/** @param undone the records of a recovery that is undone */
export async function withdrawSuccessions(
  journal: Pick<BuiltCluster, 'owesStores' | 'isPublished'>,
  undone: readonly Succession[],
  context: RecoverContext,
): Promise<StepNote[]> {
  const { stores, failures } = await writeToStores(undone, context);
  const isRecordedEverywhere = stores.length > 0 && failures.length === 0;
  journal.owesStores = !isRecordedEverywhere;
  if (isRecordedEverywhere) return [`recorded the undo in ${stores.join(', ')}`];

  const hasUsedStores = hasConfiguredStore(context) || journal.isPublished === true;
  if (!hasUsedStores) return ['no store was given. If the recovered cluster was backed up, run `recover --undo` again, with --from'];
  const why = failures.length === 0 ? 'no store could be read' : failures.join('; ');
  const warning = `cannot record the undo in the stores (${why}), so their backups of the old cluster do not count: run \`recover --undo\` again, with the stores`;
  return [{ warning }];
}

/** Returns what the stores know, as far as they could be listed. */
export function storedSuccessions({ inputs: { catalog } }: RecoverContext): Succession[] {
  return catalog === undefined ? [] : successionsOf(catalog);
}

/** Returns the stores that have responded when the command started. */
export function listedStoresOf({ inputs: { stores, catalog } }: RecoverContext): Store[] {
  return stores.filter(({ name }) => catalog?.unreachable.every(({ store }) => store !== name));
}
