/**
 * Detects the prefixes under which API servers store their objects: `/registry` for Kubernetes, `/kubernetes.io` and
 * `/openshift.io` for OpenShift (storagePrefix in its configuration), or any custom `--etcd-prefix`. Hosted control planes,
 * such as Kamaji's, keep many API servers in one etcd.
 */
import { usageError, WardenError } from '../../errors.ts';
import { OPENSHIFT, OPENSHIFT_KUBERNETES, REGISTRY, resourceOfKey, RESOURCES } from '../../kubernetes/resources.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import { command } from '../../util/quote.ts';
import type { DiffSide, SideKey } from '../diff.ts';
import { isKubernetesProtobuf } from '../display/kubernetes.ts';
import { safeLine } from '../display/text.ts';
import { afterPrefix, prefixRange } from '../range.ts';
import type { KeyRange } from '../types.ts';

export interface ApiServer {
  readonly side: DiffSide;
  /** The prefix without a trailing slash. */
  readonly registry: string;
  /** Whether the objects of the OpenShift API server belong to it. */
  readonly openshift: boolean;
}

/** The number of other applications' prefixes to check. More would slow down the search in non-Kubernetes data. */
const MAX_OTHER_PREFIXES = 200;
/** After this many of them below one top-level prefix, the search leaves it. */
const MAX_OTHER_SIBLINGS = 10;
const MAX_NAMED = 10;
const USUAL = [REGISTRY, OPENSHIFT_KUBERNETES];

const known = new WeakMap<DiffSide, readonly string[]>();

/** Returns the API server that `--etcd-prefix` names, even if it has no objects now, or else all API servers. */
export async function findApiServers(
  { registry: wanted }: Pick<ObjectSelection, 'registry'>,
  side: DiffSide,
  signal: AbortSignal,
): Promise<ApiServer[]> {
  const hasOpenShift = (await findFirstKey(side, OPENSHIFT, signal)) !== undefined;
  const found = wanted === undefined ? await findRegistries(side, signal) : [wanted];
  const registries = found.length === 0 && hasOpenShift ? [OPENSHIFT_KUBERNETES] : found;
  return registries.map((registry) => ({
    side,
    registry,
    openshift: hasOpenShift && (registry === OPENSHIFT_KUBERNETES || (wanted === undefined && registries.length === 1)),
  }));
}

/**
 * The same name means another object in each API server, so the choice is the user's.
 * @throws WardenError `usage` if there are several
 */
export function onlyApiServer(servers: readonly ApiServer[], source: string): ApiServer {
  if (servers.length === 1) return servers[0]!;
  const registries = servers.map(({ registry }) => registry);
  throw usageError(
    `${source} has the objects of ${servers.length} API servers: ${listText(registries)}`,
    `choose one: add ${command('--etcd-prefix', safeLine(registries[0] || '/'))}`,
  );
}

/** @throws WardenError `nothing-found` */
export async function requireKubernetes(
  selection: Pick<ObjectSelection, 'registry'>,
  side: DiffSide,
  source: string,
  signal: AbortSignal,
): Promise<void> {
  const { registry } = selection;
  if (registry === undefined ? (await findApiServers({}, side, signal)).length > 0 : await findFirstKey(side, registry, signal)) return;
  const others = await findRegistries(side, signal);
  throw new WardenError(
    'nothing-found',
    `${source} has no Kubernetes objects${registry === undefined ? '' : ` below ${safeLine(registry)}/`}`,
    {
      hint: others.length === 0 ? 'list the keys with `etcd-warden keys latest`' : `it has objects below ${listText(others)}`,
    },
  );
}

function listText(registries: readonly string[]): string {
  const named = registries.slice(0, MAX_NAMED).map((registry) => safeLine(registry || '/'));
  return `${named.join(', ')}${registries.length > MAX_NAMED ? ' and others' : ''}`;
}

async function findRegistries(side: DiffSide, signal: AbortSignal): Promise<readonly string[]> {
  if (!known.has(side)) {
    const found = await searchRegistries(side, signal);
    for (const usual of USUAL)
      if (!found.some((each) => `${each}/`.startsWith(`${usual}/`)) && (await findFirstKey(side, usual, signal))) found.push(usual);
    known.set(side, found);
  }
  return known.get(side)!;
}

/** Jumps from prefix to prefix, and reads only the first key of each. */
async function searchRegistries(side: DiffSide, signal: AbortSignal): Promise<string[]> {
  const found = new Set<string>();
  const misses = new Map<string, number>();
  const all = prefixRange(Buffer.from('/'));
  for (let from = all.from, missed = 0; from !== undefined && missed < MAX_OTHER_PREFIXES;) {
    const first = await findFirstIn(side, { ...all, from }, signal);
    if (first === undefined) break;
    const top = upToSlash(first.key, 1);
    const name = top.toString('latin1');
    const registry = name === `${OPENSHIFT}/` ? undefined : await findRegistryAbove(first, side, signal);
    let done: Buffer;
    if (registry === undefined) {
      missed += 1;
      misses.set(name, (misses.get(name) ?? 0) + 1);
      done = misses.get(name)! < MAX_OTHER_SIBLINGS ? upToSlash(first.key, 2) : top;
    } else {
      found.add(registry);
      done = upToSlash(first.key, Math.max(1, registry.split('/').length - 1));
    }
    from = done.at(-1) === SLASH ? afterPrefix(done) : Buffer.concat([done, Buffer.of(0)]);
  }
  return [...found];
}

const SLASH = 0x2f;

/** Returns the first segments with their closing slash, or the whole key if it has fewer. */
function upToSlash(key: Buffer, segments: number): Buffer {
  let end = 0;
  for (let count = 0; count < segments && end !== -1; count += 1) end = key.indexOf(SLASH, end + 1);
  return Buffer.from(end === -1 ? key : key.subarray(0, end + 1));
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

function findFirstKey(side: DiffSide, prefix: string, signal: AbortSignal): Promise<SideKey | undefined> {
  return findFirstIn(side, prefixRange(Buffer.from(`${prefix}/`)), signal);
}

async function findFirstIn(side: DiffSide, range: KeyRange, signal: AbortSignal): Promise<SideKey | undefined> {
  for await (const key of side.keys(range, signal)) return key;
  return undefined;
}

/** Selects Kubernetes objects as kubectl does: `deployment/web`, `deployment web`, `configmaps` or `deploy,cm`. */
export interface ObjectSelection {
  /** The kinds as the user typed them; empty for all kinds. */
  readonly kinds: readonly string[];
  /** Undefined for all objects of these kinds. */
  readonly name: string | undefined;
  /** Undefined for all namespaces. */
  readonly namespace: string | undefined;
  /** The prefix of one API server, without a trailing slash. Undefined for all API servers. */
  readonly registry?: string | undefined;
}

/** The namespace that kubectl uses by default. */
export const DEFAULT_NAMESPACE = 'default';

/** @returns undefined if the arguments cannot be Kubernetes names, such as `/app/settings` */
export function parseSelection(args: readonly string[], namespace: string | undefined): ObjectSelection | undefined {
  const [first, second, ...more] = args.map((arg) => arg.trim());
  if (first === undefined) return { kinds: [], name: undefined, namespace };
  const [kind = '', name = second, ...rest] = first.split('/');
  const isNamedTwice = second !== undefined && first.includes('/');
  if (more.length + rest.length > 0 || isNamedTwice || name === '' || !/^[a-z][\w.,-]*$/i.test(kind)) return undefined;
  const kinds = kind.split(',').filter((each) => each !== '');
  return name !== undefined && kinds.length > 1 ? undefined : { kinds, name, namespace };
}

/** The API server treats `tenant` and `/tenant/` as the same `--etcd-prefix`. */
export function registryOf(etcdPrefix: string): string {
  return etcdPrefix.replace(/^\/*/u, '/').replace(/\/+$/u, '');
}
