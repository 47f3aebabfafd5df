# Every hour, a Job takes a backup, prunes and verifies older ones, and compacts and defragments etcd if that is due. For backups alone, set
# maintenance.enabled to false. The pod meets the *restricted* Pod Security Standard.
#
# Before you apply this file, build the image (docker build .), push it to your registry, and set its name.
# Also set the endpoints and the bucket, and create two Secrets:
#   kubectl create secret generic etcd-client-tls --from-file=ca.crt --from-file=tls.crt --from-file=tls.key
#   kubectl create secret generic etcd-warden --from-file=s3-access-key-id --from-file=s3-secret-access-key
# If etcd has a password, add --from-file=etcd-password to the Secret etcd-warden, and `user: root` to clusters.main.
#
# Backups reach the bucket UNENCRYPTED, with every Secret in etcd, unless you set recipients. Run age-keygen, keep its file outside the
# cluster, and add `encryption: { recipients: [age1...] }` to clusters.main.
#
# To list the backups: etcd-warden list --cronjob NAMESPACE/etcd-warden. docs/tutorials/cronjob.md rehearses a restore.
mode: cronjob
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
      endpoints: [https://etcd-0.etcd:2379, https://etcd-1.etcd:2379, https://etcd-2.etcd:2379]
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
