import type { AddressInfo, Server } from 'node:net';
import { WardenError } from '../errors.ts';
import { withTimeout } from '../util/timeouts.ts';

export interface Address {
  /** An empty string means all interfaces. */
  readonly host: string;
  readonly port: number;
}

/** Resolving a host name can take a long time. */
const BIND_TIMEOUT_MS = 10_000;

/** For Node this means IPv4 only. For etcd, Prometheus and other Go software, and therefore for their users, it includes IPv6. */
const WILDCARD_ADDRESS = '0.0.0.0';

/** @throws WardenError `config-invalid` */
export function parseAddress(text: string, option: string): Address {
  const match = /^(?:\[([0-9a-fA-F:.]+)\]|([^:[\]]*)):(\d{1,5})$/.exec(text);
  const port = Number(match?.[3]);
  if (match === null || port > 65_535) {
    throw new WardenError('config-invalid', `${option}: ${JSON.stringify(text)} is not host:port`, {
      hint: 'for example 127.0.0.1:9378 or [::1]:9378',
    });
  }
  return { host: match[1] ?? match[2] ?? '', port };
}

export function formatAddress({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** @returns the bound address, with the real port if `address` has port 0. @throws WardenError `address-unusable` */
export async function bind(server: Server, address: Address, option: string): Promise<Address> {
  const isWildcard = address.host === '' || address.host === WILDCARD_ADDRESS;
  const listen = (timeout: AbortSignal): Promise<void> =>
    new Promise<void>((resolve, reject) => {
      const fail = (error: NodeJS.ErrnoException): void => {
        const reasons: Record<string, readonly [string, string]> = {
          EADDRINUSE: ['the address is already in use', 'find the process with `ss -ltnp`; it may be another etcd-warden'],
          EADDRNOTAVAIL: ['this host has no such address', `set ${option} to an address of this host`],
          EACCES: ['a port below 1024 requires the CAP_NET_BIND_SERVICE capability', 'choose port 1024 or higher'],
          ENOTFOUND: ['the name does not resolve', `set ${option} to an IP address`],
        };
        const [reason, hint] = reasons[error.code ?? ''] ?? [error.message, undefined];
        reject(
          new WardenError('address-unusable', `${option}: cannot listen on ${formatAddress(address)}: ${reason}`, { hint, cause: error }),
        );
      };
      timeout.addEventListener('abort', () => {
        server.close();
        fail(new Error(`the name did not resolve within ${BIND_TIMEOUT_MS / 1000} s`));
      });
      server.once('error', fail);
      // Without a host, Node listens on all interfaces, even on a system without IPv6.
      const host = isWildcard ? {} : { host: address.host };
      server.listen({ ...host, port: address.port, backlog: 512 }, () => {
        server.off('error', fail);
        resolve();
      });
    });
  await withTimeout(BIND_TIMEOUT_MS, undefined, listen);
  const bound = server.address() as AddressInfo;
  return { host: isWildcard ? WILDCARD_ADDRESS : bound.address, port: bound.port };
}

/** Returns the URL at which this host reaches its own listener. */
export function localUrlOf(listen: string, path: string): string {
  const [, host = '', port = ''] = /^(.*):(\d+)$/.exec(listen) ?? [];
  const loopbacks: Readonly<Record<string, string>> = { '': '127.0.0.1', '0.0.0.0': '127.0.0.1', '[::]': '[::1]' };
  return `http://${loopbacks[host] ?? host}:${port}${path}`;
}
