/** Records in the new cluster's own data which clusters it supersedes. `recover --join` reads that. */
import { writeSuccessions } from '../../backup/succession/in-etcd.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { mergeSuccessions, type Succession } from '../../format/succession.ts';
import type { StepNote } from '../../member/procedure.ts';
import { wait } from '../../util/waiting.ts';
import type { RecoverContext } from '../context.ts';
import { withRestoredOrigins } from '../decide/progress.ts';
import { type RebuildJournal, saveJournal } from '../journal.ts';
import { addSuccessions, type BuiltCluster } from './records.ts';

/** A member that has just started elects itself first. */
const WRITE_ATTEMPTS = 10;
const RETRY_MS = 1_000;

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
