import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { Transform } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { reset } from './tcp-reset.ts';

/** A fault-injecting TCP proxy between a client and a member. Faults affect both open and new connections. */
export interface TcpProxy extends AsyncDisposable {
  readonly port: number;
  /** `scheme://127.0.0.1:port`, with the scheme of the target. */
  readonly endpoint: string;
  /** The number of open connections. */
  readonly open: number;
  /** The bytes sent from the target to clients so far. */
  readonly received: number;
  /** Blocks both directions without losing data, until `resume`. */
  pause(): void;
  resume(): void;
  /** Resets all open connections. */
  reset(): void;
  /** Delays all traffic by this many milliseconds. */
  delay(ms: number): void;
  /** Drops all data like a firewall, until `heal`. Connections are still accepted and stay open. */
  blackhole(): void;
  /** Limits the bytes per second from the target to each client; 0 is unlimited. */
  limit(bytesPerSecond: number): void;
  /** Resets one connection after this many more bytes from the target, and then works normally. Resolves after the reset. */
  cutAfter(bytes: number): Promise<void>;
  /** Resets new connections immediately, until `heal`. */
  refuse(): void;
  /** Simulates reassigning the address to a different host: open connections are reset, and new ones go to `target`. */
  switchTo(target: string): void;
  /** Clears all faults and resets connections that lost data. */
  heal(): void;
  close(): Promise<void>;
}

export async function startTcpProxy(target: string): Promise<TcpProxy> {
  let url = new URL(target);
  const sockets = new Set<Socket>();
  const faults = { paused: false, blackhole: false, refuse: false, delayMs: 0, rate: 0 };
  let woken = Promise.withResolvers<void>();
  let cut: { left: number; done: () => void } | undefined;
  let received = 0;

  function wake(): void {
    woken.resolve();
    woken = Promise.withResolvers<void>();
  }

  /** Applies the faults to one direction. */
  function gate(downstream: boolean): Transform {
    // The chunks in flight. A delay must not reduce throughput, so new chunks are accepted before these are delivered.
    const late: Buffer[] = [];
    let due = 0;
    let arrived = Promise.withResolvers<void>();
    return new Transform({
      async transform(chunk: Buffer, _encoding, done) {
        if (downstream) received += chunk.length;
        while (faults.paused && !this.destroyed) await woken.promise;
        if (faults.blackhole) {
          done();
          return;
        }
        if (downstream && faults.rate > 0) await delay((chunk.length / faults.rate) * 1000);
        if (downstream && cut !== undefined) {
          cut.left -= chunk.length;
          if (cut.left < 0) {
            const { done: finished } = cut;
            const kept = chunk.subarray(0, Math.max(0, chunk.length + cut.left));
            cut = undefined;
            this.push(kept);
            // The bytes before the cut must reach the client first.
            await delay(10);
            done(new Error('cut'));
            finished();
            return;
          }
        }
        if (faults.delayMs === 0 && late.length === 0) {
          done(null, chunk);
          return;
        }
        due = Math.max(due, performance.now() + faults.delayMs);
        if (late.push(chunk) === 1) arrived = Promise.withResolvers<void>();
        setTimeout(() => {
          const next = late.shift();
          if (!this.destroyed) this.push(next);
          if (late.length === 0) arrived.resolve();
        }, due - performance.now());
        done();
      },
      async flush(done) {
        if (late.length > 0) await arrived.promise;
        done();
      },
    });
  }

  // Allow half-open connections: closing one direction must not cut off the remaining bytes in the other.
  const server = createServer({ allowHalfOpen: true }, (client) => {
    if (faults.refuse) {
      client.on('error', () => undefined);
      reset(client);
      return;
    }
    const member = connect({ port: Number(url.port), host: url.hostname, allowHalfOpen: true });
    const up = gate(false);
    const down = gate(true);
    client.pipe(up).pipe(member);
    member.pipe(down).pipe(client);
    function drop(): void {
      for (const stream of [up, down]) stream.destroy();
      for (const socket of [client, member]) {
        sockets.delete(socket);
        reset(socket);
      }
    }
    for (const socket of [client, member]) {
      sockets.add(socket);
      socket.setNoDelay(true).on('error', drop);
      socket.on('close', (hadError) => {
        sockets.delete(socket);
        if (hadError) drop();
        else if (client.destroyed && member.destroyed) drop();
        // A closed member side ends the client once the data in flight is delivered. A closed client accepts nothing more.
        else if (socket === client) member.destroy();
      });
    }
    for (const stream of [up, down]) stream.on('error', drop);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;

  function resetAll(): void {
    for (const socket of sockets) reset(socket);
  }
  async function close(): Promise<void> {
    faults.paused = false;
    wake();
    resetAll();
    await new Promise<void>((resolve) => server.close(() => resolve()));
  }
  return {
    port,
    endpoint: `${url.protocol}//127.0.0.1:${port}`,
    get open() {
      return sockets.size / 2;
    },
    get received() {
      return received;
    },
    pause() {
      faults.paused = true;
    },
    resume() {
      faults.paused = false;
      wake();
    },
    reset: resetAll,
    delay(ms) {
      faults.delayMs = ms;
    },
    blackhole() {
      faults.blackhole = true;
    },
    limit(bytesPerSecond) {
      faults.rate = bytesPerSecond;
    },
    cutAfter(bytes) {
      const { promise, resolve } = Promise.withResolvers<void>();
      cut = { left: bytes, done: resolve };
      return promise;
    },
    refuse() {
      faults.refuse = true;
    },
    switchTo(other) {
      url = new URL(other);
      resetAll();
    },
    heal() {
      if (faults.blackhole) resetAll();
      Object.assign(faults, { paused: false, blackhole: false, refuse: false, delayMs: 0, rate: 0 });
      cut = undefined;
      wake();
    },
    close,
    [Symbol.asyncDispose]: close,
  };
}
