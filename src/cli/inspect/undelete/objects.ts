/** Undeletes Kubernetes objects: previews their last state before the deletion began, and prints the pipe that applies it. */
import { refused, usageError, type WardenError } from '../../../errors.ts';
import { hex } from '../../../etcd/ids.ts';
import type { ReadablePoint } from '../../../inspect/before-deletion/past.ts';
import { safeLine } from '../../../inspect/display/text.ts';
import type { MissingObjects } from '../../../inspect/objects/missing.ts';
import type { ObjectSelection } from '../../../inspect/objects/registry.ts';
import { prefixRange } from '../../../inspect/range.ts';
import { locateInHistory, type NamedObject } from '../../../inspect/undelete/locate-in-history.ts';
import {
  findDeletedKind,
  findStaleness,
  isObjectSettledInEtcd,
  type LastState,
  type NoState,
  type ObjectPreview,
  type ObjectSearch,
  type Preview,
  previewKind,
  previewObject,
} from '../../../inspect/undelete/objects.ts';
import { command, optionalFlag } from '../../../util/quote.ts';
import { count, shortList } from '../../../util/words.ts';
import { type CommandResult, firstGiven } from '../../command.ts';
import type { GetInvocation, UndeleteInvocation } from '../flags.ts';
import { applyCommand, loadKeyring, targetArgs } from '../get-command.ts';
import { withRecoveryPoint } from '../recovery-point.ts';
import { LIVE } from '../shared.ts';
import { beforeSinceText, staleText } from './doubts.ts';
import { undeleteKeysIn } from './keys.ts';
import { objectsResult, type ObjectsPreview, spanOf } from './objects-screen.ts';
import { asGet, type UndeleteRequest } from './request.ts';
import { earlierText, existsResult, whenText } from './screen.ts';
import { withChosenCluster, withChosenStores } from './sources.ts';
import { nothingFoundError, unreadParts } from './unread.ts';

const MAX_NAMES = 20;

export async function undeleteObjects(invocation: UndeleteInvocation, request: UndeleteRequest): Promise<CommandResult> {
  const { options, context } = invocation;
  const get = asGet(invocation, { source: 'latest', options: { yaml: true, showSecrets: true } });
  // Plain keys without a leading slash can be named like an object.
  const range = request.target.certain ? prefixRange(Buffer.from('/')) : {};
  return withChosenCluster(invocation, { range, onlyKey: undefined }, async (running) => {
    const cluster = { running, keyring: await loadKeyring(get) };
    const subject = await locateInHistory(context, cluster, request.target);
    const writesKey = subject.kind === 'plain-key' || (subject.kind === 'object' && options.kubernetes === true);
    if (writesKey) return undeleteKeysIn(invocation, request, { key: subject.key, prefix: false }, running);
    if (options.kubernetes === true) throw usageError('--kubernetes requires one object, or a key prefix with --prefix');
    const misplaced = subject.kind === 'object' ? firstGiven(options, ['revision', 'since']) : undefined;
    if (misplaced !== undefined) throw usageError(`${misplaced} does not work with one object`, 'omit it: the last deletion is undone');

    const isAdvisory = subject.kind === 'object' && (await isObjectSettledInEtcd(context, cluster, subject));
    return withChosenStores(get, { running, range, isAdvisory }, async (stored) => {
      const keyring = await loadKeyring(get, stored.kind === 'own' ? stored.sources : undefined);
      const search = { running, stored, keyring, withRecoveryPoint: recoveryPointOpener(invocation) };
      context.progress({ step: 'find', message: 'searching for the deletion' });
      if (subject.kind === 'object') return undeleteObject(invocation, search, subject);
      return undeleteKind(invocation, search, subject.selection, request);
    });
  });
}

function recoveryPointOpener(invocation: UndeleteInvocation): ObjectSearch['withRecoveryPoint'] {
  return ({ sources, backup, revision }, read) => {
    const get = asGet(invocation, { source: backup.id, options: { yaml: true } });
    return withRecoveryPoint(get, sources, backup.id, { at: undefined, revision }, ({ directory }) => read(directory));
  };
}

async function undeleteObject(invocation: UndeleteInvocation, search: ObjectSearch, object: NamedObject): Promise<CommandResult> {
  const subject = `${object.resource.singular} ${safeLine(object.name)}`;
  const preview = await previewObject(invocation.context, search, object);
  if (preview.kind === 'exists') return existsResult(subject, hex(search.running.view.clusterId));
  if (preview.kind === 'no-state') throw noStateError(invocation, search, subject, preview);

  const target = object.isNamespace ? ['-n', object.name, ...etcdPrefixFlag(invocation)] : undefined;
  const pipeAt = (point: ReadablePoint): string => pipeOf(invocation, point, preview.objects, target);
  const before = preview.before.map(({ names, deletion, point }) => ({
    names,
    when: whenText(spanOf(deletion), preview.past),
    command: point && pipeAt(point),
  }));
  const warnings = objectWarnings(invocation, object, subject, preview);
  return finish(invocation, search, { ...preview, subject, command: pipeAt(preview.point), before, earlier: undefined, warnings });
}

function objectWarnings(invocation: UndeleteInvocation, object: NamedObject, subject: string, preview: ObjectPreview): string[] {
  const namespaceFlag = object.isNamespace ? [] : optionalFlag('-n', invocation.options.namespace);
  const describe = command('kubectl', 'describe', `${object.resource.singular}/${object.name}`, ...namespaceFlag);
  return [
    preview.isTerminating &&
      `${subject} is still Terminating, and must be gone before you run the pipe: \`${describe}\` shows what holds it`,
    !preview.isBeforeComplete && `objects that were deleted before the namespace may be missing: ${preview.past.failure}`,
    namespaceWarning(invocation, preview),
  ].filter((warning) => typeof warning === 'string');
}

async function undeleteKind(
  invocation: UndeleteInvocation,
  search: ObjectSearch,
  objects: ObjectSelection,
  request: UndeleteRequest,
): Promise<CommandResult> {
  const { options, context } = invocation;
  const deleted = await findDeletedKind(context, search, objects, request);
  const { found } = deleted;
  if (deleted.kind === 'nothing') throw nothingFoundError('object of that kind', found.until, unreadParts(invocation, found.unread));
  const doubt = deleted.mayBeBeforeSince ? beforeSinceText(invocation, deleted.group) : undefined;
  if (doubt !== undefined && options.yes === true) throw refused(doubt.message, doubt.hint);

  const preview = await previewKind(context, search, deleted);
  const { point, singleKey } = preview;
  const createdLater = preview.createdLater.map((key) => safeLine(key.toString()));
  const warnings = [
    doubt?.message,
    createdLater.length > 0 &&
      `the pipe lacks what was created after revision ${point.revision}, so undelete it by name: ${shortList(createdLater, MAX_NAMES)}`,
    namespaceWarning(invocation, preview),
  ].filter((warning) => typeof warning === 'string');
  return finish(invocation, search, {
    ...preview,
    subject: count(found.keys.length, 'object'),
    command: pipeOf(invocation, point, preview.objects, singleKey && [singleKey.toString()]),
    before: [],
    earlier: earlierText(invocation, found),
    warnings,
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

function namespaceWarning(invocation: UndeleteInvocation, { deletedNamespace: name }: Preview): string | undefined {
  if (name === undefined) return undefined;
  const line = command('etcd-warden', 'undelete', `namespace/${name}`, ...etcdPrefixFlag(invocation));
  return `namespace ${name} was deleted too, and must exist first. To restore it with all its objects: \`${line}\``;
}

function etcdPrefixFlag({ options }: UndeleteInvocation): readonly string[] {
  return optionalFlag('--etcd-prefix', options.etcdPrefix);
}

async function finish(invocation: UndeleteInvocation, search: ObjectSearch, preview: ObjectsPreview & LastState): Promise<CommandResult> {
  const staleness = await findStaleness(invocation.context, search, preview);
  if (staleness === undefined) return objectsResult(preview, preview.past);
  const message = staleText(invocation, 'the objects', staleness);
  if (invocation.options.yes === true) throw refused(message, `to apply that data anyway: \`${preview.command}\``);
  return objectsResult({ ...preview, warnings: [message, ...preview.warnings] }, preview.past);
}

function noStateError(
  invocation: UndeleteInvocation,
  { stored }: ObjectSearch,
  name: string,
  { isTerminating, until, unread }: NoState,
): WardenError {
  const began = isTerminating ? [`${name} is being deleted, but no source has its state from before that`] : [];
  const other =
    stored.kind === 'unrelated' ? [`the backups are of another cluster, or from before a restore: \`etcd-warden list\` shows them`] : [];
  return nothingFoundError(name, until, [...unreadParts(invocation, unread), ...other], began);
}
