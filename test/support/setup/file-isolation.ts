/** Runs before each integration test file, and afterwards removes its processes and temporary directories. */
import { afterAll } from 'vitest';
import { cleanUp, stateDirectory } from '../watchdog.ts';

// Without it, a command that inherits the environment would use the host's state directory.
process.env['STATE_DIRECTORY'] = stateDirectory();

afterAll(() => cleanUp());
