/** Runs before each unit and integration test file. One process runs many files, so each must leave its state unchanged. */
import { afterAll, vi } from 'vitest';

// A test that forgets its dummy credentials must not send the SDK to the instance metadata of this host.
process.env['AWS_EC2_METADATA_DISABLED'] = 'true';

const realEnvironment = process.env;
const environment = { ...process.env };

// Vitest runs the first registered hook last. It restores spies itself.
afterAll(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
  if (process.env !== realEnvironment) throw new Error('a copy of process.env does not pass TZ to Node; use vi.stubEnv()');
  for (const name of Object.keys(process.env)) if (!(name in environment)) delete process.env[name];
  Object.assign(process.env, environment);
});
