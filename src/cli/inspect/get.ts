/** Implements `get`: reads from a backup, a file or a point in time, and prints a key or an object. */
import { asError, refused, usageError, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { snapshotSide } from '../../inspect/diff.ts';
import { mayBeObject } from '../../inspect/display/kubernetes.ts';
import { displayKey, isHarmless } from '../../inspect/display/text.ts';
import { isSecret, showValue } from '../../inspect/display/value.ts';
import { liveSide } from '../../inspect/live.ts';
import { Instructions } from '../../inspect/objects/apply.ts';
import { isNamespace, locate, type Located, missingObjectError, type Target } from '../../inspect/objects/locate.ts';
import { onlyKey } from '../../inspect/range.ts';
import { chooseRevision, liveAt } from '../../inspect/revisions.ts';
import type { KeyEntry } from '../../inspect/types.ts';
import type { KeyValue } from '../../mvcc/key-value.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import { clusterOf } from '../../store/stores.ts';
import { command } from '../../util/quote.ts';
import { formatBytes } from '../../util/units.ts';
import { firstGiven, flagOf, revisionOption, type CommandResult } from '../command.ts';
import { printNote } from '../output/terminal.ts';
import { fields, verbatim } from '../output/text.ts';
import { chosenCluster } from '../selection.ts';
import type { GetInvocation } from './flags.ts';
import {
  decrypts,
  findRemedies,
  loadKeyring,
  putCommand,
  type ShownData,
  targetArgs as typedTarget,
  undeleteCommand,
  undeleteHint,
  unsignedCommand,
} from './get-command.ts';
import { selectionFlags, targetOf } from './objects.ts';
import { inspect } from './recovery-point.ts';
import {
  type InspectedSnapshot,
  isForPipe,
  isPut,
  keyJson,
  leaseJson,
  LIVE,
  liveJson,
  notFound,
  snapshotJson,
  type Sources,
  valueJson,
  type WrittenKeys,
} from './shared.ts';

const PUT_FLAGS = ['dryRun', 'yes', 'withLease', 'withoutLease', 'onlyMissing', 'kubernetes', 'acceptCluster', 'acceptUnreadable'] as const;
const SHOW_FLAGS = ['raw', 'full', 'yaml', 'asStored'] as const;

export async function get(invocation: GetInvocation): Promise<CommandResult> {
  const { arguments: args, options, output } = invocation;
  const writes = isPut(invocation);
  const misplaced = firstGiven(options, writes ? SHOW_FLAGS : PUT_FLAGS);
  if (misplaced !== undefined) throw usageError(`${misplaced} ${writes ? 'does not work with' : 'also needs'} --put`);
  if (options.acceptUnsigned === true && !writes && !isForPipe(invocation))
    throw usageError('--accept-unsigned also needs --put, --yaml, --as-stored or --raw');
  requireOneFormat(invocation);
  const targetArgs = args.slice(1);
  if (targetArgs.length === 0 && options.namespace === undefined && options.allNamespaces !== true)
    throw usageError(
      `no key or object was specified: ${args[0]} is interpreted as the backup`,
      args[0]?.startsWith('/') === true
        ? `name the backup first: \`${command('etcd-warden', 'get', 'latest', args[0])}\``
        : 'for example: `etcd-warden get latest deployment/web -n shop`',
    );
  const target = targetOf(invocation, targetArgs);
  if (options.putPrefix === true && target.certain && target.selection?.name !== undefined)
    throw usageError(
      '--put-prefix requires a key prefix',
      `for one object: \`${putCommand(invocation, typedTarget(invocation), '--put')}\``,
    );
  if (options.encryptionConfig !== undefined && !decrypts(invocation))
    printNote(
      output,
      '--encryption-config has no effect here: only --show-secrets decrypts, and --raw and --put keep the stored bytes',
      'warning',
    );
  if (args[0] === LIVE) {
    if (!writes) return getLive(invocation, target);
    throw usageError('--put requires a backup, not the running cluster', undeleteHint(invocation));
  }
  try {
    return await inspect(invocation, (opened, sources) => getStored(invocation, target, opened, sources));
  } catch (cause) {
    if (writes || !(cause instanceof WardenError) || cause.code !== 'not-signed') throw cause;
    const hint = `this data may be forged. To print it anyway, and review it before you use it: \`${unsignedCommand(invocation)}\``;
    throw new WardenError(cause.code, cause.message, { hint, cause });
  }
}

/** @throws WardenError `usage` */
function requireOneFormat({ options, json }: GetInvocation): void {
  const formats = (['raw', 'yaml', 'asStored'] as const).filter((name) => options[name] === true);
  if (formats.length > 0 && json) throw usageError(`--${flagOf(formats[0]!)} does not work with --json`);
  if (formats.length > 1 && formats[0] === 'raw') throw usageError(`--raw does not work with --${flagOf(formats[1]!)}`);
}

/** @throws WardenError `nothing-found`, `revision-compacted`, or the error of a failed request to the cluster */
async function getLive(invocation: GetInvocation, target: Target): Promise<CommandResult> {
  const { loaded, context, options } = invocation;
  const { signal, config } = context;
  if (options.store !== undefined) throw usageError('--store does not work with `live`');
  const requested = revisionOption(invocation, 'revision');
  const targetArgs = [...invocation.arguments.slice(1), ...selectionFlags(invocation)].map((arg) => displayKey(Buffer.from(arg)));
  const { LiveRange } = await import('../../etcd/kv/live-range.ts');
  const live = new LiveRange(accessOf(clusterOf(config, chosenCluster(loaded))));
  try {
    const bounds = target.selection === undefined ? onlyKey(target.key!) : {};
    const { revision } = await live.pin(bounds, signal, requested);
    const keyring = await loadKeyring(invocation);
    const side = keyring.decrypting(liveSide(live));
    const source = 'the cluster';
    const data = { name: source, backup: undefined, keyring, side };
    const located = await locate(target, side, source, signal);
    if (located.key === undefined) return await (await import('./show-objects.ts')).printObjects(invocation, located.selection, data);
    const { key } = located;
    const found = await live.get(key, signal);
    const range = `the cluster at revision ${revision}`;
    if (found !== undefined) return await showKey(invocation, { ...found, key, at: revision, source: liveJson(revision), range }, data);
    const ofObject = await missingObjectError(located, side, source, signal);
    const atRevision = requested === undefined ? '' : ` at revision ${requested}`;
    const hint = `a backup may contain it: \`${command('etcd-warden', 'get', 'latest', ...targetArgs)}\`; ${undeleteHint(invocation)}`;
    throw ofObject ?? new WardenError('nothing-found', `the cluster has no key ${displayKey(key)}${atRevision}`, { hint });
  } catch (thrown) {
    const cause = asError(thrown);
    if (!(cause instanceof WardenError) || requested === undefined) throw cause;
    if (cause.code === 'revision-future')
      throw new WardenError('usage', `the cluster has not reached revision ${requested} yet`, { cause });
    if (cause.code !== 'revision-compacted') throw cause;
    const hint = `a backup may contain it: \`${command('etcd-warden', 'get', 'latest', ...targetArgs, '--revision', String(requested))}\``;
    throw new WardenError(cause.code, `revision ${requested} has been compacted in the running cluster`, { hint, cause });
  } finally {
    live.close();
  }
}

// Implements `get` for a backup or a file.

interface StoredData extends ShownData {
  readonly opened: InspectedSnapshot;
  readonly sources: Sources;
  readonly at: bigint;
}

type LocatedKey = Extract<Located, { readonly key: Buffer }>;

async function getStored(invocation: GetInvocation, target: Target, opened: InspectedSnapshot, sources: Sources): Promise<CommandResult> {
  const { arguments: args, options, context } = invocation;
  const { directory, snapshot, held } = opened;
  const { name, backup } = snapshot;
  const at = chooseRevision(revisionOption(invocation, 'revision'), held, name);
  const keyring = await loadKeyring(invocation, sources);
  const data = { name, backup, keyring, side: keyring.decrypting(snapshotSide(directory, at)), opened, sources, at };
  context.progress({ step: 'find', message: `searching for ${displayKey(Buffer.from(args.slice(1).join(' ')))}` });
  if (options.putPrefix === true && !target.certain) return put(invocation, { key: target.key!, prefix: true }, data);
  if (target.selection !== undefined) directory.expect?.({});
  const located: Located =
    options.putPrefix === true ? { selection: target.selection! } : await locate(target, data.side, name, context.signal);
  if (located.key !== undefined) return getKey(invocation, located, data);
  return (await import('./show-objects.ts')).printObjects(invocation, located.selection, data);
}

async function getKey(invocation: GetInvocation, located: LocatedKey, data: StoredData): Promise<CommandResult> {
  const { options, context } = invocation;
  const { opened, at, name } = data;
  const { directory, held } = opened;
  const { key } = located;
  const entry = await directory.find(key, context.signal);
  const revision = entry && liveAt(entry, at);
  if (entry === undefined || revision === undefined) throw await missingKeyError(invocation, located, entry, data);
  if (options.put === true) return put(invocation, { key, prefix: false }, data);
  const isPlainView = !invocation.json && !isForPipe(invocation);
  if (isNamespace(located) && isPlainView)
    printNote(invocation.output, `to restore a deleted namespace with its objects: \`${undeleteCommand(invocation)}\``);
  // A hint may need further reads, which reuse the buffer.
  const value = Buffer.from(await directory.value(entry, revision, context.signal));
  // Those reads must not each scan a backup that has no key index.
  directory.expect?.({});
  const range = `${name} contains revisions ${held.first} to ${held.last}`;
  return showKey(invocation, { ...revision, key, value, modRevision: revision.main, at, source: snapshotJson(opened), range }, data);
}

async function put(invocation: GetInvocation, keys: WrittenKeys, { opened, sources, at }: StoredData): Promise<CommandResult> {
  if (keys.key.length === 0)
    printNote(invocation.output, 'the prefix is empty, so --put-prefix restores ALL keys of the backup', 'warning');
  await (await import('./later-changes.ts')).noteNewerValue(invocation, keys, opened, sources);
  const { findStaleRefusal } = await import('./stale-put.ts');
  return (await import('./put.ts')).putKeys(invocation, {
    ...opened,
    ...keys,
    at,
    backups: sources.catalog?.backups ?? [],
    countsLiveOnly: keys.prefix,
    findRefusal: (plan, cluster) => findStaleRefusal(invocation, { ...keys, ...cluster, plan, opened, sources }),
  });
}

async function missingKeyError(
  invocation: GetInvocation,
  located: LocatedKey,
  entry: KeyEntry | undefined,
  { opened, sources, side, name, at }: StoredData,
): Promise<WardenError> {
  const { arguments: args, options, context } = invocation;
  const { key } = located;
  await (await import('./later-changes.ts')).noteNewerValue(invocation, { key, prefix: false }, opened, sources);
  const ofObject = entry === undefined ? await missingObjectError(located, side, name, context.signal) : undefined;
  const error = ofObject ?? (await notFound(opened, key, entry, at, context.signal));
  const namesData = args[0] !== 'latest' || options.at !== undefined || options.revision !== undefined;
  if (namesData) return error;
  const mayBePrefix = entry === undefined && key.toString().endsWith('/');
  const hint = `${error.hint}; ${undeleteHint(invocation, undefined, mayBePrefix ? ['--prefix'] : [])}`;
  return new WardenError(error.code, error.message, { hint });
}

// Prints one key or object for `get`.

interface FoundKey extends Omit<KeyValue, 'unknown'> {
  readonly at: bigint;
  readonly source: Record<string, unknown>;
  /** Describes the source and the revisions at which the key can be read. */
  readonly range: string;
}

async function showKey(invocation: GetInvocation, found: FoundKey, data: ShownData): Promise<CommandResult> {
  const { options, output } = invocation;
  const { key, value, createRevision, modRevision, version, lease, at, source, range } = found;
  const showSecrets = options.showSecrets === true;
  if (options.raw === true) {
    if (!showSecrets && isSecret(key, value)) throw refused(`${displayKey(key)} is a secret`, 'add --show-secrets to print it');
    if (output.terminal && !isHarmless(value))
      throw refused('the value contains terminal control characters', 'redirect the output to a file, or omit --raw');
    await output.write(value);
    return {};
  }
  const plain = data.keyring.plainOf(key, value);
  if (isEncryptedAtRest(plain)) await reportEncrypted(invocation, found, data);
  const asStored = options.asStored === true;
  if (asStored || options.yaml === true) {
    const { singleManifest } = await import('../../inspect/objects/manifests.ts');
    const instructions = new Instructions();
    await output.write(singleManifest(key, plain, { asStored, showSecrets, instructions }));
    (await import('./show-objects.ts')).printInstructions(output, instructions);
    return {};
  }
  const objects = mayBeObject(plain) ? await import('../../inspect/objects/reader.ts') : undefined;
  const shown = showValue(key, plain, { showSecrets, full: options.full === true, objects });
  const isDecrypted = plain !== value;
  const stored = isDecrypted ? showValue(key, value, { showSecrets }) : shown;
  return {
    json: {
      snapshot: source,
      atRevision: at,
      ...keyJson(key),
      createRevision,
      modRevision,
      version,
      lease: leaseJson(lease),
      ...valueJson(value, { ...stored, kubernetes: shown.kubernetes }),
      object: shown.masked ? null : (objects?.readObject(plain)?.data ?? null),
    },
    text: [
      fields([
        ['key', displayKey(key)],
        ['revision', `${modRevision} (${range})`],
        ['created', String(createRevision)],
        ['version', String(version)],
        ['lease', leaseJson(lease) ?? '-'],
        ['size', formatBytes(value.length)],
        ['content', shown.masked ? `${shown.content}, masked` : shown.content],
        ...(isDecrypted ? [['decrypted', stored.sealedBy ?? ''] as const] : []),
      ]),
      '',
      verbatim(shown.lines.join('\n')),
    ],
  };
}

/** @throws WardenError `nothing-found` if the stored bytes cannot be what the user wants */
async function reportEncrypted(invocation: GetInvocation, { key, value }: FoundKey, data: ShownData): Promise<void> {
  const { yaml, asStored, showSecrets, encryptionConfig } = invocation.options;
  const wantsManifest = yaml === true || asStored === true;
  if (!wantsManifest && showSecrets !== true) return;
  const obstacle = data.keyring.obstacleOf(key, value);
  const message = `Kubernetes has encrypted ${displayKey(key)}, and ${obstacle.reason}`;
  const remedies = await findRemedies(invocation, { ...obstacle, prefix: key, keys: [key], count: 1 }, data);
  if (wantsManifest || encryptionConfig !== undefined) throw new WardenError('nothing-found', message, { hint: remedies.join('; ') });
  printNote(invocation.output, [message, ...remedies].join('; '), 'warning');
}
