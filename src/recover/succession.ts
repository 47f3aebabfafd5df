/** Makes the new cluster known: in its own data, and in the stores. A store that is down never stops a recovery. */
import { backUp } from '../backup/backup.ts';
import { openGate } from '../catalog/encryption-gate.ts';
import { successionsOf } from '../catalog/generations/successions.ts';
import { asError, explained } from '../errors.ts';
import { shortfallsOf } from '../format/backup-warnings.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import { mergeSuccessions, type Succession } from '../format/succession.ts';
import type { StepNote } from '../member/procedure.ts';
import { writeSuccessions } from '../backup/succession/in-etcd.ts';
import { newSuccession, publishSuccessions as publish } from '../backup/succession/in-stores.ts';
import type { Store } from '../store/types.ts';
import { wait } from '../util/waiting.ts';
import { hasConfiguredStore, type RecoverContext, withCluster } from './context.ts';
import { recordedIn, withRestoredOrigins } from './decide/progress.ts';
import { allMembersOf } from './decide/members.ts';
import { type RebuildJournal, saveJournal } from './journal.ts';
import { listedOf } from './old-cluster.ts';

/** A member that has just started elects itself first. */
const WRITE_ATTEMPTS = 10;
const RETRY_MS = 1_000;

/** The part of a journal that says which cluster was built in place of which. */
export type BuiltCluster = Pick<
  RebuildJournal,
  'rebuild' | 'restoreRecord' | 'successor' | 'successions' | 'earlier' | 'owesStores' | 'isPublished'
>;

/** Writes the records into the new cluster. Repeating the call changes nothing. */
export async function recordSuccession(journal: RebuildJournal, access: ClusterAccess, context: RecoverContext): Promise<StepNote[]> {
  addSuccessions(journal, context.cluster.name, context.now());
  await saveJournal(journal);
  const { notes, inKey } = await writeRecords(journal, access, context);
  journal.earlier = withRestoredOrigins(journal, journal.earlier, inKey);
  return notes;
}

interface WrittenRecords {
  readonly notes: StepNote[];
  /** The records in the new cluster, including those that came with the restored data. */
  readonly inKey: readonly Succession[];
}

export async function writeRecords(
  journal: BuiltCluster,
  access: ClusterAccess,
  { signal, cluster }: RecoverContext,
): Promise<WrittenRecords> {
  const { successor = '', successions = [], earlier } = journal;
  if (successions.length === 0) {
    const warning = 'the ID of the old cluster is unknown, so `recover --join` cannot work: add other hosts with `etcd-warden member add`';
    return { notes: [{ warning }], inKey: [] };
  }
  // With the earlier records, a member that has missed a recovery can join too.
  const records = mergeSuccessions([...earlier, ...successions]);
  const notes = [`cluster ${successor} supersedes cluster ${successions.map(({ predecessor }) => predecessor).join(' and ')}`];
  for (let attempt = 1; ; attempt++)
    try {
      return { notes, inKey: await writeSuccessions(access, successor, records, { keyPrefix: cluster.keyPrefix, signal }) };
    } catch (error) {
      if (attempt === WRITE_ATTEMPTS) throw error;
      await wait(RETRY_MS, signal);
    }
}

/**
 * A resume can add a cluster that the operator has declared lost.
 * @param statefulSet `NAMESPACE/NAME`, for a recovery in pods
 */
export function addSuccessions(journal: BuiltCluster, cluster: string, now: Date, statefulSet?: string): void {
  const recorded = journal.successions ?? [];
  const isNew = ({ predecessor }: Succession): boolean => recorded.every((each) => each.predecessor !== predecessor);
  journal.successions = [...recorded, ...successionsFor(journal, cluster, now, statefulSet).filter(isNew)];
}

function successionsFor(journal: BuiltCluster, cluster: string, now: Date, statefulSet: string | undefined): Succession[] {
  const { clusters, source, lost } = journal.rebuild;
  const successor = recordedIn(journal, 'successor');
  const { revision, raisedFrom = revision } = recordedIn(journal, 'restoreRecord');
  const origin = { kind: source.kind, revision: raisedFrom, ...('id' in source && { backup: source.id, time: source.time }) };
  const members = new Map(clusters.map(({ clusterId }) => [clusterId, allMembersOf(clusters, clusterId).map(listedOf)]));
  const place = statefulSet === undefined ? {} : { statefulSet };
  return [...members].flatMap(([predecessor, listed]) =>
    predecessor === undefined
      ? []
      : newSuccession({ cluster, predecessor, successor, source: origin, revision, members: listed, lost, ...place }, now),
  );
}

export async function publishSuccessions(journal: BuiltCluster, context: RecoverContext): Promise<StepNote[]> {
  const { stores } = context.inputs;
  if (journal.successions?.length === 0) return [];
  journal.owesStores = stores.length === 0;
  // The backup step reports stores that cannot be read.
  if (stores.length === 0) return [];
  journal.isPublished = true;
  const records = mergeSuccessions([...journal.earlier, ...recordedIn(journal, 'successions')]);
  const outcomes = await publish(stores, context.cluster.name, records, context);
  const done = outcomes.flatMap(({ store, error }) => (error === undefined ? [store] : []));
  journal.owesStores = done.length < outcomes.length;
  return [
    ...(done.length === 0 ? [] : [`recorded the new cluster in ${done.join(', ')}`]),
    ...outcomes.flatMap(({ store, error }) =>
      error
        ? [{ warning: `cannot record the new cluster in store ${store}: ${error.message}. The daemon records it once the store works` }]
        : [],
    ),
  ];
}

export async function backUpSuccessor(journal: BuiltCluster, endpoints: readonly string[], context: RecoverContext): Promise<StepNote[]> {
  const { stores, catalog } = context.inputs;
  const fail = (why: string): StepNote[] => {
    journal.owesStores = true;
    return [{ warning: `the new cluster has no backup yet: ${why}` }];
  };
  if (!hasConfiguredStore(context)) {
    // The result says so once. A later run with a store takes the backup.
    journal.owesStores = true;
    return [];
  }
  if (stores.length === 0) return fail('no store could be read. Once one can, run `etcd-warden backup`, or start the daemon');
  const { cluster } = context;
  // The backup passes the gate itself. Here its recipients decide only whether host files can be stored.
  const gate = catalog && (await openGate({ settings: cluster, catalog, stores }, context).catch(() => undefined));
  const { recipients } = gate ?? cluster.encryption;
  // Without a configuration, it also gets the host files of the earlier backups. Files with stores of their own stay out of these.
  const earlier = catalog?.backups.findLast(({ manifest }) => manifest.files !== undefined)?.manifest.files;
  const isInherited = context.config.file === undefined && recipients.length > 0;
  const backup =
    isInherited && earlier !== undefined && earlier.stores === undefined
      ? { ...cluster.backup, files: [...new Set([...earlier.paths, ...cluster.backup.files])], filesStores: cluster.backup.stores }
      : cluster.backup;
  const own = { ...cluster, backup, endpoints, encryption: { ...cluster.encryption, recipients } };
  const request = { cluster: cluster.name, label: 'after recover', onNewGeneration: 'refuse', manual: true, endsRecovery: true } as const;
  const acceptCluster = journal.successions?.length === 0;
  const taken = await backUp({ ...request, caller: 'other-command', stores, acceptCluster }, withCluster(context, own)).catch(asError);
  context.signal.throwIfAborted();
  if (taken instanceof Error) return fail(explained(taken));
  const { id, outcome, suspect } = taken.result;
  if (suspect !== undefined) return fail(`${id} is suspect: ${suspect}`);
  if (outcome !== 'complete') journal.owesStores = true;
  const stored = outcome === 'complete' ? `took backup ${id}` : { warning: `backup ${id} is not on every store` };
  return [stored, ...shortfallsOf(taken.result).map((reason) => ({ warning: `backup ${id} falls short: ${reason}` }))];
}

/** @param undone the records of a recovery that is undone */
export async function withdrawSuccessions(
  journal: Pick<BuiltCluster, 'owesStores' | 'isPublished'>,
  undone: readonly Succession[],
  context: RecoverContext,
): Promise<StepNote[]> {
  const outcomes = await publish(context.inputs.stores, context.cluster.name, undone, context);
  const failures = outcomes.flatMap(({ store, error }) => (error === undefined ? [] : [`store ${store}: ${error.message}`]));
  journal.owesStores = outcomes.length === 0 || failures.length > 0;
  if (!journal.owesStores) return [`recorded the undo in ${outcomes.map(({ store }) => store).join(', ')}`];
  if (!hasConfiguredStore(context) && journal.isPublished !== true)
    return ['no store was given. If the recovered cluster was backed up, run `recover --undo` again, with --from'];
  const why = failures.length === 0 ? 'no store could be read' : failures.join('; ');
  return [
    {
      warning: `cannot record the undo in the stores (${why}), so their backups of the old cluster do not count: run \`recover --undo\` again, with the stores`,
    },
  ];
}

/** Returns what the stores know, as far as they could be listed. */
export function storedSuccessions({ inputs: { catalog } }: RecoverContext): Succession[] {
  return catalog === undefined ? [] : successionsOf(catalog);
}

/** Returns the stores that have responded when the command started. */
export function listedStoresOf({ inputs: { stores, catalog } }: RecoverContext): Store[] {
  return stores.filter(({ name }) => catalog?.unreachable.every(({ store }) => store !== name));
}
