import { join } from 'node:path';
import { expect, test } from 'vitest';
import { run } from '../../support/processes.ts';

test.each([
  ['exec', '/dev/shm'],
  ['noexec', '/var/tmp'],
])('with /dev/shm mounted %s, test data is in %s', async (option, expected) => {
  const script = `import('${join(import.meta.dirname, '../../support/watchdog.ts')}').then((it) => console.log(it.memoryDirectory()))`;
  const mount = `mount -t tmpfs -o size=8g,${option} tmpfs /dev/shm && exec "$@"`;
  const output = await run('unshare', ['-rm', 'sh', '-c', mount, 'sh', process.execPath, '-e', script], {
    env: { ...process.env, TMPDIR: '/var/tmp' },
  });
  expect(output.trim()).toBe(expected);
});
