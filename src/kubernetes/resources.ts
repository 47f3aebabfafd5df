import { closest } from '../util/suggestions.ts';
import { getOrCreate } from '../util/values.ts';
import { listOf, objectOrEmpty } from './json.ts';
import type { JsonObject, Resource, StoredObject } from './types.ts';
import { type Row, TABLE } from './resources-table.ts';

/** The prefix under which an API server stores its objects, unless `--etcd-prefix` overrides it. */
export const REGISTRY = '/registry';

export const OPENSHIFT_KUBERNETES = '/kubernetes.io';
/** The prefix under which the OpenShift API server stores its objects. */
export const OPENSHIFT = '/openshift.io';

/** Kinds that are missing from the Kubernetes release that the table was generated from. */
const OTHER_RELEASE_ROWS: readonly Row[] = [
  // Served up to Kubernetes 1.24.
  ['policy', 'v1beta1', 'PodSecurityPolicy', 'podsecuritypolicies', ['psp'], false, 'podsecuritypolicy'],
];

/** From openshift/origin, test/extended/etcd/etcd_storage_path.go. OpenShift's other kinds are custom resources. */
const OPENSHIFT_ROWS: readonly Row[] = [
  ['route.openshift.io', 'v1', 'Route', 'routes', [], true],
  ['apps.openshift.io', 'v1', 'DeploymentConfig', 'deploymentconfigs', ['dc'], true],
  ['build.openshift.io', 'v1', 'BuildConfig', 'buildconfigs', ['bc'], true],
  ['build.openshift.io', 'v1', 'Build', 'builds', [], true],
  ['image.openshift.io', 'v1', 'ImageStream', 'imagestreams', ['is'], true],
  ['image.openshift.io', 'v1', 'Image', 'images', [], false],
  ['template.openshift.io', 'v1', 'Template', 'templates', [], true],
  ['template.openshift.io', 'v1', 'TemplateInstance', 'templateinstances', [], true],
  ['template.openshift.io', 'v1', 'BrokerTemplateInstance', 'brokertemplateinstances', [], false],
  ['user.openshift.io', 'v1', 'User', 'users', [], false],
  ['user.openshift.io', 'v1', 'Group', 'groups', [], false],
  ['user.openshift.io', 'v1', 'Identity', 'identities', [], false, 'useridentities'],
  ['oauth.openshift.io', 'v1', 'OAuthClient', 'oauthclients', [], false, 'oauth/clients'],
  ['oauth.openshift.io', 'v1', 'OAuthClientAuthorization', 'oauthclientauthorizations', [], false, 'oauth/clientauthorizations'],
  ['oauth.openshift.io', 'v1', 'OAuthAccessToken', 'oauthaccesstokens', [], false, 'oauth/accesstokens'],
  ['oauth.openshift.io', 'v1', 'OAuthAuthorizeToken', 'oauthauthorizetokens', [], false, 'oauth/authorizetokens'],
  ['security.openshift.io', 'v1', 'RangeAllocation', 'rangeallocations', [], false],
];

function resourceFrom([group, version, kind, plural, shortNames, namespaced, path = plural]: Row): Resource {
  return { group, version, kind, plural, singular: kind.toLowerCase(), shortNames, namespaced, path };
}

/** The kinds that Kubernetes itself stores in etcd. */
export const RESOURCES: readonly Resource[] = [...TABLE, ...OTHER_RELEASE_ROWS].map(resourceFrom);

export const OPENSHIFT_RESOURCES: readonly Resource[] = OPENSHIFT_ROWS.map((row) => ({ ...resourceFrom(row), registry: OPENSHIFT }));

export function customResources(definitions: Iterable<StoredObject>): Resource[] {
  return [...definitions].flatMap(({ kind, data }) => (kind === 'CustomResourceDefinition' ? definedBy(objectOrEmpty(data['spec'])) : []));
}

function definedBy(spec: JsonObject): Resource[] {
  const { group, scope, version, versions } = spec;
  const { plural, singular, kind, shortNames } = objectOrEmpty(spec['names']);
  if (typeof group !== 'string' || typeof plural !== 'string' || typeof kind !== 'string') return [];
  const stored =
    listOf(versions)
      .map(objectOrEmpty)
      .find(({ storage }) => storage === true)?.['name'] ?? version;
  return [
    {
      group,
      version: typeof stored === 'string' ? stored : '',
      kind,
      plural,
      singular: typeof singular === 'string' && singular !== '' ? singular : kind.toLowerCase(),
      shortNames: listOf(shortNames).filter((name) => typeof name === 'string'),
      namespaced: scope !== 'Cluster',
      path: `${group}/${plural}`,
    },
  ];
}

/**
 * Finds kinds by any name that kubectl accepts: `deployments`, `Deployment`, `deploy`, `deployments.apps` or
 * `deployments.v1.apps`. An ambiguous name yields several kinds, with kubectl's choice first.
 */
export function findResources(text: string, all: readonly Resource[]): Resource[] {
  const [, name = '', suffix = ''] = /^([^.]*)\.?(.*?)\.?$/.exec(text.trim().toLowerCase()) ?? [];
  const inGroup = filterByGroup(suffix, all);
  const wanted = normalizeName(name);
  const named = inGroup.filter(({ plural, singular, kind }) => [plural, singular, kind].some((each) => normalizeName(each) === wanted));
  const found = named.length > 0 ? named : inGroup.filter(({ shortNames }) => shortNames.some((each) => normalizeName(each) === wanted));
  // Some kinds belong to two groups, and are stored once.
  return found.filter(({ path }, index) => found.findIndex((each) => each.path === path) === index);
}

/** As in kubectl, a prefix of the group name is enough. All versions of an object are stored under one key. */
function filterByGroup(suffix: string, all: readonly Resource[]): readonly Resource[] {
  if (suffix === '') return all;
  const [, version, group = ''] = /^(v\d+(?:(?:alpha|beta)\d+)?)(?:\.(.*))?$/.exec(suffix) ?? [];
  const wanted = version === undefined ? [suffix] : [suffix, group];
  for (const name of wanted) {
    const exact = all.filter((each) => each.group === name);
    if (exact.length > 0) return exact;
  }
  const start = wanted.at(-1)!;
  return start === '' ? [] : all.filter((each) => each.group.startsWith(start));
}

/** Returns the most similar kind name, or undefined if none is similar. */
export function nearestResource(text: string, all: readonly Resource[]): string | undefined {
  return closest(
    text.trim().replace(/\..*/, ''),
    all.flatMap(({ singular, plural }) => [singular, plural]),
  );
}

/** A custom resource can share its kind name with a built-in kind, as Longhorn's `Node` does. */
export function isBuiltInGroup(apiVersion: string): boolean {
  return !apiVersion.includes('.') || apiVersion.split('/')[0]!.endsWith('.k8s.io');
}

/** The key of one object. `namespace` is ignored for cluster-scoped objects. */
export function keyOf(resource: Resource, namespace: string, name: string, registry = resource.registry): Buffer {
  return Buffer.concat([prefixOf(resource, namespace, registry), Buffer.from(name)]);
}

export function prefixOf(resource: Resource, namespace = '', registry = resource.registry): Buffer {
  const { path, namespaced } = resource;
  return Buffer.from(`${rootOf(registry ?? REGISTRY)}${path}/${namespaced && namespace !== '' ? `${namespace}/` : ''}`);
}

/** Identifies the object that a key belongs to. Returns undefined if the key matches none of these kinds. */
export function resourceOfKey(
  key: Buffer,
  all: readonly Resource[],
  registry: string = REGISTRY,
): { resource: Resource; namespace: string; name: string } | undefined {
  const root = rootOf(registry);
  const text = key.toString();
  if (!text.startsWith(root)) return undefined;
  const parts = text.slice(root.length).split('/');
  const byPath = pathsOf(all);
  for (const length of [2, 1]) {
    const resource = byPath.get(parts.slice(0, length).join('/'));
    const [first = '', second, ...more] = parts.slice(length);
    if (resource === undefined || more.length > 0 || (second !== undefined) !== resource.namespaced) continue;
    return second === undefined ? { resource, namespace: '', name: first } : { resource, namespace: first, name: second };
  }
  return undefined;
}

/** Like {@link resourceOfKey}, under any of the default prefixes. */
export function resourceOfDefaultKey(key: Buffer): ReturnType<typeof resourceOfKey> {
  return (
    resourceOfKey(key, RESOURCES) ??
    resourceOfKey(key, RESOURCES, OPENSHIFT_KUBERNETES) ??
    resourceOfKey(key, OPENSHIFT_RESOURCES, OPENSHIFT)
  );
}

export interface ObjectLocation {
  /** The resource name as `kubectl api-resources -o name` prints it: `configmaps`, `deployments.apps`. */
  readonly kind: string;
  /** Empty for cluster-scoped objects. */
  readonly namespace: string;
}

/**
 * Derives the kind and namespace of an object from its key alone, because deleted and encrypted objects offer nothing
 * else. The key of a custom resource contains its group and plural name.
 * @param registry the API server's prefix. Default: any of the default prefixes
 */
export function locationOfKey(key: Buffer, registry?: string): ObjectLocation | undefined {
  const found = registry === undefined ? resourceOfDefaultKey(key) : resourceOfKey(key, RESOURCES, registry);
  if (found !== undefined) {
    const { plural, group } = found.resource;
    return { kind: group === '' ? plural : `${plural}.${group}`, namespace: found.namespace };
  }
  const text = key.toString();
  const root = (registry === undefined ? [REGISTRY, OPENSHIFT_KUBERNETES] : [registry]).map(rootOf).find((each) => text.startsWith(each));
  if (root === undefined) return undefined;
  const [group = '', plural = '', first, second, ...more] = text.slice(root.length).split('/');
  if (!group.includes('.') || plural === '' || first === undefined || more.length > 0) return undefined;
  return { kind: `${plural}.${group}`, namespace: second === undefined ? '' : first };
}

const indexes = new WeakMap<readonly Resource[], ReadonlyMap<string, Resource>>();

/** The index is cached, because it is used for many keys. */
function pathsOf(all: readonly Resource[]): ReadonlyMap<string, Resource> {
  // If several resources share a path, the first wins.
  return getOrCreate(indexes, all, () => new Map(all.toReversed().map((resource) => [resource.path, resource])));
}

/** The API server treats `registry` and `/registry/` as the same prefix. */
function rootOf(registry: string): string {
  const name = registry.replaceAll(/^\/+|\/+$/g, '');
  return name === '' ? '/' : `/${name}/`;
}

/** `config-map` and `ConfigMap` are the same name. */
function normalizeName(name: string): string {
  return name.toLowerCase().replaceAll(/[-_ ]/g, '');
}
