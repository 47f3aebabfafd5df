{{- /* Drills are disabled without this image. Values from an older release (--reuse-values) have no `drill` key. */ -}}
{{- define "etcd-warden.drillImage" -}}
{{- with (.Values.drill).image -}}
{{- if eq (include "etcd-warden.mode" $) "cronjob" -}}
{{- fail "drill.image needs a daemon: cronjob mode does not run drills" -}}
{{- end -}}
{{ . }}
{{- end -}}
{{- end -}}

{{- /* etcd images have no shell and no `cp`. The first init container provides both, and the second copies the etcd binary out of its image. */ -}}
{{- define "etcd-warden.initContainers" -}}
{{- with include "etcd-warden.drillImage" . }}
initContainers:
  - name: drill-tools
    image: {{ include "etcd-warden.image" $ }}
    imagePullPolicy: {{ $.Values.image.pullPolicy }}
    command: [/bin/busybox, cp, -f, /bin/busybox, /drill/busybox]
    {{- include "etcd-warden.copying" $ | nindent 4 }}
  - name: drill-etcd
    image: {{ . }}
    command: [/drill/busybox, sh, -c]
    # A wrong image must not stop the backups, or an etcd in the same pod. The next drill reports it.
    args:
      - |
        PATH=$PATH:/usr/local/bin
        etcd=`command -v etcd` && /drill/busybox cp -f "$etcd" /drill/etcd ||
          echo 'etcd cannot be copied out of this image: set drill.image to the one that the cluster runs'
    {{- include "etcd-warden.copying" $ | nindent 4 }}
{{- end }}
{{- end -}}

{{- define "etcd-warden.copying" -}}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{ include "etcd-warden.containerSecurity" . | nindent 2 }}
{{- /* These add nothing to the pod's total, and meet the same quota and QoS class as the etcd-warden container. */}}
resources: {{ include "etcd-warden.resources" (list . "32Mi" "128Mi") | nindent 2 }}
volumeMounts: [{ name: drill-tools, mountPath: /drill }]
{{- end -}}

{{- /* A drill's etcd and its in-memory data count toward the memory limit of the etcd-warden container. */ -}}
{{- define "etcd-warden.resources" -}}
{{- $root := index . 0 -}}
{{- $limit := empty (include "etcd-warden.drillImage" $root) | ternary (index . 2) (($root.Values.drill).memory | default "3Gi") -}}
{{- $limits := dict "memory" $limit -}}
{{- /* A ResourceQuota can demand a CPU limit. Beside etcd, an upgrade that added one could exceed a quota, and keep a member down. */ -}}
{{- if ne (include "etcd-warden.mode" $root) "sidecar" }}{{ $_ := set $limits "cpu" "1" }}{{ end -}}
{{- $root.Values.resources | default (dict "requests" (dict "cpu" "50m" "memory" (index . 1)) "limits" $limits) | toYaml -}}
{{- end -}}
