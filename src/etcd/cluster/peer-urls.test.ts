import { expect, test } from 'vitest';
import { areLocal } from './peer-urls.ts';

test.each([
  [['http://localhost:2380'], true],
  [['https://127.0.0.2:2380', 'http://[::1]:2380'], true],
  [['unix://m1:0'], true],
  [['http://localhost:2380', 'http://10.0.0.1:2380'], false],
  [['http://[fe80::1%eth0]:2380'], false],
  [[], false],
])('peer URLs %j are reachable only from their own host: %s', (urls, local) => {
  expect(areLocal(urls)).toBe(local);
});
