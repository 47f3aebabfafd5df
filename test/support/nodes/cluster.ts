/** A kubeadm cluster of three control-plane nodes in a test network. All its state is in the network, so any process can attach. */
import { randomBytes } from 'node:crypto';
import { program, type EtcdMinor } from '../../../tools/programs.ts';
import { until } from '../processes.ts';
import { Host } from './host.ts';
import { loadImages, prepareImages, writeEtcdImage } from './images.ts';
import { kubeadmInit, kubeadmJoin, kubeadmWrapper } from './kubeadm.ts';
import { SHARED, type Network } from './network.ts';
import { bootPlainHost, KubeNode, NODE_NUMBERS } from './node.ts';
import { installCommit, installProduct, type Release } from './product.ts';
import { emptyS3, restartDns, S3, startServices } from './services.ts';
import { HOME, type RunOptions } from './shell.ts';

const BINARIES = [
  'kubelet',
  'kubectl',
  'kube-apiserver',
  'kube-controller-manager',
  'kube-scheduler',
  'containerd',
  'containerd-shim-runc-v2',
  'ctr',
  'runc',
  'ptp',
  'host-local',
  'loopback',
  'coredns',
  'versitygw',
  'helm',
  'age-keygen',
  'busybox',
] as const;
/** Copies of the disks of the healthy cluster. */
const SNAPSHOTS = `${SHARED}/snapshots`;
const STARTED = `${SHARED}/cluster-started`;
const CREATED = `${SHARED}/cluster-created`;
/** Exists while the nodes may differ from their snapshots in more than workloads. */
const CHANGED = `${SHARED}/cluster-changed`;
const LABEL = 'etcd-warden.test/owned';
const VOLUMES_PER_NODE = 6;
const WAIT = { timeoutMs: 480_000, everyMs: 1_000 };

export class Cluster {
  readonly network: Network;
  /** The control-plane nodes n1, n2 and n3. */
  readonly nodes: readonly [KubeNode, KubeNode, KubeNode];
  /** A host outside the cluster, with `kubectl` and `helm` as the administrator, and `etcd-warden`. */
  readonly workstation: Host;

  constructor(network: Network) {
    this.network = network;
    this.nodes = [this.node(1), this.node(2), this.node(3)];
    this.workstation = new Host(network, 'workstation', 90);
  }

  /** Returns node 1 to 9. Those after the third do not exist until their `boot()`. */
  node(number: number): KubeNode {
    return new KubeNode(this.network, number);
  }

  isCreated(): Promise<boolean> {
    return this.network.succeeds(['test', '-e', CREATED]);
  }

  async create(): Promise<void> {
    const { network, nodes } = this;
    if (!(await network.succeeds(['mkdir', STARTED]))) throw new Error('the cluster failed to start earlier in this network');
    for (const command of BINARIES) await network.copyIn(program(command), `${SHARED}/bin/${command}`);
    await network.copyIn(program('kubeadm'), `${SHARED}/libexec/kubeadm`);
    await network.write(`${SHARED}/bin/kubeadm`, kubeadmWrapper(`${SHARED}/libexec/kubeadm`), '755');
    const version = await this.version();
    await Promise.all([prepareImages(network, version), startServices(network)]);
    await Promise.all(nodes.map((node) => node.boot()));
    // kubeadm mostly waits.
    await Promise.all([kubeadmInit(nodes[0], version), installProduct(network)]);
    for (const node of nodes.slice(1)) await kubeadmJoin(node, nodes[0], 'control-plane');
    await this.connect();
    await this.waitUntilHealthy();
    await this.takeSnapshots();
    await this.addVolumes();
    await network.sh(['touch', CREATED]);
  }

  /** Returns the Kubernetes release, such as `v1.37.2`. */
  async version(): Promise<string> {
    return (await this.network.sh('kubeadm version --output=short')).trim();
  }

  /** Returns to the new cluster with an empty bucket: destroys all nodes, and boots copies of the first three. */
  async reset(): Promise<void> {
    const { network, nodes } = this;
    await this.powerOff();
    await network.sh(`
      find ${SHARED}/hosts -mindepth 1 -maxdepth 1 -exec rm -rf {} +
      cp -a ${SNAPSHOTS}/. ${SHARED}/hosts/`);
    await emptyS3(network);
    const booted = new Date(Date.now() - 1_000);
    await Promise.all(nodes.map((node) => node.boot()));
    await until(() => nodes[0].succeeds('kubectl get --raw=/readyz --request-timeout=10s'), 'the API server did not start', WAIT);
    // The new leaders would wait for the leases of their predecessors.
    await nodes[0].attempt('kubectl -n kube-system delete lease kube-controller-manager kube-scheduler');
    await this.connect();
    await this.waitUntilHealthy(booted);
    await this.addVolumes();
    await network.sh(['rm', '-f', CHANGED]);
  }

  /** Cuts the power of all hosts, including those that a test has added. */
  async powerOff(): Promise<void> {
    await this.markChanged();
    await Promise.all((await Host.poweredOn(this.network)).map((host) => host.powerOff()));
  }

  /** Makes the next `prepare` reset the cluster. */
  async markChanged(): Promise<void> {
    await this.network.sh(['touch', CHANGED]);
  }

  /** Brings the cluster to its new state with the current source, in the cheapest way. */
  async prepare(): Promise<void> {
    if (!(await this.isCreated())) await this.create();
    else if (await this.network.succeeds(['test', '-e', CHANGED])) await this.reset();
    else await Promise.all([this.removeWorkloads(), installProduct(this.network)]);
    await this.refresh();
  }

  /** Installs the current source as the image, the chart and the command. Running pods keep their image. */
  async refresh(): Promise<void> {
    await installProduct(this.network);
    await this.loadImages();
  }

  /** Provides the chart and the image of an earlier commit. */
  async addRelease(commit: string): Promise<Release> {
    const release = await installCommit(this.network, commit);
    await this.loadImages();
    return release;
  }

  /** Provides another etcd image. The test file must declare that version in its first line. */
  async addEtcdImage(name: string, minor: EtcdMinor): Promise<void> {
    await writeEtcdImage(this.network, name, minor);
    await this.loadImages();
  }

  /** Boots a new host and joins it with kubeadm. */
  async addNode(number: number, role: 'control-plane' | 'worker', member: KubeNode = this.nodes[0]): Promise<KubeNode> {
    const node = this.node(number);
    await node.boot();
    await kubeadmJoin(node, member, role);
    return node;
  }

  /** Runs lines on the workstation. If they fail, the error also shows the pods, their logs and recent warnings. */
  async paste(lines: string | readonly string[], options?: RunOptions): Promise<string> {
    try {
      return await this.workstation.sh([lines].flat().join('\n'), options);
    } catch (error) {
      throw new Error(`${(error as Error).message}\n${await this.describe()}`, { cause: error });
    }
  }

  /** Returns the output of `kubectl get ARGS -o json`. */
  async get<T>(args: string): Promise<T> {
    return JSON.parse(await this.workstation.sh(`kubectl get ${args} -o json`)) as T;
  }

  async apply(...items: readonly object[]): Promise<void> {
    await this.workstation.sh('kubectl apply -f -', { input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }) });
  }

  /** Creates a namespace that enforces a Pod Security Standard. Its Secret `etcd-warden` has the keys for S3. */
  async createNamespace(name: string, level: 'restricted' | 'baseline' | 'privileged' = 'restricted'): Promise<void> {
    const labels = { [LABEL]: 'true', 'pod-security.kubernetes.io/enforce': level };
    const stringData = { 's3-access-key-id': S3.accessKey, 's3-secret-access-key': S3.secretKey };
    await this.apply(
      { apiVersion: 'v1', kind: 'Namespace', metadata: { name, labels } },
      { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'etcd-warden', namespace: name }, stringData },
    );
    await this.paste(`kubectl -n ${name} wait --for=create serviceaccount/default --timeout=3m`);
  }

  /** Returns where the files of a bound PVC are. */
  async volumeOf(namespace: string, claim: string): Promise<{ node: KubeNode; path: string }> {
    const { spec } = await this.get<{ spec: { volumeName: string } }>(`-n ${namespace} pvc/${claim}`);
    return { node: this.node(Number(spec.volumeName[1])), path: `/srv/volumes/${spec.volumeName}` };
  }

  /** Adds empty local PersistentVolumes to the default StorageClass. A volume is not reused after its claim is deleted. */
  async addVolumes(nodes: readonly KubeNode[] = this.nodes): Promise<void> {
    const volumes = nodes.flatMap((node) =>
      Array.from({ length: VOLUMES_PER_NODE }, () => ({ node, name: `n${node.number}-${randomBytes(4).toString('hex')}` })),
    );
    await this.network.sh(['mkdir', '-p', ...volumes.map(({ node, name }) => `${node.disk}/srv/volumes/${name}`)]);
    const storageClass = {
      apiVersion: 'storage.k8s.io/v1',
      kind: 'StorageClass',
      metadata: { name: 'local', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
      provisioner: 'kubernetes.io/no-provisioner',
      volumeBindingMode: 'WaitForFirstConsumer',
    };
    await this.apply(storageClass, ...volumes.map(({ node, name }) => localVolume(node, name)));
  }

  /**
   * Waits until the API server of each node is ready, and each kubelet reports its node as ready.
   * @param since the stored status of a node counts only if the kubelet has renewed its lease after this time
   */
  async waitUntilHealthy(since: Date = new Date(0), nodes: readonly KubeNode[] = this.nodes): Promise<void> {
    const kubectl = 'kubectl --request-timeout=20s';
    for (const { name, address } of nodes) {
      const check = `
        ${kubectl} --server=https://${address}:6443 get --raw=/readyz >/dev/null
        ${kubectl} wait --for=condition=Ready node/${name} --timeout=15s >/dev/null
        ${kubectl} -n kube-node-lease get lease ${name} -o 'jsonpath={.spec.renewTime}'`;
      let last = '';
      const isHealthy = async (): Promise<boolean> => {
        const { code, stdout, stderr } = await this.workstation.attempt(check);
        last = stderr;
        return code === 0 && new Date(stdout) > since;
      };
      await until(isHealthy, () => `${name} is not healthy: ${last}`, WAIT);
    }
  }

  /** Returns what explains most failures: pods, recent warnings, and the logs of the tests' pods. */
  async describe(): Promise<string> {
    const script = `
      set +e
      kubectl get pods -A -o wide || exit
      kubectl get events -A --field-selector=type=Warning --sort-by=.lastTimestamp | tail -n 15
      for namespace in $(kubectl get namespaces -l ${LABEL} -o 'jsonpath={.items[*].metadata.name}'); do
        for pod in $(kubectl -n $namespace get pods -o name); do kubectl -n $namespace logs $pod --all-containers --prefix --tail=10; done
      done`;
    const { stdout, stderr } = await this.workstation.attempt(script, { timeoutMs: 60_000 });
    return `${stdout}${stderr}`.replaceAll(/^(.{400}).+$/gm, '$1');
  }

  /** Gives the workstation and DNS the credentials of this node's cluster. */
  async connect(node: KubeNode = this.nodes[0]): Promise<void> {
    const kubeconfig = await node.read('/etc/kubernetes/admin.conf');
    await bootPlainHost(this.workstation);
    await this.workstation.write(`${HOME}/.kube/config`, kubeconfig, '600');
    await restartDns(this.network, kubeconfig);
  }

  private async loadImages(): Promise<void> {
    const nodes = (await Host.poweredOn(this.network)).filter(({ number }) => number <= NODE_NUMBERS.length);
    await Promise.all(nodes.map((node) => loadImages(node)));
  }

  private async removeWorkloads(): Promise<void> {
    await this.paste(`
      for namespace in $(kubectl get namespaces -l ${LABEL} -o 'jsonpath={.items[*].metadata.name}'); do
        kubectl -n $namespace delete statefulsets,daemonsets,deployments,cronjobs,jobs --all --wait=false
        kubectl -n $namespace delete pods --all --grace-period=1 --wait=false
      done
      kubectl delete namespaces -l ${LABEL}
      kubectl delete persistentvolumes --all`);
    await this.network.sh(`rm -rf ${SHARED}/hosts/*/srv/volumes ${SHARED}/hosts/*/var/lib/etcd-warden*`);
    await emptyS3(this.network);
    await this.addVolumes();
  }

  /** Copies the disks while all processes are stopped, which is like a power cut of all nodes at once. */
  private async takeSnapshots(): Promise<void> {
    const { network, nodes } = this;
    // -1 is every other process of the node's PID namespace.
    const signalAll = (signal: string): string =>
      nodes.map(({ disk }) => `nsenter --target="$(cat ${disk}.pid)" --pid bash -c 'kill -${signal} -1'`).join('\n');
    await network.sh(`
      mkdir ${SNAPSHOTS}
      ${signalAll('STOP')}
      tar -c -C ${SHARED}/hosts --sparse --exclude=var/lib/containerd --exclude='var/lib/kubelet/pods/*' --warning=no-file-ignored \\
        ${nodes.map(({ name }) => name).join(' ')} | tar -x -C ${SNAPSHOTS}
      ${signalAll('CONT')}`);
  }
}

function localVolume(node: KubeNode, name: string): object {
  const onNode = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [node.name] }] };
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name },
    spec: {
      storageClassName: 'local',
      capacity: { storage: '100Gi' },
      accessModes: ['ReadWriteOnce'],
      local: { path: `/srv/volumes/${name}` },
      nodeAffinity: { required: { nodeSelectorTerms: [onNode] } },
    },
  };
}
