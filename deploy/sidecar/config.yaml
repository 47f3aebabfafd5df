# The configuration of the sidecar that patch.yaml adds. See docs/reference/sidecar.md, and docs/reference/configuration.md for all options.
apiVersion: v1
kind: ConfigMap
metadata:
  name: etcd-warden
data:
  config.yaml: |
    clusters:
      main:
        # EDIT: the client URL of each pod, as `etcdctl member list` shows it. Not localhost: a recovery uses these from other pods.
        endpoints:
          - https://etcd-0.etcd-headless:2379
          - https://etcd-1.etcd-headless:2379
          - https://etcd-2.etcd-headless:2379
        # EDIT: remove this for an etcd without TLS. The files come from the Secret etcd-warden-tls.
        tls:
          caFile: /etc/etcd-tls/ca.crt
          certFile: /etc/etcd-tls/tls.crt
          keyFile: /etc/etcd-tls/tls.key
        # EDIT: remove this for an etcd without a password. The password is `etcd-password` in the Secret etcd-warden.
        user: root
        retention: { keepWithin: 2d, keepDaily: 7, keepWeekly: 5, keepMonthly: 12 }
        # EDIT: backups reach the bucket unencrypted, with every secret in etcd, unless you set a public key from age-keygen.
        # encryption: { recipients: [age1...] }
        # A drill needs an etcd binary, which the image lacks.
        drill: { schedule: 'off' }
    stores:
      # EDIT: a store that all pods share. Its keys are in the Secret etcd-warden.
      offsite:
        type: s3
        bucket: etcd-backups
        region: eu-central-1
        prefix: main
    stateDir: /var/lib/etcd-warden/state
    http: { listen: '0.0.0.0:9378' }
    # Kubernetes kills a pod after 30 seconds by default.
    daemon: { grace: 20s }
