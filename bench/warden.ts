import { join } from 'node:path';
import type { Gateway } from '../test/support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { bundle } from '../tools/package/bundle.ts';
import { makeExecutable } from '../tools/package/executable.ts';
import { benchDirectory } from './databases.ts';
import { measure, type Run } from './measure.ts';

/** The executable that the Debian package installs. */
export const EXECUTABLE = join(benchDirectory(), 'etcd-warden');

export async function buildWarden(): Promise<void> {
  const work = temporaryDirectory('bench-executable', benchDirectory());
  await makeExecutable({ bundle: await bundle(), node: process.execPath, runs: true, work, file: EXECUTABLE });
  removeDirectory(work);
}

export interface BackupOptions {
  readonly endpoint: string;
  /** A directory, or s3://bucket/prefix. */
  readonly to: string;
  readonly gateway?: Gateway;
  /** An age recipient. */
  readonly recipient?: string;
  /** Also builds the key index after the backup. */
  readonly index?: boolean;
}

/** Measures one `etcd-warden backup`, from process start to exit. */
export async function measureBackup({ endpoint, to, gateway, recipient, index = false }: BackupOptions): Promise<Run> {
  // Use a fresh state directory. An older one may list backups that have since been deleted from the store.
  const state = temporaryDirectory('bench-state', benchDirectory());
  const flags = ['--endpoints', endpoint, '--to', to, '--state-dir', state, '--json', '--quiet'];
  if (gateway !== undefined) flags.push('--s3-endpoint', gateway.endpoint, '--s3-region', gateway.region);
  if (recipient !== undefined) flags.push('--recipients', recipient);
  if (!index) flags.push('--no-index');
  // On a slow host, the proof would otherwise be skipped for a member with 2 million records.
  flags.push('--proof-max-stall', '1m');
  const run = await measure(EXECUTABLE, ['backup', ...flags], gateway === undefined ? {} : awsEnvironment(gateway));
  removeDirectory(state);
  const { outcome } = JSON.parse(run.stdout) as { outcome: string };
  if (outcome !== 'complete') throw new Error(`the backup outcome is ${outcome}:\n${run.stdout}`);
  return run;
}

export function awsEnvironment(gateway: Gateway): Record<string, string> {
  return {
    AWS_ACCESS_KEY_ID: gateway.accessKey,
    AWS_SECRET_ACCESS_KEY: gateway.secretKey,
    AWS_DEFAULT_REGION: gateway.region,
    AWS_EC2_METADATA_DISABLED: 'true',
  };
}
