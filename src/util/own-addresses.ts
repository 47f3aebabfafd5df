/** Lists the IP addresses of this host, also inside the sandbox of our systemd units. */
import { readFileSync } from 'node:fs';
import { SocketAddress } from 'node:net';
import { networkInterfaces } from 'node:os';
import { orUndefined } from './values.ts';

const LOOPBACK = ['127.0.0.1', '::1'];

/**
 * Never throws. `os.networkInterfaces()` needs a netlink socket, which the units forbid. The kernel's tables have the
 * same addresses, and ProcSubset=pid leaves them visible below /proc/self.
 */
export function readOwnAddresses(listInterfaces: typeof networkInterfaces = networkInterfaces, tables = '/proc/self/net'): Set<string> {
  const interfaces = orUndefined(listInterfaces);
  if (interfaces !== undefined) return new Set(Object.values(interfaces).flatMap((each = []) => each.map(({ address }) => address)));
  const read = (name: string): string => orUndefined(() => readFileSync(`${tables}/${name}`, 'latin1')) ?? '';
  return new Set([...LOOPBACK, ...ipv4AddressesOf(read('fib_trie')), ...ipv6AddressesOf(read('if_inet6'))]);
}

/** A leaf is a line such as `|-- 10.0.0.5`, followed by one line for each route. An own address has `/32 host LOCAL`. */
function ipv4AddressesOf(trie: string): string[] {
  const leaves = trie.split('|-- ').slice(1);
  return leaves.filter((leaf) => leaf.includes('/32 host LOCAL')).map((leaf) => leaf.slice(0, leaf.indexOf('\n')));
}

/** Each line starts with 32 hexadecimal digits. The result has the short form that URLs use. */
function ipv6AddressesOf(table: string): string[] {
  const addresses = table.match(/^[\da-f]{32}/gm) ?? [];
  return addresses.map((digits) => new SocketAddress({ family: 'ipv6', address: digits.replaceAll(/.{4}(?!$)/g, '$&:') }).address);
}
