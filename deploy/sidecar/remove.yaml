# Removes what patch.yaml has added. The pods restart one at a time.
#   kubectl patch statefulset etcd --patch-file remove.yaml
spec:
  template:
    spec:
      containers:
        - { name: etcd-warden, $patch: delete }
      volumes:
        - { name: etcd-warden-config, $patch: delete }
        - { name: etcd-warden-secrets, $patch: delete }
        - { name: etcd-warden-tls, $patch: delete }
        - { name: etcd-warden-state, $patch: delete }
        - { name: etcd-warden-tmp, $patch: delete }
