/**
 * Records the result of each test file as soon as it ends, one JSON document per line. A run that is killed keeps
 * those, so that `npm run test:all` can go on where it has stopped.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { appendFileSync, copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import type { Reporter, TestModule, Vitest } from 'vitest/node';

/** The summary shows this much of an error. */
const [ERROR_LINES, ERROR_COLUMNS] = [4, 300];

export interface FileResult {
  /** A path in the checkout, or the name of a check that has no test files. */
  readonly file: string;
  readonly seconds: number;
  readonly passed: number;
  /** Each names its file and test, and has the start of the error. */
  readonly failures: readonly string[];
  /** A hook or an import has failed, or an error was not handled. */
  readonly hasFailedOutsideTests: boolean;
  /** A test skips itself if it is a case of `test:all`, or needs what setup cannot provide, such as root, mounts or IPv6. */
  readonly skipped: readonly string[];
}

export function appendResult(path: string, result: FileResult): void {
  // The line break comes first, because a killed run may have left half a line.
  appendFileSync(path, `\n${JSON.stringify(result)}`);
}

/** @returns oldest first. The last result of a file counts. */
export function readResults(path: string): FileResult[] {
  const lines = existsSync(path) ? readFileSync(path, 'utf8').split('\n') : [];
  return lines.flatMap((line) => {
    try {
      return [JSON.parse(line) as FileResult];
    } catch {
      return [];
    }
  });
}

/** Often only the end of a long log is kept, so the summary repeats the start of each error. */
function withError(what: string, { stack, message = '' }: { readonly stack?: string; readonly message?: string } = {}): string {
  const lines = (stack?.includes(message) === true ? stack : message).split('\n').filter((line) => line.trim() !== '');
  return [what, ...lines.slice(0, ERROR_LINES).map((line) => line.slice(0, ERROR_COLUMNS))].join('\n  ');
}

export class ResultReporter implements Reporter {
  readonly #path: string;
  readonly #results = new Map<string, FileResult>();
  /** Unhandled errors, by the file that has caused them. Vitest does not fail that file. */
  readonly #unhandled = new Map<string, string[]>();
  readonly #seenErrors = new Set<unknown>();
  #vitest!: Vitest;

  constructor(path: string) {
    this.#path = path;
  }

  onInit(vitest: Vitest): void {
    this.#vitest = vitest;
  }

  onTestModuleEnd(module: TestModule): void {
    const file = relative(this.#vitest.config.root, module.moduleId);
    const tests = [...module.children.allTests()];
    const inState = (state: string) => tests.filter((test) => test.result().state === state);
    const hookErrors = [module, ...module.children.allSuites()].flatMap((suite) => suite.errors());
    const failures = [
      ...hookErrors.map((error) => withError(file, error)),
      ...[...inState('failed'), ...inState('pending')].map((test) => withError(`${file}: ${test.fullName}`, test.result().errors?.[0])),
    ];
    this.#results.set(file, {
      file,
      seconds: module.diagnostic().duration / 1000,
      passed: inState('passed').length,
      failures,
      hasFailedOutsideTests: hookErrors.length > 0,
      skipped: failures.length > 0 ? [] : inState('skipped').map(({ fullName }) => `${file}: ${fullName}`),
    });
    this.#record([file, ...this.#takeUnhandledErrors(file)]);
  }

  onTestRunEnd(): void {
    const last = [...this.#results.keys()].at(-1);
    if (last !== undefined) this.#record(this.#takeUnhandledErrors(last));
  }

  /** @returns the files that have caused them */
  #takeUnhandledErrors(fallback: string): string[] {
    const errors = this.#vitest.state.getUnhandledErrors().filter((error) => !this.#seenErrors.has(error));
    return errors.map((error) => {
      this.#seenErrors.add(error);
      const { VITEST_TEST_PATH: path, ...details } = error as { VITEST_TEST_PATH?: string };
      const file = path === undefined ? fallback : relative(this.#vitest.config.root, path);
      const text = withError(`${file}: an unhandled error`, error instanceof Error ? error : details);
      this.#unhandled.set(file, [...(this.#unhandled.get(file) ?? []), text]);
      return file;
    });
  }

  #record(files: readonly string[]): void {
    for (const result of [...new Set(files)].flatMap((file) => this.#results.get(file) ?? [])) {
      const unhandled = this.#unhandled.get(result.file);
      const failed = unhandled && { failures: [...result.failures, ...unhandled], hasFailedOutsideTests: true };
      appendResult(this.#path, { ...result, ...failed });
    }
  }
}

/**
 * Identifies what a result holds for: the files of the checkout that git does not ignore, committed or not, the user,
 * and the environment variables that select tests.
 * @returns undefined outside a git repository
 */
export function readTreeId(root: string): string | undefined {
  const directory = mkdtempSync(join(tmpdir(), 'etcd-warden-index-'));
  const git = (args: readonly string[], env = {}): string =>
    execFileSync('git', args, { cwd: root, env: { ...process.env, ...env }, encoding: 'utf8', stdio: 'pipe' }).trim();
  try {
    // A copy of the index leaves the staged changes as they are.
    const [index, copy] = [resolve(root, git(['rev-parse', '--git-path', 'index'])), join(directory, 'index')];
    if (existsSync(index)) copyFileSync(index, copy);
    git(['add', '--all'], { GIT_INDEX_FILE: copy });
    const tree = git(['write-tree'], { GIT_INDEX_FILE: copy });
    const variables = Object.entries(process.env).filter(([name]) => name.startsWith('ETCD_WARDEN_'));
    const settings = createHash('sha256').update(JSON.stringify([process.getuid?.(), variables.map(String).toSorted()]));
    return `${tree.slice(0, 12)}-${settings.digest('hex').slice(0, 6)}`;
  } catch {
    return undefined;
  } finally {
    rmSync(directory, { recursive: true });
  }
}
