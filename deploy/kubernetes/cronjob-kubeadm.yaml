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
          schedule: 17 * * * *
        drill:
          schedule: "off"
        endpoints:
        - https://127.0.0.1:2379
        maintenance:
          enabled: true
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
    stateDir: /var/lib/etcd-warden
    stores:
      offsite:
        bucket: etcd-backups
        prefix: main
        region: eu-central-1
        type: s3
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: etcd-warden
  labels:
    app.kubernetes.io/instance: etcd-warden
    app.kubernetes.io/name: etcd-warden
spec:
  schedule: "17 * * * *"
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
            onExitCodes: { containerName: backup, operator: In, values: [2, 12, 13, 14] }
          # Maintenance, verification, copies or retention failed. A retry would repeat the backup, so they wait for the next run.
          - action: FailJob
            onExitCodes: { containerName: backup, operator: In, values: [16, 17, 18, 19] }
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
            - name: backup
              image: etcd-warden:4.0.0
              imagePullPolicy: IfNotPresent
              args:
                - run
                - --once
                - --cluster=main
                - --config=/etc/etcd-warden/config.yaml
                - --termination-message=/dev/termination-log
              # This covers failures before the command starts its work.
              terminationMessagePolicy: FallbackToLogsOnError
              env:
                # Notifications name the node.
                - { name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
                # etcd-warden looks up secrets here by name (docs/reference/configuration.md#secrets).
                - { name: CREDENTIALS_DIRECTORY, value: /etc/secrets }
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
                - { name: secrets, mountPath: /etc/secrets, readOnly: true }
                - { name: state, mountPath: /var/lib/etcd-warden }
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
