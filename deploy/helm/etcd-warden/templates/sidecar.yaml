{{- if eq (include "etcd-warden.mode" .) "sidecar" }}
{{- $name := .Values.sidecar.name }}
{{- $scheme := empty .Values.etcdTls.existingSecret | ternary "http" "https" }}
apiVersion: v1
kind: Service
metadata:
  {{- include "etcd-warden.metadata" (list $ $name (dict "app.kubernetes.io/component" "members")) | nindent 2 }}
spec:
  clusterIP: None
  # Members must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{ include "etcd-warden.labels" . | nindent 4 }}
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
    - { name: etcd-metrics, port: 2381 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "etcd-warden.metadata" (list $ $name) | nindent 2 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.sidecar.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "etcd-warden.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{ include "etcd-warden.podLabels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ include "etcd-warden.texts" . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "etcd-warden.account" . | nindent 6 }}
      terminationGracePeriodSeconds: 40
      securityContext: {{ include "etcd-warden.podSecurityContext" (list . (include "etcd-warden.podSecurity" .)) | nindent 8 }}
      {{- include "etcd-warden.placement" . | nindent 6 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{ toYaml . | nindent 8 }}
      {{- end }}
      {{- include "etcd-warden.initContainers" . | nindent 6 }}
      containers:
        - name: etcd
          image: {{ .Values.sidecar.image }}
          command: [etcd]
          args:
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
            - --advertise-client-urls={{ $scheme }}://$(POD_NAME).{{ $name }}:2379
            - --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
            - --initial-advertise-peer-urls={{ $scheme }}://$(POD_NAME).{{ $name }}:2380
            - --initial-cluster={{ include "etcd-warden.initialCluster" . }}
            - --initial-cluster-token={{ .Release.Name }}
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- if .Values.etcdTls.existingSecret }}
            {{- range list "" "peer-" }}
            - --{{ . }}client-cert-auth
            - --{{ . }}trusted-ca-file=/etc/etcd-tls/ca.crt
            - --{{ . }}cert-file=/etc/etcd-tls/tls.crt
            - --{{ . }}key-file=/etc/etcd-tls/tls.key
            {{- end }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # etcd must not start without data: it would create a new cluster, or vote under the ID of the lost member. It exits if it
            # cannot open a log output, and this path leads to /dev/null only if the WAL directory exists. For a new cluster or
            # member, the etcd-warden container creates that directory.
            - { name: ETCD_LOG_OUTPUTS, value: 'stderr,/var/lib/etcd/data/member/wal/../../../../../../dev/null' }
            - { name: ETCD_INITIAL_CLUSTER_STATE, value: existing }
            # The default logger of etcd 3.4 accepts only one output.
            - { name: ETCD_LOGGER, value: zap }
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: etcd-metrics, containerPort: 2381 }
          readinessProbe:
            httpGet: { path: /readyz, port: etcd-metrics }
            periodSeconds: 10
          livenessProbe:
            httpGet: { path: /livez, port: etcd-metrics }
            initialDelaySeconds: 20
            periodSeconds: 10
            failureThreshold: 6
          securityContext: {{ include "etcd-warden.containerSecurity" . | nindent 12 }}
          resources: {{ toYaml .Values.sidecar.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
            {{- if .Values.etcdTls.existingSecret }}
            - { name: etcd-tls, mountPath: /etc/etcd-tls, readOnly: true }
            {{- end }}
        # This container must never make the etcd pod unready. It has no probes, and its PID 1 restarts the daemon instead of exiting.
        - name: etcd-warden
          image: {{ include "etcd-warden.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - /nodejs/bin/node
            - -e
            - |
              {{- .Files.Get "files/keep-running.cjs" | trim | nindent 14 }}
          args:
            - {{ include "etcd-warden.port" . | quote }}
            - /etc/etcd-warden/config.yaml
            - bin/etcd-warden
            - run
            - --config=/etc/etcd-warden/config.yaml
          {{- include "etcd-warden.env" . | nindent 10 }}
          ports:
            - { name: warden, containerPort: {{ include "etcd-warden.port" . }} }
          securityContext: {{ include "etcd-warden.containerSecurity" . | nindent 12 }}
          # The limit is enough for the daemon and a backup (docs/reference/benchmarks.md). Beyond the limit, the container restarts.
          resources: {{ include "etcd-warden.resources" (list . "256Mi" "1Gi") | nindent 12 }}
          volumeMounts: {{ include "etcd-warden.volumeMounts" . | nindent 12 }}
      volumes: {{ include "etcd-warden.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.sidecar.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.sidecar.storage }} } }
{{- end }}
