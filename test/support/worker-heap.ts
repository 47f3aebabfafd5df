/**
 * Runs before each file of integration tests. The product collects garbage between its steps, to keep its own process small. In the process of a test,
 * each collection would search the heap of Vitest too, for a fifth of the time. Commands and daemons that tests start collect as always.
 */
import { vi } from 'vitest';

vi.mock(import('../../src/archive/free-memory.ts'), () => ({ collectGarbage: () => undefined, createSweeper: () => () => undefined }));

// Jobs that a test starts from this process would inherit its settings, and no longer have the product's limits.
delete process.env['GLIBC_TUNABLES'];
process.execArgv = process.execArgv.filter((flag) => !/^--(?:min-semi|initial-old)-space-size=/.test(flag));
