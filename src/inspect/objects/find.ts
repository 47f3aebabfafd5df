/** Finds the Kubernetes objects that a user names: their kinds, their keys and their key ranges. */
import { WardenError } from '../../errors.ts';
import {
  findResources,
  keyOf,
  nearestResource,
  OPENSHIFT,
  OPENSHIFT_RESOURCES,
  prefixOf,
  REGISTRY,
  RESOURCES,
} from '../../kubernetes/resources.ts';
import type { Resource, StoredObject } from '../../kubernetes/types.ts';
import { command } from '../../util/quote.ts';
import { closest } from '../../util/suggestions.ts';
import type { DiffSide, SideKey } from '../diff.ts';
import { displayKey, safeLine } from '../display/text.ts';
import { onlyKey, prefixRange } from '../range.ts';
import type { KeyRange } from '../types.ts';
import { type ApiServer, DEFAULT_NAMESPACE, type ObjectSelection } from './registry.ts';

// Resolves the Kubernetes kinds that a user names, among built-in kinds and the custom resources defined in the same data.

const DEFINITIONS = RESOURCES.find(({ kind }) => kind === 'CustomResourceDefinition')!;

/** The parts of a CustomResourceDefinition name such as `certificates.cert-manager.io`. */
interface Definition {
  readonly key: SideKey;
  readonly plural: string;
  readonly group: string;
}

/**
 * Yields matching kinds, starting with the kind that kubectl would choose. CustomResourceDefinitions can total many
 * megabytes, so they are read only if no built-in kind has this name, most similar first.
 */
export async function* findKinds(
  text: string,
  { side, registry, openshift }: ApiServer,
  signal: AbortSignal,
): AsyncGenerator<Resource, void, undefined> {
  const builtIn = findResources(text, openshift ? [...RESOURCES, ...OPENSHIFT_RESOURCES] : RESOURCES);
  yield* builtIn.map((resource) => ({ registry, ...resource }));
  if (builtIn.length > 0) return;
  const [{ decodeStored }, { customResources }] = await Promise.all([
    import('../../kubernetes/decode.ts'),
    import('../../kubernetes/resources.ts'),
  ]);
  const name = text.trim().toLowerCase();
  const definitions = (await listDefinitions(side, registry, signal)).map((each) => ({ ...each, shared: sharedLength(name, each.plural) }));
  for (const { key } of definitions.toSorted((a, b) => b.shared - a.shared)) {
    const stored = decodeStored(await key.value(signal));
    if (stored === undefined || stored.sealed !== undefined) continue;
    yield* findResources(text, customResources([stored satisfies StoredObject])).map((resource) => ({ registry, ...resource }));
  }
}

/** Storage paths of all kinds, such as `deployments` or `cert-manager.io/certificates`. No value is read. */
async function listStoredPaths({ side, registry, openshift }: ApiServer, signal: AbortSignal): Promise<readonly StoredPath[]> {
  const builtIn = new Map(RESOURCES.toReversed().map(({ path, kind, namespaced }) => [path, { registry, path, kind, namespaced }]));
  const ofOpenShift = openshift ? OPENSHIFT_RESOURCES.map((resource) => ({ ...resource, registry: OPENSHIFT })) : [];
  const definitions = await listDefinitions(side, registry, signal);
  const custom = definitions.map(({ plural, group }) => ({ registry, path: `${group}/${plural}`, kind: undefined }));
  return [...builtIn.values(), ...ofOpenShift, ...custom];
}

export interface StoredPath {
  readonly registry: string;
  readonly path: string;
  /** Undefined for custom resources. */
  readonly kind: string | undefined;
  /** Unknown for custom resources. */
  readonly namespaced?: boolean;
}

async function listDefinitions(side: DiffSide, registry: string, signal: AbortSignal): Promise<Definition[]> {
  const prefix = prefixOf(DEFINITIONS, '', registry);
  const found: Definition[] = [];
  for await (const key of side.keys(prefixRange(prefix), signal)) {
    const name = key.key.toString('utf8', prefix.length);
    const dot = name.indexOf('.');
    found.push({ key, plural: name.slice(0, dot), group: name.slice(dot + 1) });
  }
  return found;
}

/** The singular, plural and short names of a kind usually share a prefix. */
function sharedLength(a: string, b: string): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length += 1;
  return length;
}

// Finds the key of one Kubernetes object, and suggests where else a missing object could be.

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

// The key ranges of a database that hold the objects of given kinds, or of a namespace.

export interface ResourceRange {
  /** Undefined for custom resources. */
  readonly kind: string | undefined;
  readonly range: KeyRange;
}

/**
 * Returns the ranges in key order.
 * @throws WardenError `nothing-found` for an unknown kind
 */
export async function findResourceRanges(
  selection: ObjectSelection,
  server: ApiServer,
  source: string,
  signal: AbortSignal,
): Promise<ResourceRange[]> {
  const { kinds, namespace } = selection;
  const ranges = kinds.length === 0 ? await findAllRanges(server, namespace, signal) : [];
  for (const text of kinds) ranges.push(await findRangeOfKind(text, server, namespace, source, signal));
  return ranges.toSorted((a, b) => Buffer.compare(a.range.from!, b.range.from!));
}

async function findAllRanges(server: ApiServer, namespace: string | undefined, signal: AbortSignal): Promise<ResourceRange[]> {
  const paths = await listStoredPaths(server, signal);
  return paths.flatMap(({ registry, path, kind, namespaced }): ResourceRange[] => {
    if (namespace === undefined) return [{ kind, range: within(registry, path) }];
    // The namespace must exist before the objects in it.
    if (kind === 'Namespace') return [{ kind, range: onlyKey(Buffer.from(`${registry}/${path}/${namespace}`)) }];
    return namespaced === false ? [] : [{ kind, range: within(registry, `${path}/${namespace}`) }];
  });
}

/** If several kinds have this name, chooses the first kind that has objects. */
async function findRangeOfKind(
  text: string,
  server: ApiServer,
  namespace: string | undefined,
  source: string,
  signal: AbortSignal,
): Promise<ResourceRange> {
  let first: ResourceRange | undefined;
  for await (const { registry = REGISTRY, kind, path, namespaced } of findKinds(text, server, signal)) {
    const candidate = { kind, range: within(registry, namespaced && namespace !== undefined ? `${path}/${namespace}` : path) };
    if (await hasKeys(server.side, candidate.range, signal)) return candidate;
    first ??= candidate;
  }
  if (first === undefined) throw unknownKind(text, source);
  return first;
}

function within(registry: string, path: string): KeyRange {
  return prefixRange(Buffer.from(`${registry}/${path}/`));
}

export async function hasKeys(side: DiffSide, range: KeyRange, signal: AbortSignal): Promise<boolean> {
  for await (const _ of side.keys(range, signal)) return true;
  return false;
}
