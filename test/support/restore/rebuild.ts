/** Restores from a plain snapshot, like a user who has a file but no store. */
import { tmpdir } from 'node:os';
import { program, type EtcdMinor } from '../../../tools/programs.ts';
import type { Config } from '../../../src/config/types.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import type { MemberHash } from '../../../src/etcd/types.ts';
import { openFileSource } from '../../../src/restore/build/snapshot-source.ts';
import { buildMembers } from '../../../src/restore/build/build.ts';
import { deriveToken, newCluster, parseInitialCluster } from '../../../src/restore/build/identity.ts';
import type { Builder, BuildResult, Content, RestoreContext } from '../../../src/restore/build/types.ts';
import { openDataDirSource } from '../../../src/restore/from-member/data-dir-source.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { initialClusterOf, type Site } from './restored-cluster.ts';

export const FULL_CONTENT: Content = { revision: undefined, only: [], without: [], defragmented: false, bump: 'none' };

export interface RebuildOptions {
  readonly file?: string;
  /** The data directory of a stopped member, in place of a file. */
  readonly dataDir?: string;
  readonly minor: EtcdMinor;
  /** All members of the new cluster. */
  readonly sites: readonly Site[];
  /** The members that this call builds; all by default. */
  readonly make?: readonly Site[];
  readonly builder?: Builder;
  readonly content?: Partial<Content>;
  readonly attempt?: number;
}

export async function rebuild({
  file,
  dataDir,
  minor,
  sites,
  make = sites,
  builder = 'native',
  content: overrides = {},
  attempt = 1,
}: RebuildOptions): Promise<BuildResult> {
  const { signal } = new AbortController();
  const context: RestoreContext = { logger: silentLogger, signal, progress: () => {}, now: () => new Date() };
  // No other part of the configuration is used.
  const config = { stateDir: tmpdir() } as Config;
  const content = { ...FULL_CONTENT, ...overrides };
  const source =
    dataDir === undefined
      ? await openFileSource(file!, undefined, { ...context, config })
      : await openDataDirSource(
          { path: dataDir, walDir: undefined, onto: undefined, etcd: program('etcd', minor), directory: tmpdir(), planned: false },
          { ...context, config },
        );
  try {
    const initialCluster = parseInitialCluster(initialClusterOf(sites));
    return await buildMembers(
      {
        source,
        cluster: newCluster(initialCluster, deriveToken({ identity: source.identity, initialCluster, attempt, content })),
        targets: make.map((site) => ({ member: site.name, dataDir: site.dataDir, walDir: undefined })),
        content,
        minor,
        builder,
        etcdutl: program(minor === '3.4' ? 'etcdctl' : 'etcdutl', minor),
        replace: false,
        owner: undefined,
        acceptSuspect: false,
        attempt,
        scratchDirectory: tmpdir(),
      },
      context,
    );
  } finally {
    await source.close();
  }
}

/** Returns one member's HashKV at a revision; 0n means its newest. */
export async function hashAt(
  endpoint: string,
  revision: bigint,
  credentials?: { readonly user: string; readonly password: string },
): Promise<MemberHash> {
  const client = new MemberClient(
    {
      name: 'hash',
      endpoints: [endpoint],
      ...(credentials === undefined ? {} : { user: credentials.user, password: () => credentials.password }),
      requestTimeoutMs: 5_000,
      dialTimeoutMs: 5_000,
      streamIdleTimeoutMs: 5_000,
      discover: false,
    },
    endpoint,
  );
  try {
    return await client.hashKv(revision, { timeoutMs: 10_000 });
  } finally {
    client.close();
  }
}
