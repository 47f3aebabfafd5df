/**
 * Checks that a backup and the changes after it belong to the same history. After a rollback, etcd reuses revision
 * numbers for different writes, and an older change log may have both histories under one generation.
 */
import type { Bolt, Bucket } from '../../boltdb/bolt.ts';
import { compareFingerprints, fingerprintOf, saltOf } from '../../catalog/history/fingerprints.ts';
import type { Backup } from '../../catalog/types.ts';
import type { BuildOptions } from '../../changes/build-database.ts';
import { firstRevision } from '../../changes/recovery-window.ts';
import { parseFingerprint } from '../../format/fingerprint.ts';
import type { RecoveryPoint } from './types.ts';
import { ChangesError } from './errors.ts';

/** How many later backups have their fingerprints compared. A backup's samples are densest near its own revision. */
const MAX_LATER_BACKUPS = 8;

export class HistoryContinuityCheck {
  readonly #point: RecoveryPoint;
  readonly #salt: string;
  /** Maps the fingerprint of each record that the changes continue from to the last revision before those changes. */
  readonly #links = new Map<string, bigint>();
  /** The last revision before each segment, and whether the segment identifies the records that it continues from. */
  readonly #segments: { readonly after: bigint; readonly isComparable: boolean; linked: boolean }[] = [];
  #reached: bigint;

  constructor(point: RecoveryPoint) {
    this.#point = point;
    this.#salt = saltOf(point.backup.manifest);
    this.#reached = BigInt(point.backup.manifest.revision);
  }

  /** The last complete revision of the build. */
  get reached(): bigint {
    return this.#reached;
  }

  /** The callbacks for the database build. */
  get callbacks(): Required<Pick<BuildOptions, 'onComplete' | 'onSegment' | 'onEarlier' | 'onCommon'>> {
    return {
      onComplete: (revision) => (this.#reached = revision),
      onSegment: (header) => void this.#segments.push({ after: this.#reached, isComparable: saltOf(header) === this.#salt, linked: false }),
      onEarlier: (records) => (this.#segments.at(-1)?.isComparable === false ? undefined : this.#link(records)),
      onCommon: (record) => this.#link([fingerprintOf(record, this.#salt)]),
    };
  }

  #link(records: readonly string[]): void {
    for (const record of records) this.#links.set(record, this.#reached);
    const segment = this.#segments.at(-1);
    if (segment !== undefined) segment.linked = true;
  }

  /**
   * An older change log may continue after a rollback, without a trace of it.
   * @param provedAt the last revision at which a member had the same data
   */
  unlinked(provedAt: bigint | undefined): string | undefined {
    const first = this.#segments.find(({ after, linked }) => !linked && (provedAt === undefined || after >= provedAt));
    return (
      first &&
      `cannot determine whether the changes after revision ${first.after} continue the same history, because an older release recorded them, or etcd had compacted the preceding revisions: spot-check some values`
    );
  }

  /**
   * @param db the database that was built
   * @param provedAt the last revision at which a member had the same data. This outweighs the records of a backup
   * @returns a warning for the user if it is unknown whether later backups continue this history
   * @throws WardenError `changes-damaged`
   */
  async check(db: Bolt, provedAt: bigint | undefined, signal: AbortSignal): Promise<string | undefined> {
    const { backup, revision, later = [] } = this.#point;
    const records = await db.bucket('key', signal);
    if (records === undefined) return undefined;
    const head = { revision, compactRevision: BigInt(backup.manifest.compactRevision) };
    // A hash does not prove the changes after its revision.
    const unproved = [...this.#links].filter(([, after]) => provedAt === undefined || after >= provedAt).map(([text]) => text);
    const links = await compareFingerprints(unproved, records, head, { salt: this.#salt, signal });
    if (links.kind === 'other') throw this.#mixedHistoriesError(links.reason);
    const nearest = later
      .filter(({ manifest }) => BigInt(manifest.revision) > BigInt(backup.manifest.revision))
      .slice(0, MAX_LATER_BACKUPS);
    let warning: string | undefined;
    for (const each of nearest) {
      const { newest, same, reason } = await this.#compareLater(each, records, head, signal);
      if (reason === undefined) continue;
      // The newer records belong to the history of the later backup, but the older records do not.
      if (newest === 'same' && (provedAt === undefined || same! > provedAt))
        throw this.#mixedHistoriesError(`${reason} as in backup ${each.id}`);
      warning ??=
        newest === 'same'
          ? `${reason} as in backup ${each.id}, but a member had the same data as this restore: verify that backup`
          : `backup ${each.id} has a different history: ${reason}. The cluster was rolled back to an earlier state between them`;
    }
    return warning;
  }

  /** @returns whether the newest common record is the same, its revision if so, and a difference if there is one */
  async #compareLater(
    { manifest }: Backup,
    records: Bucket,
    head: { readonly revision: bigint; readonly compactRevision: bigint },
    signal: AbortSignal,
  ): Promise<{ readonly newest?: 'same' | 'other' | undefined; readonly same?: bigint | undefined; readonly reason?: string }> {
    const texts = (manifest.history?.records ?? []).toSorted((a, b) => Number(mainOf(b) - mainOf(a)));
    let newest: 'same' | 'other' | undefined;
    let same: bigint | undefined;
    for (const text of texts) {
      const compared = await compareFingerprints([text], records, head, { salt: saltOf(manifest), signal });
      if (compared.kind === 'unknown') continue;
      newest ??= compared.kind;
      if (compared.kind === 'same') same ??= mainOf(text);
      if (compared.kind === 'other') return { newest, same, reason: compared.reason };
    }
    return { newest };
  }

  #mixedHistoriesError(reason: string): ChangesError {
    const { backup, revision, later = [] } = this.#point;
    const holder = later.find(({ manifest }) => firstRevision(manifest) <= revision && revision <= BigInt(manifest.revision));
    return new ChangesError(
      'changes-damaged',
      `the changes after backup ${backup.id} up to revision ${revision} mix two histories of the cluster: ${reason}`,
      holder === undefined
        ? `restore a backup without the change log, such as ${backup.id}`
        : `backup ${holder.id} has revision ${revision} in its own history: specify that backup with --revision ${revision}`,
    );
  }
}

function mainOf(text: string): bigint {
  return parseFingerprint(text)?.main ?? 0n;
}
