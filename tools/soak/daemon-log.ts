import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Daemon } from '../../test/support/run-warden.ts';
import { printLine } from '../demo/output.ts';

/** The soak directory is deleted on exit, so this saves the log that explains a failure elsewhere. */
export function saveDaemonLog(daemon: Daemon): void {
  const log = join(mkdtempSync(join(tmpdir(), 'etcd-warden-soak-')), 'daemon.log');
  writeFileSync(log, daemon.output());
  printLine(`daemon log: ${log}`);
}
