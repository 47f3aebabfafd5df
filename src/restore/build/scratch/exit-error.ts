/** Explains why an etcd process started by etcd-warden exited unexpectedly. */
import { WardenError } from '../../../errors.ts';
import type { GuardedProcess } from './guarded-process.ts';

/** Uses the etcd output to decide whether the backup is at fault. It is not if etcd reports a problem with the host. */
export function etcdExitError(etcd: GuardedProcess, code: number): WardenError {
  const output = etcd.output();
  const last = lastError(output);
  const why = last === undefined ? '' : `: ${last}`;
  if (/no space left on device|disk quota exceeded/i.test(output))
    return new WardenError('disk-full', `the scratch etcd ran out of disk space${why}`);
  if (code === 126 || code === 127) return new WardenError('failed', `the scratch etcd cannot be run${why}`);
  if (code > 128)
    return new WardenError('failed', `the scratch etcd was killed by signal ${code - 128}`, {
      hint: 'the host may have run out of memory: etcd maps the entire database into memory',
    });
  if (/address already in use|too many open files|cannot allocate memory|permission denied|flag provided but not defined/i.test(output))
    return new WardenError('failed', `the scratch etcd did not start${why}`);
  return new WardenError('verification-failed', `etcd failed to run on the restored data (exit code ${code})${why}`);
}

/** Returns the message and error of the last error line, but no other fields, which may contain keys. A panic is plain text. */
function lastError(output: string): string | undefined {
  const lines = output.trim().split('\n');
  for (const line of lines.toReversed()) {
    const found = /"level":"(?:error|fatal|panic|dpanic)".*?"msg":("(?:[^"\\]|\\.)*")(?:.*?"error":("(?:[^"\\]|\\.)*"))?/.exec(line);
    if (found !== null) return [found[1], found[2]].flatMap((text) => (text === undefined ? [] : [String(JSON.parse(text))])).join(': ');
    if (/^(panic|fatal error): /.test(line)) return line.slice(0, 200);
  }
  return undefined;
}
