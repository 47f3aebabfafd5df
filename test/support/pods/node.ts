/**
 * Simulates one Kubernetes node. It runs the API server's pods in network namespaces, so that a plan's commands behave
 * as in a real cluster. It has no probes, scheduler or real disks.
 */
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { command } from '../../../src/util/quote.ts';
import { program, type EtcdMinor } from '../../../tools/programs.ts';
import type { Apiserver } from '../kubernetes/kube-apiserver.ts';
import { run, startProcess, type Running } from '../processes.ts';
import { WARDEN } from '../run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';
import { reconcile } from './controllers.ts';
import { kubectlScript } from './kubectl.ts';
import { startKubelet } from './kubelet.ts';
import { namespaceOf } from './namespace.ts';
import { startNetwork } from './network.ts';
import type { Pod } from './types.ts';

export interface PodNodeOptions {
  readonly server: Apiserver;
  readonly namespace: string;
  readonly minor: EtcdMinor;
  /** The names of containers that only `kubectl exec` uses. They are started only in Job pods. */
  readonly idle?: readonly string[];
}

export interface PodNode extends AsyncDisposable {
  /** Runs lines in a shell that has `kubectl` and `etcd-warden`, and returns their output. */
  paste(...lines: readonly string[]): Promise<string>;
  /** Starts a server on the node, which pods reach at `NODE_IP`. */
  serve(program: string, args: readonly string[], env: NodeJS.ProcessEnv): Running;
  /** Returns the directory of a PVC. */
  claim(name: string): string;
  /** Returns the output of the containers. */
  output(): string;
}

const SYNC_INTERVAL_MS = 200;
/** Far longer than any step takes, because the host may be busy. */
const COMMAND_TIMEOUT = '240s';

export async function startNode({ server, namespace: name, minor, idle = [] }: PodNodeOptions): Promise<PodNode> {
  const directory = temporaryDirectory('node');
  const [bin, shown, claims] = ['bin', 'kubectl', 'claims'].map((each) => join(directory, each)) as [string, string, string];
  for (const path of [bin, shown, claims]) mkdirSync(path);
  const network = await startNetwork(directory);
  const namespace = namespaceOf(server, name);
  const kubelet = startKubelet({ directory, network, minor, idle }, namespace, shown);
  const lost = new Set<string>();
  const stopped = new AbortController();

  function script(file: string, text: string): void {
    writeFileSync(join(bin, file), text);
    chmodSync(join(bin, file), 0o755);
  }
  script('kubectl', kubectlScript(program('kubectl'), shown));
  script('etcd-warden', `#!/bin/sh\nexec ${command(...network.enter, process.execPath, WARDEN)} "$@"\n`);

  async function work(): Promise<void> {
    while (!stopped.signal.aborted) {
      const pods = await namespace.list<Pod>('pods');
      await reconcile(namespace, pods, (claim) => lost.add(claim));
      await kubelet.sync(pods);
      if (pods.length === 0) for (const claim of lost) removeDirectory(join(claims, claim));
      await delay(SYNC_INTERVAL_MS, undefined, { signal: stopped.signal }).catch(() => undefined);
    }
  }
  const working = work();
  // The next `paste` fails with this error.
  working.catch(() => undefined);

  return {
    async paste(...lines) {
      const env = { ...server.env, PATH: `${bin}:${process.env['PATH']}`, HOME: directory, STATE_DIRECTORY: join(directory, 'state') };
      try {
        // `timeout` also kills `kubectl`, which may wait for an hour.
        const pasted = run('timeout', [COMMAND_TIMEOUT, 'bash', '-e', '-o', 'pipefail', '-c', lines.join('\n')], { env, cwd: directory });
        return await Promise.race([pasted, working.then(() => pasted)]);
      } catch (error) {
        throw new Error(`${(error as Error).message}\n${kubelet.output()}`, { cause: error });
      }
    },
    serve: (file, args, env) => startProcess(network.enter[0]!, [...network.enter.slice(1), file, ...args], { env }),
    claim: (claim) => join(claims, claim),
    output: () => kubelet.output(),
    async [Symbol.asyncDispose]() {
      stopped.abort();
      await working.catch(() => undefined);
      await kubelet.stop();
      await network.stop();
      removeDirectory(directory);
    },
  };
}
