# A daemon on each kubeadm control-plane node, for the Kubernetes cluster's own etcd. One daemon is active, and the others stand by.
#
# Before you apply this file, build the image (docker build .), push it to your registry, and set its name.
# Also set the bucket, and create a Secret:
#   kubectl create secret generic etcd-warden --from-file=s3-access-key-id --from-file=s3-secret-access-key
#
# Backups reach the bucket UNENCRYPTED, with every Secret in etcd, unless you set recipients. Run age-keygen, keep its file outside the
# cluster, and add `encryption: { recipients: [age1...] }` to clusters.main.
mode: control-plane
existingSecret: etcd-warden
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
