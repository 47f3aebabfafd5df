{{- if eq (include "etcd-warden.mode" .) "cronjob" }}
{{- range $job := include "etcd-warden.jobs" . | fromYamlArray }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "etcd-warden.metadata" (list $ $job.name) | nindent 2 }}
spec:
  schedule: {{ include "etcd-warden.jobSchedule" $job.schedule | quote }}
  timeZone: {{ $job.timeZone }}
  {{- /* Without the field, an upgrade does not resume a CronJob that was suspended with kubectl. */}}
  {{- if $.Values.cronjob.suspend }}
  suspend: true
  {{- end }}
  # Runs must never overlap.
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: {{ $.Values.cronjob.startingDeadlineSeconds }}
  successfulJobsHistoryLimit: 3
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: {{ $.Values.cronjob.retries }}
      activeDeadlineSeconds: {{ $.Values.cronjob.deadlineSeconds }}
      podFailurePolicy:
        rules:
          # A drained node or an eviction does not count as an attempt.
          - action: Ignore
            onPodConditions: [{ type: DisruptionTarget, status: 'True' }]
          {{- /* The alerts know a failed backup by its exhausted retries (see _rules.tpl). */}}
          {{- if not (and (eq $job.work "backup") $.Values.monitoring.prometheusRule.enabled) }}
          # An invalid configuration, a missing key, a suspect backup or a refusal needs an operator, and a retry could hide the cause.
          - action: FailJob
            onExitCodes: { containerName: {{ $job.work }}, operator: In, values: [2, 12, 13, 14] }
          {{- end }}
          {{- if eq $job.work "backup" }}
          # Maintenance, verification, copies or retention failed. A retry would repeat the backup, so they wait for the next run.
          - action: FailJob
            onExitCodes: { containerName: backup, operator: In, values: [16, 17, 18, 19] }
          {{- end }}
      template:
        metadata:
          labels: {{ include "etcd-warden.podLabels" $ | nindent 12 }}
          {{- with $.Values.podAnnotations }}
          annotations: {{ include "etcd-warden.texts" . | nindent 12 }}
          {{- end }}
        spec:
          restartPolicy: Never
          {{- include "etcd-warden.account" $ | nindent 10 }}
          # This allows time to abort an upload or release the lock. If the pod is killed earlier, the next run cleans up.
          terminationGracePeriodSeconds: 60
          {{- include "etcd-warden.podAccess" $ | nindent 10 }}
          {{- include "etcd-warden.placement" $ | nindent 10 }}
          containers:
            - name: {{ $job.work }}
              image: {{ include "etcd-warden.image" $ }}
              imagePullPolicy: {{ $.Values.image.pullPolicy }}
              args:
                {{- toYaml $job.args | nindent 16 }}
                - --cluster={{ $job.cluster }}
                - --config=/etc/etcd-warden/config.yaml
                - --termination-message=/dev/termination-log
              # This covers failures before the command starts its work.
              terminationMessagePolicy: FallbackToLogsOnError
              {{- include "etcd-warden.env" $ | nindent 14 }}
              securityContext: {{ include "etcd-warden.containerSecurity" $ | nindent 16 }}
              # The memory is enough for a database of 8 GiB (docs/reference/benchmarks.md). A ResourceQuota can demand both limits.
              resources: {{ $.Values.resources | default (dict "requests" (dict "cpu" "250m" "memory" "256Mi") "limits" (dict "cpu" "1" "memory" "512Mi")) | toYaml | nindent 16 }}
              volumeMounts: {{ include "etcd-warden.volumeMounts" $ | nindent 16 }}
                {{- include "etcd-warden.nodeVolumeMounts" $ | nindent 16 }}
          volumes: {{ include "etcd-warden.volumes" $ | nindent 12 }}
            {{- include "etcd-warden.nodeVolumes" $ | nindent 12 }}
{{- end }}
{{- end }}
