/** Defines how each platform stops, starts, configures and locates etcd. All manual steps for operators are built from this table. */
import { command } from '../util/quote.ts';
import type { Command, Step } from '../step.ts';
import { described, sequence } from '../util/script.ts';
import { changeRancher, K3S, type Rancher, RKE2 } from './rancher.ts';
import type { NewSetting } from './settings.ts';
import { kubectlFor } from './statefulset/hosts.ts';
import { MANIFESTS, POD_LOG, PODS_GONE, RESTART_KUBELET, stopPods, unparkPods } from './static-pods.ts';
import { startWithTimeout } from './shell-commands.ts';

/** The ways in which etcd can run on a host. */
export const PLATFORMS = ['systemd', 'kubeadm', 'rke2', 'k3s', 'docker', 'plain'] as const;
/** Only restore plans support `statefulset`, because they are given its manifest. */
export type Platform = (typeof PLATFORMS)[number] | 'statefulset';

/** `plain` means that an operator starts etcd manually, or that the start method is unknown. */
export type PlatformName = Platform | 'openshift';

export interface MemberHost {
  readonly platform: PlatformName;
  /** The systemd unit without `.service`, the name of a static pod manifest or container, or `NAMESPACE/NAME` of a StatefulSet. */
  readonly unit?: string | undefined;
}

interface Certificates {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

export interface PlatformRow {
  /** Set if restores and member replacements must follow the platform's own procedure. */
  readonly rancher?: Rancher;
  /** On `plain`, only the user knows how etcd is started. */
  readonly stop: (unit: string) => { readonly commands: readonly Command[]; readonly answer?: string; readonly notes?: readonly string[] };
  readonly start: (unit: string) => readonly Command[];
  /** Starts an etcd that has exited although the platform should keep it running. */
  readonly revive: (unit: string) => readonly string[];
  /** Stops a hung etcd and starts it again. */
  readonly restart: (unit: string) => readonly string[];
  /** Prints the last hour of the etcd log, or the entire log. */
  readonly log: (unit: string) => string | undefined;
  /** The commands to run on the host of one member. They end with an etcd restart. */
  readonly change?: (settings: readonly NewSetting[], host: MemberHost) => readonly string[];
  /** Set if those commands protect the quorum, and wait until the member has caught up. */
  readonly changeWaits?: true;
  /** Set if the platform reconfigures and restarts all members itself. */
  readonly changeAll?: (rounds: readonly (readonly NewSetting[])[], host: MemberHost) => Step[];
  /** The step that persists the change, run once after all members were changed. */
  readonly keepChange?: Step;
  /** Text that precedes the instruction to continue only when all members respond. */
  readonly settle?: string;
  /** The client certificates on a member's host. */
  readonly certificates?: Certificates;
  /** Builds an `etcdctl` command with these certificates. etcd images include etcdctl, but their hosts usually do not. */
  readonly etcdctl?: (...args: readonly string[]) => string;
  readonly install: (release: string) => string;
  /** What etcd needs besides its data. Snapshots do not contain these files. */
  readonly files: readonly { readonly what: string; readonly where: string }[];
}

function etcdFiles(certificates: string, settings: string): PlatformRow['files'] {
  return [
    { what: "the etcd PKI: the CA, and each member's server, peer and client certificates with their keys", where: certificates },
    { what: 'the etcd settings: quota, compaction, listen URLs, ...', where: settings },
  ];
}

function execInPod(crictl: string): string {
  return `${crictl} exec $(${crictl} ps -q --name '^etcd$')`;
}

/** @param prefix runs etcdctl in the etcd container */
function localEtcdctl({ ca, cert, key }: Certificates, prefix: string | undefined): (...args: readonly string[]) => string {
  const inPod = prefix === undefined ? '' : `${prefix} `;
  const flags = ['--endpoints=https://127.0.0.1:2379', `--cacert=${ca}`, `--cert=${cert}`, `--key=${key}`];
  return (...args) => `${inPod}${command('etcdctl', ...flags, ...args)}`;
}

const KUBEADM_PKI = '/etc/kubernetes/pki/etcd';
const KUBEADM_CERTIFICATES: Certificates = {
  ca: `${KUBEADM_PKI}/ca.crt`,
  cert: `${KUBEADM_PKI}/healthcheck-client.crt`,
  key: `${KUBEADM_PKI}/healthcheck-client.key`,
};

const byUnit = {
  // Without --no-block, systemctl would wait until the other members have started too.
  revive: (unit: string) => [command('systemctl', 'start', '--no-block', unit)],
  restart: (unit: string) => [command('systemctl', 'restart', '--no-block', unit)],
  log: (unit: string) => command('journalctl', '-o', 'cat', '--since', '-1h', '-u', unit),
};

function memberRestart(flags: readonly string[], settings: readonly NewSetting[]): string {
  return command('etcd-warden', 'member', 'restart', ...flags, ...settings.flatMap(({ flag, value }) => ['--set', `${flag}=${value}`]));
}

function restartPod(pod: string, settings: readonly NewSetting[]): string {
  return memberRestart(pod === 'etcd' ? [] : ['--static-pod', `${MANIFESTS}/${pod}.yaml`], settings);
}

function rancherRow(rancher: Rancher): PlatformRow {
  const { name, product, unit, kill, crictl, server } = rancher;
  const stop = command('systemctl', 'stop', unit);
  const pki = `${server}/tls/etcd`;
  const certificates = { ca: `${pki}/server-ca.crt`, cert: `${pki}/server-client.crt`, key: `${pki}/server-client.key` };
  return {
    rancher,
    // Without the script, the containers would keep running unsupervised.
    stop: () => ({ commands: [kill === undefined ? stop : `type ${kill} && ${stop} && ${kill}`] }),
    start: () => [startWithTimeout('start', unit)],
    revive: () => byUnit.revive(unit),
    restart: () => byUnit.restart(unit),
    log: () => (crictl === undefined ? byUnit.log(unit) : POD_LOG),
    change: (settings) => changeRancher(rancher, settings),
    ...(crictl === undefined ? {} : { settle: 'wait until crictl shows a new etcd container, and ' }),
    certificates,
    etcdctl: localEtcdctl(certificates, crictl && execInPod(crictl)),
    install: (release) => `install a release of ${product} with etcd ${release}, restart it`,
    files: [
      { what: 'the server token, which decrypts the certificates and keys in the snapshot', where: `${server}/token` },
      { what: 'the configuration of the servers and agents', where: `/etc/rancher/${name}` },
    ],
  };
}

/** This row also supplies the defaults for the other rows. */
const PLAIN: PlatformRow = {
  stop: () => ({
    commands: [],
    notes: ['stop etcd in your usual way; `grep -lsx etcd /proc/[0-9]*/comm` prints nothing once all etcd processes have stopped'],
  }),
  start: () => [],
  revive: () => [],
  restart: () => [],
  log: () => undefined,
  install: (release) => `install etcd ${release}, restart it`,
  files: etcdFiles(
    'the paths in --trusted-ca-file, --cert-file, --key-file and the --peer-* flags of etcd',
    'its unit, environment file or configuration file',
  ),
};

export const PLATFORM_TABLE: Readonly<Record<PlatformName, PlatformRow>> = {
  plain: PLAIN,
  systemd: {
    ...PLAIN,
    stop: (unit) => ({
      commands: [command('systemctl', 'stop', unit), `! ${command('systemctl', 'is-active', unit)}`],
      answer: '"inactive"',
    }),
    start: byUnit.revive,
    ...byUnit,
    change: (settings, { unit = 'etcd' }) => [memberRestart(unit === 'etcd' ? [] : ['--unit', unit], settings)],
    changeWaits: true,
  },
  kubeadm: {
    stop: (pod) => ({ commands: stopPods(pod), answer: PODS_GONE }),
    start: (pod) => unparkPods(pod),
    // A manifest that was moved out stays there, because a recovery may hold it.
    revive: () => [RESTART_KUBELET],
    restart: (pod) => [restartPod(pod, [])],
    log: () => POD_LOG,
    change: (settings, { unit = 'etcd' }) => [restartPod(unit, settings)],
    changeWaits: true,
    // kubeadm regenerates the manifest from its own configuration (ClusterConfiguration).
    keepChange: {
      title: 'add the settings to `etcd.local.extraArgs` too, or the next `kubeadm upgrade` removes them',
      where: 'a control plane node with kubectl',
      commands: ['kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-system edit configmap kubeadm-config'],
    },
    certificates: KUBEADM_CERTIFICATES,
    install: (release) => `have kubeadm run an image of etcd ${release} (\`etcd.local.imageTag\`)`,
    files: etcdFiles(KUBEADM_PKI, `${MANIFESTS}/etcd.yaml`),
  },
  docker: {
    ...PLAIN,
    stop: (container) => ({ commands: [command('docker', 'stop', container)] }),
    start: (container) => [command('docker', 'start', container)],
    revive: (container) => [command('docker', 'start', container)],
    restart: (container) => [command('docker', 'restart', container)],
    log: (container) => `${command('docker', 'logs', '--since', '1h', container)} 2>&1`,
    install: (release) => `create the container again with an image of etcd ${release}`,
  },
  rke2: rancherRow(RKE2),
  k3s: rancherRow(K3S),
  openshift: {
    ...PLAIN,
    changeAll: () => [
      {
        title:
          'on OpenShift, edit the etcd/cluster resource instead: `backendQuotaGiB` for the quota, `controlPlaneHardwareSpeed` for the timing settings. The etcd operator restarts the members',
        commands: ['oc edit etcd/cluster'],
      },
    ],
    install: (release) => `update OpenShift to a release with etcd ${release}`,
  },
  statefulset: {
    ...PLAIN,
    changeAll: (rounds, { unit = 'NAMESPACE/NAME' }) => {
      const [, name = ''] = unit.split('/');
      return rounds.map((settings) => ({
        title: `set ${settings.map(({ flag, value }) => `${flag}=${value}`).join(' and ')} in the StatefulSet ${name}, and wait until Kubernetes has restarted its pods one at a time`,
        where: 'a host with kubectl',
        commands: [
          kubectlFor(unit, 'edit', 'statefulset', name),
          kubectlFor(unit, 'rollout', 'status', 'statefulset', name, '--timeout=30m'),
        ],
        notes: ['if Helm or another tool manages the StatefulSet, change the setting there, or that tool will revert the edit'],
      }));
    },
    install: (release) => `set the StatefulSet image to etcd ${release}, wait for its pod`,
    files: [{ what: 'the StatefulSet, its Service, Secrets and ConfigMaps', where: 'in Kubernetes, and in Git or the Helm values' }],
  },
};

export const STOP_PURPOSE = 'Stop etcd, and wait until its process has exited.';

export function serviceCommands(platform: PlatformName, unit: string): { readonly stop: Command; readonly start: Command } {
  const { stop, start } = PLATFORM_TABLE[platform];
  return { stop: described(STOP_PURPOSE, sequence(stop(unit).commands)), start: sequence(start(unit)) };
}
