/**
 * Opens a member's data. If its database is damaged, the raft log is applied to the first base that works: a backup, an
 * empty database, the database's older meta page, or with `--salvage` its intact pages. All of that happens in a scratch directory.
 */
import { join } from 'node:path';
import { findMemberDirectory } from '../../data-dir/moved-away.ts';
import { type OpenFile, openFile } from '../../archive/file-access.ts';
import { type Bolt, openEachMeta } from '../../boltdb/bolt.ts';
import { asError, type ErrorCode, provesDamage, refused, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { UntrustedLinkError } from '../../util/links.ts';
import { readAhead } from '../build/database/build.ts';
import { makeDrillDirectory } from '../../data-dir/drill-directory.ts';
import type { SourceContext } from '../build/snapshot-source.ts';
import { newestOfCluster, type WithBases, withCheckedValues } from './check-values.ts';
import { type DataDirOptions, type DataDirSource, findUser, identityOf, openDataDirSource } from './data-dir-source.ts';
import { type Attempt, type Replayed, replayFromStart, replayOntoBackup, replayOntoTree, withDatabase } from './replay.ts';
import { inspectRaftLog, ownerText, UnusableDatabase, walDirectoryIn } from './inspect.ts';
import { discardHistory, NO_LOSS, type Salvaged, salvageTree, saveOlderVersions } from './salvage.ts';
import { type RaftLog, readRaftLog } from './raft-log.ts';
import { readFile, scanFile, writeBase } from './read-database.ts';
import { baseText, type Loss, lossSentences, type Reconstruction, reconstructionText } from './reconstruction.ts';
import { valueCheckSentences } from './value-check.ts';
import { choiceOfLoss, findShortfall, readReachedRevision, SalvageableDatabase, type SalvageChance } from './shortfall.ts';

/** These are problems of this host. A worse base must not be used because of them. */
const HOST_ERRORS: ReadonlySet<ErrorCode> = new Set(['disk-full', 'failed', 'timeout', 'interrupted']);

/**
 * @throws SalvageableDatabase if only a loss leads on, and the operator has chosen none
 * @throws WardenError the damage of the database if no base works, and the errors of {@link openDataDirSource}
 */
export async function openMemberData(options: DataDirOptions, withBases: WithBases, context: SourceContext): Promise<DataDirSource> {
  const source = await openDataDirSource(options, context).catch((error: unknown) => {
    context.signal.throwIfAborted();
    if (!isUnusable(error)) throw error;
    return reconstruct(error, options, withBases, context);
  });
  const { shortLog, directory } = source;
  if (shortLog === undefined || directory.database === undefined) return source;
  const checked = await withCheckedValues({ source, database: directory.database, covered: shortLog.covered, options }, withBases, context);
  return { ...checked, notes: [...checked.notes, ...valueCheckSentences(checked.valueCheck)] };
}

async function reconstruct(
  damage: WardenError,
  options: DataDirOptions,
  withBases: WithBases,
  context: SourceContext,
): Promise<DataDirSource> {
  const { signal } = context;
  const wholeLog = await readRaftLog(walDirectoryIn(options), 0, signal).catch((error: unknown) => asError(error).message);
  if (typeof wholeLog === 'string') throw provesDamage(damage.code) ? exhausted(damage, [wholeLog], false) : damage;
  const file = await openFile(databaseIn(options)).catch(() => undefined);
  try {
    const trees = file === undefined ? [] : await openEachMeta(readAhead(file), signal).catch(() => []);
    const reached = await readReachedRevision(trees, signal);
    const search = new BaseSearch({ options, wholeLog, context }, { damage, file, trees, reached });
    const chance = { options, clusterId: hex(wholeLog.clusterId), reached, fallback: undefined };
    const canSalvage = trees.length > 0 && !(damage instanceof UnusableDatabase);

    const onBackup = await search.tryBackups(withBases);
    const isShort = canSalvage && onBackup !== undefined && onBackup.summary.head.revision < reached;
    const found = isShort
      ? await chooseLoss(onBackup, chance, search, withBases)
      : (onBackup ?? (await search.tryOwnFiles()) ?? (await search.trySalvage(withBases)));
    if (found !== undefined) return found;

    const offersSalvage = canSalvage && options.salvage === undefined;
    const error = exhausted(damage, search.skipped, offersSalvage);
    throw offersSalvage ? new SalvageableDatabase(error, chance) : error;
  } finally {
    await file?.close();
  }
}

/**
 * The raft log ends before the damaged database, so a backup with that log lacks writes that the intact pages have.
 * @param onBackup is closed unless it is returned
 */
async function chooseLoss(
  onBackup: DataDirSource,
  chance: SalvageChance & { readonly options: DataDirOptions },
  search: BaseSearch,
  withBases: WithBases,
): Promise<DataDirSource | undefined> {
  const { salvage, acceptsMissingWrites } = chance.options;
  const { revision } = onBackup.summary.head;
  let chosen: DataDirSource | undefined;
  try {
    if (salvage?.confirmed !== undefined) chosen = await search.trySalvage(withBases);
    else if (salvage !== undefined) chosen = (await search.trySalvage(withBases, revision)) ?? onBackup;
    else if (acceptsMissingWrites === true) chosen = onBackup;
    else {
      const fallback = { label: `backup ${onBackup.reconstruction?.backup} with the readable part of the raft log`, revision };
      throw new SalvageableDatabase(choiceOfLoss(chance, fallback), { ...chance, fallback });
    }
    return chosen;
  } finally {
    if (chosen !== onBackup) await onBackup.close();
  }
}

/** A bad sector fails the read. */
function isUnusable(error: unknown): error is WardenError {
  return error instanceof UnusableDatabase || (error instanceof WardenError && (provesDamage(error.code) || error.code === 'disk-failed'));
}

function exhausted(damage: WardenError, reasons: readonly string[], maySalvage: boolean): WardenError {
  if (damage instanceof UnusableDatabase) return damage;
  return new WardenError(damage.code, [`the member's database is damaged: ${damage.message}`, ...reasons].join('; '), {
    hint: `use the data of another member, or name the store of the backups with --from, and an older backup with --onto.${maySalvage ? ' As a last resort, --salvage keeps what is intact, and lists what is lost.' : ''} Nothing was changed`,
    cause: damage,
  });
}

interface DamagedDatabase {
  readonly damage: WardenError;
  readonly file: OpenFile | undefined;
  /** The database as each valid meta page has it, newest first. */
  readonly trees: readonly Bolt[];
  /** The newest revision in its intact pages. */
  readonly reached: bigint;
}

type Base = Pick<Reconstruction, 'base' | 'backup' | 'loss'> & Partial<Pick<Reconstruction, 'revision'>>;

type Built<Result> = Result & { readonly scratch: string; readonly close: () => Promise<void> };

function sizeOf({ holes, doubtfulKeys, unlistedEstimate }: Loss): number {
  return Math.max(holes.length, doubtfulKeys.length + unlistedEstimate);
}

function databaseIn({ path }: DataDirOptions): string {
  return join(findMemberDirectory(path), 'snap', 'db');
}

type Salvage = Built<Salvaged> & { readonly revision: bigint };

/** Each revision by which a salvage ends earlier counts as one lost record. */
function losesLess(one: Salvage, other: Pick<Salvage, 'loss' | 'revision'>): boolean {
  return sizeOf(one.loss) + Number(other.revision - one.revision) < sizeOf(other.loss);
}

function isSameLoss(confirmed: Loss, found: Loss): boolean {
  return JSON.stringify([confirmed.holes, confirmed.doubtfulKeys]) === JSON.stringify([found.holes, found.doubtfulKeys]);
}

class BaseSearch {
  readonly skipped: string[] = [];
  readonly #job: Omit<Attempt, 'scratch'>;
  readonly #damaged: DamagedDatabase;

  constructor(job: Omit<Attempt, 'scratch'>, damaged: DamagedDatabase) {
    this.#job = job;
    this.#damaged = damaged;
  }

  async tryBackups(withBases: WithBases): Promise<DataDirSource | undefined> {
    let found: DataDirSource | undefined;
    await withBases(async (bases) => {
      const own = newestOfCluster(bases, hex(this.#job.wholeLog.clusterId));
      if (own.length === 0) this.skipped.push('no backup of its cluster was found');
      for (const stored of own) {
        const build = async (attempt: Attempt): Promise<Replayed> => replayOntoBackup(await stored.open(), attempt);
        found ??= await this.#try({ base: 'backup', backup: stored.id }, build, stored.databaseBytes);
      }
    }).catch((error: unknown) => this.#skip('the backups cannot be listed', error));
    return found;
  }

  async tryOwnFiles(): Promise<DataDirSource | undefined> {
    const { trees } = this.#damaged;
    let found = await this.#try({ base: 'empty-database' }, replayFromStart);
    // The newest tree has failed already, unless the damage is in a meta page or in the freelist, which is not copied.
    const isNewestTried = trees.length === 2 && trees[0]!.meta.freelist === undefined;
    for (const tree of trees.slice(isNewestTried ? 1 : 0))
      found ??= await this.#try({ base: 'older-meta-page' }, (attempt) => replayOntoTree(tree, attempt));
    return found;
  }

  /**
   * Salvages each tree, and keeps the result that has lost least.
   * @param rivalRevision where a complete result from another base ends. The salvage must lose less than that.
   */
  async trySalvage(withBases: WithBases, rivalRevision?: bigint): Promise<DataDirSource | undefined> {
    const { options, context } = this.#job;
    const { damage, trees } = this.#damaged;
    if (options.salvage === undefined || damage instanceof UnusableDatabase) return undefined;
    const { bump, confirmed } = options.salvage;
    const best = await this.#salvageBest(trees);
    if (best === undefined) return undefined;
    if (rivalRevision !== undefined && !losesLess(best, { loss: NO_LOSS, revision: rivalRevision })) {
      this.skipped.push('a salvage would lose more');
      await best.close();
      return undefined;
    }
    try {
      if (confirmed !== undefined && !isSameLoss(confirmed, best.loss))
        throw refused(
          `${options.path} has changed, and would lose other keys than were confirmed`,
          'run `etcd-warden recover --undo`, then start again',
        );
      const olderVersions = options.planned || best.loss.holes.length === 0 ? null : await this.#saveOlderVersions(best, withBases);
      if (bump !== undefined) await discardHistory(best.file, bump, context.signal);
      return await this.#describe({ base: 'salvage', revision: String(best.revision), loss: { ...best.loss, olderVersions } }, best);
    } catch (error) {
      await best.close();
      throw error;
    }
  }

  /** Each meta page has its own tree. @returns the salvage that loses the least; the caller closes it */
  async #salvageBest(trees: readonly Bolt[]): Promise<Salvage | undefined> {
    let best: Salvage | undefined;
    try {
      for (const tree of trees) {
        const salvage = await this.#salvage(tree);
        if (salvage === undefined) continue;
        if (best === undefined || losesLess(salvage, best)) {
          await best?.close();
          best = salvage;
        } else {
          await salvage.close();
        }
        const isComplete = sizeOf(best.loss) === 0 && best.loss.lostEnd === undefined;
        if (isComplete) break;
      }
      return best;
    } catch (error) {
      await best?.close();
      throw error;
    }
  }

  #salvage(tree: Bolt): Promise<Salvage | undefined> {
    const { context } = this.#job;
    return this.#build({ base: 'salvage' }, async (attempt) => {
      const salvaged = await salvageTree(tree, attempt);
      const revision = await withDatabase(salvaged.file, context.signal, async (_, { head }) => head.revision);
      const lostEnd = await findShortfall(salvaged, this.#damaged, sizeOf(salvaged.loss) === 0, context.signal);
      if (sizeOf(salvaged.loss) > 0) await discardHistory(salvaged.file, 0n, context.signal);
      await scanFile(salvaged.file, context);
      return { ...salvaged, revision, loss: { ...salvaged.loss, lostEnd } };
    });
  }

  async #saveOlderVersions({ file, loss, scratch }: Built<Salvaged>, withBases: WithBases): Promise<Loss['olderVersions']> {
    const { options, wholeLog, context } = this.#job;
    const databases = [databaseIn(options)];
    await withBases(async (bases) => {
      const newest = await bases.find(({ clusterId }) => clusterId === hex(wholeLog.clusterId))?.open();
      if (newest !== undefined) databases.push(await writeBase(newest.source, join(scratch, 'backup.db'), context.signal));
    }).catch((error: unknown) => this.#skip('older versions cannot be read from a backup', error));
    const parent = options.olderVersionsDirectory ?? options.directory;
    const target = join(parent, `older-versions-${hex(wholeLog.clusterId)}-${wholeLog.last.index}.db`);
    const keys = await saveOlderVersions({ salvaged: file, loss, databases, target }, context.signal);
    return keys === 0 ? null : { file: target, keys };
  }

  async #try(base: Base, build: (attempt: Attempt) => Promise<Replayed>, bytes?: number): Promise<DataDirSource | undefined> {
    const buildExactly = async (attempt: Attempt): Promise<Replayed> => {
      const replayed = await build(attempt);
      await scanFile(replayed.file, attempt.context);
      const shortfall = await findShortfall(replayed, this.#damaged, true, attempt.context.signal);
      // Even a part of the log makes a backup newer.
      if (shortfall !== undefined && base.base !== 'backup') throw refused(shortfall, 'restore a backup');
      return shortfall === undefined ? replayed : { ...replayed, warnings: [shortfall] };
    };
    const built = await this.#build(base, buildExactly, bytes);
    return built && this.#describe(base, built);
  }

  /** @returns undefined if the base cannot be used */
  async #build<Result>(base: Base, build: (attempt: Attempt) => Promise<Result>, bytes = 0): Promise<Built<Result> | undefined> {
    const { options, context } = this.#job;
    context.progress({ step: 'build', message: `the database in ${options.path} is damaged: trying ${baseText(base)}` });
    const copies = base.base === 'salvage' ? 3 : 2;
    const needed = copies * Math.max(bytes, this.#damaged.file?.size ?? 0);
    const scratch = await makeDrillDirectory(options.directory, needed, { what: 'the reconstruction of the database' });
    try {
      return { ...(await build({ ...this.#job, scratch: scratch.path })), scratch: scratch.path, close: () => scratch.remove() };
    } catch (error) {
      await scratch.remove();
      this.#skip(`the raft log cannot be applied to ${baseText(base)}`, scratch.explain(error));
      return undefined;
    }
  }

  #skip(what: string, error: unknown): void {
    this.#job.context.signal.throwIfAborted();
    if (error instanceof UntrustedLinkError) throw error;
    if (!(error instanceof WardenError) || HOST_ERRORS.has(error.code)) throw error;
    this.skipped.push(`${what}: ${error.message}`);
  }

  async #describe(base: Base, { file, log: applied, warnings, etcdOrigin, shortLog, close }: Built<Replayed>): Promise<DataDirSource> {
    const { options, context } = this.#job;
    const { path, walDir } = options;
    const { signal } = context;
    const { summary, databaseBytes } = await withDatabase(file, signal, async (db, found) => ({
      summary: found,
      databaseBytes: db.length,
    }));
    const { writtenMs } = await inspectRaftLog(path, walDir, { summary, databaseBytes }, signal);
    const log: RaftLog = { ...applied, first: applied.last.index + 1, entries: [] };
    const damage = this.#damaged.damage.message;
    const reconstruction = { revision: String(summary.head.revision), ...base, damage, skipped: this.skipped };
    return {
      name: path,
      backup: undefined,
      clusterId: hex(log.clusterId),
      identity: identityOf(log, log.last, summary, base),
      databaseBytes,
      proof: undefined,
      encrypted: false,
      kubernetes: summary.kubernetes,
      summary,
      directory: { path, database: file, databaseBytes, summary, applied: log.last, log, warnings, writtenMs },
      usedBy: await findUser(options, signal),
      noEtcd: undefined,
      etcdOrigin,
      lostEntries: 0,
      shortLog,
      reconstruction,
      notes: [
        `${path} belongs to ${ownerText(log)}, whose raft log ends at entry ${log.last.index} of term ${log.last.term}`,
        `its database is damaged: ${damage}`,
        `its data is ${reconstructionText(reconstruction)}`,
        ...warnings,
        ...lossSentences(reconstruction),
      ],
      close,
      readInto: (sink, readSignal) => readFile(file, { path }, sink, { ...context, signal: readSignal }),
    };
  }
}
