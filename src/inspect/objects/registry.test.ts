import { describe, expect, test } from 'vitest';
import { configMapValue } from '../../../test/support/kubernetes/kubernetes.ts';
import type { DiffSide, SideKey } from '../diff.ts';
import { isInRange } from '../range.ts';
import { findObject, findResourceRanges } from './find.ts';
import { findApiServers, onlyApiServer, requireKubernetes } from './registry.ts';

const { signal } = new AbortController();
const OBJECT = configMapValue('shop', 'x', {});

/** Every key gets a Kubernetes object as its value, unless a value is given. */
function sideOf(...keys: readonly (string | readonly [key: string, value: string])[]): DiffSide {
  const entries = keys
    .map((entry) => (typeof entry === 'string' ? ([entry, OBJECT] as const) : ([entry[0], Buffer.from(entry[1])] as const)))
    .toSorted(([a], [b]) => (a < b ? -1 : 1));
  return {
    async *keys(range) {
      for (const [key, value] of entries)
        if (isInRange(Buffer.from(key), range)) yield { key: Buffer.from(key), value: async () => value } as unknown as SideKey;
    },
  };
}

describe('the prefix of an API server', () => {
  test.each([
    ['is found for Kubernetes', ['/registry/pods/shop/a'], { kubernetes: '/registry', openshift: false }],
    [
      'is found for OpenShift',
      ['/kubernetes.io/pods/shop/a', '/openshift.io/routes/shop/a'],
      { kubernetes: '/kubernetes.io', openshift: true },
    ],
    ['is found if it is a custom prefix', [['/app/a', 'x'], '/k8s/pods/shop/a'], { kubernetes: '/k8s', openshift: false }],
    ['is found if it has several segments', ['/clusters/prod/deployments/shop/a'], { kubernetes: '/clusters/prod', openshift: false }],
    ['is found if it is empty', ['/configmaps/shop/a'], { kubernetes: '', openshift: false }],
    [
      'is found if custom resources sort first',
      [['/k8s/acme.example.com/orders/shop/a', '{"kind":"Order"}'], '/k8s/namespaces/shop'],
      { kubernetes: '/k8s', openshift: false },
    ],
    [
      'is not found for another application with similar key names',
      [
        ['/app/secrets/prod/db', '{"password":"x"}'],
        ['x', 'y'],
      ],
      { kubernetes: undefined, openshift: false },
    ],
    ['is not found in an empty database', [], { kubernetes: undefined, openshift: false }],
  ] as const)('%s', async (_, keys, found) => {
    const servers = await findApiServers({}, sideOf(...keys), signal);
    expect(servers).toMatchObject(found.kubernetes === undefined ? [] : [{ registry: found.kubernetes, openshift: found.openshift }]);
  });

  test.each([
    [['/tenant-a', '/tenant-a-2', '/tenant-b']],
    [['/registry', '/tenant']],
    [['/clusters/a', '/clusters/b']],
    [['/registry/a', '/registry/b']],
    [Array.from({ length: 300 }, (_, index) => `/t${index}`)],
  ])('is found for each of several API servers (%#)', async (registries) => {
    const keys = registries.flatMap((registry) => [`${registry}/configmaps/shop/a`, `${registry}/namespaces/shop`]);
    const servers = await findApiServers({}, sideOf(['/clusters/README', 'x'], ...keys), signal);
    expect(servers.map(({ registry }) => registry).sort()).toEqual(registries.toSorted());
  });

  test('must be chosen for a single object, and must exist', async () => {
    const side = sideOf('/a/pods/shop/x', '/b/pods/shop/x');
    const servers = await findApiServers({}, side, signal);
    expect(() => onlyApiServer(servers, 'latest')).toThrow('latest has the objects of 2 API servers: /a, /b');
    expect(onlyApiServer(await findApiServers({ registry: '/b' }, side, signal), 'latest').registry).toBe('/b');
    await expect(requireKubernetes({ registry: '/c' }, side, 'latest', signal)).rejects.toMatchObject({
      hint: 'it has objects below /a, /b',
    });
  });

  test('is used to find single objects and all objects of a namespace', async () => {
    const side = sideOf('/kubernetes.io/configmaps/shop/a', '/openshift.io/routes/shop/web', '/kubernetes.io/pods/other/a');
    const server = onlyApiServer(await findApiServers({}, side, signal), 'latest');
    expect((await findObject({ kinds: ['cm'], name: 'a', namespace: 'shop' }, server, signal))?.key.toString()).toBe(
      '/kubernetes.io/configmaps/shop/a',
    );
    expect(await findObject({ kinds: ['route'], name: 'web', namespace: 'shop' }, server, signal)).toMatchObject({ exists: true });
    const ranges = await findResourceRanges({ kinds: [], name: undefined, namespace: 'shop' }, server, 'latest', signal);
    const keys = [];
    for (const { range } of ranges) for await (const { key } of side.keys(range, signal)) keys.push(key.toString());
    expect(keys).toEqual(['/kubernetes.io/configmaps/shop/a', '/openshift.io/routes/shop/web']);
  });
});
