{{- /* Renders all rules of this mode. */ -}}
{{- define "etcd-warden.allRules" -}}
{{- if eq (include "etcd-warden.mode" .) "cronjob" }}{{ include "etcd-warden.jobRules" . }}
{{- else }}{{ .Files.Get "files/etcd-warden.rules.yaml" }}
{{- end -}}
{{- end -}}

{{- /*
Takes a rule and labels, and adds those to the rule. Each is a Prometheus template that prefers the label of the series:
a constant could give two series the same labels, and the rule would fail. With an empty value, `ALERTS` would show the template.
EtcdWardenGone reads its own alerts, and would take one with an added `job` for that of an installation.
*/ -}}
{{- define "etcd-warden.fillLabels" -}}
{{- $rule := first . -}}
{{- range $name, $value := last . -}}
  {{- $isReadBack := and (eq $rule.alert "EtcdWardenGone") (eq $name "job") -}}
  {{- if not (or (hasKey $rule.labels $name) $isReadBack (empty $value)) -}}
    {{- $_ := set $rule.labels $name (printf "{{ or $labels.%s %q }}" $name $value) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* Renders the address of the manual. A release has its own in Chart.yaml, where `--reuse-values` cannot hide it. */ -}}
{{- define "etcd-warden.runbookUrl" -}}
{{- (.Values.monitoring.prometheusRule).runbookUrl | default (index (.Chart.Annotations | default dict) "etcd-warden/runbook-url") | default "" | trimSuffix "/" -}}
{{- end -}}

{{- /* Renders the spec of the PrometheusRule. */ -}}
{{- define "etcd-warden.rules" -}}
{{- $values := .Values.monitoring.prometheusRule -}}
{{- $address := include "etcd-warden.runbookUrl" . -}}
{{- $disabled := $values.disabledAlerts | default list -}}
{{- $labels := $values.alertLabels | default dict -}}
{{- if or $address $disabled $labels -}}
  {{- $groups := list -}}
  {{- range $group := (include "etcd-warden.allRules" . | fromYaml).groups -}}
    {{- $rules := list -}}
    {{- range $rule := $group.rules -}}
      {{- $page := $rule.annotations.runbook | default "docs/guides/kubernetes.md#jobs" | trimPrefix "docs/" -}}
      {{- if $address }}{{ $_ := set $rule.annotations "runbook_url" (print $address "/" $page) }}{{ end -}}
      {{- include "etcd-warden.fillLabels" (list $rule $labels) -}}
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
