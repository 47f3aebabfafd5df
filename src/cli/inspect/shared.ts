/** What the commands that inspect a snapshot share: they open it with its keys, format keys, report a missing one, and summarize. */
import { isUtf8 } from 'node:buffer';
import { loadIdentities } from '../../archive/age/age.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import { usageError, WardenError } from '../../errors.ts';
import type { PastSources } from '../../inspect/before-deletion/past.ts';
import { displayKey } from '../../inspect/display/text.ts';
import type { ShownValue } from '../../inspect/display/value.ts';
import { openKeyDirectory } from '../../inspect/key-directory.ts';
import { isFileReference, openSnapshot } from '../../inspect/open.ts';
import { onlyKey, prefixRange } from '../../inspect/range.ts';
import { changeAt, liveAt, readRevisionRange, type RevisionRange } from '../../inspect/revisions.ts';
import { findSimilarKeys } from '../../inspect/similar-keys.ts';
import type { KeyDirectory, KeyEntry, KeyRange, OpenedSnapshot } from '../../inspect/types.ts';
import { command } from '../../util/quote.ts';
import { nullable } from '../../util/values.ts';
import { firstGiven, numberOption, type CommandResult } from '../command.ts';
import { printNote } from '../output/terminal.ts';
import { settingsForFile, storesNamed, withCatalog, withChangeStores } from '../selection.ts';
import type { ChangesInvocation, KeyInvocation } from './flags.ts';

/** The argument that selects the running cluster instead of a backup. */
export const LIVE = 'live';

/** The sources are loaded once for all snapshots of a command. */
export interface Sources extends PastSources {
  /** Undefined if the command reads only files. */
  readonly cluster: string | undefined;
}

export interface InspectedSnapshot {
  readonly snapshot: OpenedSnapshot;
  readonly directory: KeyDirectory;
  readonly indexed: boolean;
  readonly held: RevisionRange;
}

export interface WrittenKeys {
  readonly key: Buffer;
  /** Whether all keys that start with `key` are meant. */
  readonly prefix: boolean;
}

export function rangeOf({ key, prefix }: WrittenKeys): KeyRange {
  return prefix ? prefixRange(key) : onlyKey(key);
}

/** Whether the command writes keys from the backup to the cluster. */
export function isPut({ options }: Pick<KeyInvocation, 'options'>): boolean {
  return options.put === true || options.putPrefix === true;
}

/** Whether the output is made for a pipe into another command, such as kubectl. */
export function isForPipe({ options }: Pick<KeyInvocation, 'options'>): boolean {
  return options.yaml === true || options.asStored === true || options.raw === true;
}

/** Whether the data may reach a cluster, so that `signing.trusted` applies to all of it. */
export function checksSignatures(invocation: Pick<KeyInvocation, 'options'>): boolean {
  return isPut(invocation) || (isForPipe(invocation) && invocation.options.acceptUnsigned !== true);
}

/** Files require neither a store nor a configuration. */
export async function withSources(
  invocation: KeyInvocation,
  references: readonly string[],
  work: (sources: Sources) => Promise<CommandResult>,
): Promise<CommandResult> {
  if (references.includes(LIVE))
    throw usageError(
      'only `get` and `diff` can read the running cluster',
      'specify a backup, such as `latest`, or use `etcdctl get --prefix --keys-only PREFIX`',
    );
  if (references.every(isFileReference)) {
    if (invocation.options.store !== undefined) throw usageError('--store does not work with a file');
    return work({
      cluster: undefined,
      catalog: undefined,
      stores: [],
      changeStores: [],
      identities: await loadIdentities(settingsForFile(invocation.loaded)),
    });
  }
  return withCatalog(
    invocation,
    async (backupSource) => {
      const { stores, cluster, settings, catalog } = backupSource;
      storesNamed(invocation, stores);
      return withChangeStores(invocation, backupSource, async (changeStores) =>
        work({ cluster, catalog, stores, changeStores, identities: await loadIdentities(settings) }),
      );
    },
    {
      signed: checksSignatures(invocation),
      hidden: isPut(invocation),
      notesUnreachable: true,
      onNewerName: isPut(invocation) ? 'refuse' : 'note',
    },
  );
}

export async function withSnapshot<Result>(
  invocation: KeyInvocation,
  sources: Sources,
  reference: string,
  work: (opened: InspectedSnapshot) => Promise<Result>,
): Promise<Result> {
  const { signal, progress, config } = invocation.context;
  const note = (sentence: string): void => printNote(invocation.output, sentence);
  const { identities, catalog } = sources;
  const common = { identities, signal, note, progress, scratchDirectory: scratchDirectory(config), signedObjects: catalog?.signedObjects };
  const snapshot = await openSnapshot(reference, { ...sources, ...common, store: invocation.options.store });
  try {
    const held = await readRevisionRange(snapshot, signal);
    if (held.newer !== undefined) note(`${snapshot.name} may contain more than is shown: ${held.newer}`);
    const { directory, ...index } = await openKeyDirectory(snapshot, common);
    try {
      return await work({ snapshot, directory, ...index, held });
    } finally {
      await directory.close();
    }
  } finally {
    await snapshot.close();
  }
}

/**
 * Parses a key or prefix from the command line.
 * @throws WardenError `usage`
 */
export function keyArgument({ options }: Pick<KeyInvocation, 'options'>, text = ''): Buffer {
  if (options.base64Key !== true) return Buffer.from(text);
  const key = Buffer.from(text, 'base64');
  // Node ignores invalid base64 characters, which would select a different key.
  if (key.toString('base64').replace(/=+$/u, '') !== text.replace(/=+$/u, ''))
    throw usageError(`${JSON.stringify(text)} is not valid base64`, 'omit --base64-key for plain text');
  return key;
}

export function keyJson(key: Buffer): { readonly key: string; readonly keyEncoding: 'utf8' | 'base64' } {
  const keyEncoding = isUtf8(key) ? 'utf8' : 'base64';
  return { key: key.toString(keyEncoding), keyEncoding };
}

/** Omits the value of a masked secret. */
export function valueJson(value: Buffer, { masked, content, kubernetes, sealedBy }: ShownValue): Record<string, unknown> {
  const encoding = isUtf8(value) ? 'utf8' : 'base64';
  return {
    valueBytes: value.length,
    value: masked ? null : value.toString(encoding),
    valueEncoding: masked ? 'masked' : encoding,
    masked,
    content,
    kubernetes: kubernetes ?? null,
    encryptedBy: sealedBy ?? null,
  };
}

export function snapshotJson({ snapshot, held, indexed }: InspectedSnapshot): Record<string, unknown> {
  const { name, store, backup } = snapshot;
  const { first: firstRevision, last: revision } = held;
  return nullable({ name, store: store?.name, time: backup?.manifest.time, firstRevision, revision, indexed });
}

export function liveJson(revision: bigint): Record<string, unknown> {
  return { name: LIVE, store: null, time: null, firstRevision: null, revision, indexed: null };
}

/** Formats a lease ID in hex, as etcdctl does. Returns null if there is no lease. */
export function leaseJson(lease: bigint): string | null {
  return lease === 0n ? null : BigInt.asUintN(64, lease).toString(16);
}

/** Builds the error for a key that does not exist at this revision. The hint reports what is known about the key. */
export async function notFound(
  { directory, snapshot, held, indexed }: InspectedSnapshot,
  key: Buffer,
  entry: KeyEntry | undefined,
  at: bigint,
  signal: AbortSignal,
): Promise<WardenError> {
  const name = displayKey(key);
  const change = entry && changeAt(entry, at);
  if (change !== undefined) {
    const before = change.main - 1n;
    const readable = before >= held.first && liveAt(entry!, before) !== undefined;
    return new WardenError('nothing-found', `${name} was deleted at revision ${change.main}`, {
      hint: readable
        ? `to see the last value, add --revision ${before}`
        : `an older backup may contain it: \`${command('etcd-warden', 'history', snapshot.backup?.id ?? 'latest', key.toString(), '--all')}\``,
    });
  }
  const first = entry?.revisions.find(({ tombstone }) => !tombstone);
  if (first !== undefined)
    return new WardenError('nothing-found', `${name} did not exist yet at revision ${at} of ${snapshot.name}`, {
      hint: `it was created at revision ${first.createRevision}`,
    });
  // Without an index, the search would re-read the entire file.
  const similar = indexed ? await findSimilarKeys(directory, key, at, signal) : [];
  return new WardenError('nothing-found', `${snapshot.name} has no key ${name}`, {
    hint:
      similar.length === 0
        ? 'list the keys with `etcd-warden keys latest`; Kubernetes keys start with /registry/, or with /kubernetes.io/ on OpenShift'
        : similar.every((one) => one.subarray(0, key.length).equals(key))
          ? `there are keys with this prefix: \`${command('etcd-warden', 'keys', snapshot.name, key.toString())}\` lists them`
          : `similar keys: ${similar.map(displayKey).join(', ')}`,
  });
}

// Parses the flags of `keys --summary` and `changes --summary`.

const DEFAULT_DEPTH = 3;

export interface SummaryOptions {
  readonly limit: number;
  readonly depth: number;
  readonly separator: string;
}

export function summaryOptions(invocation: Pick<ChangesInvocation, 'options'>): SummaryOptions {
  const limit = numberOption(invocation, 'limit', 1) ?? Infinity;
  const depth = numberOption(invocation, 'depth', 0) ?? DEFAULT_DEPTH;
  const separator = invocation.options.separator ?? '/';
  if (separator === '') throw usageError('--separator must not be empty');
  return { limit, depth, separator };
}

/** @throws WardenError `usage` if a flag is given that applies only to a summary */
export function requireSummary({ options }: Pick<ChangesInvocation, 'options'>, more: readonly 'limit'[] = []): void {
  const misplaced = firstGiven(options, ['depth', 'separator', ...more]);
  if (misplaced !== undefined) throw usageError(`${misplaced} also needs --summary`, 'add --summary');
}
