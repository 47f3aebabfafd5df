/** Runs before each integration test file. One process runs many files, so each must leave no state behind. */
import { Socket } from 'node:net';
import { afterAll, vi } from 'vitest';
import { cleanUp } from '../watchdog.ts';

const environment = { ...process.env };
/** Saved because test/support/network/only-loopback.ts replaces it. */
const { connect } = Socket.prototype;

// Vitest runs the first registered hook last.
afterAll(async () => {
  Socket.prototype.connect = connect;
  vi.unstubAllEnvs();
  for (const name of Object.keys(process.env)) if (!(name in environment)) delete process.env[name];
  Object.assign(process.env, environment);
  await cleanUp();
});
