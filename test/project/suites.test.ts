import { execFileSync } from 'node:child_process';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { declaredPrograms } from '../../tools/programs.ts';
import { MODES } from '../../tools/setup/table.cjs';
import { checksOf, CORE_FILES, EXTENDED_FILES, SHORT_NODES_FILES } from '../../tools/tests/checks.ts';

const ROOT = join(import.meta.dirname, '../..');

function listFiles(args: readonly string[]): string[] {
  const argv = ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly', ...args];
  return execFileSync(process.execPath, argv, { cwd: ROOT, encoding: 'utf8' }).trim().split('\n');
}

test('npm test and test:slow together run each integration test file once, except the extended ones', { timeout: 120_000 }, () => {
  const checks = (['quick', 'slow'] as const).flatMap((suite) => checksOf(suite, { hasSupportChanged: true }));
  const integration = checks.filter(({ args }) => args.includes('integration'));
  const selected = integration.flatMap(({ args, files = [] }) => listFiles([...args.slice(1), ...files]));
  expect(selected.length).toBeGreaterThan(CORE_FILES.length);
  const extended = EXTENDED_FILES.map((path) => `[integration] ${path}`);
  expect([...selected, ...extended].toSorted()).toEqual(listFiles(['--project', 'integration']).toSorted());
});

test('npm test and test:slow together run each unit test file once', { timeout: 120_000 }, () => {
  const checks = (['quick', 'slow'] as const).flatMap((suite) => checksOf(suite, { hasSupportChanged: false }));
  const unit = checks.filter(({ name }) => name.startsWith('unit'));
  const selected = unit.flatMap(({ args }) => listFiles(args.slice(1)));
  expect(selected.toSorted()).toEqual(listFiles(['--project', 'unit*']).toSorted());
});

test("npm test needs only the distribution's etcd and one S3 server", () => {
  const declared = CORE_FILES.flatMap((path) => declaredPrograms(readFileSync(join(ROOT, path), 'utf8')));
  expect(new Set(declared)).toEqual(new Set(MODES.core));
  expect(MODES.core).toEqual(['etcd-any', 'versitygw']);
});

test('no integration test of CI waits for Kubernetes, which is built while the tests on systemd hosts run', () => {
  const paths = globSync('test/integration/**/*.test.ts', { cwd: ROOT }).filter((path) => !EXTENDED_FILES.includes(path));
  expect(paths.length).toBeGreaterThan(CORE_FILES.length);
  const needsKubernetes = (path: string): boolean =>
    declaredPrograms(readFileSync(join(ROOT, path), 'utf8')).some((name) => name === 'kube-apiserver' || name === 'kubeadm');
  expect(paths.filter(needsKubernetes)).toEqual([]);
});

test('each node test of test:slow exists', () => {
  expect(SHORT_NODES_FILES.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
});

test('a test file that shares its process neither mocks a module nor imports one for its side effects', () => {
  const paths = listFiles(['--project', 'unit', '--project', 'unit-long', '--project', 'integration']).map((line) =>
    line.replace(/^\[[\w-]+\] /, ''),
  );
  expect(paths.length).toBeGreaterThan(CORE_FILES.length);
  const outlastsItsFile = /^import '|^\s*vi\.(?:mock|doMock)\(/m;
  expect(paths.filter((path) => outlastsItsFile.test(readFileSync(join(ROOT, path), 'utf8')))).toEqual([]);
});

test('no test measures elapsed time on the real clock', () => {
  const paths = globSync(['src/**/*.test.ts', 'test/**/*.test.ts'], { cwd: ROOT });
  expect(paths.length).toBeGreaterThan(CORE_FILES.length);
  const stopwatch = /performance\.now\(\) - |Date\.now\(\) - (?:start|began|since)|hrtime\b/;
  const measuring = paths.filter((path) => {
    const text = readFileSync(join(ROOT, path), 'utf8');
    return stopwatch.test(text) && !text.includes('useFakeTimers');
  });
  expect(measuring).toEqual([]);
});
