/**
 * RKE2 and k3s both run etcd inside their own service, and set the names, URLs and certificates of its members
 * themselves. They cannot use a data directory or a member that another tool created.
 */
import { command } from '../util/quote.ts';
import type { NewSetting } from './settings.ts';
import { startWithTimeout } from './shell-commands.ts';

export interface Rancher {
  readonly name: 'rke2' | 'k3s';
  readonly product: string;
  /** The systemd service of a server, without `.service`. */
  readonly unit: string;
  readonly config: string;
  readonly server: string;
  /** The port on which servers join. */
  readonly port: number;
  readonly kubectl: string;
  /** The command that kills the containers, which outlive the service. */
  readonly kill: string | undefined;
  /** Undefined if etcd runs inside the service process. */
  readonly crictl: string | undefined;
}

export const RKE2: Rancher = {
  ...pathsOf('rke2'),
  product: 'RKE2',
  unit: 'rke2-server',
  port: 9345,
  kubectl: '/var/lib/rancher/rke2/bin/kubectl --kubeconfig /etc/rancher/rke2/rke2.yaml',
  kill: 'rke2-killall.sh',
  crictl: '/var/lib/rancher/rke2/bin/crictl --runtime-endpoint unix:///run/k3s/containerd/containerd.sock',
};

export const K3S: Rancher = {
  ...pathsOf('k3s'),
  product: 'k3s',
  unit: 'k3s',
  port: 6443,
  kubectl: 'k3s kubectl',
  kill: undefined,
  crictl: undefined,
};

function pathsOf<T extends Rancher['name']>(name: T): Pick<Rancher, 'config' | 'server'> & { readonly name: T } {
  return { name, config: `/etc/rancher/${name}/config.yaml`, server: `/var/lib/rancher/${name}/server` };
}

/**
 * Files in config.yaml.d are read after config.yaml, in alphabetical order. The `+` appends to the arguments from
 * earlier files, and the last value of an argument wins.
 */
export function changeRancher({ config, unit, crictl }: Rancher, settings: readonly NewSetting[]): string[] {
  const directory = `${config}.d`;
  return [
    `mkdir -p ${directory}`,
    ...settings.map(
      ({ flag, value }) => `${command('printf', String.raw`etcd-arg+:\n- %s\n`, `${flag}=${value}`)} > ${directory}/zz-etcd-${flag}.yaml`,
    ),
    startWithTimeout('restart', unit),
    // The service is ready before the kubelet has restarted etcd. This command shows the age of the etcd container.
    ...(crictl === undefined ? [] : [`${crictl} ps --name '^etcd$'`]),
  ];
}
