{{- /*
Takes a namespace and a pattern of CronJobs. Returns a query for the start of the latest Job that failed after its backup.
kube-state-metrics has no exit code for a container that never restarts. But only such a Job fails by its podFailurePolicy
(see cronjob.yaml), which is reported as an empty reason.
*/ -}}
{{- define "etcd-warden.lastPartialRun" -}}
{{- $jobs := printf "namespace=%q,job_name=~\"(%s)-[0-9]+\"" (first .) (last .) -}}
max by (namespace, cronjob) (label_replace(kube_job_status_start_time{ {{- $jobs -}} }
and on (namespace, job_name) kube_job_failed{ {{- $jobs }},condition="true"} == 1
and on (namespace, job_name) kube_job_status_failed{ {{- $jobs }},reason=~"|PodFailurePolicy"} > 0,
"cronjob", "$1", "job_name", "(.+)-[0-9]+"))
{{- end -}}

{{- /*
Jobs exit before Prometheus can scrape them, so these alerts use kube-state-metrics. OpenShift drops kube_cronjob_created,
so no failure may depend on it to be reported.
*/ -}}
{{- define "etcd-warden.jobRules" -}}
{{- $names := dict "backup" list "maintenance" list -}}
{{- range include "etcd-warden.jobs" . | fromYamlArray }}{{ $_ := set $names .work (append (get $names .work) .name) }}{{ end -}}
groups:
  {{- if $names.backup }}
  {{- $jobs := printf "{namespace=%q,cronjob=~%q}" .Release.Namespace (join "|" $names.backup) }}
  {{- $lastSuccess := printf "max by (namespace, cronjob) (kube_cronjob_status_last_successful_time%s)" $jobs }}
  {{- $lastPartial := include "etcd-warden.lastPartialRun" (list .Release.Namespace (join "|" $names.backup)) | replace "\n" " " }}
  {{- $lastBackup := printf "(%s > %s or %s or %s)" $lastPartial $lastSuccess $lastSuccess $lastPartial }}
  - name: etcd-warden-jobs
    rules:
      - alert: EtcdWardenJobFails
        expr: |-
          kube_cronjob_status_last_schedule_time{{ $jobs }} unless on (namespace, cronjob)
            kube_cronjob_status_last_schedule_time{{ $jobs }} <= on (namespace, cronjob) {{ $lastBackup }}
        # This is longer than the timeout of a run.
        for: {{ div (add (int .Values.cronjob.deadlineSeconds) 1859) 60 }}m
        labels:
          severity: critical
        annotations:
          summary: {{ `'{{ $labels.namespace }}/{{ $labels.cronjob }}: the last backup failed'` }}
          description: {{ `'The pod status shows the cause: kubectl get pods -n {{ $labels.namespace }} -o custom-columns=NAME:.metadata.name,REASON:.status.containerStatuses[*].state.terminated.message'` }}
      - alert: EtcdWardenJobPartFails
        expr: |-
          {{ $lastPartial }}
            unless {{ $lastSuccess }} >= {{ $lastPartial }}
        for: {{ div (add (int .Values.cronjob.deadlineSeconds) 1859) 60 }}m
        labels:
          severity: warning
        annotations:
          summary: {{ `'{{ $labels.namespace }}/{{ $labels.cronjob }}: a run took its backup, but maintenance, verification, copies or retention failed'` }}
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
          time() - ({{ $lastBackup }} or on (namespace, cronjob) kube_cronjob_created{{ $jobs }})
            > on (namespace, cronjob) (
              2 * (kube_cronjob_next_schedule_time{{ $jobs }} - on (namespace, cronjob) kube_cronjob_status_last_schedule_time{{ $jobs }})
              or on (namespace, cronjob) 0 * kube_cronjob_spec_suspend{{ $jobs }} + 90000
            )
        # After a weekend without backups, the first run may still be in progress.
        for: {{ div (add (int .Values.cronjob.deadlineSeconds) 1859) 60 }}m
        labels:
          severity: critical
        annotations:
          summary: {{ `'{{ $labels.namespace }}/{{ $labels.cronjob }}: no backup has succeeded for {{ $value | humanizeDuration }}'` }}
          description: {{ `'Check the results of the last runs: kubectl get jobs,pods -n {{ $labels.namespace }}'` }}
      - alert: EtcdWardenJobGone
        expr: |-
          {{- range $index, $name := $names.backup }}
          {{ if $index }}or {{ end }}absent(kube_cronjob_spec_suspend{{ printf "{namespace=%q,cronjob=%q}" $.Release.Namespace $name }})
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
          kube_cronjob_status_last_schedule_time{{ $jobs }} unless on (namespace, cronjob)
            kube_cronjob_status_last_schedule_time{{ $jobs }} <= on (namespace, cronjob) kube_cronjob_status_last_successful_time{{ $jobs }}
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
          or absent(kube_cronjob_spec_suspend{{ printf "{namespace=%q,cronjob=%q}" $.Release.Namespace . }})
          {{- end }}
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: {{ `'{{ $labels.namespace }}/{{ $labels.cronjob }}: etcd maintenance does not start'` }}
          description: The CronJob is suspended or deleted, its previous Job is still running, or Kubernetes cannot create Jobs, as when its own etcd is full.
  {{- end }}
{{- end -}}
