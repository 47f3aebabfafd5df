/** Simulates the Kubernetes StatefulSet and Job controllers, to the extent that restore plans need them. */
import { podsOf, type Namespace } from './namespace.ts';
import type { Metadata, Pod, PodSpec } from './types.ts';

interface Template {
  readonly metadata?: Partial<Metadata>;
  readonly spec: PodSpec;
}

interface Owner {
  readonly metadata: Metadata;
}

type SetStatus = Readonly<Record<string, number>>;

export interface StatefulSet extends Owner {
  readonly spec: {
    readonly replicas: number;
    readonly serviceName: string;
    readonly podManagementPolicy: string;
    readonly template: Template;
    readonly volumeClaimTemplates?: readonly { readonly metadata: { readonly name: string } }[];
    readonly persistentVolumeClaimRetentionPolicy?: { readonly whenScaled?: string };
  };
  readonly status?: SetStatus;
}

export interface Job extends Owner {
  readonly spec: {
    readonly suspend?: boolean;
    readonly backoffLimit: number;
    readonly podFailurePolicy?: {
      readonly rules: readonly {
        readonly action: string;
        readonly onExitCodes?: { readonly operator: string; readonly values: readonly number[] };
      }[];
    };
    readonly template: Template;
  };
  readonly status?: { readonly startTime?: string; readonly conditions?: readonly { readonly type: string }[] };
}

interface NewPod {
  readonly apiVersion: 'v1';
  readonly kind: 'Pod';
  readonly metadata: Pick<Metadata, 'name' | 'labels' | 'annotations' | 'ownerReferences'>;
  readonly spec: PodSpec & { readonly nodeName: string };
}

/**
 * Runs one reconciliation pass.
 * @param removeClaim called when a StatefulSet releases a pod's PVC
 */
export async function reconcile(namespace: Namespace, pods: readonly Pod[], removeClaim: (name: string) => void): Promise<void> {
  const sets = await namespace.list<StatefulSet>('statefulsets');
  const jobs = await namespace.list<Job>('jobs');
  for (const set of sets) await reconcileSet(set, podsOf(set, pods), namespace, removeClaim);
  for (const job of jobs) await reconcileJob(job, podsOf(job, pods), namespace);
  const owners = [...sets, ...jobs].map(({ metadata }) => metadata.uid);
  for (const { metadata } of pods) {
    const isOrphaned = metadata.ownerReferences?.every(({ uid }) => !owners.includes(uid)) === true;
    if (isOrphaned && metadata.deletionTimestamp === undefined) await namespace.remove('pods', metadata.name);
  }
}

async function reconcileSet(
  set: StatefulSet,
  pods: readonly Pod[],
  namespace: Namespace,
  removeClaim: (name: string) => void,
): Promise<void> {
  const { metadata, spec } = set;
  if (spec.podManagementPolicy !== 'Parallel') throw new Error(`the test starts all pods of ${metadata.name} at once: it must be Parallel`);
  const names = Array.from({ length: spec.replicas }, (_, index) => `${metadata.name}-${index}`);
  for (const name of names) if (!pods.some((pod) => pod.metadata.name === name)) await namespace.create('pods', podOfSet(set, name));
  for (const { metadata: pod } of pods) {
    if (names.includes(pod.name) || pod.deletionTimestamp !== undefined) continue;
    await namespace.remove('pods', pod.name);
    if (spec.persistentVolumeClaimRetentionPolicy?.whenScaled === 'Delete')
      for (const { claim } of claimsOf(set, pod.name)) removeClaim(claim);
  }
  const ready = pods.filter(({ status }) => status?.phase === 'Running').length;
  const status: SetStatus = {
    observedGeneration: metadata.generation ?? 0,
    replicas: pods.length,
    readyReplicas: ready,
    availableReplicas: ready,
    currentReplicas: pods.length,
    updatedReplicas: pods.length,
  };
  if (Object.entries(status).some(([field, value]) => (set.status?.[field] ?? 0) !== value))
    await namespace.setStatus('statefulsets', metadata.name, status);
}

function claimsOf({ spec }: StatefulSet, pod: string): readonly { readonly volume: string; readonly claim: string }[] {
  return (spec.volumeClaimTemplates ?? []).map(({ metadata: { name } }) => ({ volume: name, claim: `${name}-${pod}` }));
}

/** Builds a pod with its own name, hostname and PVCs. */
export function podOfSet(set: StatefulSet, name: string): NewPod {
  const { template, serviceName } = set.spec;
  const claims = claimsOf(set, name);
  const volumes = [
    ...(template.spec.volumes ?? []).filter((volume) => !claims.some((each) => each.volume === volume.name)),
    ...claims.map(({ volume, claim }) => ({ name: volume, persistentVolumeClaim: { claimName: claim } })),
  ];
  const pod = podOf(set, 'apps/v1', 'StatefulSet', name, { ...template.spec, hostname: name, subdomain: serviceName, volumes });
  return { ...pod, metadata: { ...pod.metadata, labels: { ...pod.metadata.labels, 'statefulset.kubernetes.io/pod-name': name } } };
}

/** No scheduler runs, so the pod is created with its node assigned. */
function podOf(owner: Job | StatefulSet, apiVersion: string, kind: string, name: string, spec: PodSpec): NewPod {
  const { metadata, spec: own } = owner;
  const ownerReferences = [{ apiVersion, kind, name: metadata.name, uid: metadata.uid, controller: true }];
  const { labels = {}, annotations = {} } = own.template.metadata ?? {};
  return { apiVersion: 'v1', kind: 'Pod', metadata: { name, labels, annotations, ownerReferences }, spec: { ...spec, nodeName: 'node' } };
}

async function reconcileJob(job: Job, pods: readonly Pod[], namespace: Namespace): Promise<void> {
  const { metadata, spec, status } = job;
  if (spec.suspend === true || status?.conditions?.some(({ type }) => type === 'Complete' || type === 'Failed')) return;
  const exitCodes = pods.map(exitCodeOf);
  if (exitCodes.includes(undefined)) return;
  const verdict = evaluateJob(job, exitCodes as readonly number[]);
  if (verdict === 'again') {
    const name = `${metadata.name.slice(0, 55)}-${pods.length + 1}`;
    return namespace.create('pods', podOf(job, 'batch/v1', 'Job', name, spec.template.spec));
  }
  await namespace.setStatus('jobs', metadata.name, statusOf(job, verdict, new Date().toISOString().replace(/\.\d+/, '')));
}

function exitCodeOf({ status }: Pod): number | undefined {
  if (status?.phase === 'Succeeded') return 0;
  return status?.containerStatuses?.map(({ state }) => state.terminated?.exitCode).find((code) => code !== undefined && code !== 0);
}

/** `again` means that a new pod retries the Job. A real cluster would back off between attempts. */
export function evaluateJob({ spec }: Pick<Job, 'spec'>, exitCodes: readonly number[]): 'again' | 'complete' | 'failed' {
  const last = exitCodes.at(-1);
  if (last === undefined) return 'again';
  if (last === 0) return 'complete';
  const isFinal = spec.podFailurePolicy?.rules.some(
    ({ action, onExitCodes }) =>
      action === 'FailJob' && onExitCodes !== undefined && onExitCodes.values.includes(last) === (onExitCodes.operator === 'In'),
  );
  return isFinal === true || exitCodes.length > spec.backoffLimit ? 'failed' : 'again';
}

/** The API server requires the reason condition alongside the terminal condition. */
function statusOf({ status }: Job, verdict: 'complete' | 'failed', now: string): object {
  const isComplete = verdict === 'complete';
  const conditions = (isComplete ? ['SuccessCriteriaMet', 'Complete'] : ['FailureTarget', 'Failed']).map((type) => ({
    type,
    status: 'True',
    reason: isComplete ? 'CompletionsReached' : 'BackoffLimitExceeded',
    lastProbeTime: now,
    lastTransitionTime: now,
  }));
  return { startTime: status?.startTime ?? now, conditions, ...(isComplete ? { succeeded: 1, completionTime: now } : { failed: 1 }) };
}
