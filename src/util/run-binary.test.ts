import { expect, test } from 'vitest';
import { runBinary } from './run-binary.ts';

const timeoutMs = 60_000;

test.each([0, 3])('the output and exit code %i are returned', async (code) => {
  const result = await runBinary('sh', ['-c', `echo "$1"; pwd >&2; exit ${code}`, 'sh', '$HOME *'], { timeoutMs, cwd: '/' });
  expect(result).toMatchObject({ code, stdout: '$HOME *\n', stderr: '/\n' });
  expect(result.error === undefined).toBe(code === 0);
});

test.each([
  ['ENOENT', `${import.meta.dirname}/missing`],
  ['ENOTDIR', `${import.meta.filename}/binary`],
])('a binary that cannot start gives the code %s', async (code, path) => {
  expect(await runBinary(path, [], { timeoutMs })).toMatchObject({ code, stdout: '', error: { code } });
});

test('a binary is killed after the timeout', async () => {
  expect(await runBinary('sleep', ['60'], { timeoutMs: 1, killSignal: 'SIGKILL' })).toMatchObject({
    code: null,
    error: { signal: 'SIGKILL' },
  });
});

test("an abort throws the signal's reason", async () => {
  const caller = new AbortController();
  const running = runBinary('sleep', ['60'], { timeoutMs, signal: caller.signal });
  caller.abort(new Error('stopped'));
  await expect(running).rejects.toThrow('stopped');
});
