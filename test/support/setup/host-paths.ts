/** Runs before each test file, and fails it if a path of the host has changed meanwhile. */
import { afterAll } from 'vitest';
import { watchHostPaths } from '../../../tools/tests/host-paths.ts';

const stopWatching = watchHostPaths();

afterAll(async () => {
  const changed = await stopWatching();
  if (changed.length === 0) return;
  const advice = 'Give commands a state directory with withOwnState(), or run them in a mount namespace of their own';
  throw new Error(`this file, or one that ran beside it, has changed paths of the host: ${changed.join(', ')}. ${advice}`);
});
