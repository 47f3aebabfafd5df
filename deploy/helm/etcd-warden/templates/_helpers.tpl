{{- /* `Control Plane`, `controlPlane` and `control_plane` are equivalent. */ -}}
{{- define "etcd-warden.mode" -}}
{{- $mode := .Values.mode | toString | lower | replace "-" "" | replace "_" "" | replace " " "" -}}
{{- $modes := dict "cronjob" "cronjob" "deployment" "deployment" "sidecar" "sidecar" "controlplane" "control-plane" -}}
{{- if has $mode (list "kubeadm" "rke2" "k3s") -}}
{{- fail (printf "mode %q is unknown: set mode=control-plane and controlPlane.platform=%s" (toString .Values.mode) $mode) -}}
{{- end -}}
{{- if not (hasKey $modes $mode) -}}
{{- fail (printf "mode %q is unknown: use cronjob, deployment, sidecar or control-plane" (toString .Values.mode)) -}}
{{- end -}}
{{- get $modes $mode -}}
{{- end -}}

{{- /* Describes where a platform keeps the etcd client certificate, and how it labels and taints its control-plane nodes. */ -}}
{{- define "etcd-warden.platform" -}}
{{- $name := .Values.controlPlane.platform | default "kubeadm" | toString | lower | trim -}}
name: {{ $name }}
{{- if eq $name "kubeadm" }}
{{- /* The path of the node, because a restore plan from this pod names these files in commands for the node. */}}
folder: {{ .Values.controlPlane.certificates | default "/etc/kubernetes/pki/etcd" | clean | quote }}
files: { caFile: ca.crt, certFile: healthcheck-client.crt, keyFile: healthcheck-client.key }
label: ''
tolerations: [{ key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule }]
{{- else if has $name (list "rke2" "k3s") }}
folder: /var/lib/rancher/{{ $name }}/server/tls/etcd
files: { caFile: server-ca.crt, certFile: client.crt, keyFile: client.key }
label: 'true'
# Rancher and the RKE2 and k3s manuals taint server nodes in several ways, some with NoExecute.
tolerations:
  - { key: node-role.kubernetes.io/control-plane, operator: Exists }
  - { key: node-role.kubernetes.io/etcd, operator: Exists }
  - { key: CriticalAddonsOnly, operator: Exists }
{{- else -}}
{{- fail (printf "controlPlane.platform %q is unknown: use kubeadm, rke2 or k3s" (toString .Values.controlPlane.platform)) -}}
{{- end }}
{{- end -}}

{{- /* Lists the files and directories of the node that the pods mount: `name`, `path` in the pod, `source` on the node, and `type`. */ -}}
{{- define "etcd-warden.nodeMounts" -}}
{{- $platform := include "etcd-warden.platform" . | fromYaml -}}
{{- $isKubeadm := eq $platform.name "kubeadm" -}}
{{- $certificates := .Values.controlPlane.certificates | default $platform.folder | clean -}}
{{- $wanted := list -}}
{{- if and .Values.controlPlane.backupFiles $isKubeadm -}}
  {{- $wanted = list (dict "name" "control-plane" "path" "/etc/kubernetes" "type" "Directory") (dict "name" "pki" "path" (dir $certificates) "type" "Directory") -}}
{{- else if .Values.controlPlane.backupFiles -}}
  {{- $server := dict "name" "server" "path" (dir (dir $platform.folder)) "source" (dir (dir $certificates)) "type" "Directory" -}}
  {{- $wanted = list (dict "name" "control-plane" "path" (print "/etc/rancher/" $platform.name) "type" "Directory") $server -}}
{{- end -}}
{{- /* Individual files are mounted, because their directory also contains the CA key. */ -}}
{{- range $platform.files -}}
  {{- $file := dict "name" (replace "." "-" .) "source" (print $certificates "/" .) "type" "File" -}}
  {{- $wanted = append $wanted (merge (dict "path" (print $platform.folder "/" .)) $file) -}}
  {{- /* A configuration can also name the certificates of a custom directory by their default paths. */ -}}
  {{- if $isKubeadm -}}
    {{- $wanted = append $wanted (merge (dict "name" (print "default-" $file.name) "path" (print "/etc/kubernetes/pki/etcd/" .)) $file) -}}
  {{- end -}}
{{- end -}}
{{- /* With kubeadm, a mounted file would be stale after a key rotation. Elsewhere, the directory contains the admin kubeconfig, and the container restarts instead. */ -}}
{{- with .Values.controlPlane.encryptionConfig -}}
  {{- $wanted = append $wanted (dict "name" "encryption-config" "path" ($isKubeadm | ternary (dir .) .) "type" ($isKubeadm | ternary "Directory" "File")) -}}
{{- end -}}
{{- /* A defragmentation needs to know the free space there. A node with another data directory gets an empty one, which is ignored. */ -}}
{{- $dataDir := .Values.controlPlane.dataDir | default ($isKubeadm | ternary "/var/lib/etcd" (print (dir (dir $certificates)) "/db/etcd")) -}}
{{- if ne $dataDir "none" -}}
  {{- $wanted = append $wanted (dict "name" "etcd-data" "path" "/var/lib/etcd-volume/node" "source" $dataDir "type" "DirectoryOrCreate") -}}
{{- end -}}
{{- $mounts := list -}}
{{- range $mount := $wanted -}}
  {{- $isCovered := false -}}
  {{- range $mounts }}{{ $isCovered = or $isCovered (hasPrefix (print .path "/") (print $mount.path "/")) }}{{ end -}}
  {{- if not $isCovered }}{{ $mounts = append $mounts (merge $mount (dict "source" $mount.path)) }}{{ end -}}
{{- end -}}
{{- toYaml $mounts -}}
{{- end -}}

{{- define "etcd-warden.name" -}}
{{- if contains "etcd-warden" .Release.Name -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-etcd-warden" (.Release.Name | trunc 28 | trimSuffix "-") -}}
{{- end -}}
{{- end -}}

{{- /* The name of a CronJob has at most 52 characters. */ -}}
{{- define "etcd-warden.jobName" -}}
{{- $name := join "-" (compact .) -}}
{{- if gt (len $name) 52 -}}
{{- $name = printf "%s-%s" ($name | trunc 43 | trimSuffix "-") (last . | sha256sum | trunc 8) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "etcd-warden.image" -}}
{{- $image := .Values.image -}}
{{- if $image.digest -}}
  {{- $digest := $image.digest | trim | trimPrefix "@" | lower -}}
  {{- /* In `sidecar` mode, a pod with an invalid reference would replace a healthy member. */ -}}
  {{- if not (regexMatch "^(sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$" $digest) -}}
  {{- fail (printf "image.digest is %q: write sha256: and all 64 hexadecimal digits, without the repository" $image.digest) -}}
  {{- end -}}
  {{- $tag := $image.tag | default "" | splitList "@" | first -}}
  {{- list $image.repository $tag | compact | join ":" }}@{{ $digest }}
{{- else -}}
  {{- $image.repository }}:{{ $image.tag | default .Chart.AppVersion }}
{{- end -}}
{{- end -}}

{{- /* Is not empty if a store may get its tokens from the metadata server of GKE. */ -}}
{{- define "etcd-warden.usesGoogleIdentity" -}}
{{- range values (.Values.config.stores | default dict) | compact }}
{{- if and (eq (toString .type) "gs") (not .credentialsFile) (not .credentials) }}true{{ end }}
{{- end -}}
{{- end -}}

{{- /* A role for the default ServiceAccount would apply to all pods in the namespace. */ -}}
{{- define "etcd-warden.createsAccount" -}}
{{- if and (not .Values.serviceAccount.name) (or .Values.serviceAccount.annotations (include "etcd-warden.usesGoogleIdentity" .)) }}true{{ end -}}
{{- end -}}

{{- define "etcd-warden.account" -}}
{{- with .Values.serviceAccount.name | default (include "etcd-warden.createsAccount" . | empty | ternary "" (include "etcd-warden.name" .)) }}
serviceAccountName: {{ . }}
{{- end }}
# etcd-warden does not use the Kubernetes API.
automountServiceAccountToken: false
enableServiceLinks: false
{{- end -}}

{{- /* The `restricted` Pod Security Standard requires these pod and container settings. */ -}}
{{- define "etcd-warden.podSecurity" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
fsGroupChangePolicy: OnRootMismatch
seccompProfile: { type: RuntimeDefault }
{{- end -}}

{{- /* Takes a list of the root and the chart's own settings, as YAML. Applies `podSecurityContext` to them. */ -}}
{{- define "etcd-warden.podSecurityContext" -}}
{{- $context := last . | fromYaml -}}
{{- range $field, $value := (first .).Values.podSecurityContext -}}
  {{- /* Some releases of Helm drop a `null` before the chart sees it. `0` and `false` are values. */ -}}
  {{- if or (kindIs "invalid" $value) (eq (toString $value) "") }}{{ $_ := unset $context $field }}{{ else }}{{ $_ := set $context $field $value }}{{ end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end -}}

{{- define "etcd-warden.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end -}}

{{- define "etcd-warden.placement" -}}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- with .Values.affinity }}
affinity: {{ toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "etcd-warden.volumeMounts" -}}
{{- $mode := include "etcd-warden.mode" . -}}
- { name: config, mountPath: /etc/etcd-warden, readOnly: true }
{{- if .Values.existingSecret }}
- { name: secrets, mountPath: /etc/secrets, readOnly: true }
{{- end }}
{{- if .Values.etcdTls.existingSecret }}
- { name: etcd-tls, mountPath: /etc/etcd-tls, readOnly: true }
{{- end }}
- { name: state, mountPath: /var/lib/etcd-warden }
{{- if eq $mode "sidecar" }}
- { name: data, mountPath: /var/lib/etcd-warden-changes, subPath: etcd-warden-changes }
- { name: data, mountPath: /var/lib/etcd-volume }
{{- else if ne $mode "cronjob" }}
- { name: changes, mountPath: /var/lib/etcd-warden-changes }
{{- end }}
- { name: tmp, mountPath: /tmp }
{{- if include "etcd-warden.drillImage" . }}
- { name: drill-tools, mountPath: /drill, readOnly: true }
- { name: drill-scratch, mountPath: /scratch }
{{- end }}
{{- with .Values.volumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- /* In an etcd pod, a missing Secret must not stop etcd, and a full emptyDir must not evict it. */ -}}
{{- define "etcd-warden.volumes" -}}
{{- $mode := include "etcd-warden.mode" . -}}
{{- $beside := eq $mode "sidecar" -}}
- name: config
  configMap: { name: {{ include "etcd-warden.name" . }}{{ if $beside }}, optional: true{{ end }} }
{{- with .Values.existingSecret }}
- name: secrets
  secret: { secretName: {{ . }}, defaultMode: 0440{{ if $beside }}, optional: true{{ end }} }
{{- end }}
{{- with .Values.etcdTls.existingSecret }}
- name: etcd-tls
  secret: { secretName: {{ . }}, defaultMode: 0440 }
{{- end }}
# Compressed snapshots wait here for slow uploads: usually a fifth of the database size, at worst its full size.
- name: state
  emptyDir: {{ if $beside }}{}{{ else }}{ sizeLimit: {{ .Values.stateSize }} }{{ end }}
{{- if has $mode (list "deployment" "control-plane") }}
# With `changes.keep`, the change log is kept here until it is uploaded.
- name: changes
  {{- if eq $mode "control-plane" }}
  hostPath: { path: {{ .Values.controlPlane.changes | default "/var/lib/etcd-warden-kubernetes" | quote }}, type: DirectoryOrCreate }
  {{- else if .Values.deployment.changesClaim }}
  persistentVolumeClaim: { claimName: {{ .Values.deployment.changesClaim }} }
  {{- else }}
  emptyDir: {}
  {{- end }}
{{- end }}
{{- if include "etcd-warden.drillImage" . }}
- name: drill-tools
  emptyDir: {}
# This volume is in memory, because writes to an etcd disk can cause leader elections.
- name: drill-scratch
  emptyDir: { medium: Memory, sizeLimit: {{ .Values.drill.space | default "2Gi" }} }
{{- end }}
- name: tmp
  emptyDir: {{ if $beside }}{}{{ else }}{ sizeLimit: 64Mi }{{ end }}
{{- with .Values.volumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- /* Collects the user's environment variable names first, because a container must not define a name twice. */ -}}
{{- define "etcd-warden.env" -}}
{{- $names := list }}{{ range .Values.env }}{{ $names = append $names .name }}{{ end -}}
{{- $secrets := and .Values.existingSecret (not (has "CREDENTIALS_DIRECTORY" $names)) -}}
env:
  {{- if not (has "NODE_NAME" $names) }}
  # Notifications name the node.
  - { name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
  {{- end }}
  {{- if eq (include "etcd-warden.mode" .) "sidecar" }}
  # With these, etcd-warden prepares an empty volume for a new cluster or member.
  - { name: SIDECAR_DATA_DIR, value: /var/lib/etcd-volume/data }
  - { name: SIDECAR_INITIAL_CLUSTER, value: {{ include "etcd-warden.initialCluster" . | quote }} }
  {{- end }}
  {{- if $secrets }}
  # etcd-warden looks up secrets here by name (docs/reference/configuration.md#secrets).
  - { name: CREDENTIALS_DIRECTORY, value: /etc/secrets }
  {{- end }}
  {{- range .Values.env }}
  - {{ hasKey . "value" | ternary (merge (dict "value" (toString .value)) .) . | toYaml | nindent 4 | trim }}
  {{- end }}
{{- with .Values.envFrom }}
envFrom: {{ toYaml . | nindent 2 }}
{{- end }}
{{- end -}}
