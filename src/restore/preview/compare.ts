/** Compares the data that a restore would bring back with the current data. Memory use does not depend on the number of keys. */
import { createHash } from 'node:crypto';
import { collectGarbage } from '../../archive/free-memory.ts';
import { type DiffCounts, differences, type DiffSide, noDifferences, type SideKey } from '../../inspect/diff.ts';
import { afterPrefix } from '../../inspect/range.ts';
import { prefixOf } from '../../inspect/summary.ts';
import type { KeyRange } from '../../inspect/types.ts';
import { mapValues } from '../../inspect/values.ts';
import { OPENSHIFT_KUBERNETES, REGISTRY, resourceOfDefaultKey, resourceOfKey } from '../../kubernetes/resources.ts';
import type { Resource } from '../../kubernetes/types.ts';
import { COMPACT_KEY } from '../../mvcc/kubernetes.ts';
import { isWanted } from '../build/database/records.ts';
import type { Content } from '../build/types.ts';

export interface PreviewKey extends SideKey {
  /** The digest of the value, if the value was read together with the key. */
  readonly digest?: string | undefined;
}

export interface Comparison {
  readonly now: DiffSide<PreviewKey>;
  readonly restored: DiffSide<PreviewKey>;
  /** If true, equal revisions imply equal values and different revisions imply a change. Otherwise the values are compared. */
  readonly sameHistory: boolean;
  /** The ranges are compared in this order. */
  readonly ranges: readonly KeyRange[];
  /** The number of priority ranges at the start of `ranges`. The remaining ranges are in key order. */
  readonly first: number;
  /** Matches etcd-warden's own keys, which are ignored. */
  readonly own: (key: Buffer) => boolean;
  readonly tally: Tally;
  readonly signal: AbortSignal;
  /** Updated during the comparison, so that it still shows the progress after an error. */
  readonly reached: ComparisonProgress;
}

export interface ComparisonProgress {
  counts: DiffCounts;
  /** The number of completed ranges. */
  ranges: number;
  /** The last compared key, unless only the priority ranges were read. */
  key: Buffer | undefined;
}

export function initialProgress(): ComparisonProgress {
  return { counts: noDifferences(), ranges: 0, key: undefined };
}

/**
 * The batch size for keys whose values must be compared. A batch is read from the backup in file order, because
 * otherwise each value would cost a whole frame.
 */
const VALUE_BATCH_SIZE = 10_000;

/** V8 would let 100 MiB of unreferenced keys accumulate before it collects them. */
const KEYS_PER_COLLECTION = 50_000;

interface Undecided {
  readonly key: Buffer;
  readonly now: PreviewKey;
  readonly restored: PreviewKey;
}

export async function compareData(comparison: Comparison): Promise<void> {
  const { now, restored, sameHistory, ranges, first, own, tally, signal, reached } = comparison;
  const undecided: Undecided[] = [];
  // A key whose value waits in a batch has not been compared yet.
  const advanceTo = (key: Buffer): void => {
    reached.key = undecided[0]?.key ?? key;
  };
  let seen = 0;
  const compare = (before: SideKey, after: SideKey): 'same' | 'changed' => {
    advanceTo(after.key);
    seen += 1;
    if (seen % KEYS_PER_COLLECTION === 0) collectGarbage();
    // Within one history, every write has its own revision.
    return sameHistory && before.modRevision === after.modRevision ? 'same' : 'changed';
  };
  const { counts } = reached;
  for (const [index, range] of ranges.entries()) {
    if (index <= first) reached.key = undefined;
    const options = { range, sameHistory, own, compare, signal, counts };
    for await (const { kind, key, before, after } of differences(now, restored, options)) {
      advanceTo(key);
      if (kind === 'removed') tally.add(key, 'gone', before.lease !== 0n);
      else if (kind === 'added') tally.add(key, 'back', after.lease !== 0n);
      else if (sameHistory || before.valueBytes !== after.valueBytes || before.lease !== after.lease)
        tally.add(key, 'changed', before.lease !== 0n);
      else if (undecided.push({ key, now: before, restored: after }) >= VALUE_BATCH_SIZE)
        await compareValues(undecided.splice(0), comparison);
    }
    await compareValues(undecided.splice(0), comparison);
    reached.ranges += 1;
  }
}

async function compareValues(undecided: readonly Undecided[], { tally, signal, reached }: Comparison): Promise<void> {
  const currentSides = undecided.map((each) => each.now);
  const now = await readDigests(currentSides, signal);
  const restoredSides = undecided.map((each) => each.restored);
  const restored = await readDigests(restoredSides, signal);
  for (const [index, { key, now: present }] of undecided.entries()) {
    if (now[index] === restored[index]) {
      reached.counts.changed -= 1;
      reached.counts.same += 1;
    } else tally.add(key, 'changed', present.lease !== 0n);
  }
}

async function readDigests(keys: readonly PreviewKey[], signal: AbortSignal): Promise<string[]> {
  const unread = keys.filter(({ digest }) => digest === undefined);
  const read = (await mapValues(unread, digestOf, signal)).values();
  return keys.map(({ digest }) => digest ?? read.next().value!);
}

/** Returns a string, because a small Buffer takes ten times as much memory. */
export function digestOf(value: Buffer): string {
  return createHash('sha256').update(value).digest('binary');
}

/** Returns ranges that cover the keys with these prefixes first, then all other keys in order. */
export function prefixesFirst(prefixes: readonly Buffer[]): KeyRange[] {
  const first = prefixes.map((prefix) => ({ from: prefix, to: afterPrefix(prefix) }));
  const others: KeyRange[] = [];
  let from: Buffer | undefined;
  for (const range of first.toSorted((a, b) => Buffer.compare(a.from, b.from))) {
    others.push({ from, to: range.from });
    from = range.to;
  }
  return [...first, ...others, { from }];
}

/** Keys that `--only` and `--without` exclude from the restore disappear too. */
export function restrictedTo(content: Pick<Content, 'only' | 'without'>, side: DiffSide<PreviewKey>): DiffSide<PreviewKey> {
  if (content.only.length + content.without.length === 0) return side;
  return {
    async *keys(range, signal) {
      for await (const each of side.keys(range, signal)) if (isWanted(each.key, content)) yield each;
    },
  };
}

// Summarizes what a restore would undo, by kind and namespace or by prefix. Volumes and nodes come first. Pure.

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
