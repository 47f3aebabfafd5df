/** Undeletes Kubernetes objects: finds their last state before the deletion began, and prints the pipe that applies it. */
import { refused, usageError, WardenError } from '../../../errors.ts';
import { hex } from '../../../etcd/ids.ts';
import { findEarlierDeletions } from '../../../inspect/before-deletion/contents-search.ts';
import { KeySearch } from '../../../inspect/before-deletion/key-search.ts';
import { findKeyFate, type KeyFate } from '../../../inspect/before-deletion/object-search.ts';
import { Past, type ReadablePoint } from '../../../inspect/before-deletion/past.ts';
import type { Deletion } from '../../../inspect/before-deletion/timeline.ts';
import { type DiffSide, snapshotSide } from '../../../inspect/diff.ts';
import { safeLine } from '../../../inspect/display/text.ts';
import type { Keyring } from '../../../inspect/keyring.ts';
import { findResourceRanges } from '../../../inspect/objects/find.ts';
import { listMissingObjects, type MissingObjects } from '../../../inspect/objects/missing.ts';
import { DEFAULT_NAMESPACE, findApiServers, type ObjectSelection, onlyApiServer } from '../../../inspect/objects/registry.ts';
import { onlyKey, prefixRange } from '../../../inspect/range.ts';
import type { KeyRange } from '../../../inspect/types.ts';
import { REGISTRY } from '../../../kubernetes/resources.ts';
import { command, optionalFlag } from '../../../util/quote.ts';
import { count, shortList } from '../../../util/words.ts';
import { type CommandResult, firstGiven } from '../../command.ts';
import type { GetInvocation, UndeleteInvocation } from '../flags.ts';
import { applyCommand, loadKeyring, targetArgs } from '../get-command.ts';
import { isNamespace, locate, type Located, type Target } from '../objects.ts';
import { withRecoveryPoint } from '../recovery-point.ts';
import { LIVE } from '../shared.ts';
import { ageText, lastSeenAt, sinceDoubt } from './doubts.ts';
import { undeleteKeysIn } from './keys.ts';
import { objectsResult, type ObjectsPreview, spanOf } from './objects-screen.ts';
import { asGet, type UndeleteRequest } from './request.ts';
import { earlierText, existsResult, whenText } from './screen.ts';
import { findDeletions, nothingFoundError, tryBriefly } from './search.ts';
import { type RunningCluster, type Stored, unreadParts, withRunningCluster, withStored } from './sources.ts';

const SOURCE = 'the cluster';
const MAX_NAMES = 20;

interface ObjectSearch {
  readonly invocation: UndeleteInvocation;
  readonly request: UndeleteRequest;
  readonly running: RunningCluster;
  readonly stored: Stored;
  readonly past: Past;
  readonly keyring: Keyring;
}

export async function undeleteObjects(invocation: UndeleteInvocation, request: UndeleteRequest): Promise<CommandResult> {
  const { options, context } = invocation;
  const get = asGet(invocation, { source: 'latest', options: { yaml: true, showSecrets: true } });
  // Plain keys without a leading slash can be named like an object.
  const range = request.target.certain ? prefixRange(Buffer.from('/')) : {};
  return withRunningCluster(invocation, { range, onlyKey: undefined }, async (running) => {
    const located = await locateInHistory(request.target, running, await loadKeyring(get), context.signal);
    const isPlainKey = located.key !== undefined && located.object === undefined;
    if (located.key !== undefined && (isPlainKey || options.kubernetes === true))
      return undeleteKeysIn(invocation, request, { key: located.key, prefix: false }, running);
    if (options.kubernetes === true) throw usageError('--kubernetes requires one object, or a key prefix with --prefix');
    const misplaced = located.key === undefined ? undefined : firstGiven(options, ['revision', 'since']);
    if (misplaced !== undefined) throw usageError(`${misplaced} does not work with one object`, 'omit it: the last deletion is undone');
    const isAdvisory = located.key !== undefined && (await isSettledInEtcd(located, running, await loadKeyring(get), context.signal));
    return withStored(get, { typed: invocation, running, range, isAdvisory }, async (stored) => {
      const own = stored.kind === 'own' ? stored.sources : undefined;
      const search = { invocation, request, running, stored, past: new Past(running.history, own), keyring: await loadKeyring(get, own) };
      context.progress({ step: 'find', message: 'searching for the deletion' });
      return located.key === undefined ? undeleteKind(search, located.selection) : undeleteObject(search, located);
    });
  });
}

type LocatedObject = Extract<Located, { readonly key: Buffer }>;

/** The definition of a custom resource may have been deleted too, so the oldest revision counts as well. */
async function locateInHistory(given: Target, { history }: RunningCluster, keyring: Keyring, signal: AbortSignal): Promise<Located> {
  const { selection } = given;
  const isWholeNamespace = selection?.kinds.length === 0;
  const target = isWholeNamespace ? { ...given, selection: { ...selection, kinds: ['namespace'], name: selection.namespace } } : given;
  if (target.key !== undefined && !target.certain && (await history.directory.find(target.key, signal)) !== undefined)
    return { key: target.key };
  const at = (revision: bigint): Promise<Located> =>
    locate(target, keyring.decrypting(snapshotSide(history.directory, revision)), SOURCE, signal);
  const now = await at(history.held.last).catch(undefinedIfNotFound);
  const isResolved = now !== undefined && now.selection !== undefined;
  return isResolved ? now : at(history.held.first);
}

function undefinedIfNotFound(error: unknown): undefined {
  if (error instanceof WardenError && error.code === 'nothing-found') return undefined;
  throw error;
}

async function isSettledInEtcd(
  located: LocatedObject,
  { history }: RunningCluster,
  keyring: Keyring,
  signal: AbortSignal,
): Promise<boolean> {
  const query = { key: located.key, keyring, isNamespace: isNamespace(located) };
  const fate = await findKeyFate(new Past(history, undefined), query, signal).catch(undefinedIfNotFound);
  return fate?.deletion !== undefined && fate.deletion.intact.last >= history.held.first;
}

async function undeleteObject(search: ObjectSearch, located: LocatedObject): Promise<CommandResult> {
  const { invocation, running, past, keyring } = search;
  const { signal } = invocation.context;
  const { key, object, selection } = located;
  const name = `${object!.resource.singular} ${safeLine(selection!.name!)}`;
  const registry = object!.resource.registry ?? REGISTRY;
  const namespace = isNamespace(located) ? selection!.name : undefined;
  const fate = await findKeyFate(past, { key, keyring, isNamespace: namespace !== undefined }, signal);
  const exists = existsResult(name, hex(running.view.clusterId));
  const point = fate.deletion && past.lastPointIn(fate.deletion.intact);
  if (fate.deletion === undefined || point === undefined) {
    if (fate.present.kind === 'intact') return exists;
    throw noStateError(search, name, fate);
  }
  const { deletion, present } = fate;
  const prefixFlag = optionalFlag('--etcd-prefix', invocation.options.etcdPrefix);
  const wanted = namespace === undefined ? [onlyKey(key)] : { kinds: [], name: undefined, namespace, registry };
  const objects = await readObjects(search, point, wanted, { isReplaced: present.kind === 'terminating' });
  const target = namespace === undefined ? undefined : ['-n', namespace, ...prefixFlag];
  const pipeAt = (at: ReadablePoint): string => pipeOf(invocation, at, objects, target);
  const query = namespace === undefined ? undefined : { registry, namespace, keyring, deletion, revision: point.revision };
  const contents = query && (await findEarlierDeletions(past, query, signal));
  const before = (contents?.groups ?? []).map(({ names, deletion: earlier }) => {
    const at = past.lastPointIn(earlier.intact);
    return { names, when: whenText(spanOf(earlier), past), command: at && pipeAt(at) };
  });
  if (present.kind === 'intact' && objects.missing.size === 0 && before.length === 0) return exists;
  const describe = command(
    'kubectl',
    'describe',
    `${object!.resource.singular}/${selection!.name}`,
    ...optionalFlag('-n', namespace === undefined ? invocation.options.namespace : undefined),
  );
  const warnings = [
    present.kind === 'terminating' &&
      `${name} is still Terminating, and must be gone before you run the pipe: \`${describe}\` shows what holds it`,
    contents?.isComplete === false && `objects that were deleted before the namespace may be missing: ${past.failure}`,
    object!.resource.namespaced && (await findNamespaceWarning(search, registry, selection!.namespace)),
  ].filter((warning) => typeof warning === 'string');
  return finish(search, { subject: name, deletion, point, objects, command: pipeAt(point), before, warnings, earlier: undefined });
}

/** Chooses among the objects of a kind as among the keys of a prefix. */
async function undeleteKind(search: ObjectSearch, selection: ObjectSelection): Promise<CommandResult> {
  const { invocation, request, running, stored, keyring } = search;
  const { signal } = invocation.context;
  const { directory, held } = running.history;
  const rangesAt = (revision: bigint): Promise<KeyRange[]> =>
    findRanges(selection, keyring.decrypting(snapshotSide(directory, revision)), signal);
  const ranges = (await rangesAt(held.last).catch(undefinedIfNotFound)) ?? (await rangesAt(held.first));
  const keys = await KeySearch.start(running.history, { ranges, own: () => false, last: request.last }, signal);
  const found = await findDeletions(invocation, { request, running, stored, search: keys, isSingleKey: false });
  const { past } = found;
  const oldest = found.keys.at(-1);
  const fate = oldest && (await findKeyFate(past, { key: oldest.key, keyring, isNamespace: false }, signal));
  const point = fate?.deletion && past.lastPointIn(fate.deletion.intact);
  if (found.deletion === undefined || fate?.deletion === undefined || point === undefined)
    throw nothingFoundError('object of that kind', found);
  const doubt = sinceDoubt(invocation, { found, deletion: found.deletion, sinceMs: request.sinceMs });
  if (doubt !== undefined && invocation.options.yes === true) throw refused(doubt.message, doubt.hint);
  const isSingle = found.keys.length === 1;
  const objects = await readObjects({ ...search, past }, point, isSingle ? [onlyKey(oldest!.key)] : ranges, { isReplaced: false });
  const newer = found.keys
    .filter(({ put }) => put.main > point.revision && put.createRevision > point.revision)
    .map(({ key }) => safeLine(key.toString()));
  const warnings = [
    doubt?.message,
    newer.length > 0 &&
      `the pipe lacks what was created after revision ${point.revision}, so undelete it by name: ${shortList(newer, MAX_NAMES)}`,
    await findNamespaceWarning(search, selection.registry ?? REGISTRY, selection.namespace),
  ].filter((warning) => typeof warning === 'string');
  const line = pipeOf(invocation, point, objects, isSingle ? [oldest!.key.toString()] : undefined);
  const subject = count(found.keys.length, 'object');
  const preview = { subject, deletion: fate.deletion, point, objects, command: line, before: [], warnings };
  return finish({ ...search, past }, { ...preview, earlier: earlierText(invocation, found) });
}

async function findRanges(selection: ObjectSelection, side: DiffSide, signal: AbortSignal): Promise<KeyRange[]> {
  const servers = await findApiServers(selection, side, signal);
  if (servers.length === 0) throw new WardenError('nothing-found', `${SOURCE} has no Kubernetes objects`);
  const ranges = await findResourceRanges(selection, onlyApiServer(servers, SOURCE), SOURCE, signal);
  return ranges.map(({ range }) => range);
}

/** @param isReplaced whether the present objects will be gone before the pipe runs */
async function readObjects(
  { invocation, running, stored, keyring }: ObjectSearch,
  { backup, revision }: ReadablePoint,
  wanted: readonly KeyRange[] | ObjectSelection,
  { isReplaced }: { readonly isReplaced: boolean },
): Promise<MissingObjects> {
  const { signal } = invocation.context;
  const { directory, held } = running.history;
  const now = isReplaced ? undefined : snapshotSide(directory, held.last);
  async function list(keys: DiffSide): Promise<MissingObjects> {
    const before = keyring.decrypting(keys);
    const isNamed = !('kinds' in wanted);
    return listMissingObjects({
      before,
      now,
      ranges: isNamed ? wanted : await findRanges(wanted, before, signal),
      onlyNeeded: !isNamed,
      signal,
    });
  }
  if (backup === undefined || stored.kind === 'none') return list(snapshotSide(directory, revision));
  const get = asGet(invocation, { source: backup.id, options: { yaml: true } });
  return withRecoveryPoint(get, stored.sources, backup.id, { at: undefined, revision }, (opened) => {
    opened.directory.expect?.({});
    return list(snapshotSide(opened.directory, revision));
  });
}

/** `kubectl apply` would revert the objects that exist with other contents, and `kubectl create` leaves them alone. */
function pipeOf(
  invocation: UndeleteInvocation,
  { backup, revision }: ReadablePoint,
  { changed }: MissingObjects,
  target?: readonly string[],
): string {
  const get: GetInvocation = asGet(invocation, { source: backup?.id ?? LIVE, revision });
  return applyCommand(get, { target: target ?? targetArgs(get), onlyCreates: changed > 0 });
}

async function findNamespaceWarning(
  { invocation, running, keyring }: ObjectSearch,
  registry: string,
  name: string | undefined,
): Promise<string | undefined> {
  // Kubernetes refuses to delete the default namespace.
  if (name === undefined || name === DEFAULT_NAMESPACE) return undefined;
  const query = { key: Buffer.from(`${registry}/namespaces/${name}`), keyring, isNamespace: false };
  const { present } = await findKeyFate(new Past(running.history, undefined), query, invocation.context.signal);
  if (present.kind === 'intact') return undefined;
  const line = command('etcd-warden', 'undelete', `namespace/${name}`, ...optionalFlag('--etcd-prefix', invocation.options.etcdPrefix));
  return `namespace ${name} was deleted too, and must exist first. To restore it with all its objects: \`${line}\``;
}

async function finish(search: ObjectSearch, preview: ObjectsPreview & { readonly deletion: Deletion }): Promise<CommandResult> {
  const { invocation, running, stored, past } = search;
  const { deletion, point, warnings } = preview;
  const { options, context } = invocation;
  await tryBriefly((limited) => past.readMarksNear(deletion.by, limited), context.signal);
  const isStale = point.revision + 1n !== deletion.by;
  if (!isStale) return objectsResult(preview, past);
  const age = ageText(lastSeenAt(point.revision, past), context.now());
  const stale = `the objects may be stale: the data is ${age}, and no source has the writes between revision ${point.revision} and the deletion`;
  const message = [stale, ...unreadParts(running, stored, past.failure)].join('; ');
  if (options.yes === true) throw refused(message, `to apply that data anyway: \`${preview.command}\``);
  return objectsResult({ ...preview, warnings: [message, ...warnings] }, past);
}

function noStateError({ running, stored, past }: ObjectSearch, name: string, { present }: KeyFate): WardenError {
  const began = present.kind === 'terminating' ? [`${name} is being deleted, but no source has its state from before that`] : [];
  const other =
    stored.kind === 'unrelated' ? [`the backups are of another cluster, or from before a restore: \`etcd-warden list\` shows them`] : [];
  const unread = [...unreadParts(running, stored, past.failure), ...other];
  return nothingFoundError(name, { until: past.historiesFrom(past.live.held.last).at(-1)!.held.first, unread }, began);
}
