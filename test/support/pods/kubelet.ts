/** Runs the pods that the API server lists and reports their status to it. */
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { command } from '../../../src/util/quote.ts';
import { namesOf } from './dns-names.ts';
import type { Namespace } from './namespace.ts';
import { startPod, type Node, type RunningPod } from './pod.ts';
import type { Objects, Pod, Service } from './types.ts';

export interface Kubelet {
  /**
   * Runs one pass: stops deleted pods and starts new ones.
   * @param pods all pods that the API server lists
   */
  sync(pods: readonly Pod[]): Promise<void>;
  /** Returns the output of all containers, most recent last. */
  output(): string;
  stop(): Promise<void>;
}

interface TrackedPod {
  readonly pod: Pod;
  readonly running: RunningPod;
  phase: string;
}

/** @param shown the directory that the test `kubectl` uses for logs and exec */
export function startKubelet(node: Node, namespace: Namespace, shown: string): Kubelet {
  const known = new Map<string, TrackedPod>();
  const addresses = new Map<string, { readonly pod: Pod; readonly ip: string }>();
  const past: string[] = [];

  async function sync(pods: readonly Pod[]): Promise<void> {
    const isThere = (pod: Pod): boolean => pods.some(({ metadata }) => metadata.uid === pod.metadata.uid);
    // A force-deleted pod disappears from the API server before its containers stop.
    const forced = [...known.values()].map(({ pod }) => pod).filter((pod) => !isThere(pod));
    const deleted = pods.filter(({ metadata }) => metadata.deletionTimestamp !== undefined);
    await Promise.all([...forced, ...deleted].map(stopPod));
    const added = pods.filter(({ metadata }) => metadata.deletionTimestamp === undefined && !known.has(metadata.uid));
    if (added.length > 0) {
      const objects = await namespace.objects();
      await Promise.all(added.map((pod) => start(pod, objects)));
    }
    for (const each of known.values()) await report(each);
  }

  async function start(pod: Pod, objects: Objects): Promise<void> {
    const { name, uid } = pod.metadata;
    const running = await startPod(pod, objects, node, (ip) => {
      addresses.set(uid, { pod, ip });
      publish(objects.services);
    });
    known.set(uid, { pod, running, phase: 'Pending' });
    const directory = join(shown, name);
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(directory);
    writeFileSync(join(directory, 'default'), pod.spec.containers[0]!.name);
    for (const { name: container, enter } of running.containers.values())
      writeFileSync(join(directory, `${container}.exec`), `exec ${command(...enter)} "$@"\n`);
    for (const { kind, name: owner } of pod.metadata.ownerReferences ?? []) {
      const link = join(shown, `${kind.toLowerCase()}-${owner}`);
      rmSync(link, { force: true });
      symlinkSync(name, link);
    }
  }

  function publish(services: readonly Service[]): void {
    node.network.publish(new Map([...addresses.values()].map(({ pod, ip }) => [ip, namesOf(pod, services)])));
  }

  async function stopPod(pod: Pod): Promise<void> {
    const { name, uid } = pod.metadata;
    const found = known.get(uid);
    if (found !== undefined) {
      await found.running.stop();
      past.push(...outputsOf(found));
      known.delete(uid);
    }
    if (addresses.delete(uid)) publish((await namespace.objects()).services);
    await namespace.remove('pods', name, 0);
  }

  async function report(each: TrackedPod): Promise<void> {
    const { pod, running } = each;
    const code = running.result();
    const phase = code === undefined ? 'Running' : code === 0 ? 'Succeeded' : 'Failed';
    for (const name of running.containers.keys()) writeFileSync(join(shown, pod.metadata.name, `${name}.log`), running.output(name));
    if (phase === each.phase) return;
    each.phase = phase;
    if (code !== undefined) writeFileSync(join(shown, pod.metadata.name, 'ended'), '');
    const conditions = ['Ready', 'ContainersReady', 'Initialized'].map((type) => ({
      type,
      status: phase === 'Running' ? 'True' : 'False',
    }));
    const state = code === undefined ? { running: {} } : { terminated: { exitCode: code } };
    const containerStatuses = pod.spec.containers.map(({ name, image }) => ({
      name,
      image,
      imageID: '',
      ready: code === undefined,
      restartCount: 0,
      state,
    }));
    await namespace.setStatus('pods', pod.metadata.name, {
      phase,
      podIP: running.ip,
      podIPs: [{ ip: running.ip }],
      conditions,
      containerStatuses,
    });
  }

  return {
    sync,
    output: () => [...past, ...[...known.values()].flatMap(outputsOf)].join('\n'),
    async stop() {
      await Promise.all([...known.values()].map(({ running }) => running.stop(0)));
    },
  };
}

function outputsOf({ pod, running }: TrackedPod): readonly string[] {
  return [...running.containers.keys()].map((name) => `-- ${pod.metadata.name} ${name}:\n${running.output(name).slice(-4_000)}`);
}
