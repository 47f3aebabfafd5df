/**
 * A host that is powered off drops packets, whereas the host of a killed process refuses connections. Linux also drops
 * the packets for a port whose queue of connections is full, so this needs neither root nor a network namespace.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { pauseProcess, startProcess, until } from '../processes.ts';
import type { Member } from './member.ts';

export interface DeadHost {
  /** Frees the ports. It does not restart a member. */
  powerOn(): Promise<void>;
}

const LISTENER = `
  const listen = (port) => new Promise((done) => require('net').createServer().listen({ host: '127.0.0.1', port, backlog: 1 }, done));
  Promise.all(process.argv.slice(1).map(listen)).then(() => console.log('listening'));`;
/** Linux queues one connection more than the backlog. */
const QUEUE_LENGTH = 2;
/** A loopback connection that takes this long has been dropped, because other clients have filled the queue. */
const CONNECT_TIMEOUT_MS = 300;

/** Makes free loopback ports drop every connection attempt. */
export async function dropPackets(ports: readonly number[]): Promise<DeadHost> {
  const listener = startProcess(process.execPath, ['-e', LISTENER, ...ports.map(String)]);
  await until(
    () => listener.output().includes('listening'),
    () => `the listener did not start: ${listener.output()}`,
  );
  pauseProcess(listener.pid);
  await Promise.all(ports.flatMap((port) => Array.from({ length: QUEUE_LENGTH }, () => enqueueConnection(port))));
  return {
    async powerOn() {
      listener.kill('SIGKILL');
      await listener.exited;
    },
  };
}

export function dropPacketsFor(urls: readonly string[]): Promise<DeadHost> {
  return dropPackets(urls.map((url) => Number(new URL(url).port)));
}

/** The connection stays in the queue after it is closed. */
async function enqueueConnection(port: number): Promise<void> {
  const socket = connect({ host: '127.0.0.1', port, signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
  await once(socket, 'connect').catch(() => undefined);
  socket.destroy();
}

/** Kills a member that has no proxies, and drops the packets for its ports. Unlike a power cut, this closes its open connections. */
export async function powerOff(member: Member): Promise<DeadHost> {
  await member.kill();
  return dropPacketsFor([member.direct, member.peer, member.metrics]);
}

async function killProcess(member: Member): Promise<DeadHost> {
  await member.kill();
  return { powerOn: async () => {} };
}

/** The two ways in which a member dies, for `test.each`. */
export const DEATHS = [
  { death: 'killed', kill: killProcess },
  { death: 'powered off', kill: powerOff },
] as const;
