/** Chooses the database builder, and runs etcd's own tool if that is the choice. */
import { spawn } from 'node:child_process';
import { chmod, open, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { diskError } from '../../archive/disk-errors.ts';
import { withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { removeTree } from '../../disk/directories.ts';
import { asError, refused, WardenError } from '../../errors.ts';
import { readHead } from '../../mvcc/head.ts';
import { isErrno } from '../../util/errno.ts';
import { abortAfter, isTimeUp } from '../../util/timeouts.ts';
import { measureDatabase } from './database/measure.ts';
import { withRepairs } from './database/verified.ts';
import type { Staging } from './directory/staging.ts';
import { initialClusterOf } from './identity.ts';
import type {
  Builder,
  BuilderChoice,
  BuildRequest,
  BuiltDatabase,
  Content,
  DatabaseRead,
  DatabaseSink,
  EtcdMinor,
  NewCluster,
  RestoreContext,
  RestoreSource,
} from './types.ts';
import { findRestoreTool, minimalEnvironment, restoreTool } from './versions.ts';

// Chooses the database builder: etcd's own tool or etcd-warden. The native builder needs half the time and disk space.
// The tool is preferred if the user names it, and for a release that may still change its format. Anything that the tool
// does not support is built natively.

/** The stable releases for which test/integration/restore compares the database and the WAL of both builders. */
const EQUAL_MINORS: readonly EtcdMinor[] = ['3.5', '3.6', '3.7'];

export interface BuilderOptions {
  readonly builder: 'auto' | Builder;
  /** The path of the tool; undefined means that the PATH is searched. */
  readonly etcdutl: string | undefined;
  readonly minor: EtcdMinor;
  readonly content: Content;
  /** The backup is known to contain active alarms. */
  readonly alarms: boolean;
}

export interface ChosenBuilder extends BuilderChoice {
  readonly binary: string | undefined;
}

export async function chooseBuilder(options: BuilderOptions, signal: AbortSignal): Promise<ChosenBuilder> {
  const { builder, minor, etcdutl } = options;
  const native = (reason: string): ChosenBuilder => {
    if (builder === 'etcdutl') throw cannotBuild(reason);
    return { name: 'native', reason, binary: undefined };
  };
  if (builder === 'native') return native('as requested');
  const limitation = toolLimitation(options);
  if (limitation !== undefined && builder === 'etcdutl') throw cannotBuild(limitation, flagsForTool(options));
  if (limitation !== undefined) return native(limitation);
  if (builder === 'auto' && minor === '3.4') return native('etcdctl 3.4 would leave the members of the old cluster in the database');
  if (builder === 'auto' && etcdutl === undefined && EQUAL_MINORS.includes(minor))
    return native(`it writes the same data as the tool of release ${minor}, and is faster`);
  const tool = restoreTool(minor);
  const found = await findRestoreTool(etcdutl ?? tool, minor, signal);
  if (typeof found === 'string') return native(found);
  const reason = builder === 'auto' ? `${tool} ${found.version} supports everything that was requested` : 'as requested';
  return { name: 'etcdutl', reason, binary: found.path };
}

/** @returns why etcd's own tool cannot fulfill the request; undefined if it can */
function toolLimitation({ minor, content, alarms }: Omit<BuilderOptions, 'builder' | 'etcdutl'>): string | undefined {
  const tool = restoreTool(minor);
  if (content.revision !== undefined) return `${tool} cannot restore an older revision`;
  if (content.only.length > 0 || content.without.length > 0) return `${tool} cannot exclude keys`;
  if (content.defragmented) return `${tool} copies the database without defragmenting it`;
  if (alarms) return `${tool} keeps the alarms of the snapshot`;
  if (content.bump !== 'none') return `${tool} bumps revisions by adding a record with an empty key that is never removed`;
  if (content.keepsRaftIndex === true) return `${tool} cannot keep the raft index`;
  if (content.leaderKeys === 'omit') return `${tool} cannot omit leader keys`;
  return undefined;
}

/** @returns the flags that turn off the defaults which the tool lacks; none if that is not enough */
function flagsForTool(options: BuilderOptions): string[] {
  const { content } = options;
  if (toolLimitation({ ...options, content: { ...content, bump: 'none', leaderKeys: 'keep' } }) !== undefined) return [];
  return [...(content.bump === 'none' ? [] : ['--no-bump']), ...(content.leaderKeys === 'omit' ? ['--keep-leader-keys'] : [])];
}

export function cannotBuild(reason: string, flags: readonly string[] = []): WardenError {
  const withTool = flags.length === 0 ? '' : `. To use the tool anyway, add \`${flags.join(' ')}\`, and restart every client of etcd`;
  return refused(`the etcdutl builder cannot be used: ${reason}`, `use --builder native, or omit --builder${withTool}`);
}

// Builds a member's database with etcd's own tool: etcdutl, or etcdctl for 3.4.

const MAX_OUTPUT_BYTES = 16 * 1024;
/** The tool copies the file, hashes it, and opens it three times. The timeout allows for that even on a slow disk. */
const MIN_BYTES_PER_SECOND = 2 * 2 ** 20;
const BASE_TIMEOUT_MS = 5 * 60_000;

/**
 * Writes only `staging.database`. The WAL is written natively for every member.
 * @returns the reason if reading the full backup shows that the tool cannot build it
 */
export async function buildWithEtcdutl(
  request: BuildRequest,
  binary: string,
  staging: Staging,
  context: RestoreContext,
): Promise<BuiltDatabase | string> {
  const { cluster, source } = request;
  const { signal, progress } = context;
  const plain = join(staging.directory, 'snapshot.db');
  const outputDir = join(staging.directory, 'made');
  try {
    const read = await writePlain(source, plain, context);
    const limitation = toolLimitation({ ...request, alarms: await hasAlarms(plain, signal) });
    if (limitation !== undefined) return limitation;
    progress({ step: 'build', message: `running ${binary}`, totalBytes: read.databaseBytes });
    await runTool(binary, argumentsFor(cluster, staging.location.target.member, plain, outputDir), read.databaseBytes, signal);
    await rm(plain, { force: true });
    await moveDatabase(join(outputDir, 'member', 'snap', 'db'), staging.database);
    const repairs: string[] = [];
    const measured = await measureDatabase(staging.database, cluster, context, (warning) => repairs.push(warning));
    return {
      ...measured,
      source: withRepairs(read, repairs),
      builder: 'etcdutl',
      raisedFrom: undefined,
      logOffset: 0n,
      droppedAlarms: 0,
      orphanedLeases: 0,
    };
  } finally {
    await rm(plain, { force: true });
    await removeTree(outputDir);
  }
}

function argumentsFor(cluster: NewCluster, name: string, plain: string, outputDir: string): readonly string[] {
  return [
    'snapshot',
    'restore',
    plain,
    `--name=${name}`,
    `--data-dir=${outputDir}`,
    `--initial-cluster=${initialClusterOf(cluster)}`,
    `--initial-cluster-token=${cluster.token}`,
    `--initial-advertise-peer-urls=${cluster.members.find((member) => member.name === name)!.peerUrls.join(',')}`,
  ];
}

async function runTool(path: string, args: readonly string[], bytes: number, signal: AbortSignal): Promise<void> {
  const timeoutMs = BASE_TIMEOUT_MS + Math.ceil((bytes / MIN_BYTES_PER_SECOND) * 1000);
  const limited = abortAfter(timeoutMs, signal);
  const child = spawn(path, args, {
    env: minimalEnvironment(),
    stdio: ['ignore', 'pipe', 'pipe'],
    killSignal: 'SIGKILL',
    signal: limited,
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(-MAX_OUTPUT_BYTES);
    });
  let failure: Error | undefined;
  child.on('error', (error) => {
    failure = error;
  });
  // A killed child emits `error` first. It can still write to the staging directory until `close`.
  const code = await new Promise<number | string>((resolve) => {
    child.once('close', (exit, killed) => resolve(exit ?? killed ?? 'an unknown signal'));
  });
  if (signal.aborted) throw asError(signal.reason);
  const hint = 'use --builder native';
  if (isTimeUp(limited)) throw new WardenError('timeout', `${path} did not finish within ${timeoutMs} ms and was killed`, { hint });
  if (code === 0 && failure === undefined) return;
  throw new WardenError('failed', `${path} failed: ${failure?.message ?? lastLine(output)} (${code})`, { hint, cause: failure });
}

function lastLine(output: string): string {
  const lines = output.split('\n').filter((line) => line.trim() !== '');
  return lines.findLast((line) => line.startsWith('Error')) ?? lines.at(-1) ?? 'no output';
}

async function moveDatabase(from: string, to: string): Promise<void> {
  try {
    await rename(from, to);
    await chmod(to, 0o600);
  } catch (error) {
    if (isErrno(error, 'ENOENT')) throw new WardenError('failed', `the tool reported success, but did not create ${from}`);
    throw await diskError(error, 'move the database from', from, 0);
  }
}

/** Writes the database followed by its SHA-256, which the tool checks. The source itself may have no trailer. */
async function writePlain(source: RestoreSource, path: string, { signal, progress }: RestoreContext): Promise<DatabaseRead> {
  const { databaseBytes, name } = source;
  const handle = await open(path, 'ax', 0o600).catch(async (error: unknown) => {
    throw await diskError(error, 'create', path, databaseBytes);
  });
  let length = 0;
  async function append(block: Buffer): Promise<void> {
    await handle.appendFile(block).catch(async (error: unknown) => {
      throw await diskError(error, 'write', path, Math.max(0, databaseBytes - length));
    });
    length += block.length;
  }
  try {
    const sink: DatabaseSink = {
      async write(block) {
        await append(block);
        progress({ step: 'read', bytes: length, totalBytes: databaseBytes, subject: name });
      },
      async restart() {
        length = 0;
        await handle.truncate(0);
      },
    };
    const read = await source.readInto(sink, signal);
    await append(Buffer.from(read.databaseSha256, 'hex'));
    return read;
  } finally {
    await handle.close();
  }
}

function hasAlarms(path: string, signal: AbortSignal): Promise<boolean> {
  return withFile(path, async (file) => (await readHead(await openBolt(file, signal), signal)).alarms.length > 0);
}
