/** Implements `get` for a backup or a file. */
import { periodOf } from '../../catalog/time.ts';
import { WardenError } from '../../errors.ts';
import { snapshotSide } from '../../inspect/diff.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { DEFAULT_NAMESPACE } from '../../inspect/objects/selection.ts';
import { chooseRevision, liveAt } from '../../inspect/revisions.ts';
import type { KeyEntry } from '../../inspect/types.ts';
import { REGISTRY } from '../../kubernetes/resources.ts';
import type { CommandResult } from '../command.ts';
import { firstGiven, revisionOption } from '../options.ts';
import { printNote } from '../output/terminal.ts';
import type { DeletionHints } from './deletion-hints.ts';
import { loadKeyring, type ShownData } from './encrypted.ts';
import type { GetInvocation } from './flags.ts';
import type { NamespaceName } from './namespace-hints.ts';
import { notFound } from './not-found.ts';
import { locate, type Located, missingObjectError, type Target } from './objects.ts';
import { type InspectedSnapshot, snapshotJson, type Sources } from './shared.ts';
import { showKey } from './show-key.ts';

interface StoredData extends ShownData {
  readonly opened: InspectedSnapshot;
  readonly sources: Sources;
  /** The selected revision. */
  readonly at: bigint;
}

type LocatedKey = Extract<Located, { readonly key: Buffer }> & {
  /** The argument, if it can be a plain key. */
  readonly typedKey: Buffer | undefined;
};

export async function getStored(
  invocation: GetInvocation,
  target: Target,
  opened: InspectedSnapshot,
  sources: Sources,
): Promise<CommandResult> {
  const { arguments: args, options, context } = invocation;
  const { directory, snapshot, held } = opened;
  const { name, backup } = snapshot;
  const at = chooseRevision(revisionOption(invocation, 'revision'), held, name);
  const keyring = await loadKeyring(invocation, sources);
  const data = { name, backup, keyring, side: keyring.decrypting(snapshotSide(directory, at)), opened, sources, at };
  context.progress({ step: 'find', message: `searching for ${displayKey(Buffer.from(args.slice(1).join(' ')))}` });
  if (options.putPrefix === true && !target.certain) return putPrefix(invocation, target.key!, data);
  if (target.selection !== undefined) directory.expect?.({});
  const located: Located =
    options.putPrefix === true ? { selection: target.selection! } : await locate(target, data.side, name, context.signal);
  if (located.key !== undefined) return getKey(invocation, { ...located, typedKey: target.certain ? undefined : target.key }, data);
  return (await import('./show-objects.ts')).printObjects(invocation, located.selection, data, await loadHints(invocation, data));
}

async function getKey(invocation: GetInvocation, located: LocatedKey, data: StoredData): Promise<CommandResult> {
  const { options, context } = invocation;
  const { opened, sources, at, name } = data;
  const { directory, held } = opened;
  const { key } = located;
  const entry = await directory.find(key, context.signal);
  const revision = entry && liveAt(entry, at);
  if (entry === undefined || revision === undefined) throw await missingKeyError(invocation, located, entry, data);
  if (isNamespace(located)) await noteNamespace(invocation, located, data);
  if (options.put === true) {
    await (await import('./later-changes.ts')).noteNewerValue(invocation, { key, prefix: false }, opened, sources);
    return (await import('./put.ts')).putKeys(invocation, { ...opened, key, at, prefix: false, backups: sources.catalog?.backups ?? [] });
  }
  // A hint may need further reads, which reuse the buffer.
  const value = Buffer.from(await directory.value(entry, revision, context.signal));
  // Those reads must not each scan a backup that has no key index.
  directory.expect?.({});
  const range = `${name} contains revisions ${held.first} to ${held.last}`;
  return showKey(invocation, { ...revision, key, value, modRevision: revision.main, at, source: snapshotJson(opened), range }, data);
}

async function putPrefix(invocation: GetInvocation, key: Buffer, data: StoredData): Promise<CommandResult> {
  const { options, output } = invocation;
  const { opened, sources, at } = data;
  if (key.length === 0) printNote(output, 'the prefix is empty, so --put-prefix restores ALL keys of the backup', 'warning');
  const isDeletionNamed = await (await import('./later-changes.ts')).noteNewerValue(invocation, { key, prefix: true }, opened, sources);
  const hints = await loadHints(invocation, data);
  async function onNothingToPut(): Promise<void> {
    const hasChosenPoint = options.revision !== undefined || options.at !== undefined;
    const lead = isDeletionNamed || hasChosenPoint ? undefined : await hints.findPrefix(key);
    if (lead !== undefined) hints.print(lead);
  }
  try {
    const task = { ...opened, key, at, prefix: true, backups: sources.catalog?.backups ?? [], onNothingToPut };
    return await (await import('./put.ts')).putKeys(invocation, task);
  } catch (error) {
    const hasNoKeys = error instanceof WardenError && error.code === 'nothing-found';
    throw hasNoKeys ? hints.explain(error, await hints.findPrefix(key)) : error;
  }
}

async function missingKeyError(
  invocation: GetInvocation,
  located: LocatedKey,
  entry: KeyEntry | undefined,
  data: StoredData,
): Promise<WardenError> {
  const { signal } = invocation.context;
  const { opened, sources, side, name, at } = data;
  const { key } = located;
  const isTime = periodOf(invocation.arguments[0] ?? '') !== undefined;
  if (isTime) await (await import('./later-changes.ts')).noteNewerValue(invocation, { key, prefix: false }, opened, sources);
  const ofObject = entry === undefined ? await missingObjectError(located, side, name, signal) : undefined;
  const error = ofObject ?? (await notFound(opened, key, entry, at, signal));
  const hints = await loadHints(invocation, data);
  const plainKey = entry === undefined ? await findPlainKey(located, data, signal) : undefined;
  if (plainKey !== undefined) return hints.explain(error, await hints.findKey(plainKey));
  const namespace = namespaceOf(located);
  if (namespace !== undefined && isNamespace(located)) return hints.explain(error, (await hints.findNamespace(namespace))[0]);
  const mayBePrefix = entry === undefined && opened.indexed && key.toString().endsWith('/');
  const lead = (mayBePrefix ? await hints.findPrefix(key) : undefined) ?? (await hints.findKey(key));
  // The object cannot be created without its namespace.
  const [ofNamespace] =
    namespace === undefined || lead === undefined ? [] : await hints.findNamespace(namespace, { showsRecreated: false });
  if (ofNamespace?.kind === 'deleted') hints.print(ofNamespace);
  return hints.explain(error, lead);
}

/** In data without Kubernetes, a name such as `services/web` is a plain key. */
async function findPlainKey({ object, typedKey }: LocatedKey, { side }: StoredData, signal: AbortSignal): Promise<Buffer | undefined> {
  if (object === undefined || typedKey === undefined) return undefined;
  const { findApiServers } = await import('../../inspect/objects/registry.ts');
  return (await findApiServers({}, side, signal)).length === 0 ? typedKey : undefined;
}

/** The deletion may be too recent for any backup or the change log, so the plain view always says how to restore. */
async function noteNamespace(invocation: GetInvocation, located: LocatedKey, data: StoredData): Promise<void> {
  const namespace = namespaceOf(located);
  if (namespace === undefined) return;
  const isPlainView = !invocation.json && firstGiven(invocation.options, ['raw', 'yaml', 'asStored', 'put']) === undefined;
  const hints = await loadHints(invocation, data);
  const leads = await hints.findNamespace(namespace, { isExport: !isPlainView, showsRecreated: isPlainView });
  for (const lead of leads) if (lead.kind === 'deleted' || isPlainView) hints.print(lead);
}

function isNamespace({ object }: LocatedKey): boolean {
  return object?.resource.kind === 'Namespace' && object.resource.group === '';
}

/** Returns the namespace that an object is, or is in. Kubernetes refuses to delete the default one. */
function namespaceOf(located: LocatedKey): NamespaceName | undefined {
  const { object, selection } = located;
  const enclosing = object?.resource.namespaced === true ? selection?.namespace : undefined;
  const name = isNamespace(located) ? selection?.name : enclosing;
  return name === undefined || name === DEFAULT_NAMESPACE ? undefined : { registry: object?.resource.registry ?? REGISTRY, name };
}

/** The search loads the object decoder, which a plain key that exists does not need. */
async function loadHints(invocation: GetInvocation, { opened, sources, keyring, at }: StoredData): Promise<DeletionHints> {
  const { DeletionHints } = await import('./deletion-hints.ts');
  return new DeletionHints(invocation, { ...opened, held: { ...opened.held, last: at } }, sources, keyring);
}
