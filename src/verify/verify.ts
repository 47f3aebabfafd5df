/** Verifies stored backups, and records the results next to them. */
import { CONTENT_ERROR_CODES } from '../boltdb/errors.ts';
import { dateAfterStoredChecks, writeCheck } from '../catalog/facts.ts';
import { wasRemoved } from '../catalog/removal/remove.ts';
import { factContext } from '../catalog/signing.ts';
import type { Backup } from '../catalog/types.ts';
import type { JobContext } from '../context.ts';
import { asError, errorDetails, provesDamage, WardenError, type ErrorCode } from '../errors.ts';
import type { Store } from '../store/types.ts';
import { checkStoredFiles, type FilesCheck } from './stored-files.ts';
import { ContentDamagedError, reread, type RereadResult, type VerifyLevel } from './reread.ts';
import { type CheckFields, contactAfter, recordCheckRun, type StoreContact } from '../runs/write.ts';

export interface VerifyLine {
  readonly id: string;
  readonly store: string;
  /** The level that was reached. Without an identity or a proof, it is lower than requested. */
  readonly level: VerifyLevel;
  readonly outcome: 'ok' | 'failed' | 'inconclusive';
  readonly reason?: string;
  /** Absent if everything was checked, or if no identity is configured. */
  readonly code?: ErrorCode;
  /** Stored size. */
  readonly bytes: number;
  readonly keyCount?: number;
  /** The result for the files stored with the backup. It does not affect `outcome`, because restoring etcd does not need them. */
  readonly files?: FilesCheck;
}

/**
 * `failed` means that the copy is damaged. `inconclusive` means that it could not be read to the
 * end, for example because the store is down or the identity is wrong.
 */
export async function verifyCopy(
  backup: Backup,
  store: Store,
  level: VerifyLevel,
  identities: readonly string[] | undefined,
  context: JobContext,
): Promise<VerifyLine> {
  const { id, manifest } = backup;
  const lacksIdentity = manifest.stored.encryption === 'age' && identities === undefined;
  const wanted: VerifyLevel = lacksIdentity ? 'stored' : level;
  const line = { id, store: store.name, bytes: manifest.stored.bytes };
  let result: VerifyLine;
  let recordedLevel: VerifyLevel;
  try {
    const { level: reached, downgrade, keyCount, warnings = [] } = await readAsFarAsPossible(backup, store, wanted, identities, context);
    const limit =
      lacksIdentity && level !== 'stored'
        ? 'only the stored bytes were checked: the backup is encrypted, and no identity is configured'
        : downgrade?.message;
    const reason = [...warnings, ...(limit === undefined ? [] : [limit])].join('; ');
    result = {
      ...line,
      level: reached,
      outcome: 'ok',
      ...(reason === '' ? {} : { reason }),
      ...(downgrade === undefined ? {} : { code: downgrade.code }),
      ...(keyCount === undefined ? {} : { keyCount }),
    };
    recordedLevel = reached;
  } catch (thrown) {
    context.signal.throwIfAborted();
    const error = asError(thrown);
    const { code } = errorDetails(error);
    if (await wasRemoved(error, store, backup, context.signal))
      return { ...line, level: wanted, outcome: 'inconclusive', reason: `${id} was removed from ${store.name} while it was read` };
    const isDamaged = provesDamage(code);
    result = { ...line, level: wanted, outcome: isDamaged ? 'failed' : 'inconclusive', reason: error.message, code };
    recordedLevel = isDamaged ? levelOfDamage(error, code, wanted) : wanted;
    const fields = { id, store: store.name, level: wanted, error };
    context.logger.error(fields, isDamaged ? 'the backup is damaged' : 'the backup could not be verified');
  }
  const files = await checkStoredFiles(backup, store, context);
  if (files !== undefined) result = { ...result, files };
  const contact = await record({ ...result, level: recordedLevel }, manifest.cluster, store, context);
  await recordCheckRun({ ...runOf(result), kind: 'verify' }, [store], manifest.cluster, () => contact, context);
  return result;
}

/**
 * Without a matching identity, the stored bytes can still be compared. This matters because a damaged header looks like
 * a wrong identity.
 */
async function readAsFarAsPossible(
  backup: Backup,
  store: Store,
  level: VerifyLevel,
  identities: readonly string[] | undefined,
  context: JobContext,
): Promise<RereadResult> {
  try {
    return await reread(backup, store, level, identities, context);
  } catch (error) {
    if (level === 'stored' || !(error instanceof WardenError) || error.code !== 'key-missing') throw error;
    await reread(backup, store, 'stored', identities, context);
    const message = `only the stored bytes were checked: ${error.message}`;
    return { level: 'stored', downgrade: new WardenError('key-missing', message, { hint: error.hint, cause: error }) };
  }
}

/**
 * Returns the lowest level that detects this damage. In the catalog, a later success at this level clears the failure.
 * So a repaired copy counts again, even if no member can ever prove it.
 */
function levelOfDamage(error: Error, code: ErrorCode, requested: VerifyLevel): VerifyLevel {
  if (code === 'object-missing') return 'stored';
  const isContentDamage = error instanceof ContentDamagedError || CONTENT_ERROR_CODES.has(code);
  return requested === 'proved' && !isContentDamage ? 'content' : requested;
}

/** Damaged host files fail the run too. */
function runOf({ id, store, level, outcome, code, files }: VerifyLine): Omit<CheckFields, 'kind'> {
  if (outcome === 'ok' && files?.outcome === 'failed') return { backup: id, store, level, outcome: 'failed', code: 'verification-failed' };
  return { backup: id, store, level, outcome, code };
}

async function record(
  { id, level, outcome, reason, code, files }: VerifyLine,
  cluster: string,
  store: Store,
  context: JobContext,
): Promise<StoreContact> {
  const { signal, logger } = context;
  try {
    const why = { ...(reason === undefined ? {} : { reason }), ...(code === undefined || outcome === 'ok' ? {} : { code }) };
    const ofFiles = files?.outcome === 'failed' ? { files: files.outcome } : {};
    const check = { kind: 'verify', id, store: store.name, level, outcome, ...why, ...ofFiles } as const;
    const dated = await dateAfterStoredChecks(['verify'], [store], { cluster, id }, factContext(context, cluster));
    return contactAfter(await writeCheck([store], cluster, check, dated), store.name);
  } catch (error) {
    // A read-only store can be verified too.
    signal.throwIfAborted();
    logger.warn({ id, store: store.name, error: asError(error) }, 'failed to record the verification result');
    return 'failed';
  }
}
