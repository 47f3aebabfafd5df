{{- if .Values.networkPolicy.enabled }}
{{- $mode := include "etcd-warden.mode" . }}
{{- if include "etcd-warden.isOnNode" . }}
{{- fail "networkPolicy.enabled has no effect in control-plane mode, or with cronjob.onControlPlane: the pods use the host network, to which network policies do not apply" }}
{{- end }}
{{- $config := include "etcd-warden.config" . | fromYaml }}
{{- $etcd := dict }}
{{- range $config.clusters }}
{{- range kindIs "string" .endpoints | ternary (.endpoints | toString | splitList ",") .endpoints }}
{{- $_ := set $etcd (include "etcd-warden.portOf" (list . "2379")) true }}
{{- end }}
{{- end }}
{{- $stores := dict }}
{{- range $config.stores }}
{{- if ne .type "local" }}
{{- $url := .endpoint | default "" | toString | lower }}
{{- $_ := set $stores (include "etcd-warden.portOf" (list $url (hasPrefix "http:" $url | ternary "80" "443"))) true }}
{{- end }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "etcd-warden.metadata" (list $ (include "etcd-warden.name" $)) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ include "etcd-warden.labels" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  {{- if eq $mode "cronjob" }}
  ingress: []
  {{- else }}
  ingress:
    # This rule is for metrics. Kubelet probes need no rule.
    - ports: [{ protocol: TCP, port: {{ include "etcd-warden.port" . }} }]
      {{- with .Values.networkPolicy.metricsFrom }}
      from: {{ toYaml . | nindent 8 }}
      {{- end }}
    {{- if eq $mode "sidecar" }}
    - ports: [{ protocol: TCP, port: 2381 }]
      {{- with .Values.networkPolicy.metricsFrom }}
      from: {{ toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{ protocol: TCP, port: 2379 }]
      {{- with .Values.networkPolicy.etcdFrom }}
      {{- $own := dict "podSelector" (dict "matchLabels" (include "etcd-warden.labels" $ | fromYaml)) }}
      {{- $restore := dict "podSelector" (dict "matchLabels" (dict "etcd-warden/restore" $.Values.sidecar.name)) }}
      from: {{ concat . (list $own $restore) | toYaml | nindent 8 }}
      {{- end }}
    # The daemons query each other about their volumes.
    - ports: [{ protocol: TCP, port: 2380 }, { protocol: TCP, port: {{ include "etcd-warden.port" . }} }]
      from:
        - podSelector:
            matchLabels: {{ include "etcd-warden.labels" . | nindent 14 }}
    {{- end }}
  {{- end }}
  egress:
    - ports:
        # DNS
        - { protocol: UDP, port: 53 }
        - { protocol: TCP, port: 53 }
        # etcd
        {{- range keys $etcd | sortAlpha }}
        - { protocol: TCP, port: {{ . }} }
        {{- end }}
        {{- if eq $mode "sidecar" }}
        - { protocol: TCP, port: 2380 }
        - { protocol: TCP, port: {{ include "etcd-warden.port" . }} }
        {{- end }}
        {{- range $index, $port := keys $stores | sortAlpha }}
        {{- if not $index }}
        # Stores
        {{- end }}
        - { protocol: TCP, port: {{ $port }} }
        {{- end }}
    {{- if include "etcd-warden.usesGoogleIdentity" . }}
    # The metadata server of GKE, with and without Dataplane V2
    - to: [{ ipBlock: { cidr: 169.254.169.254/32 } }]
      ports: [{ protocol: TCP, port: 80 }, { protocol: TCP, port: 8080 }]
    - to: [{ ipBlock: { cidr: 169.254.169.252/32 } }]
      ports: [{ protocol: TCP, port: 987 }, { protocol: TCP, port: 988 }]
    {{- end }}
    {{- with .Values.networkPolicy.egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
