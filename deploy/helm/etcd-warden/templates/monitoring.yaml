{{- $cronjob := eq (include "etcd-warden.mode" .) "cronjob" }}
{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
{{- if $cronjob }}
{{- fail "monitoring.serviceMonitor needs a daemon: in cronjob mode, monitor the Jobs with monitoring.prometheusRule" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "etcd-warden.name" $ }}-metrics
  labels: {{ include "etcd-warden.labels" $ | nindent 4 }}
    app.kubernetes.io/component: metrics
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
  name: {{ include "etcd-warden.name" $ }}
  labels: {{ merge (include "etcd-warden.labels" $ | fromYaml) .labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{ include "etcd-warden.labels" $ | nindent 6 }}
      app.kubernetes.io/component: metrics
  endpoints:
    - port: warden
      interval: {{ .interval }}
{{- if eq (include "etcd-warden.mode" $) "sidecar" }}
---
# The etcd alerts need etcd's own metrics.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $.Values.sidecar.name }}
  labels: {{ merge (include "etcd-warden.labels" $ | fromYaml) .labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{ include "etcd-warden.labels" $ | nindent 6 }}
      app.kubernetes.io/component: members
  endpoints:
    - port: etcd-metrics
      interval: {{ .interval }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "etcd-warden.name" $ }}
  labels: {{ merge (include "etcd-warden.labels" $ | fromYaml) .labels | toYaml | nindent 4 }}
spec:
  {{- if $cronjob }}
  {{- include "etcd-warden.jobRules" $ | nindent 2 }}
  {{- else }}
  {{- $.Files.Get "files/etcd-warden.rules.yaml" | nindent 2 }}
  {{- end }}
{{- end }}
{{- end }}
