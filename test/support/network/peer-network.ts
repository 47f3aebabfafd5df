import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { reset } from './tcp-reset.ts';

/**
 * The network links between cluster members. Each member has one address, so the caller is known only from the header
 * that etcd's rafthttp sends with each request (`X-Server-From`; see util.go and stream.go in
 * server/etcdserver/api/rafthttp).
 */
export interface PeerNetwork extends AsyncDisposable {
  /** Returns a proxy address through which peers reach this member. */
  wire(name: string, target: string): Promise<string>;
  /** Partitions the member in both directions: existing connections are reset and new ones are refused. */
  isolate(name: string, memberId: bigint): void;
  /**
   * Delays everything that the member sends or receives. `Infinity` delivers it when the network heals, like TCP
   * retransmission of lost packets.
   */
  delay(name: string, memberId: bigint, ms: number): void;
  /** Sends raft snapshots at under 1 MB/s. */
  slowSnapshots(): void;
  /** Removes all partitions and delays. */
  heal(): void;
  close(): Promise<void>;
}

interface Wire {
  readonly to: string;
  from: string | undefined;
  readonly sockets: readonly Socket[];
}

const SNAPSHOT_REQUEST = 'POST /raft/snapshot ';
/** Chunks have at most 64 KiB. etcd would give up on a link that stalls. */
const SLOW_CHUNK_MS = 100;
const FROM = /^x-server-from: ([0-9a-f]+)\r$/im;

export function peerNetwork(): PeerNetwork {
  const servers: Server[] = [];
  const wires = new Set<Wire>();
  /** The names and IDs of the partitioned members. */
  const isolated = new Set<string>();
  /** Keyed by both name and ID. */
  const delays = new Map<string, number>();
  let slowsSnapshots = false;
  let healed = Promise.withResolvers<void>();

  function cut(wire: Wire): boolean {
    const broken = isolated.has(wire.to) || (wire.from !== undefined && isolated.has(wire.from));
    if (broken) for (const socket of wire.sockets) reset(socket);
    return broken;
  }

  /** Forwards chunks in order. */
  function forwarder(wire: Wire, target: Socket): (chunk: Buffer) => boolean {
    let last = Promise.resolve();
    let late = 0;
    return (chunk) => {
      const ms = Math.max(delays.get(wire.to) ?? 0, delays.get(wire.from ?? '') ?? 0);
      if (ms === 0 && late === 0) return target.write(chunk);
      late++;
      const due = ms === Infinity ? healed.promise : sleep(ms, undefined, { ref: false });
      last = Promise.all([last, due]).then(() => {
        late--;
        if (!target.destroyed) target.write(chunk);
      });
      return true;
    };
  }

  async function wireTo(name: string, target: string): Promise<string> {
    const url = new URL(target);
    const server = createServer((caller) => {
      const member = connect({ port: Number(url.port), host: url.hostname });
      const wire: Wire = { to: name, from: undefined, sockets: [caller, member] };
      wires.add(wire);
      for (const socket of wire.sockets) {
        socket.setNoDelay(true).on('error', () => undefined);
        socket.on('close', () => {
          wires.delete(wire);
          for (const other of wire.sockets) other.destroy();
        });
      }
      if (cut(wire)) return;
      const [toMember, toCaller] = [forwarder(wire, member), forwarder(wire, caller)];
      let carriesSnapshot = false;
      caller.on('data', (chunk: Buffer) => {
        // A request starts a chunk, because Go writes its headers in one piece. Later requests on the connection come
        // from the same member.
        wire.from ??= FROM.exec(chunk.subarray(0, 4096).toString('latin1'))?.[1];
        carriesSnapshot ||= chunk.subarray(0, SNAPSHOT_REQUEST.length).toString('latin1') === SNAPSHOT_REQUEST;
        if (carriesSnapshot && slowsSnapshots) {
          toMember(chunk);
          caller.pause();
          setTimeout(() => caller.resume(), SLOW_CHUNK_MS).unref();
        } else if (!cut(wire) && !toMember(chunk)) {
          caller.pause();
          member.once('drain', () => caller.resume());
        }
      });
      member.on('end', () => caller.end());
      member.on('data', (chunk: Buffer) => {
        if (toCaller(chunk)) return;
        member.pause();
        caller.once('drain', () => member.resume());
      });
    });
    servers.push(server);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  async function close(): Promise<void> {
    for (const wire of wires) for (const socket of wire.sockets) socket.destroy();
    await Promise.all(servers.map((server) => new Promise<void>((resolve) => server.close(() => resolve()))));
  }
  return {
    wire: wireTo,
    isolate(name, memberId) {
      isolated.add(name).add(memberId.toString(16));
      for (const wire of wires) cut(wire);
    },
    delay(name, memberId, ms) {
      for (const key of [name, memberId.toString(16)]) delays.set(key, ms);
    },
    slowSnapshots() {
      slowsSnapshots = true;
    },
    heal() {
      slowsSnapshots = false;
      isolated.clear();
      delays.clear();
      healed.resolve();
      healed = Promise.withResolvers();
    },
    close,
    [Symbol.asyncDispose]: close,
  };
}
