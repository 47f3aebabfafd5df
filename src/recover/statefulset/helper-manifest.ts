/** Builds the manifest of a helper pod from that of a restore Job, so it has the same identity, stores and keys. Pure. */
import { isObject, listOf, partOf } from '../../kubernetes/manifest-draft.ts';
import type { Json, JsonObject } from '../../kubernetes/types.ts';
import { jobOf } from '../../restore/plan/statefulset/job-manifest.ts';
import { etcdAccessOf } from '../../restore/plan/statefulset/jobs.ts';
import type { JobInput, PodMember } from '../../restore/plan/statefulset/types.ts';
import { HELPER_DIRECTORY, HELPER_VARIABLE } from './protocol.ts';

/** Its value is the StatefulSet. */
export const HELPER_LABEL = 'etcd-warden/recover';
const VOLUME_LABEL = 'etcd-warden/recover-volume';
const BUSYBOX = '/bin/busybox';
/** The pod of a command that was killed releases its volume after this time. */
const LIFETIME_SECONDS = 6 * 3_600;
/** etcd's images have neither a shell nor `cp`. Without the binary, the screen says that the end of a raft log is lost. */
const COPY_ETCD = `PATH=$PATH:/usr/local/bin; ${HELPER_DIRECTORY}/busybox cp "$(command -v etcd)" ${HELPER_DIRECTORY}/etcd || true`;

/**
 * @param member undefined for a pod without a volume
 * @param node the node of the member's pod, which alone can mount its volume
 */
export function helperManifestOf(input: JobInput, name: string, member: PodMember | undefined, node: string | undefined): JsonObject {
  const { set } = input;
  const { paths, password } = etcdAccessOf(input);
  const command = [BUSYBOX, 'sh', '-c', `trap 'exit 0' TERM; ${BUSYBOX} sleep ${LIFETIME_SECONDS} & wait`];
  const job = jobOf(input, { name, args: [], command, member, reads: true, retries: 0, paths, password });
  const { metadata, spec } = partOf(job, 'spec', 'template') as Record<'metadata' | 'spec', JsonObject>;
  const container = listOf(spec['containers'])[0] as JsonObject;
  const mount = { name: 'recover', mountPath: HELPER_DIRECTORY };
  const copying = { securityContext: container['securityContext']!, resources: container['resources']!, volumeMounts: [mount] };
  const ownImage = { image: input.image, imagePullPolicy: container['imagePullPolicy'] ?? null };
  const etcdImage = { image: set.container['image']!, imagePullPolicy: set.container['imagePullPolicy'] ?? null };
  const initContainers = [
    { name: 'tools', ...ownImage, command: [BUSYBOX, 'cp', BUSYBOX, HELPER_DIRECTORY], ...copying },
    { name: 'etcd', ...etcdImage, command: [`${HELPER_DIRECTORY}/busybox`, 'sh', '-c', COPY_ETCD], ...copying },
  ];
  const labels = { ...(metadata['labels'] as JsonObject), [HELPER_LABEL]: set.name, ...(member && { [VOLUME_LABEL]: set.name }) };
  const pullSecrets = [spec, set.podSpec].flatMap((each) => listOf(each['imagePullSecrets']));
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { ...metadata, name, labels },
    spec: {
      ...spec,
      ...(node === undefined ? placementOf(input, member !== undefined) : { nodeName: node }),
      imagePullSecrets: [...new Map(pullSecrets.map((each) => [partOf(each, 'name'), each])).values()],
      terminationGracePeriodSeconds: 1,
      ...(member && { initContainers }),
      containers: [
        {
          ...container,
          env: [...listOf(container['env']), { name: HELPER_VARIABLE, value: '1' }],
          volumeMounts: [...listOf(container['volumeMounts']), mount],
        },
      ],
      volumes: [...listOf(spec['volumes']), { name: mount.name, emptyDir: {} }],
    },
  };
}

/** A new volume is created where its first pod runs. The helpers therefore spread as the etcd pods would. */
function placementOf({ set }: JobInput, hasVolume: boolean): JsonObject {
  const { nodeSelector = null, affinity, topologySpreadConstraints } = set.podSpec;
  const nodeAffinity = partOf(affinity, 'nodeAffinity') ?? null;
  if (!hasVolume) return { nodeSelector, affinity: { nodeAffinity } };
  const amongHelpers = (value: Json | undefined = null): Json => {
    if (Array.isArray(value)) return listOf(value).map(amongHelpers);
    if (!isObject(value)) return value;
    if ('topologyKey' in value) return { ...value, labelSelector: { matchLabels: { [VOLUME_LABEL]: set.name } }, matchLabelKeys: null };
    return Object.fromEntries(Object.entries(value).map(([field, each]) => [field, amongHelpers(each)]));
  };
  return {
    nodeSelector,
    affinity: { nodeAffinity, podAntiAffinity: amongHelpers(partOf(affinity, 'podAntiAffinity')) },
    topologySpreadConstraints: amongHelpers(topologySpreadConstraints),
  };
}
