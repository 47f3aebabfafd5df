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
        - https://10.0.0.1:2379
        - https://10.0.0.2:2379
        - https://10.0.0.3:2379
        retention:
          keepDaily: 7
          keepHourly: 24
          keepLast: 6
          keepMonthly: 12
          keepWeekly: 5
          keepWithin: 2d
        tls:
          caFile: /etc/etcd-tls/ca.crt
          certFile: /etc/etcd-tls/tls.crt
          keyFile: /etc/etcd-tls/tls.key
    daemon:
      grace: 20s
    http:
      listen: 0.0.0.0:9378
    stateDir: /var/lib/etcd-warden
    stores:
      offsite:
        bucket: etcd-backups
        prefix: main
        region: eu-central-1
        type: s3
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: etcd-warden
  labels:
    app.kubernetes.io/instance: etcd-warden
    app.kubernetes.io/name: etcd-warden
spec:
  # The daemons use leader election in etcd. The active daemon takes the backups, and the others stand by.
  replicas: 2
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
        checksum/config: 115d13a9ec96ee231052ac1a9d512e8b83f6b65a6077e80aa7184ba78c4deae8
    spec:
      # etcd-warden does not use the Kubernetes API.
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 40
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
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
            httpGet: { path: /healthz, port: warden }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 12
          livenessProbe:
            httpGet: { path: /healthz, port: warden }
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
            - { name: etcd-tls, mountPath: /etc/etcd-tls, readOnly: true }
            - { name: state, mountPath: /var/lib/etcd-warden }
            - { name: changes, mountPath: /var/lib/etcd-warden-changes }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: config
          configMap: { name: etcd-warden }
        - name: secrets
          secret: { secretName: etcd-warden, defaultMode: 0440 }
        - name: etcd-tls
          secret: { secretName: etcd-client-tls, defaultMode: 0440 }
        # Compressed snapshots wait here for slow uploads: usually a fifth of the database size, at worst its full size.
        - name: state
          emptyDir: { sizeLimit: 8Gi }
        # With `changes.keep`, the change log is kept here until it is uploaded.
        - name: changes
          emptyDir: {}
        - name: tmp
          emptyDir: { sizeLimit: 64Mi }
