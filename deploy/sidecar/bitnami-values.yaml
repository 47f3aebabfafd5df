# Adds etcd-warden to the pods of Bitnami's etcd chart, which restart one at a time. See docs/reference/sidecar.md.
# Run the check first: a member whose new pod is rejected, or fits on no node, stays down.
#   sh check.sh NAMESPACE STATEFULSET
#   helm upgrade etcd CHART --version INSTALLED_VERSION --reuse-values --values bitnami-values.yaml
# Where etcd is a subchart, as in Milvus and APISIX, Helm ignores these values unless they are below `etcd:`:
#   { echo etcd:; sed 's/^/  /' bitnami-values.yaml; } > subchart-values.yaml

# EDIT only this block. The endpoints, the certificates and the root password follow from the release's own values.
etcdWarden:
  image: etcd-warden:4.0.0
  # A store that all pods share. Its keys are in the Secret etcd-warden.
  stores:
    offsite:
      type: s3
      bucket: etcd-backups
      region: eu-central-1
      prefix: main
  # Options of the cluster (docs/reference/configuration.md). They take precedence over those that follow from the release.
  cluster:
    retention: { keepWithin: 2d, keepDaily: 7, keepWeekly: 5, keepMonthly: 12 }
    # Backups reach the bucket unencrypted, with every secret in etcd, unless you set a public key from age-keygen.
    # encryption: { recipients: [age1...] }
    # A drill needs an etcd binary, which the image lacks.
    drill: { schedule: 'off' }

# Helm replaces lists. If the release already sets sidecars, extraVolumes or extraDeploy, add their entries below.
sidecars:
  - name: etcd-warden
    image: '{{ .Values.etcdWarden.image }}'
    # This container must never make the etcd pod unready. It has no probes, and this command restarts the daemon instead of exiting.
    command: [etcd-warden-sidecar]
    env:
      - { name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
      - { name: CREDENTIALS_DIRECTORY, value: /etc/secrets }
    ports:
      - { name: warden, containerPort: 9378 }
    securityContext:
      runAsNonRoot: true
      runAsUser: 65532
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: { drop: [ALL] }
      seccompProfile: { type: RuntimeDefault }
    # A ResourceQuota can demand both limits, and equal requests keep a Guaranteed pod Guaranteed. For other pods, you can lower
    # the requests to 50m and 256Mi.
    resources:
      requests: { cpu: 500m, memory: 1Gi }
      limits: { cpu: 500m, memory: 1Gi }
    volumeMounts:
      - { name: etcd-warden-config, mountPath: /etc/etcd-warden, readOnly: true }
      - { name: etcd-warden-secrets, mountPath: /etc/secrets, readOnly: true }
      - { name: etcd-warden-tls, mountPath: /etc/etcd-tls, readOnly: true }
      - { name: etcd-warden-state, mountPath: /var/lib/etcd-warden }
      - { name: etcd-warden-tmp, mountPath: /tmp }

# A missing ConfigMap or Secret must not keep etcd from starting, so all are optional.
extraVolumes:
  - name: etcd-warden-config
    configMap:
      name: '{{ include "common.names.fullname" . }}-warden'
      optional: true
  - name: etcd-warden-secrets
    projected:
      sources:
        - secret: { name: etcd-warden, optional: true }
        - secret:
            name: '{{ include "etcd.secretName" . }}'
            optional: true
            items:
              - key: '{{ and .Values.auth.rbac.existingSecret .Values.auth.rbac.existingSecretPasswordKey | default "etcd-root-password" }}'
                path: etcd-password
  - name: etcd-warden-tls
    secret:
      secretName: '{{ tpl .Values.auth.client.existingSecret . | default "etcd-warden-tls" }}'
      optional: true
  - name: etcd-warden-state
    emptyDir: {}
  - name: etcd-warden-tmp
    emptyDir: {}

extraDeploy:
  - |
    {{- $name := include "common.names.fullname" . }}
    {{- $namespace := .Values.namespaceOverride | default .Release.Namespace }}
    {{- $service := printf "%s-headless" $name | trunc 63 | trimSuffix "-" }}
    {{- $endpoints := list }}
    {{- range $ordinal := until (int .Values.replicaCount) }}
    {{-   $host := printf "%s-%d.%s.%s.svc.%s" $name $ordinal $service $namespace $.Values.clusterDomain }}
    {{-   $endpoints = append $endpoints (printf "%s://%s:%d" (include "etcd.clientProtocol" $) $host (int $.Values.containerPorts.client)) }}
    {{- end }}
    {{- $cluster := dict "endpoints" $endpoints }}
    {{- if or .Values.auth.rbac.create .Values.auth.rbac.enabled }}
    {{-   $_ := set $cluster "user" "root" }}
    {{- end }}
    {{- with .Values.auth.client }}
    {{-   if and .secureTransport (not .useAutoTLS) (or .enableAuthentication .caFilename) }}
    {{-     $tls := dict "caFile" (print "/etc/etcd-tls/" (.caFilename | default "ca.crt")) }}
    {{-     $_ := set $tls "certFile" (print "/etc/etcd-tls/" .certFilename) }}
    {{-     $_ := set $tls "keyFile" (print "/etc/etcd-tls/" .certKeyFilename) }}
    {{-     $_ := set $cluster "tls" $tls }}
    {{-   end }}
    {{- end }}
    apiVersion: v1
    kind: ConfigMap
    metadata:
      name: {{ $name }}-warden
      namespace: {{ $namespace | quote }}
    data:
      config.yaml: |
        clusters:
          main: {{- mergeOverwrite $cluster .Values.etcdWarden.cluster | toYaml | nindent 8 }}
        stores: {{- toYaml .Values.etcdWarden.stores | nindent 6 }}
        stateDir: /var/lib/etcd-warden/state
        http: { listen: '0.0.0.0:9378' }
        daemon: { grace: 20s }
