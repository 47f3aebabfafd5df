/** Runs one pod: its init containers in sequence, then all other containers concurrently. */
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { EtcdMinor } from '../../../tools/programs.ts';
import { startProcess, type Running } from '../processes.ts';
import { prepareContainer, type Container } from './container.ts';
import { prepareImage } from './images.ts';
import type { PodNetwork, Sandbox } from './network.ts';
import type { Objects, Pod } from './types.ts';
import { provideVolumes } from './volumes.ts';

export interface RunningPod {
  readonly ip: string;
  /** All containers by name, including those that are not started. */
  readonly containers: ReadonlyMap<string, Container>;
  /** Returns the output of the named container. */
  output(container: string): string;
  /** The exit code of the first container that failed, 0 if all succeeded, or undefined while any is running. */
  result(): number | undefined;
  /** Sends SIGTERM to each container, and SIGKILL after the grace period. */
  stop(graceMs?: number): Promise<void>;
}

export interface Node {
  readonly directory: string;
  readonly network: PodNetwork;
  readonly minor: EtcdMinor;
  /** The names of containers that only `kubectl exec` uses. They are started only in Job pods. */
  readonly idle: readonly string[];
}

/** @param publish called when the pod has its address, before its containers start */
export async function startPod(
  pod: Pod,
  objects: Objects,
  { directory, network, minor, idle }: Node,
  publish: (ip: string) => void,
): Promise<RunningPod> {
  const own = join(directory, 'pods', pod.metadata.uid ?? pod.metadata.name);
  const sandbox = await network.addPod(pod.spec.hostname ?? pod.metadata.name);
  try {
    publish(sandbox.ip);
    const volumes = await provideVolumes(pod, { claims: join(directory, 'claims'), own: join(own, 'volumes') }, objects);
    const images = join(directory, 'images');
    mkdirSync(images, { recursive: true });
    const prepare = (spec: (typeof pod.spec.containers)[number]): Promise<Container> =>
      prepareContainer(pod, spec, prepareImage(spec.image, images, minor), {
        sandbox,
        directory: join(own, spec.name),
        hosts: network.hosts,
        volumes,
        objects,
      });
    for (const spec of pod.spec.initContainers ?? []) {
      const running = start(await prepare(spec));
      const { code } = await running.exited;
      if (code !== 0)
        throw new Error(`the init container ${spec.name} of ${pod.metadata.name} exited with code ${code}: ${running.output()}`);
    }
    const containers = new Map<string, Container>();
    for (const spec of pod.spec.containers) containers.set(spec.name, await prepare(spec));
    const isIdle = (name: string): boolean => idle.includes(name) && pod.spec.restartPolicy === 'Always';
    const started = new Map([...containers].flatMap(([name, each]) => (isIdle(name) ? [] : [[name, start(each)] as const])));
    return running(sandbox, containers, started);
  } catch (error) {
    await sandbox.stop();
    throw error;
  }
}

function start({ enter, command }: Container): Running {
  return startProcess(enter[0]!, [...enter.slice(1), ...command]);
}

function running(sandbox: Sandbox, containers: ReadonlyMap<string, Container>, started: ReadonlyMap<string, Running>): RunningPod {
  const all = [...started.values()];
  return {
    ip: sandbox.ip,
    containers,
    output: (name) => started.get(name)?.output() ?? '',
    result() {
      const results = all.map((each) => each.result());
      if (results.includes(undefined)) return undefined;
      return results.map((result) => result?.code ?? 137).find((code) => code !== 0) ?? 0;
    },
    async stop(graceMs = 10_000) {
      for (const each of all) if (each.result() === undefined) terminate(each.pid);
      const killTimer = setTimeout(() => void sandbox.stop(), graceMs);
      await Promise.all(all.map((each) => each.exited));
      clearTimeout(killTimer);
      await sandbox.stop();
    },
  };
}

/** `nsenter` waits for the container's first process, but does not forward signals. */
function terminate(pid: number): void {
  try {
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean);
    for (const child of children) process.kill(Number(child), 'SIGTERM');
  } catch (error) {
    // The process has already exited.
    if (!['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
}
