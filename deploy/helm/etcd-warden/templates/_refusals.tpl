{{- /* Refuses values that would expose data or lose backups. Each message names the way on. */ -}}
{{- define "etcd-warden.refuseUnsafeValues" -}}
{{- include "etcd-warden.refuseSecretsInUrls" . -}}
{{- include "etcd-warden.refuseOpenEtcd" . -}}
{{- include "etcd-warden.refuseEphemeralBackups" . -}}
{{- end -}}

{{- /* Is not empty if the etcd of `sidecar` mode needs a client certificate, or admits only the listed clients. */ -}}
{{- define "etcd-warden.isEtcdClosed" -}}
{{- if or .Values.etcdTls.existingSecret (and .Values.networkPolicy.enabled .Values.networkPolicy.etcdFrom) }}true{{ end -}}
{{- end -}}

{{- /* Argo CD renders every upgrade as an installation, so the message must fit both. */ -}}
{{- define "etcd-warden.refuseOpenEtcd" -}}
{{- if and (eq (include "etcd-warden.mode" .) "sidecar") (not (include "etcd-warden.isEtcdClosed" .)) (not .Values.sidecar.open) -}}
{{- fail (list
  "with these values, every pod in the Kubernetes cluster can read and write this etcd. Choose one:"
  "  * list its clients in networkPolicy.etcdFrom, and --set networkPolicy.enabled=true"
  "  * require client certificates with --set etcdTls.existingSecret=SECRET. Never add this to an etcd that runs without TLS: it would lose quorum"
  "  * if open is meant, or to keep an open etcd as it is, --set sidecar.open=true"
  | join "\n") -}}
{{- end -}}
{{- end -}}

{{- /* Messages never show the value. */ -}}
{{- define "etcd-warden.refuseSecretsInUrls" -}}
{{- $values := dict "monitoring.prometheusRule.runbookUrl" (.Values.monitoring.prometheusRule).runbookUrl -}}
{{- include "etcd-warden.flatten" (list $values "" (pick .Values "config" "clusterDefaults")) -}}
{{- range $path, $value := $values -}}
  {{- if include "etcd-warden.hasSecretInUrl" (list $path $value) -}}
    {{- $way := "Remove it, and put credentials into existingSecret (docs/reference/configuration.md#secrets)" -}}
    {{- if hasSuffix ".proxy" $path -}}
      {{- $way = "Remove the option, put HTTPS_PROXY into a Secret, and --set 'envFrom[0].secretRef.name=SECRET'" -}}
    {{- else if hasSuffix "Url" $path -}}
      {{- $way = "Remove it from the URL" -}}
    {{- end -}}
    {{- fail (printf "%s has a user, password or token in a URL, which would be stored in plain text. %s" $path $way) -}}
  {{- end -}}
{{- end -}}
{{- range .Values.env -}}
  {{- /* Kubernetes replaces $(NAME) with another environment variable, which can come from a Secret. */ -}}
  {{- $hasReference := contains "$(" (toString .value) -}}
  {{- if and (not $hasReference) (include "etcd-warden.hasSecretInUrl" (list .name .value)) -}}
  {{- fail (printf "env: %s has a user, password or token in a URL, which would be stored in plain text. Remove the entry, put it into a Secret, and --set 'envFrom[0].secretRef.name=SECRET'" .name) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* Takes a list of the name of a setting and its value, which can be a list. Is not empty if a URL in it has credentials. */ -}}
{{- define "etcd-warden.hasSecretInUrl" -}}
{{- $text := toString (last .) -}}
{{- $isAddress := regexMatch "(?i)(endpoints?|member|proxy|url)$" (toString (first .)) -}}
{{- if or $isAddress (contains "://" $text) -}}
  {{- /* Without schemes and ports, a colon before an @ starts a password, even one with an unescaped slash. */ -}}
  {{- $bare := regexReplaceAll ":[0-9]+/" (regexReplaceAll "[A-Za-z][A-Za-z0-9+.-]*://" $text " ") "/" -}}
  {{- $hasUser := regexMatch "(^|[\\s,])([^\\s/]*|[^\\s/]*:\\S*)@" $bare -}}
  {{- /* Services invent names for their secrets, so the harmless names are the ones that are listed. */ -}}
  {{- $harmless := list
    "(selected)?(space|project|issue|page|board|plan|repo|component|doc|document|article|sort|filter|tab)[_.-]?keys?"
    "(status|error|exit|response|country|region|lang|language|locale)[_.-]?codes?"
    "keywords?|keyspace|authors?|authuser|assignee|assigned([_.-]?to)?|design|signal|encoded?|decoded?|unicode|bypass|passive" -}}
  {{- $query := regexReplaceAll (printf "(?i)([?&])(var-)?(%s)=" (join "|" $harmless)) $text "${1}=" -}}
  {{- $hasToken := regexMatch "(?i)[?&][\\w.-]*(sig|token|key|secret|pass|pwd|auth|credential|code)[\\w.-]*=" $query -}}
  {{- if or $hasUser $hasToken }}true{{ end -}}
{{- end -}}
{{- end -}}

{{- /* A cluster needs a store that outlasts the pod, unless each of its stores has `ephemeral: true`. */ -}}
{{- define "etcd-warden.refuseEphemeralBackups" -}}
{{- $config := include "etcd-warden.config" . | fromYaml -}}
{{- $reasons := include "etcd-warden.ephemeralStores" . | fromYaml -}}
{{- range $name, $cluster := $config.clusters -}}
  {{- $listed := regexFindAll "[^\\s,]+" (join "," ($cluster.backup).stores) -1 -}}
  {{- $stores := $listed | default (keys ($config.stores | default dict) | sortAlpha) -}}
  {{- $hasLastingStore := false -}}
  {{- range $stores }}{{ $hasLastingStore = or $hasLastingStore (not (hasKey $reasons .)) }}{{ end -}}
  {{- if not (or $hasLastingStore (include "etcd-warden.backupsOff" $cluster)) -}}
    {{- range $stores -}}
      {{- if not (get $config.stores .).ephemeral -}}
      {{- fail (printf "cluster %s has no store that outlasts its pod: %s. Mount a PersistentVolumeClaim there with volumes and volumeMounts, or use a bucket. If this is meant, --set config.stores.%s.ephemeral=true" $name (get $reasons .) .) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
