import { PassThrough } from 'node:stream';
import { expect, test, vi } from 'vitest';
import { loadConfig } from '../config/load/load.ts';
import { silentLogger } from '../telemetry/logger.ts';
import { recordedOutput } from '../../test/support/recorded-output.ts';
import { explainLog } from './doctor/log.ts';
import { readStatefulSet } from './restore/statefulset.ts';
import type { RestoreInvocation } from './restore/flags.ts';

test.each<readonly [command: string, read: (invocation: RestoreInvocation) => Promise<unknown>]>([
  ['doctor --log -', (invocation) => explainLog('-', invocation)],
  ['restore --plan --manifest -', readStatefulSet],
])('Ctrl-C interrupts `%s` while it waits for input from a pipe', async (_, read) => {
  const pipe = new PassThrough();
  const stdin = vi.spyOn(process, 'stdin', 'get').mockReturnValue(pipe as unknown as typeof process.stdin);
  const stop = new AbortController();
  const loaded = loadConfig({ env: {}, uses: [] });
  const context = { config: loaded.config, logger: silentLogger, signal: stop.signal, progress: () => {}, now: () => new Date() };
  try {
    const reading = read({
      arguments: [],
      options: { manifest: ['-'] },
      loaded,
      context,
      output: recordedOutput(),
      json: false,
      prompt: undefined,
    });
    stop.abort();
    await expect(reading).rejects.toThrow('aborted');
  } finally {
    stdin.mockRestore();
  }
});
