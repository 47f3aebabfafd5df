{{- /* Renders all rules of this mode. */ -}}
{{- define "etcd-warden.allRules" -}}
{{- if eq (include "etcd-warden.mode" .) "cronjob" }}{{ include "etcd-warden.jobRules" . }}
{{- else }}{{ .Files.Get "files/etcd-warden.rules.yaml" }}
{{- end -}}
{{- end -}}

{{- /* Renders the spec of the PrometheusRule. A release has its address in Chart.yaml, where `--reuse-values` cannot hide it. */ -}}
{{- define "etcd-warden.rules" -}}
{{- $values := .Values.monitoring.prometheusRule -}}
{{- $address := $values.runbookUrl | default (index (.Chart.Annotations | default dict) "etcd-warden/runbook-url") | default "" | trimSuffix "/" -}}
{{- $disabled := $values.disabledAlerts | default list -}}
{{- if or $address $disabled -}}
  {{- $groups := list -}}
  {{- range $group := (include "etcd-warden.allRules" . | fromYaml).groups -}}
    {{- $rules := list -}}
    {{- range $rule := $group.rules -}}
      {{- $page := $rule.annotations.runbook | default "docs/kubernetes.md#jobs" | trimPrefix "docs/" -}}
      {{- if $address }}{{ $_ := set $rule.annotations "runbook_url" (print $address "/" $page) }}{{ end -}}
      {{- if not (has $rule.alert $disabled) }}{{ $rules = append $rules $rule }}{{ end -}}
    {{- end -}}
    {{- if $rules }}{{ $groups = append $groups (set $group "rules" $rules) }}{{ end -}}
  {{- end -}}
  {{- toYaml (dict "groups" $groups) -}}
{{- else -}}
  {{- include "etcd-warden.allRules" . -}}
{{- end -}}
{{- end -}}

{{- /* Renders the disabled names that match no rule of this release, separated by commas. */ -}}
{{- define "etcd-warden.unknownAlerts" -}}
{{- $unknown := .Values.monitoring.prometheusRule.disabledAlerts | default list -}}
{{- if $unknown -}}
  {{- range (include "etcd-warden.allRules" . | fromYaml).groups -}}
    {{- range .rules }}{{ $unknown = without $unknown .alert }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- join ", " $unknown -}}
{{- end -}}
