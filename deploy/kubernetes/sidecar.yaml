# A three-member etcd cluster with a daemon in each pod. One daemon is active, and the others stand by.
#
# Before you apply this file, build the image (docker build .), push it to your registry, and set its name.
# Also set the bucket, and create a Secret:
#   kubectl create secret generic etcd-warden --from-file=s3-access-key-id --from-file=s3-secret-access-key
# If etcd has a password, add --from-file=etcd-password to the Secret etcd-warden, and `user: root` to clusters.main.
#
# Only pods in this namespace with the label `etcd-client: 'true'` can connect to etcd. IF THIS ETCD ALREADY RUNS, LABEL ITS CLIENTS FIRST,
# or leave out the NetworkPolicy. If your network plugin ignores policies, as Flannel does, etcd is open to every pod: use the chart with
# client certificates (docs/guides/kubernetes.md#who-can-connect).
#
# Backups reach the bucket UNENCRYPTED, with every Secret in etcd, unless you set recipients. Run age-keygen, keep its file outside the
# cluster, and add `encryption: { recipients: [age1...] }` to clusters.main.
#
# Rendered from the chart in deploy/helm, for installations without Helm.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etcd-warden
  labels:
    app.kubernetes.io/instance: etcd-warden
    app.kubernetes.io/name: etcd
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: etcd
      app.kubernetes.io/instance: etcd-warden
  policyTypes: [Ingress, Egress]
  ingress:
    # This rule is for metrics. Kubelet probes need no rule.
    - ports: [{ protocol: TCP, port: 9378 }]
    - ports: [{ protocol: TCP, port: 2381 }]
    - ports: [{ protocol: TCP, port: 2379 }]
      from:
        - podSelector:
            matchLabels:
              etcd-client: "true"
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: etcd-warden
              app.kubernetes.io/name: etcd
        - podSelector:
            matchLabels:
              etcd-warden/restore: etcd
    # The daemons query each other about their volumes.
    - ports: [{ protocol: TCP, port: 2380 }, { protocol: TCP, port: 9378 }]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: etcd
              app.kubernetes.io/instance: etcd-warden
  egress:
    - ports:
        # DNS
        - { protocol: UDP, port: 53 }
        - { protocol: TCP, port: 53 }
        # etcd
        - { protocol: TCP, port: 2379 }
        - { protocol: TCP, port: 2380 }
        - { protocol: TCP, port: 9378 }
        # Stores
        - { protocol: TCP, port: 443 }
    - {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etcd-warden
  labels:
    app.kubernetes.io/instance: etcd-warden
    app.kubernetes.io/name: etcd
spec:
  # A drain waits while another member is down. Two budgets on one pod block every eviction, so keep only one.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: etcd
      app.kubernetes.io/instance: etcd-warden
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: etcd-warden
  labels:
    app.kubernetes.io/instance: etcd-warden
    app.kubernetes.io/name: etcd
data:
  config.yaml: |
    clusters:
      main:
        changes:
          limit: 512MiB
        drill:
          schedule: "off"
        endpoints:
        - http://etcd-0.etcd:2379
        - http://etcd-1.etcd:2379
        - http://etcd-2.etcd:2379
        retention:
          keepDaily: 7
          keepHourly: 24
          keepLast: 6
          keepMonthly: 12
          keepWeekly: 5
          keepWithin: 2d
    daemon:
      grace: 20s
    http:
      listen: 0.0.0.0:9378
    stateDir: /var/lib/etcd-warden
    stores:
      offsite:
        bucket: etcd-backups
        prefix: main
        region: eu-central-1
        type: s3
---
apiVersion: v1
kind: Service
metadata:
  name: etcd
  labels:
    app.kubernetes.io/component: members
    app.kubernetes.io/instance: etcd-warden
    app.kubernetes.io/name: etcd
spec:
  clusterIP: None
  # Members must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: etcd
    app.kubernetes.io/instance: etcd-warden
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
    - { name: etcd-metrics, port: 2381 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
  labels:
    app.kubernetes.io/instance: etcd-warden
    app.kubernetes.io/name: etcd
spec:
  serviceName: etcd
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: etcd
      app.kubernetes.io/instance: etcd-warden
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: etcd-warden
        app.kubernetes.io/name: etcd
    spec:
      # etcd-warden does not use the Kubernetes API.
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 40
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: etcd
          image: gcr.io/etcd-development/etcd:v3.6.16
          command: [etcd]
          args:
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD_NAME).etcd:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(POD_NAME).etcd:2380
            - --initial-cluster=etcd-0=http://etcd-0.etcd:2380,etcd-1=http://etcd-1.etcd:2380,etcd-2=http://etcd-2.etcd:2380
            - --initial-cluster-token=etcd-warden
            - --listen-metrics-urls=http://0.0.0.0:2381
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
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            limits:
              cpu: "2"
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
        # This container must never make the etcd pod unready. It has no probes, and its PID 1 restarts the daemon instead of exiting.
        - name: etcd-warden
          image: etcd-warden:4.0.0
          imagePullPolicy: IfNotPresent
          command:
            - /nodejs/bin/node
            - -e
            - |
              // PID 1 of the container beside etcd. A container that ends makes the whole pod unready, and so does a restart by a probe. So
              // this process stays, starts the daemon again, and reloads its configuration.
              const { spawn } = require('node:child_process');
              const { readFileSync } = require('node:fs');
              const { get } = require('node:http');
              const [port, configFile, ...words] = process.argv.slice(1);
              const everyMs = 20_000;
              const say = (msg) => process.stdout.write(`${JSON.stringify({ level: 'warn', time: new Date().toISOString(), msg })}\n`);
              const read = () => {
                try {
                  return readFileSync(configFile, 'utf8');
                } catch {
                  return '';
                }
              };
              let daemon;
              let config;
              let silent = 0;
              let stopping = false;
              function start() {
                config = read();
                silent = 0;
                daemon = spawn(process.execPath, words, { stdio: 'inherit' });
                daemon.once('exit', (code, signal) => {
                  daemon = undefined;
                  if (stopping) process.exit(code ?? 1);
                  say(`the daemon ended with ${signal ?? `exit code ${code}`} and starts again in 10 seconds`);
                  setTimeout(() => stopping || start(), 10_000);
                });
              }
              // Without `fetch`, which would ask the proxy of the environment when NODE_USE_ENV_PROXY is set.
              function probeHealth() {
                return new Promise((resolve) => {
                  const options = { host: '127.0.0.1', port, path: '/healthz', agent: false, signal: AbortSignal.timeout(5_000) };
                  const answered = (answer) => resolve(answer.resume().statusCode);
                  get(options, answered).on('error', () => resolve(undefined));
                });
              }
              async function look() {
                if (daemon === undefined || stopping) return;
                if (read() !== config) {
                  config = read();
                  daemon.kill('SIGHUP');
                }
                silent = (await probeHealth()) === 200 ? 0 : silent + 1;
                if (silent < 3) return;
                say('the daemon does not answer on /healthz and is stopped');
                daemon?.kill('SIGKILL');
              }
              for (const signal of ['SIGTERM', 'SIGINT'])
                process.on(signal, () => {
                  stopping = true;
                  if (daemon === undefined) process.exit(0);
                  daemon.kill('SIGTERM');
                });
              start();
              setInterval(() => void look(), everyMs);
          args:
            - "9378"
            - /etc/etcd-warden/config.yaml
            - bin/etcd-warden
            - run
            - --config=/etc/etcd-warden/config.yaml
          env:
            # Notifications name the node.
            - { name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            # With these, etcd-warden prepares an empty volume for a new cluster or member.
            - { name: SIDECAR_DATA_DIR, value: /var/lib/etcd-volume/data }
            - { name: SIDECAR_INITIAL_CLUSTER, value: "etcd-0=http://etcd-0.etcd:2380,etcd-1=http://etcd-1.etcd:2380,etcd-2=http://etcd-2.etcd:2380" }
            # etcd-warden looks up secrets here by name (docs/reference/configuration.md#secrets).
            - { name: CREDENTIALS_DIRECTORY, value: /etc/secrets }
          ports:
            - { name: warden, containerPort: 9378 }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # The limit is enough for the daemon and a backup (docs/reference/benchmarks.md). Beyond the limit, the container restarts.
          resources:
            limits:
              cpu: "1"
              memory: 1Gi
            requests:
              cpu: 50m
              memory: 256Mi
          volumeMounts:
            - { name: config, mountPath: /etc/etcd-warden, readOnly: true }
            - { name: secrets, mountPath: /etc/secrets, readOnly: true }
            - { name: state, mountPath: /var/lib/etcd-warden }
            - { name: data, mountPath: /var/lib/etcd-warden-changes, subPath: etcd-warden-changes }
            - { name: data, mountPath: /var/lib/etcd-volume }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: config
          configMap: { name: etcd-warden, optional: true }
        - name: secrets
          secret: { secretName: etcd-warden, defaultMode: 0440, optional: true }
        # Compressed snapshots wait here for slow uploads: usually a fifth of the database size, at worst its full size.
        - name: state
          emptyDir: {}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
