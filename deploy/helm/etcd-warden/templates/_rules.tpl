{{- /* Jobs exit before Prometheus can scrape them, so these alerts use kube-state-metrics. */ -}}
{{- define "etcd-warden.jobRules" -}}
{{- $names := dict "backup" list "maintenance" list -}}
{{- range include "etcd-warden.jobs" . | fromYamlArray }}{{ $_ := set $names .work (append (get $names .work) .name) }}{{ end -}}
groups:
  {{- if $names.backup }}
  {{- $jobs := printf "{namespace=%q,cronjob=~%q}" .Release.Namespace (join "|" $names.backup) }}
  - name: etcd-warden-jobs
    rules:
      - alert: EtcdWardenJobFails
        expr: |-
          kube_cronjob_status_last_schedule_time{{ $jobs }}
            > on (namespace, cronjob) (kube_cronjob_status_last_successful_time{{ $jobs }} or on (namespace, cronjob) kube_cronjob_created{{ $jobs }})
        # This is longer than the timeout of a run.
        for: {{ div (add (int .Values.cronjob.deadlineSeconds) 1859) 60 }}m
        labels:
          severity: critical
        annotations:
          summary: {{ `'{{ $labels.namespace }}/{{ $labels.cronjob }}: the last run failed, in its backup or in the work after it'` }}
          description: {{ `'The pod status shows the cause: kubectl get pods -n {{ $labels.namespace }} -o custom-columns=NAME:.metadata.name,REASON:.status.containerStatuses[*].state.terminated.message'` }}
      - alert: EtcdWardenJobNotStarted
        expr: time() - kube_cronjob_next_schedule_time{{ $jobs }} > 3600
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: {{ `'{{ $labels.namespace }}/{{ $labels.cronjob }}: a scheduled backup did not start'` }}
          description: The previous Job is still running, or the Kubernetes controllers are down.
      # kube-state-metrics omits the next schedule time of a suspended CronJob.
      - alert: EtcdWardenJobSuspended
        expr: kube_cronjob_spec_suspend{{ $jobs }} == 1
        for: 1h
        labels:
          severity: critical
        annotations:
          summary: {{ `'{{ $labels.namespace }}/{{ $labels.cronjob }} is suspended: no backups are being taken'` }}
          description: {{ `'Resume it: kubectl patch cronjob -n {{ $labels.namespace }} {{ $labels.cronjob }} -p ''{"spec":{"suspend":false}}'''` }}
      # The threshold is twice the schedule interval, or 25 hours while the next schedule time is unknown.
      - alert: EtcdWardenJobBackupTooOld
        expr: |-
          time() - (kube_cronjob_status_last_successful_time{{ $jobs }} or on (namespace, cronjob) kube_cronjob_created{{ $jobs }})
            > on (namespace, cronjob) (
              2 * (kube_cronjob_next_schedule_time{{ $jobs }} - on (namespace, cronjob) kube_cronjob_status_last_schedule_time{{ $jobs }})
              or on (namespace, cronjob) 0 * kube_cronjob_created{{ $jobs }} + 90000
            )
        # After a weekend without backups, the first run may still be in progress.
        for: {{ div (add (int .Values.cronjob.deadlineSeconds) 1859) 60 }}m
        labels:
          severity: critical
        annotations:
          summary: {{ `'{{ $labels.namespace }}/{{ $labels.cronjob }}: no run has succeeded for {{ $value | humanizeDuration }}, so the newest backup may be that old'` }}
          description: {{ `'Check the results of the last runs: kubectl get jobs,pods -n {{ $labels.namespace }}'` }}
      - alert: EtcdWardenJobGone
        expr: |-
          {{- range $index, $name := $names.backup }}
          {{ if $index }}or {{ end }}absent(kube_cronjob_created{{ printf "{namespace=%q,cronjob=%q}" $.Release.Namespace $name }})
          {{- end }}
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: {{ `'{{ $labels.namespace }}/{{ $labels.cronjob }} is missing: no backups are being taken'` }}
          description: The CronJob was deleted, or Prometheus receives no metrics from kube-state-metrics. `helm upgrade` recreates the CronJob.
  {{- end }}
  {{- if $names.maintenance }}
  {{- $jobs := printf "{namespace=%q,cronjob=~%q}" .Release.Namespace (join "|" $names.maintenance) }}
  - name: etcd-warden-maintenance-jobs
    rules:
      - alert: EtcdWardenMaintenanceJobFails
        expr: |-
          kube_cronjob_status_last_schedule_time{{ $jobs }}
            > on (namespace, cronjob) (kube_cronjob_status_last_successful_time{{ $jobs }} or on (namespace, cronjob) kube_cronjob_created{{ $jobs }})
        for: {{ div (add (int .Values.cronjob.deadlineSeconds) 1859) 60 }}m
        labels:
          severity: warning
        annotations:
          summary: {{ `'{{ $labels.namespace }}/{{ $labels.cronjob }}: etcd maintenance fails, or a safety rule blocks it'` }}
          description: {{ `'The pod status shows the cause: kubectl get pods -n {{ $labels.namespace }} -o custom-columns=NAME:.metadata.name,REASON:.status.containerStatuses[*].state.terminated.message'` }}
      - alert: EtcdWardenMaintenanceJobNotRunning
        expr: |-
          time() - kube_cronjob_next_schedule_time{{ $jobs }} > 1800
          or kube_cronjob_spec_suspend{{ $jobs }} == 1
          {{- range $names.maintenance }}
          or absent(kube_cronjob_created{{ printf "{namespace=%q,cronjob=%q}" $.Release.Namespace . }})
          {{- end }}
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: {{ `'{{ $labels.namespace }}/{{ $labels.cronjob }}: etcd maintenance does not start'` }}
          description: The CronJob is suspended or deleted, its previous Job is still running, or Kubernetes cannot create Jobs, as when its own etcd is full.
  {{- end }}
{{- end -}}
