# README.md describes all values, and docs/guides/kubernetes.md describes the installation.

# `cronjob` runs Jobs that take, verify and prune backups, and with `clusterDefaults.maintenance.enabled: true` also maintain etcd.
# `deployment` runs the daemon for an external etcd. `sidecar` runs an etcd cluster with a daemon in each pod. `control-plane` runs the
# daemon on the control-plane nodes, for the Kubernetes cluster's own etcd.
mode: cronjob

# The etcd-warden configuration file. It needs at least one store, unless all clusters have `backup.enabled: false`.
config:
  clusters: {}
  stores: {}

# Default options for every cluster in `config.clusters`. `config.stores.NAME.retention` replaces the retention rules for one store.
# A cluster with backups needs at least one keep rule of yours, such as `keepMonthly: 12`. Your rules are merged over these, and `0`
# switches one off. `keepWithin` defaults to `2d`, unless every count is `0`: then all backups stay until you set it.
clusterDefaults:
  retention:
    keepLast: default 6
    keepHourly: default 24
    keepDaily: default 7
    keepWeekly: default 5
    keepMonthly: default 12
  # `drill.image` enables drills.
  drill:
    schedule: 'off'

# Secret whose keys are named as in docs/reference/configuration.md#secrets, such as s3-access-key-id. `credential:KEY` in `config` names any other.
existingSecret: ''

etcdTls:
  # Secret with ca.crt, tls.crt and tls.key, for clusters without `tls` in the configuration. In `sidecar` mode, etcd serves this
  # certificate, and requires one from its clients. That cannot be turned on or off later.
  existingSecret: ''

image:
  # The image that you built from the Dockerfile.
  repository: etcd-warden
  # Default: the chart's `appVersion`.
  tag: ''
  # Pins the image, such as `sha256:0123…`.
  digest: ''
  # `Always`, `IfNotPresent` or `Never`.
  pullPolicy: IfNotPresent
# Secrets for a private registry, such as `[{ name: registry }]`.
imagePullSecrets: []

cronjob:
  # Runs the Jobs on a control-plane node, with its certificates, for the Kubernetes cluster's own etcd. The `controlPlane` values apply.
  onControlPlane: false
  # Number of retries after a retryable failure.
  retries: 2
  # Timeout for a run, including all retries.
  deadlineSeconds: 5400
  # A run that is this late is skipped.
  startingDeadlineSeconds: 1800
  # Pauses the CronJobs: they take no backups and do no maintenance. A running Job finishes.
  suspend: false

deployment:
  # The daemons use leader election: one is active, and the others stand by.
  replicas: 2
  # PersistentVolumeClaim for the part of the change log that has not been uploaded yet. Without it, that part is lost with the pod. With
  # several replicas it must be `ReadWriteMany`.
  changesClaim: ''

sidecar:
  # Name of the StatefulSet and of its Service.
  name: etcd
  # Lets every pod read and write etcd. Without it, the chart needs `etcdTls.existingSecret` or `networkPolicy.etcdFrom`.
  open: false
  # Number of etcd members. It cannot be changed later.
  replicas: 3
  # The etcd image. Its probes need /livez and /readyz: etcd 3.4.29, 3.5.11 or newer.
  image: gcr.io/etcd-development/etcd:v3.6.16
  # Size of each member's volume.
  storage: 10Gi
  # Default: the cluster's default StorageClass.
  storageClassName: ''
  # Resources for the etcd container.
  resources:
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 2Gi }

podDisruptionBudget:
  # In `sidecar` mode, lets drains evict only one etcd member at a time. Turn it on, unless you have your own budget for these pods: two
  # budgets on one pod block every eviction.
  enabled: false

controlPlane:
  # `kubeadm`, `rke2` or `k3s`. It determines where the certificates are, and which nodes have them.
  platform: kubeadm
  # Directory on each node that contains the etcd client certificate, if it differs from the platform default.
  certificates: ''
  # Data directory of etcd on each node, if it differs from the platform default. The pods mount it read-only, to check the free disk space
  # before a defragmentation. `none` omits the mount.
  dataDir: ''
  # Mounts the files of the control plane read-only, and stores them with each backup, so that the cluster can be rebuilt after the loss of
  # all nodes. Requires `encryption.recipients`. Anyone who can exec into the pods can then read the CA keys.
  backupFiles: false
  # Path of the API server's encryption configuration on each node, such as /etc/kubernetes/enc/enc.yaml. Each backup tests its keys. With
  # kubeadm, the pods mount the file's entire directory.
  encryptionConfig: ''
  # Directory on each node for the part of the change log that has not been uploaded yet.
  changes: /var/lib/etcd-warden-kubernetes
  # With SELinux, containers need these options to read the certificates and write to `controlPlane.changes`. Other nodes ignore them.
  seLinuxOptions: { type: spc_t, level: s0 }
  # `Default` uses the node's DNS servers, so backups continue when CoreDNS is down. Stores inside the cluster need
  # `ClusterFirstWithHostNet`.
  dnsPolicy: Default

drill:
  # The etcd image that the cluster runs, such as `registry.k8s.io/etcd:3.7.0-0`. Setting it enables drills (docs/guides/report.md), which need the
  # etcd binary.
  image: ''
  # Memory for the restored data: twice the database size plus 256 MiB.
  space: 2Gi
  # Memory limit for etcd-warden when drills are enabled, unless `resources` sets one. Use `drill.space` plus 1 GiB.
  memory: 3Gi

monitoring:
  serviceMonitor:
    # Creates a ServiceMonitor, so that the Prometheus Operator scrapes the daemon.
    enabled: false
    # Labels that your Prometheus uses to select this resource.
    labels: {}
    # Scrape interval.
    interval: 30s
    # `relabelings` of each endpoint, which apply to its targets.
    relabelings: []
    # `metricRelabelings` of each endpoint, which apply to its samples. The alerts need their metrics and labels.
    metricRelabelings: []
  prometheusRule:
    # Creates the alerts in docs/reference/alerts.md. In `cronjob` mode, it creates alerts on the Jobs instead, which require kube-state-metrics 2.9 or newer.
    enabled: false
    # Labels that your Prometheus uses to select this resource.
    labels: {}
    # Labels for every alert, such as the `namespace` by which an AlertmanagerConfig routes. An alert keeps the labels that it has.
    alertLabels: {}
    # Names of alerts to leave out, such as `EtcdSlowFsync`.
    disabledAlerts: []
    # Address of a copy of the `docs` directory, for the annotation `runbook_url` and the links of the status page. A published chart defaults to the docs of its release.
    runbookUrl: ''

networkPolicy:
  # Allows ingress only for metrics, and egress only to etcd, the stores and DNS.
  enabled: false
  # Peers that may scrape the metrics, as `from` in a NetworkPolicy. Default: all pods.
  metricsFrom: []
  # Peers that may connect to etcd in `sidecar` mode, besides its own pods and those of a restore. Without this list, the policy admits all
  # pods.
  etcdFrom: []
  # Additional `egress` rules, for example for webhooks or a proxy.
  egress: []

serviceAccount:
  # Name of an existing ServiceAccount.
  name: ''
  # With annotations, such as for an AWS IAM role, or with a `gs` store, the chart creates a ServiceAccount.
  annotations: {}

# Resources for the etcd-warden container. The default depends on the mode.
resources: {}
# Space for compressed snapshots that are waiting to be uploaded.
stateSize: 8Gi
# Default for `control-plane`: the nodes with the label `node-role.kubernetes.io/control-plane`.
nodeSelector: {}
# Default for `control-plane`: tolerations for the taints that the platform sets on these nodes.
tolerations: []
# Affinity rules for scheduling the pods.
affinity: {}
# PriorityClass, which determines which pods are evicted first when a node is full.
priorityClassName: ''
# Environment variables for etcd-warden, as in a container spec: `[{ name: HTTPS_PROXY, value: 'http://proxy:3128' }]`. A URL with
# a password belongs in `envFrom`.
env: []
# Secrets and ConfigMaps whose entries become environment variables, as in a container spec: `[{ secretRef: { name: proxy } }]`.
envFrom: []
# Additional labels for all objects and pods, but not for selectors. A change restarts the pods, in `sidecar` mode with etcd.
commonLabels: {}
# Replaces fields of the pods' `securityContext`, and `""` removes one, as in `runAsUser: ""`. So does `null`, but some releases of Helm 3 and
# 4 ignore that. In `sidecar` mode, it also applies to etcd. On a control-plane node, only root can read the client key.
podSecurityContext: {}
# Additional pod labels.
podLabels: {}
# Additional pod annotations.
podAnnotations: {}
# Additional volumes, for example a PersistentVolumeClaim for a store with `type: local`.
volumes: []
# Additional volume mounts for the etcd-warden container.
volumeMounts: []
