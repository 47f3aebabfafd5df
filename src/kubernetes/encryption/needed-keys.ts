/** Describes which encryption keys the values in a backup need. Used by the CLI, the doctor, the status page and restore plans. */
import type { KubernetesNeeds, NeededKey } from '../../format/types.ts';
import { plural } from '../../util/words.ts';

/**
 * Merges entries until they fit in a backup manifest.
 * @param keys the most important first
 */
export function mergeNeededKeys(keys: readonly NeededKey[], maxEntries: number): readonly NeededKey[] {
  if (keys.length <= maxEntries) return keys;
  // With `*.*` in the configuration, each resource needs the same keys.
  const merged = new Map<string, NeededKey[]>();
  for (const key of keys) {
    const { provider, key: name, keyId, fault, old, places } = key;
    const same = JSON.stringify([provider, name, keyId, fault, old, places]);
    merged.set(same, [...(merged.get(same) ?? []), key]);
  }
  const groups = [...merged.values()].map((group) => (group.length === 1 ? group[0]! : sumOf(group, `${group.length} resources`)));
  if (groups.length <= maxEntries) return groups;
  const { key: _key, keyId: _id, old: _old, places: _places, ...others } = sumOf(groups.slice(maxEntries - 1), 'others');
  return [...groups.slice(0, maxEntries - 1), { ...others, provider: 'several' }];
}

function sumOf(group: readonly NeededKey[], resource: string): NeededKey {
  const sum = (field: 'values' | 'tried' | 'unreadable'): number => group.reduce((total, key) => total + (key[field] ?? 0), 0);
  const [tried, unreadable] = [sum('tried'), sum('unreadable')];
  return {
    ...group[0]!,
    resource,
    values: sum('values'),
    ...(tried === 0 ? {} : { tried }),
    ...(unreadable === 0 ? {} : { unreadable }),
  };
}

/** One sentence for each key, such as `240 secrets still need the aescbc key key1: do not remove it`. */
export function describeNeeds({ keys = [], configuration }: KubernetesNeeds): string[] {
  return keys.map((key) => describeFault(key, configuration?.path) ?? describeNeed(key));
}

export function describeFaults({ keys = [], configuration }: KubernetesNeeds): string[] {
  return keys.flatMap((key) => describeFault(key, configuration?.path) ?? []);
}

function describeNeed(key: NeededKey): string {
  const { resource, provider, values, old, tried } = key;
  const [subject, need] = [counted(values, resource), plural(values, 'needs', 'need')];
  if (provider === 'identity') return `${subject} ${plural(values, 'is', 'are')} not encrypted, and ${need} the identity provider`;
  if (old === true) return `${subject} still ${need} ${nameOf(key)}: do not remove it`;
  return `${subject} ${need} ${nameOf(key)}${tried === undefined ? ', which was not tried' : ''}`;
}

function describeFault(key: NeededKey, path = 'the encryption configuration'): string | undefined {
  const { resource, provider, values, tried = 0, unreadable = 0, fault } = key;
  if (fault === undefined) return undefined;
  // If there are many values, only a sample was tried.
  const [least, count] = unreadable === tried ? ['', values] : [tried < values ? 'at least ' : '', unreadable];
  const subject = `${least}${counted(count, resource)}`;
  const need = plural(count, 'needs', 'need');
  const they = plural(count, 'it', 'them');
  if (provider === 'identity')
    return `${subject} ${plural(count, 'is', 'are')} not encrypted, but ${path} has no identity provider for ${they}`;
  if (fault === 'missing') return `${subject} ${need} ${nameOf(key)}, which ${path} does not have for ${they}`;
  return `${subject} ${need} a different ${provider} key ${key.key ?? ''} than the one in ${path}`;
}

/** Names the key alone, such as `the aescbc key key1`. */
export function nameOf({ provider, key, keyId, places }: Pick<NeededKey, 'provider' | 'key' | 'keyId' | 'places'>): string {
  if (provider === 'identity') return 'the identity provider';
  if (provider === 'several') return 'several other keys';
  if (provider.startsWith('kms'))
    return `the ${provider.replace('kms', 'KMS')} plugin ${key ?? ''}${keyId === undefined ? '' : ` with its key ${keyId}`}`;
  const which = places === undefined ? '' : ` (number ${places.join(' and ')} of the keys with this name)`;
  return `the ${provider} key ${key ?? ''}${which}`;
}

/** Formats a count: `1 secret`, `2 secrets`, `2 deployments.apps`, `2 values of 3 resources`. */
function counted(count: number, resource: string): string {
  if (/^\d|^others$/.test(resource)) return `${count} ${plural(count, 'value')} of ${resource === 'others' ? 'other resources' : resource}`;
  const [, name = '', group = ''] = /^([^.]*)(.*)$/.exec(resource) ?? [];
  return `${count} ${plural(count, singularOf(name), name)}${group}`;
}

function singularOf(name: string): string {
  if (name.endsWith('ies')) return `${name.slice(0, -3)}y`;
  return name.replace(/(ss|x|ch)es$|s$/, '$1');
}
