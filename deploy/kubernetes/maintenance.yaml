# Maintenance without backups: every ten minutes, a Job compacts and defragments what is due. It cannot clear NOSPACE in the etcd of its own
# Kubernetes cluster; docs/guides/kubernetes.md shows the daemon for that.
#
# Before you apply this file, build the image (docker build .), push it to your registry, and set its name.
# Also set the endpoints, and create a Secret:
#   kubectl create secret generic etcd-client-tls --from-file=ca.crt --from-file=tls.crt --from-file=tls.key
# If etcd has a password, add --from-file=etcd-password, and give clusters.main `user: root` and `passwordFile: /etc/etcd-tls/etcd-password`.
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
        backup:
          enabled: false
        drill:
          schedule: "off"
        endpoints:
        - https://etcd-0.etcd:2379
        - https://etcd-1.etcd:2379
        - https://etcd-2.etcd:2379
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
    stateDir: /var/lib/etcd-warden
    stores: {}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: etcd-warden
  labels:
    app.kubernetes.io/instance: etcd-warden
    app.kubernetes.io/name: etcd-warden
spec:
  schedule: "*/10 * * * *"
  timeZone: UTC
  # Runs must never overlap.
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 1800
  successfulJobsHistoryLimit: 3
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 5400
      podFailurePolicy:
        rules:
          # A drained node or an eviction does not count as an attempt.
          - action: Ignore
            onPodConditions: [{ type: DisruptionTarget, status: 'True' }]
          # An invalid configuration, a missing key, a suspect backup or a refusal needs an operator, and a retry could hide the cause.
          - action: FailJob
            onExitCodes: { containerName: maintenance, operator: In, values: [2, 12, 13, 14] }
      template:
        metadata:
          labels:
            app.kubernetes.io/instance: etcd-warden
            app.kubernetes.io/name: etcd-warden
        spec:
          restartPolicy: Never
          # etcd-warden does not use the Kubernetes API.
          automountServiceAccountToken: false
          enableServiceLinks: false
          # This allows time to abort an upload or release the lock. If the pod is killed earlier, the next run cleans up.
          terminationGracePeriodSeconds: 60
          securityContext:
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 65532
            runAsNonRoot: true
            runAsUser: 65532
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: maintenance
              image: etcd-warden:4.0.0
              imagePullPolicy: IfNotPresent
              args:
                - maintain
                - --cluster=main
                - --config=/etc/etcd-warden/config.yaml
                - --termination-message=/dev/termination-log
              # This covers failures before the command starts its work.
              terminationMessagePolicy: FallbackToLogsOnError
              env:
                # Notifications name the node.
                - { name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              # The memory is enough for a database of 8 GiB (docs/reference/benchmarks.md). A ResourceQuota can demand both limits.
              resources:
                limits:
                  cpu: "1"
                  memory: 512Mi
                requests:
                  cpu: 250m
                  memory: 256Mi
              volumeMounts:
                - { name: config, mountPath: /etc/etcd-warden, readOnly: true }
                - { name: etcd-tls, mountPath: /etc/etcd-tls, readOnly: true }
                - { name: state, mountPath: /var/lib/etcd-warden }
                - { name: tmp, mountPath: /tmp }
          volumes:
            - name: config
              configMap: { name: etcd-warden }
            - name: etcd-tls
              secret: { secretName: etcd-client-tls, defaultMode: 0440 }
            # Compressed snapshots wait here for slow uploads: usually a fifth of the database size, at worst its full size.
            - name: state
              emptyDir: { sizeLimit: 8Gi }
            - name: tmp
              emptyDir: { sizeLimit: 64Mi }
