import { expect, test } from 'vitest';
import { listHostFileMounts } from './store-mounts.ts';

test.each(['/home/missing/a.yaml', '/home/missing/conf/a.yaml'])('%s is mounted without the home directory', async (path) => {
  expect([...(await listHostFileMounts([path])).values()]).toEqual([[path]]);
});
