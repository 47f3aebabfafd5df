# Adds etcd-warden to the pods of an existing etcd, which restart one at a time. See docs/reference/sidecar.md.
# Run the check first: a member whose new pod is rejected, or fits on no node, stays down.
#   sh check.sh NAMESPACE etcd
#   kubectl apply -f config.yaml
#   kubectl patch statefulset etcd --patch-file patch.yaml
spec:
  template:
    spec:
      # EDIT: the name of your etcd container. It stays first, so it starts first, and remains the default of `kubectl exec`.
      $setElementOrder/containers:
        - name: etcd
        - name: etcd-warden
      containers:
        - name: etcd-warden
          # EDIT: your registry.
          image: etcd-warden:4.0.0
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
      volumes:
        - name: etcd-warden-config
          configMap: { name: etcd-warden, optional: true }
        - name: etcd-warden-secrets
          secret: { secretName: etcd-warden, optional: true }
        - name: etcd-warden-tls
          secret: { secretName: etcd-warden-tls, optional: true }
        - name: etcd-warden-state
          emptyDir: {}
        - name: etcd-warden-tmp
          emptyDir: {}
