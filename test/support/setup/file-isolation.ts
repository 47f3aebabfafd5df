/** Runs before each integration test file, and afterwards removes its processes and temporary directories. */
import { afterAll } from 'vitest';
import { cleanUp } from '../watchdog.ts';

afterAll(() => cleanUp());
