/**
 * Checks the Jobs of restore plans against the Pod Security Standards of a real API server. A test file that already
 * has an API server calls this. test/nodes/statefulset-restore.test.ts runs the plans.
 */
import { expect, test } from 'vitest';
import { planRestore } from '../../../src/restore/plan/plan.ts';
import type { Apiserver } from '../../support/kubernetes/kube-apiserver.ts';
import { customManifest, plannedInPods, podsIn, sidecarManifest } from '../../support/kubernetes/statefulsets.ts';

interface Workload {
  readonly spec: {
    readonly template: { readonly spec: { readonly volumes?: readonly object[] } };
    readonly volumeClaimTemplates?: readonly { readonly metadata: { readonly name: string } }[];
  };
}

const FLAGS = '--name=$(NAME), --data-dir=/var/run/etcd/data, --initial-advertise-peer-urls=http://$(NAME).kv:2380';
const BARE = `args: [${FLAGS}]\nenv: [{ name: NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }]`;

/** @param server returns a running API server that has a namespace for each level of the Pod Security Standards */
export function checkSecurityOfJobs(server: () => Apiserver): void {
  test.each([
    ['restricted', 'runs as a user without privileges', sidecarManifest()],
    ['baseline', 'runs as root', customManifest(BARE)],
    ['privileged', 'may use raw devices', customManifest(`${BARE}\nsecurityContext: { capabilities: { add: [SYS_RAWIO] } }`)],
  ])('the level %s suffices for all Jobs of a plan whose etcd %s', async (level, _, text) => {
    const { object } = podsIn(text).set;
    expect(await probeSecurityLevel(server(), object as unknown as Workload)).toBe(level);
    for (const { manifest } of planRestore(plannedInPods(text)).jobs!)
      expect(await probeSecurityLevel(server(), manifest as unknown as Workload)).toBe(level);
  });
}

const LEVELS = ['restricted', 'baseline', 'privileged'] as const;

/** Returns the strictest Pod Security Standard whose namespace admits the pods of a workload. */
async function probeSecurityLevel(server: Apiserver, { spec: { template, volumeClaimTemplates = [] } }: Workload): Promise<string> {
  const claims = volumeClaimTemplates.map(({ metadata: { name } }) => ({ name, persistentVolumeClaim: { claimName: name } }));
  const spec = { ...template.spec, volumes: [...(template.spec.volumes ?? []), ...claims] };
  const pod = JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'tried' }, spec });
  for (const level of LEVELS) {
    const { status, body } = await server.post(`/api/v1/namespaces/${level}/pods?dryRun=All&fieldValidation=Strict`, pod);
    if (status === 201) return level;
    if (!JSON.stringify(body).includes('violates PodSecurity')) throw new Error(`the API server rejects the pod: ${JSON.stringify(body)}`);
  }
  throw new Error('no namespace admits the pod');
}
