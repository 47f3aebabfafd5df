/** Finds the key of one Kubernetes object, and suggests where else a missing object could be. */
import { closest } from '../../util/suggestions.ts';
import { WardenError } from '../../errors.ts';
import { keyOf, nearestResource, prefixOf, RESOURCES } from '../../kubernetes/resources.ts';
import type { Resource } from '../../kubernetes/types.ts';
import { command } from '../../util/quote.ts';
import type { DiffSide } from '../diff.ts';
import { displayKey, safeLine } from '../display/text.ts';
import { onlyKey, prefixRange } from '../range.ts';
import { findKinds } from './kinds.ts';
import type { ApiServer } from './registry.ts';
import { DEFAULT_NAMESPACE, type ObjectSelection } from './selection.ts';

export interface FoundObject {
  readonly resource: Resource;
  readonly key: Buffer;
  readonly exists: boolean;
}

/** @returns the object's key, even if the object does not exist; undefined if no kind has this name */
export async function findObject(
  { kinds: [kind = ''], name = '', namespace = DEFAULT_NAMESPACE }: ObjectSelection,
  server: ApiServer,
  signal: AbortSignal,
): Promise<FoundObject | undefined> {
  let first: FoundObject | undefined;
  for await (const resource of findKinds(kind, server, signal)) {
    const key = keyOf(resource, namespace, name);
    if (await hasKey(server.side, key, signal)) return { resource, key, exists: true };
    first ??= { resource, key, exists: false };
  }
  return first;
}

export async function hasKey(side: DiffSide, key: Buffer, signal: AbortSignal): Promise<boolean> {
  for await (const found of side.keys(onlyKey(key), signal)) return found.key.equals(key);
  return false;
}

const MAX_NAMESPACES = 5;
const MAX_COMPARED = 1000;

/** @param source the name of the backup, the file or the cluster */
export async function objectMissingError(
  { resource }: FoundObject,
  { name = '', namespace = DEFAULT_NAMESPACE, registry }: ObjectSelection,
  source: string,
  side: DiffSide,
  signal: AbortSignal,
): Promise<WardenError> {
  const prefixLength = prefixOf(resource).length;
  const elsewhere: string[] = [];
  const names: string[] = [];
  for await (const { key } of side.keys(prefixRange(prefixOf(resource)), signal)) {
    const [firstSegment = '', objectName] = key.toString('utf8', prefixLength).split('/');
    if (objectName === name) elsewhere.push(firstSegment);
    if (elsewhere.length > MAX_NAMESPACES) break;
    if ((objectName === undefined || firstSegment === namespace) && names.length < MAX_COMPARED) names.push(objectName ?? firstSegment);
  }
  const similar = closest(name, names);
  const where = resource.namespaced ? ` in namespace ${safeLine(namespace)}` : '';
  const object = `${resource.singular} ${safeLine(name)}`;
  const missing = (hint: string): WardenError => new WardenError('nothing-found', `${source} has no ${object}${where}`, { hint });
  if (elsewhere.length > 0) return missing(otherNamespacesHint(elsewhere));
  if (similar !== undefined) return missing(`a similar name: ${safeLine(similar)}`);
  const namespaceFlag = resource.namespaced ? ['-n', namespace] : [];
  const prefixFlag = registry === undefined ? [] : ['--etcd-prefix', registry || '/'];
  const search = command('etcd-warden', 'history', 'latest', `${resource.singular}/${name}`, ...namespaceFlag, ...prefixFlag, '--all');
  return missing(`a backup may contain it: \`${search}\``);
}

function otherNamespacesHint(namespaces: readonly string[]): string {
  const listed = namespaces.slice(0, MAX_NAMESPACES).map(safeLine).join(', ');
  const more = namespaces.length > MAX_NAMESPACES ? ' and others' : '';
  return `it exists in ${listed}${more}: add ${command('-n', namespaces[0]!)}`;
}

export function unknownKind(text: string, source: string): WardenError {
  const nearest = nearestResource(text, RESOURCES);
  return new WardenError('nothing-found', `${source} has no Kubernetes resource type named ${displayKey(Buffer.from(text))}`, {
    hint: nearest === undefined ? 'use a name as in kubectl, such as deployment/web, or a full etcd key' : `a similar name: ${nearest}`,
  });
}
