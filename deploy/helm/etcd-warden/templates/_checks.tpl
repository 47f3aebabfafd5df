{{- /* Refuses what the schema cannot express, but etcd-warden would reject at its start. */ -}}
{{- define "etcd-warden.checkConfig" -}}
{{- $config := include "etcd-warden.config" . | fromYaml -}}
{{- $limits := .Files.Get "files/limits.json" | fromJson -}}
{{- include "etcd-warden.checkAmounts" (list "config." (omit $config "clusters" "stores") $limits.global $limits.units) -}}
{{- range $name, $store := $config.stores -}}
  {{- include "etcd-warden.checkAmounts" (list (print "config.stores." $name ".") $store $limits.store $limits.units) -}}
{{- end -}}
{{- range $name, $cluster := $config.clusters -}}
  {{- include "etcd-warden.checkAmounts" (list (print "cluster " $name ": ") $cluster $limits.cluster $limits.units) -}}
  {{- range $option, $list := dict "backup.stores" ($cluster.backup).stores "backup.filesStores" ($cluster.backup).filesStores "changes.stores" ($cluster.changes).stores -}}
    {{- range $store := regexFindAll "[^\\s,]+" (join "," $list) -1 -}}
      {{- if not (hasKey ($config.stores | default dict) $store) -}}
      {{- fail (printf "cluster %s: %s names %s, which is not in config.stores: remove it from that list" $name $option $store) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* Takes a list of a prefix for messages, a section of the configuration, its limits, and the units. The schema has checked the syntax. */ -}}
{{- define "etcd-warden.checkAmounts" -}}
{{- $prefix := index . 0 -}}
{{- $limits := index . 2 -}}
{{- $units := index . 3 -}}
{{- $values := dict -}}
{{- include "etcd-warden.flatten" (list $values "" (index . 1)) -}}
{{- range $path, $value := $values -}}
  {{- if and (hasKey $limits $path) (not (has (toString $value) (list "<nil>" "off" "false"))) -}}
    {{- $limit := get $limits $path -}}
    {{- $text := kindIs "string" $value | ternary $value (toJson $value) | trim -}}
    {{- $amount := include "etcd-warden.amountOf" (list $text $units) -}}
    {{- if $amount -}}
      {{- $amount = float64 $amount -}}
      {{- with $limit.min -}}
        {{- if lt $amount (include "etcd-warden.amountOf" (list . $units) | float64) -}}
        {{- fail (printf "%s%s is %s: it must be at least %s" $prefix $path $text .) -}}
        {{- end -}}
      {{- end -}}
      {{- with $limit.max -}}
        {{- if gt $amount (include "etcd-warden.amountOf" (list . $units) | float64) -}}
        {{- fail (printf "%s%s is %s: it must be at most %s" $prefix $path $text .) -}}
        {{- end -}}
      {{- end -}}
      {{- if ne (round $amount 2) (round $amount 0) -}}
      {{- fail (printf "%s%s is %s, which is not a whole number of bytes or milliseconds: use a smaller unit" $prefix $path $text) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* Takes a list of a duration or a size, and the units. Returns its milliseconds or bytes, or nothing if a unit is unknown. */ -}}
{{- define "etcd-warden.amountOf" -}}
{{- $units := last . -}}
{{- /* As in restic, `m` means months after years, and before a longer unit. */ -}}
{{- $text := regexReplaceAll "(y[0-9]+)m([0-9]|$)" (first .) "${1}mo${2}" -}}
{{- $text = regexReplaceAll "m([0-9.]+[wdh])" $text "mo${1}" -}}
{{- $sum := 0.0 -}}
{{- $isKnown := true -}}
{{- range regexFindAll "[0-9.]+ ?[A-Za-z]*" $text -1 -}}
  {{- $unit := regexFind "[A-Za-z]+" . -}}
  {{- $isKnown = and $isKnown (or (empty $unit) (hasKey $units $unit)) -}}
  {{- $sum = addf $sum (mulf (regexFind "[0-9.]+" .) (get $units $unit | default 1)) -}}
{{- end -}}
{{- if $isKnown }}{{ $sum }}{{ end -}}
{{- end -}}
