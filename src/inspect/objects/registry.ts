/**
 * Detects the prefix under which API servers store their objects: `/registry` for Kubernetes, `/kubernetes.io` and
 * `/openshift.io` for OpenShift (storagePrefix in its configuration), or any custom `--etcd-prefix`.
 */
import { OPENSHIFT, OPENSHIFT_KUBERNETES, REGISTRY, resourceOfKey, RESOURCES } from '../../kubernetes/resources.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import type { DiffSide, SideKey } from '../diff.ts';
import { isKubernetesProtobuf } from '../display/kubernetes.ts';
import { afterPrefix, prefixRange } from '../range.ts';

export interface Registries {
  /** The prefix without a trailing slash. Undefined if there are no Kubernetes objects. */
  readonly kubernetes: string | undefined;
  /** Whether the data contains objects of the OpenShift API server. */
  readonly openshift: boolean;
}

/** The number of top-level prefixes to check. More would slow down the search in non-Kubernetes data. */
const MAX_TOP_LEVEL_PREFIXES = 50;

const known = new WeakMap<DiffSide, Registries>();

export async function detectRegistries(side: DiffSide, signal: AbortSignal): Promise<Registries> {
  let found = known.get(side);
  if (found === undefined) {
    const openshift = (await findFirstKey(side, OPENSHIFT, signal)) !== undefined;
    found = { kubernetes: await findRegistry(side, signal), openshift };
    known.set(side, found);
  }
  return found;
}

async function findRegistry(side: DiffSide, signal: AbortSignal): Promise<string | undefined> {
  for (const usual of [REGISTRY, OPENSHIFT_KUBERNETES]) if ((await findFirstKey(side, usual, signal)) !== undefined) return usual;
  let from: Buffer | undefined;
  for (let checked = 0; checked < MAX_TOP_LEVEL_PREFIXES; checked += 1) {
    let first: SideKey | undefined;
    for await (const key of side.keys(from === undefined ? {} : { from }, signal)) {
      first = key;
      break;
    }
    if (first === undefined) return undefined;
    const registry = await findRegistryAbove(first, side, signal);
    if (registry !== undefined) return registry;
    const end = first.key.indexOf('/', 1);
    from = afterPrefix(end === -1 ? first.key : first.key.subarray(0, end + 1));
    if (from === undefined) return undefined;
  }
  return undefined;
}

/**
 * The first key of an API server may be a custom resource in JSON, which looks like the data of other applications. In
 * that case the check relies on every API server having at least one namespace.
 */
async function findRegistryAbove(first: SideKey, side: DiffSide, signal: AbortSignal): Promise<string | undefined> {
  const { key } = first;
  const parts = key.toString().split('/');
  if (parts[0] !== '' || parts.length < 3) return undefined;
  const bytes = await first.value(signal);
  const isObject = isStored(bytes);
  if (!isObject && bytes[0] !== 0x7b) return undefined;
  for (let length = 1; length < parts.length - 1; length += 1) {
    const registry = parts.slice(0, length).join('/');
    if (isObject && resourceOfKey(key, RESOURCES, registry) !== undefined) return registry;
    const namespace = await findFirstKey(side, `${registry}/namespaces`, signal);
    if (namespace !== undefined && isStored(await namespace.value(signal))) return registry;
  }
  return undefined;
}

function isStored(value: Buffer): boolean {
  return isKubernetesProtobuf(value) || isEncryptedAtRest(value);
}

async function findFirstKey(side: DiffSide, prefix: string, signal: AbortSignal): Promise<SideKey | undefined> {
  for await (const key of side.keys(prefixRange(Buffer.from(`${prefix}/`)), signal)) return key;
  return undefined;
}
