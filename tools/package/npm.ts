import { execFileSync } from 'node:child_process';

/** Runs npm. Under `npm run`, it uses the npm that started this script. */
export function npm(args: readonly string[], cwd: string): string {
  const script = process.env['npm_execpath'];
  const [command, ...before] = script === undefined ? ['npm'] : [process.execPath, script];
  return execFileSync(command, [...before, ...args, '--loglevel=error'], { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] });
}
