import { defineConfig } from 'vitest/config';
import { TestSequencer } from './tools/tests/sequencer.ts';
import { ResultReporter } from './tools/tests/results.ts';
import { DurationReporter } from './tools/tests/durations.ts';

// Unit and integration tests are separate projects, so that the fast ones can run on their own after every change.
// There are two workers, because the target hosts have two cores, and a three-member etcd per integration file already
// uses more than that.
/** These files mock modules, or use modules that keep state for the lifetime of the process. */
const ISOLATED_TESTS = [
  'src/store/part-upload.test.ts',
  'src/util/runtime/share-files.test.ts',
  'src/platform/headroom/rule.test.ts',
  'src/store/local/delete.test.ts',
  'src/archive/zstd/frames-contexts.test.ts',
  'src/cli/output/terminal.test.ts',
  'src/installed/identify-etcd.test.ts',
  'src/installed/unused-example.test.ts',
  'src/util/net/certificates.test.ts',
  'src/platform/attempts/end-recovery.test.ts',
  'src/platform/service/operator.neighbor.test.ts',
  'src/recover/run/host.test.ts',
  'src/recover/runbook/only-member.test.ts',
];
/** These unit tests are simulations, or take as long as one. `npm run test:slow` runs them. */
const LONG_TESTS = [
  'backup/take/history.history-check',
  'changes/segments/signature',
  'cli/run',
  'daemon/unchecked-alerts',
  'recover/decide/pods/simulation',
  'recover/decide/simulation',
].map((name) => `src/${name}.test.ts`);
/** The tests of the executable, of setup, of the runner and of .ci/run start processes, like integration tests. */
const PROCESS_TESTS = 'test/project/{bin,ci,runner,setup}.test.ts';
/** tools/test.ts sets this path and reads the report. */
const REPORT = process.env['ETCD_WARDEN_REPORT'];
/** `npm test` prints only failures and totals. The longer suites also show their progress and their slowest files. */
const PROGRESS = process.env['ETCD_WARDEN_SUITE'] === 'quick' ? ['minimal'] : ['default', new DurationReporter()];
/** The first test that runs a command also compiles its modules, which can take 15 seconds on a busy host. */
const UNIT_TIMEOUT_MS = 60_000;
/** By default, `expect.poll` gives up after a second, and a busy host can pause a process for that long. */
const PATIENT_POLL = { poll: { timeout: 20_000 } };
const HOST_PATHS = ['test/support/setup/host-paths.ts'];
const SEEDS = ['test/support/setup/seeds.ts'];
const PROCESS_STATE = ['test/support/setup/process-state.ts'];
const SUGGESTIONS = ['test/support/setup/suggestions.ts'];
const PROGRAMS = ['test/support/setup/named-programs.ts'];
/** With a large initial heap, V8 rarely collects garbage. GC helper threads would only take cores from other test files. */
const LARGE_HEAP_FLAGS = ['--min-semi-space-size=16', '--initial-old-space-size=256', '--single-threaded-gc'];
/**
 * Each spawn copies the page tables of the test process, and each new page costs a page fault. These settings make
 * glibc request huge pages and keep the pages of freed buffers.
 */
const MALLOC_TUNABLES = 'glibc.malloc.hugetlb=1:glibc.malloc.mmap_threshold=33554432:glibc.malloc.trim_threshold=268435456';
const UNIT_OPTIONS = {
  setupFiles: [...HOST_PATHS, ...PROCESS_STATE, ...SEEDS, ...SUGGESTIONS],
  // Test files share modules. The modules hold no state between tests, and reloading them for each file took a third
  // of the time.
  isolate: false,
  testTimeout: UNIT_TIMEOUT_MS,
  expect: PATIENT_POLL,
};

export default defineConfig({
  test: {
    maxWorkers: 2,
    sequence: { sequencer: TestSequencer },
    reporters: [...PROGRESS, ...(REPORT === undefined ? [] : [new ResultReporter(REPORT)])],
    projects: [
      {
        test: {
          name: 'unit',
          include: ['src/**/*.test.ts', 'test/project/**/*.test.ts'],
          exclude: [...ISOLATED_TESTS, ...LONG_TESTS, PROCESS_TESTS],
          ...UNIT_OPTIONS,
        },
      },
      { test: { name: 'unit-long', include: LONG_TESTS, ...UNIT_OPTIONS } },
      { test: { name: 'unit-alone', include: ISOLATED_TESTS, setupFiles: [...HOST_PATHS, ...SEEDS], testTimeout: UNIT_TIMEOUT_MS } },
      // These tests run only with `npm run test:stores`, because their servers take too long to build for every run.
      {
        test: {
          name: 'stores',
          include: ['test/stores/**/*.test.ts'],
          setupFiles: [...HOST_PATHS, ...PROGRAMS],
          testTimeout: 300_000,
          hookTimeout: 300_000,
        },
      },
      // The files share one Kubernetes cluster, so they run one at a time.
      {
        test: {
          name: 'nodes',
          include: ['test/nodes/**/*.test.ts'],
          globalSetup: 'test/support/nodes/global-setup.ts',
          setupFiles: [...HOST_PATHS, ...PROGRAMS],
          fileParallelism: false,
          testTimeout: 600_000,
          hookTimeout: 900_000,
        },
      },
      {
        test: {
          name: 'integration',
          include: ['test/integration/**/*.test.ts', PROCESS_TESTS],
          globalSetup: 'test/support/setup/build-cli.ts',
          setupFiles: [
            ...HOST_PATHS,
            'test/support/setup/file-isolation.ts',
            ...PROCESS_STATE,
            ...PROGRAMS,
            ...SUGGESTIONS,
            'test/support/setup/worker-heap.ts',
          ],
          // As with unit tests, a short file spent most of its time reloading and recompiling the same modules.
          isolate: false,
          execArgv: LARGE_HEAP_FLAGS,
          env: { GLIBC_TUNABLES: MALLOC_TUNABLES },
          // This is ten times the duration of the slowest test, because two shared cores can be that much slower.
          testTimeout: 300_000,
          hookTimeout: 300_000,
          teardownTimeout: 30_000,
          expect: PATIENT_POLL,
        },
      },
    ],
  },
});
