/** Summarizes what a restore would undo, by kind and namespace or by prefix. Volumes and nodes come first. Pure. */
import { prefixOf } from '../../inspect/summary.ts';
import { OPENSHIFT_KUBERNETES, REGISTRY, resourceOfDefaultKey, resourceOfKey } from '../../kubernetes/resources.ts';
import type { Resource } from '../../kubernetes/types.ts';
import { COMPACT_KEY } from '../../mvcc/kubernetes.ts';

/** `gone`: exists now, but not after the restore. `back`: was deleted and will reappear. `changed`: reverts to its older state. */
export const RESTORE_EFFECTS = ['gone', 'back', 'changed'] as const;
export type RestoreEffect = (typeof RESTORE_EFFECTS)[number];

export interface KeyLocation {
  /** The resource in kubectl notation, such as `deployments.apps`. Undefined for a non-Kubernetes key. */
  readonly resource: string | undefined;
  /** Undefined for custom resources, whose keys do not contain the kind. */
  readonly kind: string | undefined;
  /** Undefined for cluster-scoped objects. */
  readonly namespace: string | undefined;
  /** Undefined if `resource` is set. */
  readonly prefix: Buffer | undefined;
  readonly name: Buffer;
}

export interface Group extends Omit<KeyLocation, 'name'>, Readonly<Record<RestoreEffect, number>> {
  /** Whether the objects represent disks or hosts, which continue to exist when their objects are lost. */
  readonly outside: boolean;
  /** At most as many names as the caller requested. */
  readonly names: Readonly<Record<RestoreEffect, readonly Buffer[]>>;
}

/** Objects that change constantly, so that losing them does not matter. */
export interface VolatileObjects {
  readonly what: 'events' | 'leases' | 'node-status' | 'expiring-keys' | 'compactions';
  readonly count: number;
}

export interface UndoneChanges {
  readonly groups: readonly Group[];
  /** The volatile objects. `restless` is their name in JSON. */
  readonly restless: readonly VolatileObjects[];
}

/** Losing these resources has effects outside etcd, so they are listed first. */
export const EXTERNAL_RESOURCES: readonly string[] = [
  'persistentvolumes',
  'persistentvolumeclaims',
  'volumeattachments.storage.k8s.io',
  'nodes',
];

const LEVELS = 2;
const SEPARATOR = Buffer.from('/');
/** Namespaces and prefixes beyond this limit are aggregated. */
const MAX_GROUPS = 10_000;
/** This many names take 20 MiB. */
const MAX_NAMES = 100_000;

export function resourceName({ plural, group }: Pick<Resource, 'plural' | 'group'>): string {
  return group === '' ? plural : `${plural}.${group}`;
}

export function keyLocationOf(key: Buffer, resources: readonly Resource[]): KeyLocation {
  const known = resourceOfKey(key, resources) ?? resourceOfDefaultKey(key);
  if (known !== undefined) {
    const { resource, namespace, name } = known;
    return {
      resource: resourceName(resource),
      kind: resource.kind,
      namespace: resource.namespaced ? namespace : undefined,
      prefix: undefined,
      name: Buffer.from(name),
    };
  }
  return customResourceLocation(key) ?? prefixLocation(key);
}

/** Custom resources are stored as GROUP/PLURAL/[NAMESPACE/]NAME, and only their groups contain a dot. */
function customResourceLocation(key: Buffer): KeyLocation | undefined {
  const text = key.toString();
  const registry = [REGISTRY, OPENSHIFT_KUBERNETES].find((each) => text.startsWith(`${each}/`));
  if (registry === undefined) return undefined;
  const [, group, plural, first, second, more] = text.slice(registry.length).split('/');
  if (first === undefined || more !== undefined || group?.includes('.') !== true) return undefined;
  const resource = `${plural}.${group}`;
  return {
    resource,
    kind: undefined,
    namespace: second === undefined ? undefined : first,
    prefix: undefined,
    name: Buffer.from(second ?? first),
  };
}

/** Copies the key, because it can be a view of an entire page. */
function prefixLocation(key: Buffer): KeyLocation {
  const prefix = prefixOf(key, LEVELS, SEPARATOR);
  return { resource: undefined, kind: undefined, namespace: undefined, prefix: Buffer.from(prefix), name: Buffer.from(key) };
}

interface Counted extends Omit<KeyLocation, 'name'>, Record<RestoreEffect, number> {
  readonly names: Record<RestoreEffect, Buffer[]>;
}

export class Tally {
  readonly #resources: readonly Resource[];
  readonly #namesPerGroup: number;
  readonly #groups = new Map<string, Counted>();
  readonly #volatile = new Map<VolatileObjects['what'], number>();
  #nameCount = 0;

  /** @param names how many names to keep for each group and effect */
  constructor(resources: readonly Resource[], names: number) {
    this.#resources = resources;
    this.#namesPerGroup = names;
  }

  /** @param expires whether the key is attached to an etcd lease */
  add(key: Buffer, effect: RestoreEffect, expires: boolean): void {
    const location = keyLocationOf(key, this.#resources);
    const volatile = volatileKindOf(key, location, effect, expires);
    if (volatile !== undefined) {
      this.#volatile.set(volatile, (this.#volatile.get(volatile) ?? 0) + 1);
      return;
    }
    const group = this.#groupOf(location);
    group[effect] += 1;
    if (group.names[effect].length >= this.#namesPerGroup || this.#nameCount >= MAX_NAMES) return;
    group.names[effect].push(location.name);
    this.#nameCount += 1;
  }

  result(): UndoneChanges {
    const groups = [...this.#groups.values()].map((group) => ({ ...group, outside: EXTERNAL_RESOURCES.includes(group.resource ?? '') }));
    const volatile = [...this.#volatile].map(([what, count]) => ({ what, count }));
    return { groups: groups.toSorted(byImportance), restless: volatile.toSorted((a, b) => b.count - a.count) };
  }

  #groupOf({ name: _name, ...location }: KeyLocation): Counted {
    const id = (each: Omit<KeyLocation, 'name'>): string =>
      JSON.stringify([each.resource, each.namespace, each.prefix?.toString('latin1')]);
    const own = id(location);
    const found = this.#groups.get(own);
    if (found !== undefined) return found;
    const full = this.#groups.size >= MAX_GROUPS;
    const where = full ? { ...location, namespace: undefined, prefix: location.prefix && Buffer.alloc(0) } : location;
    const rest = full ? this.#groups.get(id(where)) : undefined;
    if (rest !== undefined) return rest;
    const group: Counted = { ...where, gone: 0, back: 0, changed: 0, names: { gone: [], back: [], changed: [] } };
    this.#groups.set(id(where), group);
    return group;
  }
}

/** Each API server renews these every ten seconds. */
const API_SERVER_LEASES = /^\/[^/]+\/(?:masterleases|peerserverleases)\//;

function volatileKindOf(
  key: Buffer,
  { resource }: KeyLocation,
  effect: RestoreEffect,
  expires: boolean,
): VolatileObjects['what'] | undefined {
  if (resource === 'events' || resource === 'events.events.k8s.io') return 'events';
  if (resource === 'leases.coordination.k8s.io') return 'leases';
  // A kubelet updates its node's status every few minutes.
  if (resource === 'nodes' && effect === 'changed') return 'node-status';
  if (key.equals(COMPACT_KEY)) return 'compactions';
  return expires || API_SERVER_LEASES.test(key.toString('latin1')) ? 'expiring-keys' : undefined;
}

function byImportance(a: Group, b: Group): number {
  const rank = ({ resource, outside }: Group): number => (outside ? EXTERNAL_RESOURCES.indexOf(resource!) : EXTERNAL_RESOURCES.length);
  return rank(a) - rank(b) || total(b) - total(a);
}

function total(group: Readonly<Record<RestoreEffect, number>>): number {
  return group.gone + group.back + group.changed;
}
