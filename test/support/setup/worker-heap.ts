/**
 * Runs before each integration test file. The product forces garbage collection between steps to keep its process
 * small. In a test process, each collection would also scan the Vitest heap, which takes a fifth of the run time.
 * Commands and daemons that tests start still collect normally.
 */
import { vi } from 'vitest';

vi.mock(import('../../../src/archive/free-memory.ts'), () => ({ collectGarbage: () => undefined, createSweeper: () => () => undefined }));

// Jobs that a test starts from this process would otherwise inherit its settings instead of the product's limits.
delete process.env['GLIBC_TUNABLES'];
process.execArgv = process.execArgv.filter((flag) => !/^--(?:min-semi|initial-old)-space-size=/.test(flag));
