# A three-member etcd cluster with a daemon in each pod. One daemon is active, and the others stand by.
#
# Before you apply this file, build the image (docker build .), push it to your registry, and set its name.
# Also set the bucket, and create a Secret:
#   kubectl create secret generic etcd-warden --from-file=s3-access-key-id --from-file=s3-secret-access-key
# If etcd has a password, add --from-file=etcd-password to the Secret etcd-warden, and `user: root` to clusters.main.
#
# Only pods in this namespace with the label `etcd-client: 'true'` can connect to etcd. IF THIS ETCD ALREADY RUNS, LABEL ITS CLIENTS FIRST,
# or leave out the NetworkPolicy. If your network plugin ignores policies, as Flannel does, etcd is open to every pod: use the chart with
# client certificates (docs/guides/kubernetes.md#who-can-connect).
#
# Backups reach the bucket UNENCRYPTED, with every Secret in etcd, unless you set recipients. Run age-keygen, keep its file outside the
# cluster, and add `encryption: { recipients: [age1...] }` to clusters.main.
mode: sidecar
existingSecret: etcd-warden
networkPolicy:
  enabled: true
  etcdFrom:
    - podSelector: { matchLabels: { etcd-client: 'true' } }
  # This allows all egress, for any store, proxy or webhook.
  egress: [{}]
# A drain waits while another member is down. Remove this if you have your own budget: two on one pod block every eviction.
podDisruptionBudget:
  enabled: true
# A ResourceQuota can demand a CPU limit for each container.
resources:
  requests: { cpu: 50m, memory: 256Mi }
  limits: { cpu: '1', memory: 1Gi }
sidecar:
  resources:
    limits: { cpu: '2' }
clusterDefaults:
  retention:
    # Older backups in the store are removed. The chart's defaults keep the recent ones.
    keepMonthly: 12
config:
  stores:
    offsite:
      type: s3
      bucket: etcd-backups
      prefix: main
      region: eu-central-1
