/** Manifests of StatefulSets that run etcd, and plan inputs for them. */
import { readFileSync } from 'node:fs';
import { readManifests } from '../../../src/kubernetes/read-yaml.ts';
import type { JsonObject } from '../../../src/kubernetes/types.ts';
import { findEtcdStatefulSet } from '../../../src/platform/statefulset/read.ts';
import { type MemberOverrides, membersOf, targetsOf } from '../../../src/restore/plan/statefulset/members.ts';
import { planStatefulSet } from '../../../src/restore/plan/statefulset/plan.ts';
import type { StatefulSetInput } from '../../../src/restore/plan/statefulset/types.ts';
import { findWardenContainer } from '../../../src/restore/plan/statefulset/jobs.ts';
import type { PlanInput } from '../../../src/restore/plan/types.ts';
import { plannedInput, plannedSource } from '../restore/restore-plans.ts';

const NO_LOCATIONS: MemberOverrides = { initialCluster: undefined, dataDir: undefined, walDir: undefined };

/** Returns the manifest that the chart renders in `sidecar` mode. */
export function sidecarManifest(): string {
  return readFileSync(new URL('../../../deploy/kubernetes/sidecar.yaml', import.meta.url), 'utf8');
}

/**
 * Has the environment variables and volumes that the Bitnami chart gives its pods.
 * @param env additional environment variables, as YAML lines
 * @param extra additional container fields
 */
export function bitnamiManifest({ env = '', extra = '', policy = 'Parallel' } = {}): string {
  const host = 'db-headless.shop.svc.cluster.local';
  const members = [0, 1, 2].map((index) => `db-${index}=http://db-${index}.${host}:2380`).join(',');
  return `
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db, namespace: shop }
spec:
  replicas: 3
  serviceName: db-headless
  podManagementPolicy: ${policy}
  selector: { matchLabels: { app.kubernetes.io/name: etcd } }
  template:
    metadata: { labels: { app.kubernetes.io/name: etcd } }
    spec:
      serviceAccountName: db
      securityContext: { fsGroup: 1001 }
      containers:
        - name: etcd
          image: registry.example.org/bitnami/etcd:3.6.4-debian-12-r3
          securityContext: { runAsUser: 1001, runAsGroup: 1001, runAsNonRoot: true, allowPrivilegeEscalation: false }
          env:
            - { name: MY_POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: ETCD_ON_K8S, value: 'yes' }
            - { name: ETCD_NAME, value: $(MY_POD_NAME) }
            - { name: ETCD_DATA_DIR, value: /bitnami/etcd/data }
            - { name: ETCD_ADVERTISE_CLIENT_URLS, value: 'http://$(MY_POD_NAME).${host}:2379,http://db.shop.svc.cluster.local:2379' }
            - { name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: 'http://$(MY_POD_NAME).${host}:2380' }
            - { name: ETCD_INITIAL_CLUSTER, value: '${members}' }
            - { name: ETCD_INITIAL_CLUSTER_TOKEN, value: etcd-cluster-k8s }
            - { name: ETCD_ROOT_PASSWORD, valueFrom: { secretKeyRef: { name: db, key: etcd-root-password } } }
${env}
          readinessProbe: { exec: { command: [/opt/bitnami/scripts/etcd/healthcheck.sh] } }
${extra}
          volumeMounts:
            - { name: empty-dir, mountPath: /tmp, subPath: tmp-dir }
            - { name: data, mountPath: /bitnami/etcd }
      volumes:
        - { name: empty-dir, emptyDir: {} }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 8Gi } } }
`;
}

/**
 * Returns a custom StatefulSet.
 * @param container the container's YAML lines, such as `command: [...]`
 */
export function customManifest(container: string, { replicas = 3, spec = 'podManagementPolicy: Parallel' } = {}): string {
  return `
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: kv, namespace: shop }
spec:
  serviceName: kv
  replicas: ${replicas}
  ${spec}
  template:
    spec:
      containers:
        - name: etcd
          image: quay.io/coreos/etcd:v3.5.21
          volumeMounts: [{ name: data, mountPath: /var/run/etcd }]
          ${container.trim().replaceAll('\n', '\n          ')}
  volumeClaimTemplates: [{ metadata: { name: data } }]
`;
}

export function podsIn(
  text: string,
  changes: Partial<StatefulSetInput> = {},
  given: Partial<MemberOverrides> = {},
): StatefulSetInput & { initialCluster: string } {
  const objects: JsonObject[] = readManifests(text, 'the manifest');
  const set = findEtcdStatefulSet(objects);
  const warden = findWardenContainer(objects, set);
  return {
    set,
    ...membersOf(set, { ...NO_LOCATIONS, ...given }),
    warden,
    image: warden?.image ?? 'registry.example.org/etcd-warden:0.1.0',
    owner: undefined,
    secret: undefined,
    flags: warden === undefined ? ['--from', 's3://bucket/prefix', '--state-dir', '/tmp/etcd-warden'] : ['--config', warden.config],
    access: [],
    files: [],
    backup: 'etcd-warden backup',
    ...changes,
  };
}

export function plannedInPods(text: string, changes: Partial<StatefulSetInput> = {}, input: Partial<PlanInput> = {}): PlanInput {
  const { initialCluster, ...pods } = podsIn(text, changes);
  const stores = [{ name: 'offsite', address: 's3://bucket/prefix', local: false, objects: [] }];
  return plannedInput(
    {
      platform: 'statefulset',
      platformReason: 'as requested',
      source: plannedSource({ stores }),
      targets: targetsOf(pods.members),
      planPods: (all) => planStatefulSet(all, pods),
      ...input,
    },
    initialCluster,
  );
}
