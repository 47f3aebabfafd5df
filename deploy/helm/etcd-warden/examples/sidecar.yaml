# A three-member etcd cluster with a daemon in each pod. One daemon is active, and the others stand by.
#
# Before you apply this file, build the image (docker build .), push it to your registry, and set its name.
# Also set the bucket, and create a Secret:
#   kubectl create secret generic etcd-warden --from-file=s3-access-key-id --from-file=s3-secret-access-key
mode: sidecar
existingSecret: etcd-warden
config:
  stores:
    offsite:
      type: s3
      bucket: etcd-backups
      prefix: main
      region: eu-central-1
