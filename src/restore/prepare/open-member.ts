/** Opens a member's data, and offers the stored backups as bases for its raft log. */
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { backupsFor } from '../../catalog/choice.ts';
import type { JobContext } from '../../context.ts';
import { refused, usageError } from '../../errors.ts';
import { type NewestWrites, readNewestWrites } from '../from-member/continuity.ts';
import { type BaseBackup, type DataDirOptions, type DataDirSource, openDataDirSource } from '../from-member/data-dir-source.ts';
import { openMemberData } from '../from-member/member-data.ts';
import type { StoredBase, WithBases } from '../from-member/check-values.ts';
import { sourceOfBackup } from '../build/snapshot-source.ts';
import { chooseBackup } from '../choose-backup.ts';
import { summarizeBackup } from './summarize-backup.ts';
import type { BackupInputs, RestoreInputs } from './types.ts';

/** Opens a member's data directory. A backup is its base if `--onto` says so, or if its database is damaged. */
export async function openMember(
  member: DataDirOptions,
  inputs: BackupInputs & Pick<RestoreInputs, 'withBackups'>,
  context: JobContext,
): Promise<DataDirSource> {
  if (member.onto !== undefined) {
    const base = await openBase(member.onto, inputs, context);
    return openDataDirSource(member, context, base);
  }
  return openMemberData(member, basesOf(inputs, context), context);
}

export function basesOf(inputs: BackupInputs & Pick<RestoreInputs, 'withBackups'>, context: JobContext): WithBases {
  return (work) => {
    if (inputs.withBackups === undefined) return work(basesIn(inputs, context));
    return inputs.withBackups((backups) => work(basesIn(backups, context)));
  };
}

/** Lists the usable backups, newest first. */
function basesIn(inputs: BackupInputs, context: JobContext): StoredBase[] {
  const backups = backupsFor('raft-base', inputs.catalog?.backups ?? []);
  return backups.toReversed().map(({ id, manifest }) => ({
    id,
    clusterId: manifest.clusterId,
    databaseBytes: manifest.plain.bytes,
    open: () => openBase(id, inputs, context),
  }));
}

/** Opens the backup given with `--onto`, which replaces a damaged database. */
export async function openBase(reference: string, inputs: BackupInputs, context: JobContext): Promise<BaseBackup> {
  const { catalog, stores, identities } = inputs;
  if (catalog === undefined) throw usageError('no store was specified', 'specify the store of the backup with --from');
  const chosen = chooseBackup(catalog, { reference }, context.now());

  let newest: NewestWrites | undefined;
  const alsoRead = async (database: RandomAccess): Promise<void> => {
    newest = await readNewestWrites(database, context.signal);
  };
  const firstPages = await summarizeBackup(chosen, { store: undefined, alsoRead }, inputs, context);
  if (firstPages.kind === 'archived') throw firstPages.error;
  if (firstPages.kind === 'unreadable' || newest === undefined)
    throw refused(`the first pages of ${chosen.backup.id} cannot be read now`, 'specify a different backup with --onto');

  const { summary } = firstPages;
  const source = sourceOfBackup(chosen.backup, stores, identities, context, { kubernetes: summary.kubernetes });
  return { source, summary, newest };
}
