{{- include "etcd-warden.checkConfig" . -}}
{{- include "etcd-warden.refuseUnsafeValues" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "etcd-warden.metadata" (list $ (include "etcd-warden.name" $)) | nindent 2 }}
  {{- with include "etcd-warden.unusedValues" . | fromYaml }}
  annotations:
    # WARNING: these values have no effect. The chart's notes say so too, but `helm template` and Argo CD do not show them.
    etcd-warden/unused-values: |
      {{- range $path, $reason := . }}
      {{ $path }}: {{ $reason }}
      {{- end }}
  {{- end }}
data:
  config.yaml: |
    {{- include "etcd-warden.config" . | nindent 4 }}
