import { type FileHandle, open } from 'node:fs/promises';
import { onTestFinished, vi } from 'vitest';
import { type ErrnoName, systemError } from './system-error.ts';

/**
 * Makes a method of all file handles fail until the end of the test.
 * @returns a function that lists, for each call so far, whether its handle is still open
 */
export async function failHandles(method: 'write' | 'chmod' | 'stat', errno: ErrnoName): Promise<() => boolean[]> {
  const sample = await open(import.meta.filename);
  await sample.close();
  const spy = vi.spyOn(Object.getPrototypeOf(sample) as FileHandle, method).mockRejectedValue(systemError(errno, method));
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.contexts.map((handle) => (handle as FileHandle).fd !== -1);
}
