/** A host in a test network: its own mount, PID, network, UTS, IPC and cgroup namespaces, and a directory as its disk. */
import { until } from '../processes.ts';
import { GATEWAY, SHARED, type Network } from './network.ts';
import { Shell } from './shell.ts';

/** Holds no state, so any process that is attached to the network can create one for a host that already runs. */
export class Host extends Shell {
  readonly network: Network;
  readonly name: string;
  /** From 1 to 99, and unique in the network. */
  readonly number: number;
  readonly address: string;
  /** A directory of the network that outlasts a power cut. The script given to `powerOn` decides where it is mounted. */
  readonly disk: string;

  constructor(network: Network, name: string, number: number) {
    const enter = 'read -r pid <"$0" && exec nsenter --target="$pid" --mount --net --pid --ipc --uts --cgroup --root --wd "$@"';
    super([...network.enter, '/bin/sh', '-c', enter, pidFile(name)]);
    this.network = network;
    this.name = name;
    this.number = number;
    this.address = addressOf(number);
    this.disk = `${SHARED}/hosts/${name}`;
  }

  static async poweredOn(network: Network): Promise<Host[]> {
    const lines = await network.sh(
      `cd ${SHARED}/hosts; shopt -s nullglob; for f in *.pid; do echo "\${f%.pid} $(cat "\${f%.pid}.number")"; done`,
    );
    return [...lines.matchAll(/^(\S+) (\d+)$/gm)].map(([, name, number]) => new Host(network, name!, Number(number)));
  }

  /**
   * Connects the host to the bridge as `eth0`, and runs a bash script as its first process. The script starts with the
   * network's mounts and its own /proc, and has the disk in `$DISK`. Its output goes to `DISK.log`.
   * @param ready a command that succeeds on the host when it has booted
   */
  async powerOn(script: string, ready: string): Promise<void> {
    const { network, name, number, address, disk } = this;
    if (await this.isOn()) throw new Error(`${name} is already on`);
    await this.powerOff();
    // A fixed MAC address keeps the ARP caches of the others valid after a restart.
    await network.sh(`
      mkdir -p ${disk}
      echo ${number} >${disk}.number
      ip netns add ${name}
      ip link add host${number} type veth peer name eth0 address 02:00:00:00:01:${String(number).padStart(2, '0')} netns ${name}
      ip link set host${number} master br0 up
      nsenter --net=/run/netns/${name} sh -ec '
        ip link set lo up
        ip address add ${address}/24 dev eth0
        ip link set eth0 up
        ip route add default via ${GATEWAY}'`);
    const first = `
      read -r pid _ </proc/self/stat
      mount -t proc proc /proc
      hostname ${name}
      echo "$pid" >${pidFile(name)}
      ${script}`;
    await network.write(`${disk}.init`, first);
    const unshare = ['unshare', '--mount', '--pid', '--ipc', '--uts', '--cgroup', '--fork'];
    await network.start(['nsenter', `--net=/run/netns/${name}`, ...unshare, 'bash', '-e', `${disk}.init`], `${disk}.log`, { DISK: disk });
    try {
      await until(() => this.succeeds(ready), `${name} did not boot`, { timeoutMs: 120_000 });
    } catch (error) {
      throw new Error(`${(error as Error).message}:\n${await network.sh(['tail', '-n', '30', `${disk}.log`])}`, { cause: error });
    }
  }

  /** Cuts the power. The link goes first, so that peers see silence instead of closed connections. */
  async powerOff(): Promise<void> {
    const { name, number } = this;
    await this.network.sh(`
      ip link delete host${number} 2>/dev/null || true
      if read -r pid <${pidFile(name)}; then
        rm ${pidFile(name)}
        kill -KILL "$pid" || true
        while [ -e "/proc/$pid" ]; do sleep 0.05; done
      fi 2>/dev/null
      [ ! -e /run/netns/${name} ] || ip netns delete ${name}`);
  }

  isOn(): Promise<boolean> {
    return this.network.succeeds(`read -r pid <${pidFile(this.name)}; test -e "/proc/$pid"`);
  }
}

export function addressOf(number: number): string {
  return `172.30.0.${10 + number}`;
}

/**
 * Silently drops all packets between two groups of hosts, which still reach the gateway. It lasts until the returned
 * function is called.
 */
export async function partition(some: readonly Host[], others: readonly Host[]): Promise<() => Promise<void>> {
  const pairs = some.flatMap((a) => others.flatMap((b) => [[a, b] as const, [b, a] as const]));
  // No host has this MAC address.
  for (const [from, to] of pairs) await from.sh(`ip neighbor replace ${to.address} dev eth0 lladdr 02:00:00:00:ff:ff nud permanent`);
  return async () => {
    // A host that has restarted has lost its entry.
    for (const [from, to] of pairs) await from.attempt(`ip neighbor delete ${to.address} dev eth0`);
  };
}

/**
 * Silently drops the packets from this host that have this port at either end, like a firewall. An open connection
 * still receives data until its TCP window is full.
 * @param to defaults to all other hosts
 */
export async function dropPort(host: Host, port: number, to?: Host): Promise<void> {
  // No host has this address, or its MAC address.
  await host.sh(`
    ip neighbor replace 172.30.0.250 dev eth0 lladdr 02:00:00:00:ff:ff nud permanent
    ip route replace default via 172.30.0.250 table ${port}
    for end in sport dport; do ip rule add to ${to?.address ?? 'all'} $end ${port} table ${port}; done`);
}

export async function reopenPort(host: Host, port: number): Promise<void> {
  await host.sh(`for end in sport dport; do ip rule delete $end ${port} table ${port}; done`);
}

function pidFile(name: string): string {
  return `${SHARED}/hosts/${name}.pid`;
}
