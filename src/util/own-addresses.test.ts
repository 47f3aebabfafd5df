import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readOwnAddresses } from './own-addresses.ts';

const TRIE = `Main:
  +-- 0.0.0.0/0 3 0 5
     |-- 0.0.0.0
        /0 universe UNICAST
     +-- 192.0.2.0/24 2 0 2
        |-- 192.0.2.5
           /32 link UNICAST
           /32 host LOCAL
        |-- 192.0.2.9
           /32 link UNICAST
        |-- 192.0.2.255
           /32 link BROADCAST
`;

function withoutNetlink(): never {
  throw new Error('uv_interface_addresses returned Unknown system error 97');
}

test('a process without netlink sockets finds every address of this host', () => {
  expect([...readOwnAddresses(withoutNetlink)]).toEqual(expect.arrayContaining([...readOwnAddresses()]));
});

test('routes to other hosts are not addresses of this one', () => {
  const tables = mkdtempSync(join(tmpdir(), 'net-'));
  onTestFinished(() => rmSync(tables, { recursive: true }));
  writeFileSync(join(tables, 'fib_trie'), TRIE);
  writeFileSync(join(tables, 'if_inet6'), '20010db8000000000000000000000005 02 40 00 80     eth0\n');
  expect([...readOwnAddresses(withoutNetlink, tables)]).toEqual(['127.0.0.1', '::1', '192.0.2.5', '2001:db8::5']);
});

test('without the tables of the kernel, only the loopback is known', () => {
  expect([...readOwnAddresses(withoutNetlink, '/no/such/directory')]).toEqual(['127.0.0.1', '::1']);
});
