/** Stores the files listed in `backup.files` next to a backup. A failure here never fails the etcd backup; it becomes a warning. */
import { realpath } from 'node:fs/promises';
import { hostname } from 'node:os';
import { FILE_SETS } from '../../config/formats/file-sets.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import type { Warn } from '../../format/backup-warnings.ts';
import { filesKey } from '../../format/object-keys.ts';
import type { StoredFiles } from '../../format/types.ts';
import { sandboxOf } from '../../platform/sandbox.ts';
import { targetStoresOf, withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { isWithin } from '../../util/mounts.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { orAbort } from '../../util/waiting.ts';
import { plural } from '../../util/words.ts';
import { ControlPlaneFiles } from '../kubernetes/control-plane.ts';
import { type ArchivedFiles, archiveFiles } from './archive.ts';
import { type FileProblem, reasonWithAdvice } from './read.ts';
import { selectFiles } from './selection.ts';

export interface FilesResult {
  /** The number of stored files, directories and symlinks. */
  readonly count: number;
  /** The number of files that could not be read, or that no store accepted. */
  readonly missing: number;
}

/** More would push other warnings out of the manifest. */
const MAX_WARNINGS = 5;
const MAX_LOGGED_FILES = 100;
/** The object is small, and the backup waits for it. */
const UPLOAD_TIMEOUT_MS = 60_000;

export class BackupFiles {
  /** Complete once {@link waitForArchive} has resolved. */
  readonly controlPlane = new ControlPlaneFiles();
  readonly #cluster: ClusterConfig;
  readonly #id: string;
  readonly #context: JobContext;
  readonly #warn: Warn;
  readonly #stop = new AbortController();
  readonly #archiving: Promise<ArchivedFiles | Error>;
  #object: ArchivedFiles['object'];
  #separateUpload: Promise<void> | undefined;
  #missing = 0;
  #storedCount = 0;

  /**
   * Starts reading the files while the member sends its snapshot.
   * @param urls the client URLs of the cluster
   */
  constructor(cluster: ClusterConfig, id: string, context: JobContext, warn: Warn, urls: readonly string[]) {
    this.#cluster = cluster;
    this.#id = id;
    this.#context = context;
    this.#warn = warn;
    const signal = AbortSignal.any([context.signal, this.#stop.signal]);
    this.#archiving = this.#archive(urls, signal).catch(asError);
  }

  async #archive(urls: readonly string[], signal: AbortSignal): Promise<ArchivedFiles> {
    const { backup, encryption } = this.#cluster;
    const { paths, unlisted, flagFiles, failure } = await selectFiles(backup.files, urls, signal);
    if (failure !== undefined && backup.files.includes('kubeadm'))
      this.#warn('file-unread', `the files that the flags of etcd and the API server name may not be stored: ${failure}`);
    this.controlPlane.flagFiles = flagFiles;
    const onFile = (path: string, content: Buffer): void => this.controlPlane.add(path, content);
    const { object, problems } = await archiveFiles(paths, encryption.recipients, signal, undefined, onFile);
    if (object === undefined) return { object, problems };
    const listed = object.files.paths.filter((path) => !unlisted.includes(path));
    return { object: { ...object, files: { ...object.files, paths: listed.length > 0 ? listed : object.files.paths } }, problems };
  }

  /**
   * Waits for the archive, and warns about files that could not be read.
   * @returns the `files` field of the manifest
   */
  async waitForArchive(): Promise<StoredFiles | undefined> {
    const archive = await this.#archiving;
    this.#context.signal.throwIfAborted();
    if (archive instanceof Error) {
      this.#missing = 1;
      this.#warn('files-missing', `the backup has no files from this host: ${archive.message}`);
      return undefined;
    }
    this.#object = archive.object;
    const unread = archive.problems.filter(({ kind }) => kind !== 'skipped');
    this.#missing = unread.length;
    const losses = await findListedLosses(this.#cluster.backup.files, archive.problems, this.#context.signal);
    const harmless = unread.filter((problem) => !losses.includes(problem));
    this.#warnOfProblems('file-not-stored', losses);
    this.#warnOfProblems('file-unread', harmless);
    this.#warnOfStaleFiles(archive.problems);
    const { logger } = this.#context;
    const skipped = archive.problems.filter(({ kind }) => kind === 'skipped');
    const [first] = skipped;
    if (first !== undefined) {
      const more = skipped.length === 1 ? '' : `, and ${skipped.length - 1} more like this`;
      this.#warn('file-skipped', `${first.path} was skipped: ${first.reason}${more}`);
      for (const { path, reason } of skipped.slice(0, MAX_LOGGED_FILES)) logger.debug({ path, reason }, 'file skipped');
    }
    if (this.#object === undefined) return undefined;
    const { stores, filesStores, baseStores } = this.#cluster.backup;
    const areSameStores = filesStores.length === stores.length && filesStores.every((name) => stores.includes(name));
    const hasSeparateStores = !areSameStores || baseStores !== undefined;
    return { ...this.#object.files, ...(hasSeparateStores ? { stores: filesStores } : {}) };
  }

  #warnOfProblems(code: 'file-not-stored' | 'file-unread', problems: readonly FileProblem[]): void {
    for (const problem of problems.slice(0, MAX_WARNINGS)) {
      const isStored = problem.kind === 'changed' || problem.kind === 'stale';
      const outcome = isStored ? 'may be stored in an inconsistent state' : 'is not stored';
      this.#warn(code, `${problem.path} ${outcome}: ${reasonWithAdvice(problem)}`);
    }
    const rest = problems.slice(MAX_WARNINGS);
    const moreFiles = plural(rest.length, '1 more file is', `${rest.length} more files are`);
    if (rest.length > 0) this.#warn(code, `${moreFiles} not stored or may be inconsistent; see the log`);
    for (const { path, reason } of rest.slice(0, MAX_LOGGED_FILES))
      this.#context.logger.warn({ path, reason }, 'the file is not stored or may be inconsistent');
  }

  /** This warning becomes a finding. Each file also has its own, for which retention keeps an earlier backup. */
  #warnOfStaleFiles(problems: readonly FileProblem[]): void {
    const paths = problems.filter(({ kind }) => kind === 'stale').map(({ path }) => path);
    if (paths.length === 0) return;
    const named = paths.slice(0, MAX_WARNINGS).join(', ');
    const more = paths.length > MAX_WARNINGS ? ` and ${paths.length - MAX_WARNINGS} more` : '';
    const remedy = sandboxOf() === 'service' ? 'run `systemctl restart etcd-warden`' : 'restart the pod or the container';
    this.#warn('files-stale', `on ${hostname()}, ${remedy}, so that the next backup has the new content of ${named}${more}`);
  }

  /** Call this before the manifest is written to the store. */
  async storeOn(store: Store): Promise<void> {
    if (this.#object === undefined || !this.#cluster.backup.filesStores.includes(store.name)) return;
    const { signal, logger } = this.#context;
    try {
      const key = filesKey(this.#cluster.name, this.#id);
      await store.put(key, this.#object.body, {
        signal: abortAfter(UPLOAD_TIMEOUT_MS, signal, this.#stop.signal),
      });
      this.#storedCount += 1;
      logger.debug({ id: this.#id, store: store.name, bytes: this.#object.body.length }, 'files stored');
    } catch (error) {
      signal.throwIfAborted();
      // An earlier attempt to publish on this store has written the files.
      if (error instanceof WardenError && error.code === 'object-exists') return;
      this.#warn('files-missing', `${store.name} has no files of this backup: ${asError(error).message}`);
    }
  }

  /** Uploads the files to the stores that hold only files and no backups. */
  storeSeparately(): Promise<void> {
    this.#separateUpload = this.#storeSeparately();
    return this.#separateUpload;
  }

  async #storeSeparately(): Promise<void> {
    const targets = targetStoresOf(this.#cluster);
    const filesOnlyStores = this.#cluster.backup.filesStores.filter((name) => !targets.includes(name));
    if (this.#object === undefined || filesOnlyStores.length === 0) return;
    const { config, logger, signal } = this.#context;
    try {
      await withStores(config, filesOnlyStores, logger, (opened) => Promise.all(opened.map((store) => this.storeOn(store))));
    } catch (error) {
      signal.throwIfAborted();
      this.#warn('files-missing', `the files of this backup were not stored on ${filesOnlyStores.join(', ')}: ${asError(error).message}`);
    }
  }

  result(): FilesResult {
    const count = this.#object?.files.count ?? 0;
    return this.#storedCount === 0 ? { count: 0, missing: this.#missing + count } : { count, missing: this.#missing };
  }

  /** Aborts any work that is still running after a failed backup. */
  async close(): Promise<void> {
    this.#stop.abort();
    await Promise.allSettled([this.#archiving, this.#separateUpload]);
  }
}

// Tells the paths that the user listed in `backup.files` from those that a preset adds.

/** A hung file system must not block the backup. */
const RESOLVE_TIMEOUT_MS = 5_000;

/** Returns the problems that leave the backup without the present content of a listed path, or of a file below it. */
export async function findListedLosses(
  configured: readonly string[],
  problems: readonly FileProblem[],
  signal: AbortSignal,
): Promise<FileProblem[]> {
  const losses = problems.filter(({ kind }) => kind === 'unread' || kind === 'stale');
  if (losses.length === 0) return [];
  const listed = configured.filter((each) => !Object.hasOwn(FILE_SETS, each));
  const limited = abortAfter(RESOLVE_TIMEOUT_MS, signal);
  // A listed symlink stands for its target.
  const targets = await Promise.all(listed.map((path) => orAbort(realpath(path), limited).catch(() => path)));
  const wanted = [...listed, ...targets];
  return losses.filter((loss) => wanted.some((path) => isWithin(loss.path, path)));
}
