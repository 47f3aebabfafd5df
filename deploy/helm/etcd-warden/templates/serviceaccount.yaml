{{- if include "etcd-warden.createsAccount" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "etcd-warden.metadata" (list $ (include "etcd-warden.name" $)) | nindent 2 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{ include "etcd-warden.texts" . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
