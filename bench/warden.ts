import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Gateway } from '../test/support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { bundle } from '../tools/package/bundle.ts';
import { makeExecutable } from '../tools/package/executable.ts';
import { benchDirectory } from './databases.ts';
import { measure, type Run } from './measure.ts';
import type { Candidate } from './rounds.ts';

/** The executable that the Debian package installs. */
export const EXECUTABLE = join(benchDirectory(), 'etcd-warden');

/** The limit for the peak memory of a backup, for databases of up to 8 GiB. */
export const BACKUP_RSS_MIB = { goal: 220, limit: 250 };

export async function buildWarden(): Promise<void> {
  const work = temporaryDirectory('bench-executable', benchDirectory());
  const file = join(work, 'etcd-warden');
  await makeExecutable({ bundle: await bundle(), node: process.execPath, runs: true, work, file });
  // Install a copy, as users do. The kernel maps more pages of the file that was just injected, which adds 15 MiB of RSS.
  copyFileSync(file, EXECUTABLE);
  removeDirectory(work);
}

export interface BackupOptions {
  readonly endpoint: string;
  /** A directory, or s3://bucket/prefix. */
  readonly to: string;
  readonly gateway?: Gateway;
  /** An age recipient. */
  readonly recipient?: string;
  readonly flags?: readonly string[];
}

/** Measures one `etcd-warden backup`, which exits with code 0 only if the backup is complete. */
export function measureBackup({ endpoint, to, gateway, recipient, flags = [] }: BackupOptions): Promise<Run> {
  const args = ['backup', '--endpoints', endpoint, '--to', to, ...flags];
  if (gateway !== undefined) args.push(...s3Flags(gateway));
  if (recipient !== undefined) args.push('--recipients', recipient);
  return measureWarden(args, gateway === undefined ? {} : awsEnvironment(gateway));
}

let executable = EXECUTABLE;

/** Returns the candidate, followed by the same command of another executable, if there is one. */
export function besideOther(candidate: Candidate, other: string | undefined): Candidate[] {
  if (other === undefined) return [candidate];
  const run = (): Promise<Run> => {
    executable = other;
    return candidate.run().finally(() => (executable = EXECUTABLE));
  };
  const name = `${candidate.name}, other executable`;
  return [
    { ...candidate, reference: name },
    { ...candidate, name, run, limits: {} },
  ];
}

/** Measures the executable from process start to exit. */
export async function measureWarden(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<Run> {
  // Use a fresh state directory. An older one may list backups that have since been deleted from the store.
  const state = temporaryDirectory('bench-state', benchDirectory());
  const run = await measure(executable, args, { STATE_DIRECTORY: state, ...env });
  removeDirectory(state);
  return run;
}

export function s3Flags({ endpoint, region }: Pick<Gateway, 'endpoint' | 'region'>): string[] {
  return ['--s3-endpoint', endpoint, '--s3-region', region];
}

export function awsEnvironment(gateway: Gateway): Record<string, string> {
  return {
    AWS_ACCESS_KEY_ID: gateway.accessKey,
    AWS_SECRET_ACCESS_KEY: gateway.secretKey,
    AWS_DEFAULT_REGION: gateway.region,
    AWS_EC2_METADATA_DISABLED: 'true',
  };
}
