/**
 * Builds a V8 code cache, which cuts a command's time to first output by a quarter. V8 caches only functions that have
 * been called, so this module runs a few commands, without a cluster.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, globSync, mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from './bundle.ts';
import { EXECUTABLE_FLAGS, SNAPSHOT_FLAGS, snapshotScriptOf } from './snapshot.ts';

/** Nothing listens on port 1 of this host. */
const CLUSTER = ['--endpoints', 'http://127.0.0.1:1'];
const PEER = ['--initial-advertise-peer-urls', 'http://127.0.0.1:1'];
const DATABASE = join(ROOT, 'test/fixtures/release-0.1.0/etcd/member/snap/db');
const EMPTY_LISTING = '<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>';

/** This exit code must match record.cjs. */
const CACHE_REJECTED_EXIT_CODE = 113;

/** These are the commands that users and scripts wait for. Each runs before the next is requested. */
function* commandsOf(home: string, s3Endpoint: string): Generator<string[]> {
  yield ['backup', ...CLUSTER, '--to', 'store'];
  // The store is still empty: with a backup and without addresses, a restore would probe the etcd of this host.
  yield ['restore', 'latest', '--from', 'store', '--data-dir', 'member'];
  yield ['import', DATABASE, '--to', 'store'];
  yield ['status', ...CLUSTER, '--from', 'store'];
  yield ['list', '--from', 'store'];
  yield ['verify', 'latest', '--from', 'store'];
  yield ['get', 'latest', '/shop/item1', '--from', 'store'];
  yield ['restore', importedIdIn(home), '--from', 'store', '--data-dir', 'member', ...CLUSTER, ...PEER];
  yield ['list', '--from', 's3://bucket', '--s3-endpoint', s3Endpoint, '--s3-region', 'us-east-1'];
}

/** A restore takes an imported backup only by its ID. */
function importedIdIn(home: string): string {
  const [object = ''] = globSync('*.db.zst', { cwd: join(home, 'store/default') });
  return object.replace('.db.zst', '');
}

/**
 * @param node the Node binary of the executable
 * @param directory contains the executable's assets
 * @returns the path of the asset `compiled` (load.cjs)
 */
export async function buildCodeCache(node: string, directory: string): Promise<string> {
  const home = join(directory, 'home');
  mkdirSync(join(home, 'store'), { recursive: true });
  const [script, snapshot] = [join(home, 'record.cjs'), join(home, 'record.blob')];
  writeFileSync(script, snapshotScriptOf('record.cjs', 'load.cjs'));
  await promisify(execFile)(node, [...SNAPSHOT_FLAGS, '--snapshot-blob', snapshot, '--build-snapshot', script], { env: {} });
  await using bucket = createServer((_, response) => response.end(EMPTY_LISTING)).listen(0, '127.0.0.1');
  await once(bucket, 'listening');
  const env = {
    HOME: home,
    // Otherwise, commands run as root would write their state to /var/lib.
    STATE_DIRECTORY: join(home, 'state'),
    RECORD: directory,
    AWS_ACCESS_KEY_ID: 'none',
    AWS_SECRET_ACCESS_KEY: 'none',
    AWS_EC2_METADATA_DISABLED: 'true',
  };
  for (const command of commandsOf(home, `http://127.0.0.1:${(bucket.address() as AddressInfo).port}`)) {
    const args = [...EXECUTABLE_FLAGS, '--snapshot-blob', snapshot, 'etcd-warden', ...command];
    const [status, signal] = await once(spawn(node, args, { cwd: home, env, timeout: 60_000, stdio: 'ignore' }), 'exit');
    if (status === CACHE_REJECTED_EXIT_CODE) throw new Error(`V8 rejected its own code cache for \`${command.join(' ')}\``);
    if (signal !== null) throw new Error(`\`${command.join(' ')}\` was ended by ${signal}`);
  }
  const compiled = join(directory, 'compiled');
  if (!existsSync(compiled)) throw new Error('V8 produced no code cache');
  return compiled;
}
