/** Derives the pod that lists the backups, and its flags, from an etcd-warden container. Pure. */
import { flagOptions } from '../config/options/flags.ts';
import { isObject, listOf, objectsOf, textOf } from '../kubernetes/json.ts';
import type { Json, JsonObject } from '../kubernetes/types.ts';
import { DATA_DIR_VARIABLE, INITIAL_CLUSTER_VARIABLE } from '../platform/sidecar.ts';
import { temporaryResourcesOf, type Sizing } from '../platform/statefulset/pod-resources.ts';
import { CHANGE_LOG_SPOOL_PATH, IDENTITY, JOB_LABEL } from '../restore/plan/statefulset/job-manifest.ts';
import { flagValuesOf, NODE } from '../restore/plan/statefulset/jobs.ts';
import type { WardenContainer } from '../restore/plan/statefulset/types.ts';

/** The pod of a command that was killed exits after this time. */
export const LIFETIME_MS = 15 * 60_000;

/** Probes and ports are left out. */
const CONTAINER_FIELDS = /^(?:image|imagePullPolicy|envFrom|securityContext)$/;
/** The priority could evict other pods, and the spreading rules of etcd could leave no node. */
const OMITTED_POD_FIELDS = {
  initContainers: null,
  priorityClassName: null,
  priority: null,
  topologySpreadConstraints: null,
  hostname: null,
  subdomain: null,
};

export interface ListingParts extends Sizing {
  readonly name: string;
  /** The width of the operator's terminal, or Infinity. */
  readonly width: number;
}

export function listingPodOf(warden: WardenContainer, { name, width, reservesResources, cpuShare }: ListingParts): JsonObject {
  const { container, podSpec } = warden;
  const declared = objectsOf(podSpec.volumes);
  // The PVCs of a StatefulSet are not among the volumes of its template.
  const volumeMounts = objectsOf(container.volumeMounts)
    .filter((mount) => declared.some((volume) => volume.name === mount.name))
    .filter(({ mountPath }) => mountPath !== CHANGE_LOG_SPOOL_PATH);
  const env = listOf(container.env).filter((entry) => ![DATA_DIR_VARIABLE, INITIAL_CLUSTER_VARIABLE].includes(textOf(entry?.name)));
  const waiting = {
    ...fieldsMatching(container, CONTAINER_FIELDS),
    name: 'etcd-warden',
    command: [NODE, '-e', `setTimeout(() => {}, ${LIFETIME_MS})`],
    env: Number.isFinite(width) ? [...env, { name: 'COLUMNS', value: String(width) }] : env,
    resources: temporaryResourcesOf(container, { reservesResources, cpuShare }),
    volumeMounts,
  };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: metadataOf(warden, name),
    spec: {
      ...podSpec,
      ...OMITTED_POD_FIELDS,
      affinity: { nodeAffinity: podSpec.affinity?.nodeAffinity ?? null },
      restartPolicy: 'Never',
      terminationGracePeriodSeconds: 1,
      containers: [waiting],
      volumes: declared.filter((volume) => volumeMounts.some((mount) => mount.name === volume.name)),
    },
  };
}

/** With the labels of a Job, the same network policies apply. With those of another workload, its Service would select the pod. */
function metadataOf({ workload, podMetadata }: WardenContainer, name: string): JsonObject {
  const [type, owner = ''] = workload.split('/');
  const labels = type === 'cronjob' ? podMetadata?.labels : fieldsMatching(podMetadata?.labels, IDENTITY);
  return {
    name,
    labels: { ...labels, [JOB_LABEL]: owner.slice(0, 63), 'sidecar.istio.io/inject': 'false' },
    annotations: fieldsMatching(podMetadata?.annotations, IDENTITY),
  };
}

function fieldsMatching(object: Json | undefined, pattern: RegExp): JsonObject {
  const fields = isObject(object) ? Object.entries(object) : [];
  return Object.fromEntries(fields.filter(([name]) => pattern.test(name)));
}

export function storeFlagsOf({ container }: WardenContainer): string[] {
  // A proxy URL may contain a password, which must not reach the command line of kubectl.
  const connection = flagOptions('store').flatMap(({ name }) => (name.endsWith('-proxy') ? [] : [name]));
  const flags = ['config', 'to', 'signing-trusted', ...connection].map((name) => `--${name}`);
  return flags.flatMap((flag) => flagValuesOf(container, flag).map((value) => `${flag}=${value}`));
}
