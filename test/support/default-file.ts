/** Runs a command as if this host had a default configuration file. */
import { vi } from 'vitest';
import { DEFAULT_FILE } from '../../src/config/load/default-file.ts';
import { realFiles } from '../../src/config/load/file-access.ts';
import { type CliResult, runInProcess } from './run-in-process.ts';

/** @param file takes the place of the default configuration file */
export async function runBesideFile(args: readonly string[], env: Readonly<Record<string, string>>, file: string): Promise<CliResult> {
  const original = { ...realFiles };
  const redirected = (path: string): string => (path === DEFAULT_FILE ? file : path);
  using _stat = vi.spyOn(realFiles, 'stat').mockImplementation((path) => original.stat(redirected(path)));
  using _read = vi.spyOn(realFiles, 'read').mockImplementation((path) => original.read(redirected(path)));
  return await runInProcess(args, { env });
}
