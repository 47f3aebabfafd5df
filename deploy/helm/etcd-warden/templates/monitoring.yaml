{{- /* Takes `monitoring.serviceMonitor`. Renders the settings that all endpoints share. */ -}}
{{- define "etcd-warden.scraping" -}}
interval: {{ .interval }}
{{- range $field, $rules := pick . "relabelings" "metricRelabelings" }}
{{- if $rules }}
{{ $field }}: {{- toYaml $rules | nindent 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{- $cronjob := eq (include "etcd-warden.mode" .) "cronjob" }}
{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
{{- if $cronjob }}
{{- fail "monitoring.serviceMonitor needs a daemon: in cronjob mode, monitor the Jobs with monitoring.prometheusRule" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  {{- include "etcd-warden.metadata" (list $ (print (include "etcd-warden.name" $) "-metrics") (dict "app.kubernetes.io/component" "metrics")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "etcd-warden.labels" $ | nindent 4 }}
  ports:
    - { name: warden, port: {{ include "etcd-warden.port" $ }}, targetPort: warden }
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "etcd-warden.metadata" (list $ (include "etcd-warden.name" $) .labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{ include "etcd-warden.labels" $ | nindent 6 }}
      app.kubernetes.io/component: metrics
  endpoints:
    - port: warden
      {{- include "etcd-warden.scraping" . | nindent 6 }}
{{- if eq (include "etcd-warden.mode" $) "sidecar" }}
---
# The etcd alerts need etcd's own metrics.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "etcd-warden.metadata" (list $ $.Values.sidecar.name .labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{ include "etcd-warden.labels" $ | nindent 6 }}
      app.kubernetes.io/component: members
  endpoints:
    - port: etcd-metrics
      {{- include "etcd-warden.scraping" . | nindent 6 }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "etcd-warden.metadata" (list $ (include "etcd-warden.name" $) .labels) | nindent 2 }}
spec:
  {{- include "etcd-warden.rules" $ | nindent 2 }}
{{- end }}
{{- end }}
