/**
 * Builds members in a child process, so that a test can kill it or give it a private mount. It takes the options as a
 * JSON argument and prints the report as a single line.
 */
import { readFileSync } from 'node:fs';
import { flushCompileCache } from 'node:module';
import { errorDetails } from '../../../src/errors.ts';
import { buildMembers } from '../../../src/restore/build/build.ts';
import type { BuildRequest } from '../../../src/restore/build/types.ts';
import { newCluster, parseInitialCluster } from '../../../src/restore/build/identity.ts';
import { restoreContext, snapshotSource, FULL_CONTENT } from '../../support/restore/database-source.ts';

export interface BuildSpec extends Partial<Pick<BuildRequest, 'minor' | 'builder' | 'etcdutl' | 'replace' | 'owner' | 'content'>> {
  /** Path of the snapshot. */
  readonly snapshot: string;
  readonly initialCluster: string;
  readonly token?: string;
  readonly targets: readonly { readonly member: string; readonly dataDir: string; readonly walDir?: string }[];
  readonly scratchDirectory: string;
}

export type BuildReport =
  | {
      readonly ok: true;
      readonly kept: readonly string[];
      readonly builder: string;
      readonly reason: string;
      readonly hash: number;
      readonly warnings: readonly string[];
    }
  | { readonly ok: false; readonly code: string; readonly message: string; readonly hint?: string };

export function requestOf(spec: BuildSpec): BuildRequest {
  return {
    source: snapshotSource(readFileSync(spec.snapshot)),
    cluster: newCluster(parseInitialCluster(spec.initialCluster), spec.token ?? 'token'),
    targets: spec.targets.map(({ member, dataDir, walDir }) => ({ member, dataDir, walDir })),
    content: spec.content ?? FULL_CONTENT,
    minor: spec.minor ?? '3.6',
    builder: spec.builder ?? 'native',
    etcdutl: spec.etcdutl,
    replace: spec.replace === true,
    owner: spec.owner,
    acceptSuspect: false,
    attempt: 1,
    scratchDirectory: spec.scratchDirectory,
  };
}

export async function runBuild(spec: BuildSpec): Promise<BuildReport> {
  try {
    const { targets, builder, record, warnings } = await buildMembers(requestOf(spec), restoreContext());
    return {
      ok: true,
      kept: targets.flatMap(({ kept }) => kept),
      builder: builder.name,
      reason: builder.reason,
      hash: record.hash,
      warnings,
    };
  } catch (error) {
    return { ok: false, ...errorDetails(error) };
  }
}

if (import.meta.main) {
  // Node writes the compile cache on exit, which a killed process never reaches.
  flushCompileCache();
  process.stdout.write(JSON.stringify(await runBuild(JSON.parse(process.argv[2]!) as BuildSpec)));
}
