import type { Pod, Service } from './types.ts';

/** Returns a pod's cluster DNS names: its own under its headless Service, and that of every Service that selects it. */
export function namesOf({ metadata, spec }: Pick<Pod, 'metadata' | 'spec'>, services: readonly Service[]): readonly string[] {
  const selected = services.filter(({ spec: { selector } }) => {
    const wanted = Object.entries(selector ?? {});
    return wanted.length > 0 && wanted.every(([label, value]) => metadata.labels?.[label] === value);
  });
  return selected.flatMap((service) => {
    const isHeadless = service.spec.clusterIP === 'None';
    const own = isHeadless && spec.subdomain === service.metadata.name ? [`${spec.hostname}.${service.metadata.name}`] : [];
    return [...own, service.metadata.name].flatMap((name) =>
      ['', `.${metadata.namespace}`, `.${metadata.namespace}.svc`, `.${metadata.namespace}.svc.cluster.local`].map((end) => name + end),
    );
  });
}
