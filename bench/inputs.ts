/** The inputs of `restore` and `verify`: a store with one backup, and an `etcdctl` snapshot of the same database. */
import { existsSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { program } from '../tools/programs.ts';
import { benchDirectory, type Database, startMemberWith } from './databases.ts';
import { measure, type Run } from './measure.ts';
import { measureBackup } from './warden.ts';

export interface Inputs {
  readonly store: string;
  readonly plain: string;
  /** Earlier commands leave records here. After a verification, the next one has less to do. */
  readonly checks: string;
}

export function inputsIn(directory: string): Inputs {
  const store = join(directory, 'store');
  return { store, plain: join(directory, 'plain.db'), checks: join(store, 'default/checks') };
}

export function saveSnapshot(endpoint: string, file: string): Promise<Run> {
  return measure(program('etcdctl', '3.6'), [`--endpoints=${endpoint}`, 'snapshot', 'save', file]);
}

/** Moves a directory with complete inputs to where later runs find it. */
export function keepInputs(database: Database, directory: string): void {
  removeDirectory(keptDirectory(database));
  renameSync(directory, keptDirectory(database));
}

export async function prepareInputs(database: Database, keep: boolean): Promise<Inputs & Disposable> {
  let directory = keptDirectory(database);
  if (!keep || !existsSync(directory)) {
    const staging = temporaryDirectory('bench', benchDirectory());
    await using cluster = await startMemberWith(database);
    await measureBackup({ endpoint: cluster.endpoints[0]!, to: inputsIn(staging).store });
    await saveSnapshot(cluster.endpoints[0]!, inputsIn(staging).plain);
    if (keep) keepInputs(database, staging);
    else directory = staging;
  }
  // Warms the page cache, so that both tools read from it in the first round too.
  await measure('find', [directory, '-type', 'f', '-exec', 'dd', 'if={}', 'of=/dev/null', 'bs=1M', 'status=none', ';']);
  return { ...inputsIn(directory), [Symbol.dispose]: () => (keep ? undefined : removeDirectory(directory)) };
}

function keptDirectory(database: Database): string {
  return join(benchDirectory(), `inputs-${database}`);
}
