import { defineConfig } from 'vitest/config';
import { Order } from './tools/tests/order.ts';
import { Times } from './tools/tests/times.ts';

// Two projects, so that the fast one can be run alone after every change. Two workers: the machines this is meant for have two cores,
// and a three-member etcd beside each integration file already uses more than that.
/** Their modules are replaced by others, or keep a state for the life of a process. */
const ALONE = ['src/store/local/delete.test.ts', 'src/cli/output/terminal.test.ts', 'src/trust.test.ts'];
/** The tests of the executable, of set-up and of .ci/run start processes, like integration tests. */
const WITH_PROCESSES = 'test/project/{bin,ci,setup}.test.ts';
/** From tools/test.ts, which reads it. */
const REPORT = process.env['ETCD_WARDEN_REPORT'];
const SEEDS = ['test/support/seeds.ts'];
const PROGRAMS = ['test/support/named-programs.ts'];
/** With room for garbage from the start, V8 collects it rarely. Helper threads would only take the cores of other files. */
const ROOMY_HEAP = ['--min-semi-space-size=16', '--initial-old-space-size=256', '--single-threaded-gc'];
/**
 * Each start of a program copies the page tables of the test's process, and each fresh page costs a fault. So glibc asks for large pages, and keeps
 * those of freed buffers.
 */
const FEW_PAGES = 'glibc.malloc.hugetlb=1:glibc.malloc.mmap_threshold=33554432:glibc.malloc.trim_threshold=268435456';

export default defineConfig({
  test: {
    maxWorkers: 2,
    sequence: { sequencer: Order },
    reporters: ['default', new Times(), ...(REPORT === undefined ? [] : [['json', { outputFile: REPORT }] as const])],
    projects: [
      {
        test: {
          name: 'unit',
          include: ['src/**/*.test.ts', 'test/project/**/*.test.ts'],
          exclude: [...ALONE, WITH_PROCESSES],
          setupFiles: SEEDS,
          // Files share their modules: they hold no state between tests, and loading them anew for each file took a third of the time.
          isolate: false,
          testTimeout: 15_000,
        },
      },
      { test: { name: 'unit-alone', include: ALONE, setupFiles: SEEDS, testTimeout: 15_000 } },
      // `npm run test:stores`: their servers take too long to build for every run.
      { test: { name: 'stores', include: ['test/stores/**/*.test.ts'], setupFiles: PROGRAMS, testTimeout: 300_000, hookTimeout: 300_000 } },
      {
        test: {
          name: 'integration',
          include: ['test/integration/**/*.test.ts', WITH_PROCESSES],
          globalSetup: 'test/support/made-program.ts',
          setupFiles: ['test/support/next-file.ts', ...PROGRAMS, 'test/support/worker-heap.ts'],
          // As for units: most of the time of a short file went into loading and compiling the same modules again.
          isolate: false,
          execArgv: ROOMY_HEAP,
          env: { GLIBC_TUNABLES: FEW_PAGES },
          // Ten times what the slowest takes: two cores that others use as well may be as slow.
          testTimeout: 300_000,
          hookTimeout: 300_000,
          teardownTimeout: 30_000,
        },
      },
    ],
  },
});
