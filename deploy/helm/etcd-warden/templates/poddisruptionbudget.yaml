{{- /* Values from an older release (--reuse-values) have no `podDisruptionBudget` key. */ -}}
{{- if and (eq (include "etcd-warden.mode" .) "sidecar") (.Values.podDisruptionBudget).enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "etcd-warden.metadata" (list $ (include "etcd-warden.name" $)) | nindent 2 }}
spec:
  # A drain waits while another member is down. Two budgets on one pod block every eviction, so keep only one.
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "etcd-warden.labels" . | nindent 6 }}
{{- end }}
