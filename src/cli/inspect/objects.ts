/** Resolves Kubernetes objects that are named on the command line in kubectl syntax. */
import { asError, usageError, WardenError } from '../../errors.ts';
import type { DiffSide } from '../../inspect/diff.ts';
import { type ApiServer, DEFAULT_NAMESPACE, type ObjectSelection, parseSelection, registryOf } from '../../inspect/objects/registry.ts';
import { onlyKey, prefixRange } from '../../inspect/range.ts';
import type { KeyRange } from '../../inspect/types.ts';
import type { FoundObject } from '../../inspect/objects/find.ts';
import { findResources, REGISTRY, RESOURCES } from '../../kubernetes/resources.ts';
import { keyArgument } from './shared.ts';
import type { KeyInvocation } from './flags.ts';

/** The meaning of the arguments after the backup ID. A key with exactly this name takes precedence. */
export interface Target {
  readonly key: Buffer | undefined;
  /** Undefined if the arguments can only be a key. */
  readonly selection: ObjectSelection | undefined;
  /** Whether the command line unambiguously refers to Kubernetes objects. */
  readonly certain: boolean;
}

/** @throws WardenError `usage` */
export function targetOf(invocation: KeyInvocation, args: readonly string[]): Target {
  const { options } = invocation;
  // In kubectl, `-n=shop` is the same as `-n shop`.
  const namespace = options.namespace?.replace(/^=/u, '');
  const allNamespaces = options.allNamespaces === true;
  const registry = options.etcdPrefix === undefined ? undefined : registryOf(options.etcdPrefix);
  const certain = registry !== undefined || namespace !== undefined || allNamespaces || args.length > 1;
  if (namespace !== undefined && allNamespaces) throw usageError('--namespace does not work with --all-namespaces');
  if (namespace !== undefined && !/^[\w.-]+$/u.test(namespace))
    throw usageError(`${JSON.stringify(namespace)} is not a valid namespace`, 'etcd-warden keys latest -n kube-system');
  if (options.base64Key === true && certain) throw usageError('--base64-key works only with a key, not with Kubernetes object names');
  const selection =
    options.base64Key === true ? undefined : parseSelection(args, allNamespaces ? undefined : (namespace ?? DEFAULT_NAMESPACE));
  if (selection === undefined && certain)
    throw usageError(
      `${args.join(' ')} is not a kubectl-style object name`,
      'for example: deployment/web, deployment web, configmaps, or no name for all objects',
    );
  if (selection?.name !== undefined && allNamespaces)
    throw usageError(
      '--all-namespaces does not work with the name of a single object',
      `specify its namespace: ${args.join(' ')} -n NAMESPACE`,
    );
  const manifest = options.yaml === true || options.asStored === true;
  return {
    key: args.length === 1 ? keyArgument(invocation, args[0]) : undefined,
    selection: selection && { ...selection, registry },
    certain: certain || (manifest && selection !== undefined),
  };
}

/** Returns the flags that a suggested command needs to select the same object. */
export function selectionFlags(invocation: KeyInvocation): string[] {
  const [namespace, registry] = [invocation.options.namespace, invocation.options.etcdPrefix];
  return [...(namespace === undefined ? [] : ['-n', namespace]), ...(registry === undefined ? [] : ['--etcd-prefix', registry])];
}

/** Whether the arguments start with the name of a built-in kind, as in `namespace/shop`. They can still be a key prefix. */
export function namesBuiltInKind({ selection }: Target): boolean {
  return selection?.kinds.some((kind) => findResources(kind, RESOURCES).length > 0) === true;
}

export type Located =
  /** A single key, which may not exist. `object` is set if the key was resolved from a Kubernetes name. */
  | { readonly key: Buffer; readonly object?: FoundObject; readonly selection?: ObjectSelection }
  | { readonly key?: undefined; readonly selection: ObjectSelection };

export function isNamespace({ object }: { readonly object?: FoundObject }): boolean {
  return object?.resource.kind === 'Namespace' && object.resource.group === '';
}

/** @param source name of the backup, the file or the cluster */
export async function locate({ key, selection, certain }: Target, side: DiffSide, source: string, signal: AbortSignal): Promise<Located> {
  if (selection === undefined) return { key: key! };
  const { findObject, hasKey, unknownKind } = await import('../../inspect/objects/find.ts');
  if (key !== undefined && (await hasKey(side, key, signal))) return { key };
  if (selection.kinds.length === 0) return { selection };
  if (selection.name === undefined && certain) return { selection };
  const { onlyApiServer, requireKubernetes } = await import('../../inspect/objects/registry.ts');
  const servers = await serversOrDefault(selection, side, signal);
  if (!certain && !(await isKind(selection, servers, signal))) return { key: key! };
  if (selection.name === undefined) return { selection };
  const object = await findObject(selection, onlyApiServer(servers, source), signal);
  // The history of an object can outlive all objects of its API server.
  if (object?.exists !== true && certain && selection.registry === undefined) await requireKubernetes(selection, side, source, signal);
  if (object !== undefined) return { key: object.key, object, selection };
  if (certain || key === undefined) throw unknownKind(selection.kinds[0]!, source);
  return { key };
}

/** @throws WardenError `usage` if the arguments name several objects */
export async function locateOne(
  target: Target,
  side: DiffSide,
  source: string,
  signal: AbortSignal,
): Promise<Extract<Located, { readonly key: Buffer }>> {
  const located = await locate(target, side, source, signal);
  if (located.key !== undefined) return located;
  throw usageError('the command requires the name of a single object', 'for example: deployment/web -n shop');
}

/** Without any live object, deleted objects may still be under the default prefix. */
async function serversOrDefault(selection: ObjectSelection, side: DiffSide, signal: AbortSignal): Promise<readonly ApiServer[]> {
  const { findApiServers } = await import('../../inspect/objects/registry.ts');
  const servers = await findApiServers(selection, side, signal);
  return servers.length > 0 ? servers : [{ side, registry: REGISTRY, openshift: false }];
}

async function isKind({ kinds: [kind = ''] }: ObjectSelection, servers: readonly ApiServer[], signal: AbortSignal): Promise<boolean> {
  const { findKinds } = await import('../../inspect/objects/find.ts');
  for (const server of servers) for await (const _ of findKinds(kind, server, signal)) return true;
  return false;
}

/** Builds the error for a Kubernetes object that is not in the data. Returns undefined for other keys. */
export async function missingObjectError(
  located: Located,
  side: DiffSide,
  source: string,
  signal: AbortSignal,
): Promise<WardenError | undefined> {
  if (located.key === undefined || located.object === undefined) return undefined;
  if (located.selection?.registry !== undefined)
    await (await import('../../inspect/objects/registry.ts')).requireKubernetes(located.selection, side, source, signal);
  const { objectMissingError } = await import('../../inspect/objects/find.ts');
  return objectMissingError(located.object, located.selection!, source, side, signal);
}

/**
 * Resolves the arguments to key ranges: either the keys with this prefix, or Kubernetes objects of all API servers.
 * @param sides one side, or the two sides of a comparison
 */
export async function resolveRanges(
  { key = Buffer.alloc(0), selection, certain }: Target,
  sides: readonly { readonly keys: DiffSide; readonly name: string }[],
  signal: AbortSignal,
): Promise<{ readonly ranges: readonly KeyRange[]; readonly kubernetes: boolean }> {
  const prefix = { ranges: [prefixRange(key)], kubernetes: false };
  if (selection === undefined || (!certain && selection.kinds.length === 0)) return prefix;
  const { findObject, unknownKind, findResourceRanges, hasKeys } = await import('../../inspect/objects/find.ts');
  const { requireKubernetes } = await import('../../inspect/objects/registry.ts');
  if (!certain) for (const { keys } of sides) if (await hasKeys(keys, prefixRange(key), signal)) return prefix;
  const found = new Map<string, KeyRange>();
  const errors: Error[] = [];
  const noteMissing = (thrown: unknown): void => {
    const error = asError(thrown);
    if (!(error instanceof WardenError) || error.code !== 'nothing-found') throw error;
    errors.push(error);
  };
  async function addRanges(wanted: ObjectSelection, server: ApiServer, name: string): Promise<void> {
    if (wanted.name === undefined || wanted.registry !== undefined) await requireKubernetes(wanted, server.side, name, signal);
    const object = wanted.name === undefined ? undefined : await findObject(wanted, server, signal);
    if (wanted.name !== undefined && object === undefined) throw unknownKind(wanted.kinds[0]!, name);
    const ranges =
      object === undefined ? (await findResourceRanges(wanted, server, name, signal)).map(({ range }) => range) : [onlyKey(object.key)];
    for (const range of ranges) found.set(range.from!.toString('latin1'), range);
  }
  for (const { keys, name } of sides)
    for (const server of await serversOrDefault(selection, keys, signal)) await addRanges(selection, server, name).catch(noteMissing);
  // One side can predate all objects of this kind, and one API server can lack the kind.
  if (found.size > 0) return { ranges: [...found.values()].toSorted((a, b) => Buffer.compare(a.from!, b.from!)), kubernetes: true };
  if (certain) throw errors[0]!;
  return prefix;
}
