/** Resolves a key, or a name in kubectl syntax, to the keys that it means in the data. */
import { asError, usageError, WardenError } from '../../errors.ts';
import { REGISTRY } from '../../kubernetes/resources.ts';
import type { DiffSide } from '../diff.ts';
import { onlyKey, prefixRange } from '../range.ts';
import type { KeyRange } from '../types.ts';
import type { FoundObject } from './find.ts';
import { type ApiServer, findApiServers, type ObjectSelection, onlyApiServer, requireKubernetes } from './registry.ts';

/** The meaning of the arguments after the backup ID. A key with exactly this name takes precedence. */
export interface Target {
  readonly key: Buffer | undefined;
  /** Undefined if the arguments can only be a key. */
  readonly selection: ObjectSelection | undefined;
  /** Whether the command line unambiguously refers to Kubernetes objects. */
  readonly certain: boolean;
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
  const { findObject, hasKey, unknownKind } = await import('./find.ts');
  if (key !== undefined && (await hasKey(side, key, signal))) return { key };
  if (selection.kinds.length === 0) return { selection };
  if (selection.name === undefined && certain) return { selection };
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
  const servers = await findApiServers(selection, side, signal);
  return servers.length > 0 ? servers : [{ side, registry: REGISTRY, openshift: false }];
}

async function isKind({ kinds: [kind = ''] }: ObjectSelection, servers: readonly ApiServer[], signal: AbortSignal): Promise<boolean> {
  const { findKinds } = await import('./find.ts');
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
  if (located.selection?.registry !== undefined) await requireKubernetes(located.selection, side, source, signal);
  const { objectMissingError } = await import('./find.ts');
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
  const { findObject, unknownKind, findResourceRanges, hasKeys } = await import('./find.ts');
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
