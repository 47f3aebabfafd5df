{{- $mode := include "etcd-warden.mode" . }}
{{- if has $mode (list "deployment" "control-plane") }}
{{- $onNode := eq $mode "control-plane" }}
apiVersion: apps/v1
kind: {{ $onNode | ternary "DaemonSet" "Deployment" }}
metadata:
  {{- include "etcd-warden.metadata" (list $ (include "etcd-warden.name" $)) | nindent 2 }}
spec:
  # The daemons use leader election in etcd. The active daemon takes the backups, and the others stand by.
  {{- if not $onNode }}
  replicas: {{ .Values.deployment.replicas }}
  {{- if .Values.deployment.changesClaim }}
  # The old pod stops first, because most volumes can be attached to only one node.
  strategy: { rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } }
  {{- end }}
  {{- end }}
  # A daemon that exits just after it has opened its port must not let the rollout continue.
  minReadySeconds: 10
  selector:
    matchLabels: {{ include "etcd-warden.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{ include "etcd-warden.podLabels" . | nindent 8 }}
      annotations:
        # A configuration change triggers a rollout.
        checksum/config: {{ include "etcd-warden.config" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- include "etcd-warden.texts" . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "etcd-warden.account" . | nindent 6 }}
      terminationGracePeriodSeconds: 40
      {{- include "etcd-warden.podAccess" . | nindent 6 }}
      {{- include "etcd-warden.placement" . | nindent 6 }}
      {{- include "etcd-warden.initContainers" . | nindent 6 }}
      containers:
        - name: etcd-warden
          image: {{ include "etcd-warden.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [run, --config=/etc/etcd-warden/config.yaml]
          terminationMessagePolicy: FallbackToLogsOnError
          {{- include "etcd-warden.env" . | nindent 10 }}
          ports:
            - { name: warden, containerPort: {{ include "etcd-warden.port" . }} }
          # /readyz is not probed: an old backup must alert an operator, but must not block a rollout.
          # A rollout stops at a daemon that cannot start. One that hangs becomes unready only when it is due for a restart.
          readinessProbe:
            httpGet: { path: /healthz, port: warden{{ if $onNode }}, host: 127.0.0.1{{ end }} }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 12
          livenessProbe:
            httpGet: { path: /healthz, port: warden{{ if $onNode }}, host: 127.0.0.1{{ end }} }
            initialDelaySeconds: 10
            periodSeconds: 20
            timeoutSeconds: 5
            failureThreshold: 3
          securityContext: {{ include "etcd-warden.containerSecurity" . | nindent 12 }}
          # The limit is enough for the daemon and a backup (docs/reference/benchmarks.md). The CPU request is low, because etcd matters more.
          resources: {{ include "etcd-warden.resources" (list . "192Mi" "1Gi") | nindent 12 }}
          volumeMounts: {{ include "etcd-warden.volumeMounts" . | nindent 12 }}
            {{- include "etcd-warden.nodeVolumeMounts" . | nindent 12 }}
      volumes: {{ include "etcd-warden.volumes" . | nindent 8 }}
        {{- include "etcd-warden.nodeVolumes" . | nindent 8 }}
{{- end }}
