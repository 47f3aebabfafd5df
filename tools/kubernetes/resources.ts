/**
 * Writes src/kubernetes/resources-table.ts, which lists the kinds that Kubernetes stores in etcd, with their names and
 * keys. Requires `npm run setup -- test`. The names come from the discovery API of a real API server. The keys are
 * found by creating one object of each kind. The sample objects come from the tests of the same Kubernetes release.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster, type Cluster } from '../../test/support/etcd/cluster.ts';
import { startApiserver, type Apiserver } from '../../test/support/kubernetes/kube-apiserver.ts';

const ROOT = join(import.meta.dirname, '../..');
const TARGET = join(ROOT, 'src/kubernetes/resources-table.ts');
const SAMPLES = 'test/integration/etcd/data.go';
const NAMESPACE = 'samples';

interface ApiResource {
  readonly name: string;
  readonly kind: string;
  readonly singularName: string;
  readonly namespaced: boolean;
  readonly shortNames?: readonly string[];
  readonly verbs: readonly string[];
}

interface Kind extends ApiResource {
  readonly group: string;
  /** The preferred version comes first. */
  readonly versions: readonly string[];
}

interface Sample {
  readonly metadata: { readonly name: string };
}

await using cluster = await startCluster({ minor: '3.6' });
await using server = await startApiserver({
  etcd: cluster.endpoints,
  flags: ['--runtime-config=api/all=true', '--feature-gates=AllAlpha=true,AllBeta=true'],
});
await create(server, '/api/v1/namespaces', { metadata: { name: NAMESPACE } });
const samples = readSamples();
const rows: string[] = [];
for (const kind of await fetchStoredKinds(server)) rows.push(rowOf(kind, await probeStoragePath(kind, samples, server, cluster)));
const { gitVersion } = (await server.get<{ gitVersion: string }>('/version')).body;
writeFileSync(
  TARGET,
  `/** Written by tools/kubernetes/resources.ts, from an API server of Kubernetes ${gitVersion}: do not edit. */

/** Group, version, kind, plural, short names, whether it is namespaced, and the path below \`/registry/\` if that is not the plural. */
export type Row = readonly [string, string, string, string, readonly string[], boolean, string?];

/** In the order in which kubectl prefers them. */
export const TABLE: readonly Row[] = [${rows.join(',\n')}];
`,
);
execFileSync(join(ROOT, 'node_modules/.bin/oxfmt'), [TARGET]);

/** Returns the kinds in the server's order, which is their priority order. */
async function fetchStoredKinds(from: Apiserver): Promise<Kind[]> {
  interface Group {
    readonly name: string;
    readonly versions: readonly { readonly version: string }[];
  }
  const { groups } = (await from.get<{ groups: readonly Group[] }>('/apis')).body;
  const kinds = new Map<string, Kind>();
  for (const { name: group, versions } of [{ name: '', versions: [{ version: 'v1' }] }, ...groups]) {
    for (const { version } of versions) {
      const { resources } = (await from.get<{ resources: readonly ApiResource[] }>(urlOf(group, version))).body;
      for (const resource of resources) {
        // Skip subresources, and resources that are never stored.
        if (resource.name.includes('/') || !['create', 'get'].every((verb) => resource.verbs.includes(verb))) continue;
        const id = `${resource.name}.${group}`;
        const known = kinds.get(id) ?? { ...resource, group, versions: [] };
        kinds.set(id, { ...known, versions: [...known.versions, version] });
      }
    }
  }
  return [...kinds.values()];
}

function urlOf(group: string, version: string): string {
  return group === '' ? `/api/${version}` : `/apis/${group}/${version}`;
}

/** Reads one sample object per kind, keyed by `GROUP/VERSION/PLURAL`. The samples are JSON embedded in Go source. */
function readSamples(): Map<string, Sample> {
  const goModule = { cwd: join(ROOT, 'tools/go/kubernetes'), encoding: 'utf8' } as const;
  const directory = execFileSync('go', ['list', '-m', '-f', '{{.Dir}}', 'k8s.io/kubernetes'], goModule).trim();
  const source = readFileSync(join(directory, SAMPLES), 'utf8');
  const found = source.matchAll(/gvr\("(.*)", "(.*)", "(.*)"\): \{\s*Stub:\s*([^]*?),\s*(?:\/\/.*\s*)?[A-Z]\w+:/g);
  return new Map(
    [...found].map(([, group, version, plural, expression = '']) => {
      // The expression concatenates string literals with two variables: an image and a namespace.
      const texts = [...expression.matchAll(/`([^`]*)`|\b(image|namespace)\b/g)];
      const json = texts.map(([, text, variable]) => text ?? (variable === 'namespace' ? NAMESPACE : 'busybox')).join('');
      return [`${group}/${version}/${plural}`, JSON.parse(json) as Sample];
    }),
  );
}

/** Creates an object and returns the part of its etcd key between `/registry/` and the namespace or name. */
async function probeStoragePath(kind: Kind, all: ReadonlyMap<string, Sample>, to: Apiserver, etcd: Cluster): Promise<string> {
  const { group, name: plural, namespaced } = kind;
  const version = kind.versions.find((each) => all.has(`${group}/${each}/${plural}`));
  if (version === undefined) throw new Error(`${SAMPLES} has no sample object for ${plural}.${group}`);
  const sample = all.get(`${group}/${version}/${plural}`)!;
  const before = new Set(await listKeys(etcd));
  await create(to, `${urlOf(group, version)}/${namespaced ? `namespaces/${NAMESPACE}/` : ''}${plural}`, sample);
  const names = `/${namespaced ? `${NAMESPACE}/` : ''}${sample.metadata.name}`;
  const added = (await listKeys(etcd)).filter((key) => !before.has(key) && key.endsWith(names));
  if (added.length !== 1) throw new Error(`expected one new key for ${names} of the kind ${plural}.${group}, found: ${added.join(', ')}`);
  return added[0]!.slice('/registry/'.length, -names.length);
}

async function listKeys(etcd: Cluster): Promise<string[]> {
  return (await etcd.etcdctl(['get', '/registry/', '--prefix', '--keys-only'])).split('\n').filter((line) => line !== '');
}

async function create(to: Apiserver, path: string, object: object): Promise<void> {
  const { status, body } = await to.post<{ message?: string }>(path, JSON.stringify(object));
  if (status !== 201) throw new Error(`${path} responded with status ${status}: ${body.message}`);
}

function rowOf({ group, versions, kind, name: plural, singularName, shortNames = [], namespaced }: Kind, path: string): string {
  if (singularName !== kind.toLowerCase())
    throw new Error(`${kind} has the singular name ${singularName}, which the table cannot represent`);
  return JSON.stringify([group, versions[0], kind, plural, shortNames, namespaced, ...(path === plural ? [] : [path])]);
}
