# Two daemons for an etcd outside Kubernetes. One daemon is active, and the other stands by.
#
# Before you apply this file, build the image (docker build .), push it to your registry, and set its name.
# Also set the endpoints and the bucket, and create two Secrets:
#   kubectl create secret generic etcd-client-tls --from-file=ca.crt --from-file=tls.crt --from-file=tls.key
#   kubectl create secret generic etcd-warden --from-file=s3-access-key-id --from-file=s3-secret-access-key
# If etcd has a password, add --from-file=etcd-password to the Secret etcd-warden, and `user: root` to clusters.main.
#
# Backups reach the bucket UNENCRYPTED, with every Secret in etcd, unless you set recipients. Run age-keygen, keep its file outside the
# cluster, and add `encryption: { recipients: [age1...] }` to clusters.main.
mode: deployment
existingSecret: etcd-warden
etcdTls:
  existingSecret: etcd-client-tls
clusterDefaults:
  retention:
    # Older backups in the store are removed. The chart's defaults keep the recent ones.
    keepMonthly: 12
config:
  clusters:
    main:
      endpoints: [https://10.0.0.1:2379, https://10.0.0.2:2379, https://10.0.0.3:2379]
  stores:
    offsite:
      type: s3
      bucket: etcd-backups
      prefix: main
      region: eu-central-1
