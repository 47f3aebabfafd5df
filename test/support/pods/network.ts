/**
 * An isolated pod network. As on a node, each pod has its own network, UTS and PID namespaces behind a bridge. Names
 * resolve through one /etc/hosts, which lists only existing pods.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { program } from '../../../tools/programs.ts';
import { run, startProcess, until, type Running } from '../processes.ts';

export const IS_ROOT = process.getuid?.() === 0;

/** The node's address in the pod network. */
export const NODE_IP = '10.244.0.1';

export interface Sandbox {
  readonly ip: string;
  /** The command prefix that runs a command in the pod's namespaces. */
  readonly enter: readonly string[];
  /** Kills all processes in the sandbox. */
  stop(): Promise<void>;
}

export interface PodNetwork {
  /** The file that all pods mount as /etc/hosts. */
  readonly hosts: string;
  /** The command prefix that runs a command on the node. */
  readonly enter: readonly string[];
  addPod(hostname: string): Promise<Sandbox>;
  /**
   * Replaces all host names.
   * @param names the names of each address
   */
  publish(names: ReadonlyMap<string, readonly string[]>): void;
  stop(): Promise<void>;
}

/** The first process reports that its namespaces exist, and then only keeps them alive. */
const PAUSE = 'hostname "$0"; echo ready; exec sleep infinity';

export async function startNetwork(directory: string): Promise<PodNetwork> {
  const ip = program('ip');
  const hosts = join(directory, 'hosts');
  const node = await pause(['unshare', ...(IS_ROOT ? [] : ['--user', '--map-root-user']), '--net', '--uts'], 'node');
  const user = IS_ROOT ? [] : [`--user=/proc/${node.pid}/ns/user`, '--preserve-credentials'];
  const enter = ['nsenter', ...user, `--net=/proc/${node.pid}/ns/net`];
  const onNode = (script: string): Promise<string> => run(enter[0]!, [...enter.slice(1), 'sh', '-ec', script, ip]);
  let added = 0;

  async function addPod(hostname: string): Promise<Sandbox> {
    const number = ++added;
    const address = `10.244.0.${number + 1}`;
    const first = await pause([...enter, 'unshare', '--net', '--uts', '--ipc', '--pid', '--fork', '--kill-child'], hostname);
    const space = (name: string): string => `/proc/${first.pid}/ns/${name}`;
    const inPod = `nsenter --net=${space('net')} "$0"`;
    await onNode(`
      "$0" link add pod${number} type veth peer name eth0 netns ${first.pid}
      "$0" link set pod${number} master bridge up
      ${inPod} link set lo up
      ${inPod} address add ${address}/24 dev eth0
      ${inPod} link set eth0 up`);
    return {
      ip: address,
      enter: ['nsenter', ...user, ...['net', 'uts', 'ipc'].map((name) => `--${name}=${space(name)}`), `--pid=${space('pid_for_children')}`],
      async stop() {
        first.kill('SIGKILL');
        await first.exited;
      },
    };
  }

  function publish(names: ReadonlyMap<string, readonly string[]>): void {
    const lines = [...names].map(([address, all]) => `${address} ${all.join(' ')}\n`);
    // Write in place, because the pods have bind-mounted this file.
    writeFileSync(hosts, `127.0.0.1 localhost\n${lines.join('')}`);
  }

  publish(new Map());
  await onNode(`
    "$0" link set lo up
    "$0" link add bridge type bridge
    "$0" address add ${NODE_IP}/24 dev bridge
    "$0" link set bridge up`);
  return {
    hosts,
    enter,
    addPod,
    publish,
    async stop() {
      node.kill('SIGKILL');
      await node.exited;
    },
  };
}

async function pause([command, ...args]: readonly string[], hostname: string): Promise<Running> {
  const running = startProcess(command!, [...args, 'sh', '-ec', PAUSE, hostname]);
  await until(() => {
    if (running.result() !== undefined) throw new Error(`no namespaces for ${hostname}: ${running.output()}`);
    return running.output().includes('ready');
  }, `${hostname} has no namespaces`);
  return running;
}
