import { expect, test } from 'vitest';
import { deniedHintOf } from './errors.ts';

test.each([
  ['an operator in the store of the service', 1001, 999, true, /^the store belongs to uid 999: run the command with sudo/],
  ['an operator below a closed directory', 1001, undefined, true, /^run the command with sudo/],
  ['an operator in their own store', 1001, 1001, true, /^check the owner of \/srv\/etcd\/main: .*uid 1001/],
  ['the service in the store of root', 999, 0, false, /^check the owner of \/srv\/etcd\/main: .*uid 999/],
  ['root in the store of the service', 0, 999, false, /root_squash: run the command with `sudo -u '#999'`/],
])('%s gets advice that keeps the service working', (_, uid, owner, canUseSudo, hint) => {
  expect(deniedHintOf({ path: '/srv/etcd/main', uid, owner, canUseSudo })).toMatch(hint);
});
