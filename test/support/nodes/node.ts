/**
 * A host that is prepared for kubeadm, as its packages leave it: containerd runs, the kubelet waits for its
 * configuration, and there is no crictl. It has no systemd. Its first process supervises both services.
 */
import { addressOf, Host } from './host.ts';
import { CONTAINERD_TEMPLATE, loadImages } from './images.ts';
import { GATEWAY, SHARED, type Network } from './network.ts';
import { HOME } from './shell.ts';
import { SSH_CLIENT, SSH_SERVER } from './ssh.ts';

/** The load balancer and the routes to pods cover these. */
export const NODE_NUMBERS = [1, 2, 3, 4, 5, 6, 7, 8, 9] as const;
/** The directories that each host has for itself. It shares the rest with the real host, and cannot write there. */
const OWN_DIRECTORIES = ['etc', 'var', 'opt', 'srv', 'root', 'home', 'usr/local'];

const MOUNTS = `
  mount -t sysfs sysfs /sys
  mount -t cgroup2 none /sys/fs/cgroup
  mount -t tmpfs -o mode=755 run /run
  for directory in /tmp /dev/shm; do mount -t tmpfs tmp "$directory"; done
  for directory in ${OWN_DIRECTORIES.join(' ')}; do mount --bind "$DISK/$directory" "/$directory"; done
  mount --make-rshared /
  export HOME=${HOME}
  cd ${HOME}`;

/** The kubelet's arguments are those of kubeadm's drop-in for systemd. */
const SERVICES = `
  mkdir /run/services
  supervise() {
    while sleep 0.5; do
      [ -e "$2" ] && [ ! -e "/run/services/$1.stopped" ] || continue
      "run_$1" >>"/var/log/$1.log" 2>&1 &
      echo $! >"/run/services/$1.pid"
      wait $! || true
      rm "/run/services/$1.pid"
    done
  }
  run_containerd() { exec containerd; }
  run_kubelet() {
    for file in /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet; do [ ! -e $file ] || . $file; done
    exec kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf \\
      --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS
  }
  ${SSH_SERVER}
  supervise containerd /etc/containerd/config.toml &
  supervise kubelet /var/lib/kubelet/config.yaml &
  wait`;

const SYSTEMCTL = `#!/bin/bash
words=()
for word; do case $word in --now) now=1 ;; -q | --quiet) exec >/dev/null ;; -*) ;; *) words+=("\${word%.service}") ;; esac; done
verb=\${words[0]}
[ "$verb" != daemon-reload ] || exit 0
for unit in "\${words[@]:1}"; do
  state=/run/services/$unit
  case $unit in
    kubelet | containerd) ;;
    *) echo "Unit $unit.service could not be found." >&2; exit 4 ;;
  esac
  stop() {
    touch "$state.stopped"
    [ ! -e "$state.pid" ] || kill "$(cat "$state.pid")" 2>/dev/null
    while [ -e "$state.pid" ]; do sleep 0.1; done
  }
  case $verb in
    start) rm -f "$state.stopped" ;;
    stop) stop ;;
    restart) stop; rm "$state.stopped" ;;
    enable) [ -z "$now" ] || rm -f "$state.stopped" ;;
    is-enabled) echo enabled ;;
    is-active | status) if [ -e "$state.pid" ]; then echo active; else echo inactive; exit 3; fi ;;
    *) echo "the systemctl of test nodes does not support $verb" >&2; exit 1 ;;
  esac
done
`;

/** The user namespace has no cgroup controllers, and may not lower OOM scores. */
function containerdConfig(pauseImage: string): string {
  return `version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "${pauseImage}"
  disable_cgroup = true
  disable_apparmor = true
  disable_hugetlb_controller = true
  restrict_oom_score_adj = true
  cni = { bin_dir = "${SHARED}/bin" }
`;
}

export function podSubnetOf(number: number): string {
  return `172.31.${number}.0/24`;
}

export class KubeNode extends Host {
  constructor(network: Network, number: number, name = `n${number}`) {
    super(network, name, number);
  }

  /** Powers the host on. Without a disk, it starts as a new host. */
  async boot(): Promise<void> {
    const { network, number, disk } = this;
    if (!(await network.succeeds(['test', '-d', `${disk}/etc`]))) await this.format();
    // Hard links make the images of all nodes take the time and the space of one. Only the databases change in place.
    await network.sh(`
      root=${disk}/var/lib/containerd
      [ ! -d $root ] || exit 0
      cp -al ${CONTAINERD_TEMPLATE} $root
      find $root -maxdepth 2 -name '*.db' | while read -r db; do cp -a "$db" "$db.own"; mv "$db.own" "$db"; done`);
    await network.write(`${disk}/usr/local/bin/ssh`, SSH_CLIENT, '755');
    const routes = NODE_NUMBERS.filter((other) => other !== number).map(
      (other) => `ip route add ${podSubnetOf(other)} via ${addressOf(other)}`,
    );
    const script = [MOUNTS, 'echo 1 >/proc/sys/net/ipv4/ip_forward', ...routes, SERVICES].join('\n');
    await this.powerOn(script, 'test -S /run/containerd/containerd.sock && ctr version');
    await loadImages(this);
  }

  /** Cuts the power and destroys the disk. */
  async destroy(): Promise<void> {
    await this.powerOff();
    await this.network.sh(['rm', '-rf', this.disk]);
  }

  /** Returns the end of the logs of the kubelet and of the containers whose pod name contains one of the words. */
  async logs(...pods: readonly string[]): Promise<string> {
    const files = ['/var/log/kubelet.log', ...pods.map((pod) => `/var/log/pods/*${pod}*/*/*.log`)];
    return (await this.network.attempt(`cd ${this.disk}; tail -v -n 15 ${files.map((file) => `.${file}`).join(' ')} | cut -c 1-400`))
      .stdout;
  }

  private async format(): Promise<void> {
    const { network, number, disk } = this;
    await formatDisk(this);
    await network.sh(`mkdir -p ${disk}/etc/kubernetes/manifests`);
    const ipam = { type: 'host-local', subnet: podSubnetOf(number), dataDir: '/run/cni-ipam', routes: [{ dst: '0.0.0.0/0' }] };
    const cni = { cniVersion: '0.4.0', name: 'pods', plugins: [{ type: 'ptp', ipam }] };
    await network.write(`${disk}/etc/cni/net.d/10-pods.conflist`, JSON.stringify(cni));
    await network.write(`${disk}/etc/containerd/config.toml`, containerdConfig(await network.read(`${SHARED}/pause-image`)));
    await network.write(`${disk}/usr/local/bin/systemctl`, SYSTEMCTL, '755');
  }
}

/** Boots a new host that runs no services, such as the workstation of an operator. */
export async function bootPlainHost(host: Host): Promise<void> {
  await host.powerOff();
  await host.network.sh(['rm', '-rf', host.disk]);
  await formatDisk(host);
  await host.powerOn(`${MOUNTS}\ntouch /run/booted\nexec env --ignore-signal=CHLD sleep infinity`, 'test -e /run/booted');
}

async function formatDisk({ network, name, address, disk }: Host): Promise<void> {
  await network.sh(`
    mkdir -p ${disk}
    cd ${disk}
    mkdir -p ${OWN_DIRECTORIES.join(' ')} var/{lib,log,tmp} usr/local/bin
    chmod 1777 var/tmp
    ln -s /run var/run
    for file in passwd group os-release ld.so.cache alternatives; do [ ! -e /etc/$file ] || cp -R /etc/$file etc/; done
    echo 'hosts: files dns' >etc/nsswitch.conf
    echo 'nameserver ${GATEWAY}' >etc/resolv.conf
    echo ${name} >etc/hostname
    printf '127.0.0.1 localhost\\n${address} ${name}\\n' >etc/hosts
    tr -d - </proc/sys/kernel/random/uuid >etc/machine-id`);
}
