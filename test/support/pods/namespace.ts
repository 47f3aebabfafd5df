/** One namespace of an API server, as controllers and the kubelet use it. */
import type { ApiResponse, Apiserver } from '../kubernetes/kube-apiserver.ts';
import type { Objects, Pod, Service } from './types.ts';

const PATHS = {
  pods: '/api/v1',
  services: '/api/v1',
  configmaps: '/api/v1',
  secrets: '/api/v1',
  statefulsets: '/apis/apps/v1',
  jobs: '/apis/batch/v1',
} as const;
type Resource = keyof typeof PATHS;

export interface Namespace {
  list<T>(resource: Resource): Promise<readonly T[]>;
  create(resource: Resource, object: object): Promise<void>;
  /** @param graceSeconds 0 deletes immediately, as the kubelet does once all containers have exited */
  remove(resource: Resource, name: string, graceSeconds?: number): Promise<void>;
  setStatus(resource: Resource, name: string, status: object): Promise<void>;
  /** Returns the objects that containers depend on. */
  objects(): Promise<Objects>;
}

export function namespaceOf(server: Apiserver, name: string): Namespace {
  const pathOf = (resource: Resource, ...rest: readonly string[]): string =>
    [PATHS[resource], 'namespaces', name, resource, ...rest].join('/');

  async function list<T>(resource: Resource): Promise<readonly T[]> {
    return accepted(await server.get<{ readonly items: readonly T[] }>(pathOf(resource))).items;
  }

  async function readKeys(resource: Resource, key: string): Promise<Readonly<Record<string, Buffer>> | undefined> {
    const response = await server.get<{ readonly data?: Readonly<Record<string, string>> }>(pathOf(resource, key));
    if (response.status === 404) return undefined;
    const encoding = resource === 'secrets' ? 'base64' : 'utf8';
    return Object.fromEntries(Object.entries(accepted(response).data ?? {}).map(([each, value]) => [each, Buffer.from(value, encoding)]));
  }

  return {
    list,
    async create(resource, object) {
      accepted(await server.post(pathOf(resource), JSON.stringify(object)));
    },
    async remove(resource, object, graceSeconds) {
      const response = await server.delete(pathOf(resource, object), JSON.stringify({ gracePeriodSeconds: graceSeconds }));
      // An operator may have deleted it already.
      if (response.status !== 404) accepted(response);
    },
    async setStatus(resource, object, status) {
      const response = await server.patch(pathOf(resource, object, 'status'), JSON.stringify({ status }));
      if (response.status !== 404) accepted(response);
    },
    objects: async () => ({
      services: await list<Service>('services'),
      configMap: (object) => readKeys('configmaps', object),
      secret: (object) => readKeys('secrets', object),
    }),
  };
}

function accepted<T>({ status, body }: ApiResponse<T>): T {
  if (status >= 400) throw new Error(`the API server responded with ${status}: ${JSON.stringify(body)}`);
  return body;
}

/** Returns the pods that a StatefulSet or Job owns. */
export function podsOf({ metadata }: { readonly metadata: { readonly uid?: string } }, pods: readonly Pod[]): readonly Pod[] {
  return pods.filter((pod) => pod.metadata.ownerReferences?.some(({ uid }) => uid === metadata.uid));
}
