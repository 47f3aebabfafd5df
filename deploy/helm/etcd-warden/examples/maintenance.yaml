# Maintenance without backups: every ten minutes, a Job compacts and defragments what is due. It cannot clear NOSPACE in the etcd of its own
# Kubernetes cluster; docs/guides/kubernetes.md shows the daemon for that.
#
# Before you apply this file, build the image (docker build .), push it to your registry, and set its name.
# Also set the endpoints, and create a Secret:
#   kubectl create secret generic etcd-client-tls --from-file=ca.crt --from-file=tls.crt --from-file=tls.key
# If etcd has a password, add --from-file=etcd-password, and give clusters.main `user: root` and `passwordFile: /etc/etcd-tls/etcd-password`.
mode: cronjob
etcdTls:
  existingSecret: etcd-client-tls
config:
  clusters:
    main:
      endpoints: [https://etcd-0.etcd:2379, https://etcd-1.etcd:2379, https://etcd-2.etcd:2379]
      backup:
        enabled: false
