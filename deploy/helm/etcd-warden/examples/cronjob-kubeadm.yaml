# Every hour, a Job on a control-plane node backs up kubeadm's own etcd with the node's certificates, prunes and verifies older backups,
# and defragments etcd if that is due. It cannot clear NOSPACE, because Kubernetes then creates no Jobs; control-plane.yaml can.
#
# Before you apply this file, build the image (docker build .), push it to your registry, and set its name.
# Also set the bucket. The pod uses the node's network and files, which kube-system allows:
#   kubectl -n kube-system create secret generic etcd-warden --from-file=s3-access-key-id --from-file=s3-secret-access-key
#   kubectl -n kube-system apply -f deploy/kubernetes/cronjob-kubeadm.yaml
#
# Backups reach the bucket UNENCRYPTED, with every Secret in etcd, unless you set recipients. Run age-keygen, keep its file outside the
# cluster, and add `encryption: { recipients: [age1...] }` to clusters.main.
#
# To list the backups: etcd-warden list --cronjob kube-system/etcd-warden. docs/guides/kubernetes.md explains the restore.
mode: cronjob
cronjob:
  onControlPlane: true
existingSecret: etcd-warden
clusterDefaults:
  retention:
    # Older backups in the store are removed. The chart's defaults keep the recent ones.
    keepMonthly: 12
config:
  clusters:
    main:
      backup:
        schedule: '17 * * * *'
      maintenance:
        enabled: true
  stores:
    offsite:
      type: s3
      bucket: etcd-backups
      prefix: main
      region: eu-central-1
