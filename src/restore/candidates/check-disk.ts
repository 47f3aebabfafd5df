/** Reads all of a disk on this host, and reconstructs its data if the database is damaged. The disk is only read. */
import { Damage } from '../../boltdb/errors.ts';
import type { JobContext } from '../../context.ts';
import { messageWithHint, type ErrorCode, WardenError } from '../../errors.ts';
import { mayFollow, UntrustedLinkError } from '../../util/links.ts';
import { provesDamage } from '../../verify/verify.ts';
import type { LogApplier } from '../from-member/data-dir-source.ts';
import { reconstructionText } from '../from-member/reconstruction.ts';
import { SalvageableDatabase } from '../from-member/shortfall.ts';
import { openMember } from '../prepare/open-member.ts';
import type { BackupInputs } from '../prepare/types.ts';
import { factsOf } from './collect.ts';
import { describeSource, isSurvivor } from './rank.ts';
import type { DataSource } from './types.ts';

/** Whether the first look at a disk found its database unreadable, or without a raft log that continues it. */
export function isUnreadable({ disk, unfit, clusterId }: DataSource): boolean {
  return disk !== undefined && unfit === true && clusterId === undefined;
}

interface CheckedDisk {
  /** The facts of the reconstructed data, or the source with the reason why it is unfit. */
  readonly source: DataSource;
  /** Set if its database can be opened, but is damaged. */
  readonly damage?: ErrorCode | undefined;
  /** Set if its intact pages may have newer data than the source that takes its place. */
  readonly salvageable?: SalvageableDatabase | undefined;
}

export async function checkDisk(source: DataSource, applier: LogApplier, inputs: BackupInputs, context: JobContext): Promise<CheckedDisk> {
  const { kind, place, disk } = source;
  if (disk === undefined || (source.unfit === true && !isUnreadable(source))) return { source };
  try {
    const opened = await openMember({ ...applier, path: disk.dataDir, walDir: disk.walDir, planned: true }, inputs, context);
    await opened.close();
    const { reconstruction, directory } = opened;
    if (reconstruction === undefined) return { source };
    const facts = factsOf(directory);
    const doubt = `its database is damaged, and its data is ${reconstructionText(reconstruction)}`;
    return { source: { kind, place, disk, ...facts, doubts: [doubt, ...facts.doubts], reconstructed: true } };
  } catch (error) {
    if (!(error instanceof WardenError)) throw error;
    // Without a scratch directory nothing is known about the disk, so older data must not take its place.
    const isScratchRefused = error instanceof UntrustedLinkError && !(await mayFollow(applier.directory));
    if (isScratchRefused) throw error;
    const unfit = { ...source, doubts: [messageWithHint(error)], unfit: true } as const;
    const salvageable = error instanceof SalvageableDatabase ? error : undefined;
    if (provesDamage(error.code)) return { source: unfit, damage: cannotBeOpened(error) ? undefined : error.code, salvageable };
    if (salvageable !== undefined) return { source: unfit, salvageable };
    if (error.code !== 'refused' && error.code !== 'disk-failed') throw error;
    return { source: source.unfit === true ? source : unfit };
  }
}

/** @throws WardenError `refused` if stored data would replace a damaged database that has newer writes */
export function refuseOlderThanSalvage(salvageable: SalvageableDatabase | undefined, source: DataSource | undefined): void {
  if (source === undefined || isSurvivor(source) || source.revision === undefined) return;
  salvageable?.requireCoveredBy({ label: describeSource(source), clusterId: source.clusterId, revision: BigInt(source.revision) });
}

/** Such a file counts as no data, for which `recover` has its own exit code. */
function cannotBeOpened({ code, cause }: WardenError): boolean {
  const isTruncated = cause instanceof Damage && cause.finding.page === undefined;
  return code === 'not-bolt' || isTruncated;
}
