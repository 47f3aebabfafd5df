import { describe, expect, test } from 'vitest';
import { RESOURCES } from '../../kubernetes/resources.ts';
import { type RestoreEffect, RESTORE_EFFECTS, Tally } from './tally.ts';

function tally(keys: readonly (readonly [key: string, fate: RestoreEffect, expires?: 'expires'])[], names = 10) {
  const all = new Tally(RESOURCES, names);
  for (const [key, effect, expires] of keys) all.add(Buffer.from(key), effect, expires !== undefined);
  const { groups, restless } = all.result();
  return {
    restless: Object.fromEntries(restless.map(({ what, count }) => [what, count])),
    groups: groups.map(({ kind, resource, namespace, prefix, names: kept, ...counts }) => [
      kind ?? resource ?? String(prefix),
      namespace,
      RESTORE_EFFECTS.map((effect) => counts[effect]).join(' '),
      RESTORE_EFFECTS.flatMap((effect) => kept[effect].map(String)).join(' '),
    ]),
  };
}

describe('what a restore would undo', () => {
  test('is grouped by kind and namespace: volumes and nodes first, then the largest groups', () => {
    const { groups } = tally([
      ['/registry/deployments/shop/web', 'gone'],
      ['/registry/deployments/shop/api', 'changed'],
      ['/registry/deployments/test/web', 'back'],
      ['/registry/minions/n1', 'gone'],
      ['/registry/persistentvolumes/pv', 'back'],
      ['/registry/volumeattachments/csi-1', 'gone'],
      ['/registry/persistentvolumeclaims/shop/data', 'gone'],
    ]);
    expect(groups).toEqual([
      ['PersistentVolume', undefined, '0 1 0', 'pv'],
      ['PersistentVolumeClaim', 'shop', '1 0 0', 'data'],
      ['VolumeAttachment', undefined, '1 0 0', 'csi-1'],
      ['Node', undefined, '1 0 0', 'n1'],
      ['Deployment', 'shop', '1 0 1', 'web api'],
      ['Deployment', 'test', '0 1 0', 'web'],
    ]);
  });

  test('names custom resources as kubectl does, and other keys by their prefix', () => {
    const { groups } = tally([
      ['/registry/example.com/widgets/shop/w1', 'gone'],
      ['/registry/example.com/zones/eu', 'gone'],
      ['/registry/ranges/serviceips', 'changed'],
      ['/app/settings/colour', 'gone'],
      ['single', 'gone'],
    ]);
    expect(groups).toEqual([
      ['widgets.example.com', 'shop', '1 0 0', 'w1'],
      ['zones.example.com', undefined, '1 0 0', 'eu'],
      ['/registry/ranges/', undefined, '0 0 1', '/registry/ranges/serviceips'],
      ['/app/settings/', undefined, '1 0 0', '/app/settings/colour'],
      ['', undefined, '1 0 0', 'single'],
    ]);
  });

  test('lists volatile objects separately, but not a deleted node', () => {
    const found = tally([
      ['/registry/events/shop/a', 'gone'],
      ['/registry/events/shop/b', 'back', 'expires'],
      ['/registry/leases/kube-node-lease/n1', 'changed'],
      ['/registry/minions/n1', 'changed'],
      ['/registry/minions/n2', 'back'],
      ['/registry/masterleases/10.0.0.1', 'changed', 'expires'],
      ['/registry/peerserverleases/apiserver-a', 'changed'],
      ['compact_rev_key', 'changed'],
      ['/app/leader', 'gone', 'expires'],
    ]);
    expect(found.restless).toEqual({ events: 2, leases: 1, 'node-status': 1, compactions: 1, 'expiring-keys': 3 });
    expect(found.groups).toEqual([['Node', undefined, '0 1 0', 'n2']]);
  });

  test('keeps a limited number of names for each kind, but counts all objects', () => {
    const pods = Array.from({ length: 5 }, (_, pod) => [`/registry/pods/shop/p${pod}`, 'gone'] as const);
    expect(tally(pods, 2).groups).toEqual([['Pod', 'shop', '5 0 0', 'p0 p1']]);
  });

  test('aggregates namespaces and prefixes if there are too many', () => {
    const many = Array.from({ length: 10_010 }, (_, index) => [`/registry/pods/n${index}/p`, 'gone'] as const);
    const { groups } = tally([...many, ['/a/b/c', 'gone'], ['/a/d/c', 'gone']], 0);
    expect(groups.slice(0, 2)).toEqual([
      ['Pod', undefined, '10 0 0', ''],
      ['', undefined, '2 0 0', ''],
    ]);
    expect(groups).toHaveLength(10_002);
  });
});
