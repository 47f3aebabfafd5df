import { expect, test } from 'vitest';
import { unusedOptionsOf } from './unused-options.ts';

test('a single run does not warn about the settings that init and the example file have for the daemon', () => {
  const paths = ['http.listen', 'clusters.main.drill.sharedDisk', 'clusters.main.drill.etcd', 'clusters.main.drill.folder'];
  expect(unusedOptionsOf(paths, ['main'])).toEqual([]);
});

test('a single run warns about work that its clusters ask for and do not get', () => {
  const paths = ['watch', 'clusters.main.changes.keep', 'clusters.main.drill.schedule'];
  expect(unusedOptionsOf([...paths, 'clusters.other.changes.keep'], ['main'])).toEqual(paths);
});
