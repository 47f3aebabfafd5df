# What `etcd-warden recover --statefulset` needs in the namespace of the StatefulSet. See docs/guides/recovery-statefulset.md.
# Whoever can create pods in a namespace can read all its Secrets and volumes.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: etcd-warden-recover
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, patch]
  - apiGroups: ['']
    resources: [pods]
    verbs: [get, list, watch, create, delete]
  - apiGroups: ['']
    resources: [pods/exec]
    verbs: [get, create]
  # The journal and the lock.
  - apiGroups: ['']
    resources: [configmaps]
    verbs: [get, create, patch, delete]
  # `create` is only for a missing PVC, and `delete` only for --lost.
  - apiGroups: ['']
    resources: [persistentvolumeclaims]
    verbs: [get, create, delete]
  # Only for flags that name files, such as --identity-file.
  - apiGroups: ['']
    resources: [secrets]
    verbs: [create, list, delete]
  # Optional: they show why a pod does not start.
  - apiGroups: ['']
    resources: [pods/log, events]
    verbs: [get, list]
  # Optional: the helper pods lower their CPU limits to fit a quota.
  - apiGroups: ['']
    resources: [resourcequotas]
    verbs: [list]
  # Optional: an etcd-warden workload in the namespace provides its image and its stores.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list]
  - apiGroups: [batch]
    resources: [cronjobs]
    verbs: [list]
---
# Most recoveries work without this role.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcd-warden-recover
rules:
  # Without it, a node that is down takes minutes to notice.
  - apiGroups: ['']
    resources: [nodes]
    verbs: [get]
  # Only for --lost: the volume of a lost member is retained.
  - apiGroups: ['']
    resources: [persistentvolumes]
    verbs: [get, patch]
  # Only to pause Argo CD or Flux.
  - apiGroups: [argoproj.io]
    resources: [applications]
    verbs: [get, list, patch]
  - apiGroups: [kustomize.toolkit.fluxcd.io, helm.toolkit.fluxcd.io]
    resources: [kustomizations, helmreleases]
    verbs: [get, patch]
