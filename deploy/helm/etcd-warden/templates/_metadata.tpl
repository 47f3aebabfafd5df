{{- /* Selectors use these labels, and cannot be changed in an upgrade. */ -}}
{{- define "etcd-warden.labels" -}}
app.kubernetes.io/name: {{ if eq (include "etcd-warden.mode" .) "sidecar" }}etcd{{ else }}etcd-warden{{ end }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- /* Converts values to strings. Kubernetes accepts only strings here, but `--set` parses some as numbers or booleans. */ -}}
{{- define "etcd-warden.texts" -}}
{{- $texts := dict -}}
{{- range $name, $value := . -}}
  {{- /* A values file gives all numbers as floats, which toString would write as 2.0270103e+07. */ -}}
  {{- if not (kindIs "invalid" $value) }}{{ $_ := set $texts $name (kindIs "float64" $value | ternary (toJson $value) (toString $value)) }}{{ end -}}
{{- end -}}
{{- toYaml $texts -}}
{{- end -}}

{{- /* Takes a list of the root and the labels of one object. They override `commonLabels`, and the chart's own override both. */ -}}
{{- define "etcd-warden.allLabels" -}}
{{- $root := first . -}}
{{- $common := include "etcd-warden.texts" $root.Values.commonLabels | fromYaml -}}
{{- mergeOverwrite $common (include "etcd-warden.texts" (last .) | fromYaml) (include "etcd-warden.labels" $root | fromYaml) | toYaml -}}
{{- end -}}

{{- define "etcd-warden.podLabels" -}}
{{- include "etcd-warden.allLabels" (list . .Values.podLabels) -}}
{{- end -}}

{{- /*
Takes a list of the root, the name of an object, and optionally its own labels. `default` is also the namespace of a `helm template`
that names none, whose output must still fit `kubectl apply -n`.
*/ -}}
{{- define "etcd-warden.metadata" -}}
{{- $root := first . -}}
name: {{ index . 1 }}
{{- if ne $root.Release.Namespace "default" }}
namespace: {{ toYaml $root.Release.Namespace }}
{{- end }}
labels: {{- include "etcd-warden.allLabels" (list $root (slice . 2 | first)) | nindent 2 }}
{{- end -}}
