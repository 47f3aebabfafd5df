import { program, type EtcdMinor } from '../../../tools/programs.ts';
import { freePorts } from '../network/ports.ts';
import { startProcess } from '../processes.ts';
import { connect } from 'node:net';
import { until } from '../processes.ts';

export interface EtcdGateway extends AsyncDisposable {
  readonly endpoint: string;
}

/** Starts `etcd gateway`, which forwards new connections to the endpoints in round-robin order. */
export function startEtcdGateway(minor: EtcdMinor, endpoints: readonly string[]): Promise<EtcdGateway> {
  return start('gateway', minor, endpoints, []);
}

/** Starts `etcd grpc-proxy`, which forwards calls to the endpoints in round-robin order. */
export function startEtcdProxy(minor: EtcdMinor, endpoints: readonly string[], flags: readonly string[] = []): Promise<EtcdGateway> {
  return start('grpc-proxy', minor, endpoints, flags);
}

async function start(kind: string, minor: EtcdMinor, endpoints: readonly string[], flags: readonly string[]): Promise<EtcdGateway> {
  const [port] = (await freePorts(1)) as [number];
  const targets = endpoints.map((endpoint) => new URL(endpoint).host).join(',');
  const running = startProcess(program('etcd', minor), [
    kind,
    'start',
    `--endpoints=${targets}`,
    `--listen-addr=127.0.0.1:${port}`,
    // Some releases exit if they cannot reach themselves at this address within 5 seconds.
    ...(kind === 'grpc-proxy' ? [`--advertise-client-url=127.0.0.1:${port}`] : []),
    ...flags,
  ]);
  await until(
    () => listens(port),
    () => `the ${kind} is not listening:\n${running.output()}`,
  );
  return {
    endpoint: `http://127.0.0.1:${port}`,
    async [Symbol.asyncDispose]() {
      running.kill('SIGKILL');
      await running.exited.catch(() => undefined);
    },
  };
}

function listens(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ port, host: '127.0.0.1' });
    socket.once('connect', () => resolve(true)).once('error', () => resolve(false));
    socket.once('connect', () => socket.destroy());
  });
}
