{{- /* Is not empty if the pods run on a control-plane node, with its network and its certificates. */ -}}
{{- define "etcd-warden.isOnNode" -}}
{{- $mode := include "etcd-warden.mode" . -}}
{{- if or (eq $mode "control-plane") (and (eq $mode "cronjob") .Values.cronjob.onControlPlane) }}true{{ end -}}
{{- end -}}

{{- /* Renders the network, the user and the nodes of a daemon or a Job. */ -}}
{{- define "etcd-warden.podAccess" -}}
{{- if include "etcd-warden.isOnNode" . }}
{{- $platform := include "etcd-warden.platform" . | fromYaml }}
# The node's own member listens on 127.0.0.1:2379.
hostNetwork: true
dnsPolicy: {{ .Values.controlPlane.dnsPolicy }}
# Only root can read the client key.
securityContext: {{ include "etcd-warden.podSecurityContext" (list . (include "etcd-warden.nodePodSecurity" .)) | nindent 2 }}
nodeSelector: {{ .Values.nodeSelector | default (dict "node-role.kubernetes.io/control-plane" $platform.label) | toYaml | nindent 2 }}
tolerations: {{ .Values.tolerations | default $platform.tolerations | toYaml | nindent 2 }}
{{- else }}
securityContext: {{ include "etcd-warden.podSecurityContext" (list . (include "etcd-warden.podSecurity" .)) | nindent 2 }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "etcd-warden.nodePodSecurity" -}}
runAsUser: 0
runAsGroup: 0
seccompProfile: { type: RuntimeDefault }
{{- with .Values.controlPlane.seLinuxOptions }}
seLinuxOptions: {{ toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "etcd-warden.nodeVolumeMounts" -}}
{{- if include "etcd-warden.isOnNode" . }}
{{- range include "etcd-warden.nodeMounts" . | fromYamlArray }}
- { name: {{ .name }}, mountPath: {{ .path | quote }}, readOnly: true }
{{- end }}
{{- end }}
{{- end -}}

{{- define "etcd-warden.nodeVolumes" -}}
{{- if include "etcd-warden.isOnNode" . }}
{{- if not .Values.controlPlane.backupFiles }}
# Individual files are mounted, because the directory also contains the CA key.
{{- end }}
{{- range include "etcd-warden.nodeMounts" . | fromYamlArray }}
- name: {{ .name }}
  hostPath: { path: {{ .source | quote }}, type: {{ .type }} }
{{- end }}
{{- end }}
{{- end -}}
