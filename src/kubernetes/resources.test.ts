import { describe, expect, test } from 'vitest';
import { customResources, findResources, keyOf, nearestResource, prefixOf, resourceOfKey, RESOURCES } from './resources.ts';
import type { JsonObject, Resource, StoredObject } from './types.ts';

const groupsAndPlurals = (found: readonly Resource[]): string[] => found.map(({ group, plural }) => `${plural}.${group}`);
const find = (text: string, all: readonly Resource[] = RESOURCES): string[] => groupsAndPlurals(findResources(text, all));

describe('the names of kinds', () => {
  test.each([
    'deployments',
    'deployment',
    'deploy',
    'Deployment',
    'DEPLOYMENTS',
    ' deployments ',
    'deployments.apps',
    'deploy.app',
    'deployments.v1.apps',
    'Deployment.v1.apps',
    'deployments.v1beta1.apps',
    'deployments.apps.',
  ])('%o means Deployments', (text) => {
    expect(find(text)).toEqual(['deployments.apps']);
  });

  test.each(['configmaps', 'cm', 'ConfigMap', 'config-map', 'configmaps.v1', 'configmaps.v1.'])('%o means ConfigMaps', (text) => {
    expect(find(text)).toEqual(['configmaps.']);
  });

  test.each(['', '.', 'deploymnets', 'deployments.batch', 'deployments.v1.batch', 'deployments.v1', 'services/specs'])(
    '%o means no kind',
    (text) => {
      expect(find(text)).toEqual([]);
    },
  );

  test('a misspelled kind yields the most similar name', () => {
    expect(nearestResource('deploymnet', RESOURCES)).toBe('deployment');
    expect(nearestResource('Config_Mapps.v1', RESOURCES)).toBe('configmaps');
    expect(nearestResource('/app/settings', RESOURCES)).toBeUndefined();
  });
});

describe('custom resources', () => {
  const certificates = definition('cert-manager.io', {
    plural: 'certificates',
    singular: 'certificate',
    kind: 'Certificate',
    shortNames: ['cert'],
  });
  const services = definition('serving.knative.dev', { plural: 'services', kind: 'Service' });
  const issuers = definition('cert-manager.io', { plural: 'clusterissuers', kind: 'ClusterIssuer' }, { scope: 'Cluster' });

  test('have the names, the scope and the stored version of their definitions', () => {
    expect(customResources([certificates, issuers])).toEqual([
      {
        group: 'cert-manager.io',
        version: 'v1',
        kind: 'Certificate',
        plural: 'certificates',
        singular: 'certificate',
        shortNames: ['cert'],
        namespaced: true,
        path: 'cert-manager.io/certificates',
      },
      {
        group: 'cert-manager.io',
        version: 'v1',
        kind: 'ClusterIssuer',
        plural: 'clusterissuers',
        singular: 'clusterissuer',
        shortNames: [],
        namespaced: false,
        path: 'cert-manager.io/clusterissuers',
      },
    ]);
  });

  test('may share a name with a built-in kind, which comes first as in kubectl', () => {
    const all = [...RESOURCES, ...customResources([services])];
    expect(find('service', all)).toEqual(['services.', 'services.serving.knative.dev']);
    expect(find('services.serving', all)).toEqual(['services.serving.knative.dev']);
    expect(find('services.v1.serving.knative.dev', all)).toEqual(['services.serving.knative.dev']);
    expect(find('services.v1', all)).toEqual(['services.']);
  });

  test('a full name takes precedence over a short name', () => {
    const pods = customResources([definition('example.com', { plural: 'pools', kind: 'Pool', shortNames: ['pods'] })]);
    expect(find('pods', [...pods, ...RESOURCES])).toEqual(['pods.']);
  });

  test('damaged definitions and other objects define nothing', () => {
    const damaged = [{}, { spec: null }, { spec: { group: 'example.com', names: [] } }].map((data) => ({ ...services, data }));
    expect(customResources([...damaged, { ...services, kind: 'ConfigMap' }])).toEqual([]);
  });
});

describe('object keys', () => {
  test.each([
    ['deployment', 'shop', 'web', '/registry/deployments/shop/web'],
    ['service', 'shop', 'web', '/registry/services/specs/shop/web'],
    ['endpoints', 'shop', 'web', '/registry/services/endpoints/shop/web'],
    ['ingress', 'shop', 'web', '/registry/ingress/shop/web'],
    ['node', '', 'worker-1', '/registry/minions/worker-1'],
    ['clusterrole', '', 'system:node', '/registry/clusterroles/system:node'],
    ['psp', '', 'restricted', '/registry/podsecuritypolicy/restricted'],
    ['crd', '', 'a.example.com', '/registry/apiextensions.k8s.io/customresourcedefinitions/a.example.com'],
  ])('%s %s/%s maps to its key and back', (kind, namespace, name, key) => {
    const resource = findResources(kind, RESOURCES)[0]!;
    expect(keyOf(resource, namespace, name).toString()).toBe(key);
    expect(resourceOfKey(Buffer.from(key), RESOURCES)).toEqual({ resource, namespace, name });
  });

  test('start with the kind and the namespace', () => {
    const [pods, nodes] = ['pods', 'nodes'].map((kind) => findResources(kind, RESOURCES)[0]!) as [Resource, Resource];
    expect(prefixOf(pods).toString()).toBe('/registry/pods/');
    expect(prefixOf(pods, 'shop').toString()).toBe('/registry/pods/shop/');
    expect(prefixOf(nodes, 'shop').toString()).toBe('/registry/minions/');
  });

  test.each(['kubernetes.io', '/kubernetes.io', '/kubernetes.io/'])('may start with a custom prefix: %s', (registry) => {
    const [secrets] = findResources('secrets', RESOURCES);
    const key = keyOf(secrets!, 'shop', 'tls', registry);
    expect(key.toString()).toBe('/kubernetes.io/secrets/shop/tls');
    expect(resourceOfKey(key, RESOURCES, registry)).toEqual({ resource: secrets, namespace: 'shop', name: 'tls' });
    expect(resourceOfKey(key, RESOURCES)).toBeUndefined();
  });

  test.each(['/app/settings', '/registry/pods/web', '/registry/pods/shop/web/log', '/registry/minions/a/b', '/registry/ranges/serviceips'])(
    '%s belongs to no object',
    (key) => {
      expect(resourceOfKey(Buffer.from(key), RESOURCES)).toBeUndefined();
    },
  );
});

function definition(
  group: string,
  names: JsonObject & { readonly plural: string },
  { scope = 'Namespaced' }: { scope?: string } = {},
): StoredObject {
  const versions = [
    { name: 'v1beta1', served: true, storage: false },
    { name: 'v1', served: true, storage: true },
  ];
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    namespace: '',
    name: `${names.plural}.${group}`,
    encoding: 'json',
    data: { spec: { group, scope, names, versions } },
    unknown: [],
  };
}
