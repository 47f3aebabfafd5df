/** Runs the operator's kubectl in one context and one namespace. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { text } from 'node:stream/consumers';
import { usageError, WardenError } from '../../errors.ts';
import { listOf, objectsOf, partOf, textOf } from '../../kubernetes/json.ts';
import type { KubernetesObject } from '../../kubernetes/objects.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { command } from '../../util/quote.ts';
import { abortAfter } from '../../util/timeouts.ts';

export interface KubectlOptions {
  readonly signal: AbortSignal;
  readonly input?: JsonObject;
  readonly timeoutMs?: number;
}

/** A permission, as `kubectl auth can-i` takes it. A resource may have a group and a subresource: `statefulsets.apps/scale`. */
export type Permission = readonly [verb: string, resource: string, namespace?: string];

const TIMEOUT_MS = 60_000;

export class Kubectl {
  /** Undefined in a pod, where kubectl uses the service account. */
  readonly context: string | undefined;
  readonly namespace: string;

  constructor(context: string | undefined, namespace: string) {
    this.context = context;
    this.namespace = namespace;
  }

  /** Fixes the context, so that `kubectl config use-context` in another terminal cannot redirect later calls. */
  static async open(context: string | undefined, namespace: string | undefined, signal: AbortSignal): Promise<Kubectl> {
    const config = await new Kubectl(context, 'default').json(['config', 'view'], { signal });
    const name = context ?? (textOf(config['current-context']) || undefined);
    const chosen = listOf(config['contexts']).find((each) => partOf(each, 'name') === name);
    if (name !== undefined && chosen === undefined)
      throw usageError(`the kubeconfig has no context ${name}`, '`kubectl config get-contexts` lists them');
    return new Kubectl(name, namespace ?? (textOf(partOf(chosen, 'context', 'namespace')) || 'default'));
  }

  /** Returns the command for an operator. */
  line(...args: readonly string[]): string {
    return command('kubectl', ...this.#flags(), ...args);
  }

  /** The process is in a group of its own, so that neither Ctrl-C nor a closed terminal ends it before the caller does. */
  spawn(
    args: readonly string[],
    signal: AbortSignal,
  ): { child: ChildProcessWithoutNullStreams; failure: Promise<WardenError | undefined>; errorOutput: Promise<string> } {
    const child = spawn('kubectl', [...this.#flags(), ...args], { signal, detached: true });
    // The exit code reports a process that has stopped reading.
    child.stdin.on('error', () => undefined);
    const exit = new Promise<number | null | Error>((resolve) => child.on('error', resolve).on('close', resolve));
    const errorOutput = text(child.stderr).catch(() => '');
    const failure = Promise.all([exit, errorOutput]).then(([code, stderr]) => {
      if (code === 0) return undefined;
      if (code instanceof Error && 'code' in code && code.code === 'ENOENT') return usageError('kubectl is not in PATH', 'install it');
      const what = `\`${command('kubectl', ...args.slice(0, 2))}\``;
      if (signal.aborted) return new WardenError('timeout', `${what} did not finish in time`);
      return new WardenError('failed', `${what} failed: ${stderr.trim().split('\n').slice(-3).join(' ') || String(code)}`);
    });
    return { child, failure, errorOutput };
  }

  /** @throws WardenError with the last lines of its error output */
  async run(args: readonly string[], { signal, input, timeoutMs = TIMEOUT_MS }: KubectlOptions): Promise<string> {
    const { child, failure } = this.spawn(args, abortAfter(timeoutMs, signal));
    child.stdin.end(input && JSON.stringify(input));
    const [output, error] = await Promise.all([text(child.stdout).catch(() => ''), failure]);
    signal.throwIfAborted();
    if (error !== undefined) throw error;
    return output;
  }

  async json(args: readonly string[], options: KubectlOptions): Promise<JsonObject> {
    return JSON.parse((await this.run([...args, '-o', 'json'], options)) || '{}') as JsonObject;
  }

  /** Leaves out the objects that do not exist. @param what such as `pod/etcd-0`, or a type with a selector */
  async get<Kind extends JsonObject = KubernetesObject>(what: readonly string[], signal: AbortSignal): Promise<NoInfer<Kind>[]> {
    const found = what.length === 0 ? {} : await this.json(['get', ...what, '--ignore-not-found'], { signal });
    if ('items' in found) return objectsOf(found['items']) as Kind[];
    return 'kind' in found ? [found as Kind] : [];
  }

  async patch(object: string, patch: JsonObject, signal: AbortSignal, ...flags: readonly string[]): Promise<void> {
    await this.run(['patch', object, '--type=merge', '-p', JSON.stringify(patch), ...flags], { signal });
  }

  /** @returns the permissions that the user lacks, such as `create pods/exec` */
  async findDenied(permissions: readonly Permission[], signal: AbortSignal): Promise<string[]> {
    const items = permissions.map(([verb, name, namespace = this.namespace]) => {
      const [, resource = '', group = '', subresource = ''] = /^([^./]+)\.?([^/]*)\/?(.*)$/.exec(name)!;
      const spec = { resourceAttributes: { namespace, verb, group, resource, subresource } };
      return { apiVersion: 'authorization.k8s.io/v1', kind: 'SelfSubjectAccessReview', spec };
    });
    const args = ['create', '--validate=false', '-f', '-', '-o', 'jsonpath={.status.allowed}{"\\n"}'];
    const allowed = (await this.run(args, { signal, input: { apiVersion: 'v1', kind: 'List', items } })).split('\n');
    return permissions.flatMap(([verb, name], index) => (allowed[index] === 'true' ? [] : [`${verb} ${name}`]));
  }

  #flags(): string[] {
    return [...(this.context === undefined ? [] : [`--context=${this.context}`]), '-n', this.namespace];
  }
}

export function nameOf(object: KubernetesObject | undefined): string {
  return textOf(object?.metadata?.name);
}
