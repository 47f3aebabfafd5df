import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { request, type RequestOptions } from 'node:https';
import type { IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { program } from '../../../tools/programs.ts';
import { freePorts, run, startProcess, until } from '../processes.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';

export interface ApiserverOptions {
  /** The client URLs of the etcd cluster that stores its objects. */
  readonly etcd: readonly string[];
  /** Additional kube-apiserver flags. */
  readonly flags?: readonly string[];
}

export interface ApiResponse<T> {
  readonly status: number;
  readonly body: T;
}

export interface WatchEvent {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK' | 'ERROR';
  readonly object: ApiObject & { readonly code?: number; readonly reason?: string };
}

/** The fields that all Kubernetes objects have. */
export interface ApiObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly namespace?: string; readonly resourceVersion: string };
}

export interface Watch extends AsyncDisposable {
  /** All events so far. */
  readonly events: readonly WatchEvent[];
  /** Whether the server has closed the stream. */
  ended(): boolean;
}

export interface Apiserver extends AsyncDisposable {
  /** The environment for clients that use this server as an administrator. */
  readonly env: NodeJS.ProcessEnv;
  /** Runs the kubectl of the same release as an administrator, and returns its standard output. */
  kubectl(args: readonly string[], options?: { readonly input?: string }): Promise<string>;
  get<T>(path: string): Promise<ApiResponse<T>>;
  post<T>(path: string, body: string): Promise<ApiResponse<T>>;
  /** Applies a merge patch. */
  patch<T>(path: string, body: string): Promise<ApiResponse<T>>;
  delete<T>(path: string, body?: string): Promise<ApiResponse<T>>;
  /** The query in `path` must include `watch=true`. */
  watch(path: string): Promise<Watch>;
  output(): string;
  stop(): Promise<void>;
}

/** Starts a real Kubernetes API server on a test etcd. No controllers run, so nothing reacts to its objects. */
export async function startApiserver({ etcd, flags = [] }: ApiserverOptions): Promise<Apiserver> {
  const directory = temporaryDirectory('apiserver');
  const file = (name: string): string => join(directory, name);
  const token = randomBytes(16).toString('hex');
  const [port] = (await freePorts(1)) as [number];
  const url = `https://127.0.0.1:${port}`;
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  writeFileSync(file('accounts.pem'), privateKey.export({ type: 'sec1', format: 'pem' }));
  writeFileSync(file('tokens.csv'), `${token},admin,admin,system:masters\n`);
  const running = startProcess(
    program('kube-apiserver'),
    [
      `--etcd-servers=${etcd.join(',')}`,
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      `--secure-port=${port}`,
      // The API server's own Service cannot point to a loopback address.
      '--endpoint-reconciler-type=none',
      `--cert-dir=${directory}`,
      `--token-auth-file=${file('tokens.csv')}`,
      '--authorization-mode=RBAC',
      '--service-cluster-ip-range=10.0.0.0/24',
      '--service-account-issuer=https://127.0.0.1',
      `--service-account-key-file=${file('accounts.pem')}`,
      `--service-account-signing-key-file=${file('accounts.pem')}`,
      // This plugin requires a service account that only controllers would create.
      '--disable-admission-plugins=ServiceAccount',
      ...flags,
    ],
    { cwd: directory },
  );

  async function stop(): Promise<void> {
    running.kill('SIGKILL');
    await running.exited.catch(() => undefined);
    removeDirectory(directory);
  }

  async function open(path: string, options: RequestOptions = {}, body?: string): Promise<IncomingMessage> {
    const type = options.method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    // Node sets Content-Length for a POST body, but not for a DELETE body.
    const length = body === undefined ? {} : { 'content-length': Buffer.byteLength(body) };
    const headers = { authorization: `Bearer ${token}`, 'content-type': type, ...length };
    const outgoing = request(url + path, { ca: readFileSync(file('apiserver.crt')), agent: false, headers, ...options });
    outgoing.end(body);
    const [response] = (await once(outgoing, 'response')) as [IncomingMessage];
    return response;
  }

  async function send<T>(path: string, options?: RequestOptions, body?: string): Promise<ApiResponse<T>> {
    const response = await open(path, { signal: AbortSignal.timeout(60_000), ...options }, body);
    const text = (await response.setEncoding('utf8').toArray()).join('');
    return { status: response.statusCode ?? 0, body: (text.startsWith('{') ? JSON.parse(text) : text) as T };
  }

  async function watch(path: string): Promise<Watch> {
    const response = await open(path);
    const events: WatchEvent[] = [];
    let ended = false;
    response.on('error', () => undefined).once('close', () => (ended = true));
    createInterface({ input: response }).on('line', (line) => events.push(JSON.parse(line) as WatchEvent));
    return { events, ended: () => ended, [Symbol.asyncDispose]: async () => void response.destroy() };
  }

  try {
    await until(
      async () => {
        if (running.result() !== undefined) throw new Error(`kube-apiserver exited:\n${running.output().slice(-4_000)}`);
        if (!existsSync(file('apiserver.crt'))) return false;
        return send('/readyz').then(
          ({ status }) => status === 200,
          () => false,
        );
      },
      () => `kube-apiserver is not ready:\n${running.output().slice(-4_000)}`,
      { timeoutMs: 120_000, everyMs: 100 },
    );
  } catch (error) {
    await stop();
    throw error;
  }
  // JSON is valid YAML.
  const kubeconfig = {
    clusters: [{ name: 'test', cluster: { server: url, 'certificate-authority': file('apiserver.crt') } }],
    users: [{ name: 'admin', user: { token } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'admin' } }],
    'current-context': 'test',
  };
  writeFileSync(file('kubeconfig'), JSON.stringify(kubeconfig));
  const env = { PATH: process.env['PATH'], HOME: directory, KUBECONFIG: file('kubeconfig') };
  return {
    env,
    kubectl: (args, options = {}) => run(program('kubectl'), args, { ...options, env }),
    get: (path) => send(path),
    post: (path, body) => send(path, { method: 'POST' }, body),
    patch: (path, body) => send(path, { method: 'PATCH' }, body),
    delete: (path, body) => send(path, { method: 'DELETE' }, body),
    watch,
    output: () => running.output(),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}
