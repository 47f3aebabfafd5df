# A daemon on each kubeadm control-plane node, for the Kubernetes cluster's own etcd. One daemon is active, and the others stand by.
#
# Before you apply this file, build the image (docker build .), push it to your registry, and set its name.
# Also set the bucket, and create a Secret:
#   kubectl create secret generic etcd-warden --from-file=s3-access-key-id --from-file=s3-secret-access-key
#
# Backups reach the bucket UNENCRYPTED, with every Secret in etcd, unless you set recipients. Run age-keygen, keep its file outside the
# cluster, and add `encryption: { recipients: [age1...] }` to clusters.main.
#
# Rendered from the chart in deploy/helm, for installations without Helm.
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: etcd-warden
  labels:
    app.kubernetes.io/instance: etcd-warden
    app.kubernetes.io/name: etcd-warden
data:
  config.yaml: |
    clusters:
      main:
        drill:
          schedule: "off"
        endpoints:
        - https://127.0.0.1:2379
        member: https://127.0.0.1:2379
        restore:
          platform: kubeadm
        retention:
          keepDaily: 7
          keepHourly: 24
          keepLast: 6
          keepMonthly: 12
          keepWeekly: 5
          keepWithin: 2d
        tls:
          caFile: /etc/kubernetes/pki/etcd/ca.crt
          certFile: /etc/kubernetes/pki/etcd/healthcheck-client.crt
          keyFile: /etc/kubernetes/pki/etcd/healthcheck-client.key
    daemon:
      grace: 20s
    http:
      listen: 127.0.0.1:9378
    stateDir: /var/lib/etcd-warden
    stores:
      offsite:
        bucket: etcd-backups
        prefix: main
        region: eu-central-1
        type: s3
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: etcd-warden
  labels:
    app.kubernetes.io/instance: etcd-warden
    app.kubernetes.io/name: etcd-warden
spec:
  # The daemons use leader election in etcd. The active daemon takes the backups, and the others stand by.
  # A daemon that exits just after it has opened its port must not let the rollout continue.
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: etcd-warden
      app.kubernetes.io/instance: etcd-warden
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: etcd-warden
        app.kubernetes.io/name: etcd-warden
      annotations:
        # A configuration change triggers a rollout.
        checksum/config: 535ab1d9af2ed6b44e00b574b176267b8694377c6b6f8d44015d2f2b70d1fde3
    spec:
      # etcd-warden does not use the Kubernetes API.
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 40
      # The node's own member listens on 127.0.0.1:2379.
      hostNetwork: true
      dnsPolicy: Default
      # Only root can read the client key.
      securityContext:
        runAsGroup: 0
        runAsUser: 0
        seLinuxOptions:
          level: s0
          type: spc_t
        seccompProfile:
          type: RuntimeDefault
      nodeSelector:
        node-role.kubernetes.io/control-plane: ""
      tolerations:
        - effect: NoSchedule
          key: node-role.kubernetes.io/control-plane
          operator: Exists
      containers:
        - name: etcd-warden
          image: etcd-warden:4.0.0
          imagePullPolicy: IfNotPresent
          args: [run, --config=/etc/etcd-warden/config.yaml]
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            # Notifications name the node.
            - { name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            # etcd-warden looks up secrets here by name (docs/reference/configuration.md#secrets).
            - { name: CREDENTIALS_DIRECTORY, value: /etc/secrets }
          ports:
            - { name: warden, containerPort: 9378 }
          # /readyz is not probed: an old backup must alert an operator, but must not block a rollout.
          # A rollout stops at a daemon that cannot start. One that hangs becomes unready only when it is due for a restart.
          readinessProbe:
            httpGet: { path: /healthz, port: warden, host: 127.0.0.1 }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 12
          livenessProbe:
            httpGet: { path: /healthz, port: warden, host: 127.0.0.1 }
            initialDelaySeconds: 10
            periodSeconds: 20
            timeoutSeconds: 5
            failureThreshold: 3
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # The limit is enough for the daemon and a backup (docs/reference/benchmarks.md). The CPU request is low, because etcd matters more.
          resources:
            limits:
              cpu: "1"
              memory: 1Gi
            requests:
              cpu: 50m
              memory: 192Mi
          volumeMounts:
            - { name: config, mountPath: /etc/etcd-warden, readOnly: true }
            - { name: secrets, mountPath: /etc/secrets, readOnly: true }
            - { name: state, mountPath: /var/lib/etcd-warden }
            - { name: changes, mountPath: /var/lib/etcd-warden-changes }
            - { name: tmp, mountPath: /tmp }
            - { name: ca-crt, mountPath: "/etc/kubernetes/pki/etcd/ca.crt", readOnly: true }
            - { name: healthcheck-client-crt, mountPath: "/etc/kubernetes/pki/etcd/healthcheck-client.crt", readOnly: true }
            - { name: healthcheck-client-key, mountPath: "/etc/kubernetes/pki/etcd/healthcheck-client.key", readOnly: true }
            - { name: etcd-data, mountPath: "/var/lib/etcd-volume/node", readOnly: true }
      volumes:
        - name: config
          configMap: { name: etcd-warden }
        - name: secrets
          secret: { secretName: etcd-warden, defaultMode: 0440 }
        # Compressed snapshots wait here for slow uploads: usually a fifth of the database size, at worst its full size.
        - name: state
          emptyDir: { sizeLimit: 8Gi }
        # With `changes.keep`, the change log is kept here until it is uploaded.
        - name: changes
          hostPath: { path: "/var/lib/etcd-warden-kubernetes", type: DirectoryOrCreate }
        - name: tmp
          emptyDir: { sizeLimit: 64Mi }
        # Individual files are mounted, because the directory also contains the CA key.
        - name: ca-crt
          hostPath: { path: "/etc/kubernetes/pki/etcd/ca.crt", type: File }
        - name: healthcheck-client-crt
          hostPath: { path: "/etc/kubernetes/pki/etcd/healthcheck-client.crt", type: File }
        - name: healthcheck-client-key
          hostPath: { path: "/etc/kubernetes/pki/etcd/healthcheck-client.key", type: File }
        - name: etcd-data
          hostPath: { path: "/var/lib/etcd", type: DirectoryOrCreate }
