// @programs age etcd-3.6 versitygw zstd
/** Tests the files that are stored with a backup: certificates, keys and tokens, which etcd does not hold. */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import type { PruneResult } from '../../../src/backup/cleanup/prune.ts';
import type { CopyLine } from '../../../src/backup/transfer/copy.ts';
import { program } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { run, until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { readManifest } from '../../support/restore/recover.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { runWarden, startDaemon, WARDEN } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

/** The commands from the documentation, verbatim. */
const MANUAL_RECOVERY_SCRIPT = /```sh files-by-hand\n(.*?)```/s.exec(
  readFileSync(new URL('../../../docs/reference/formats.md', import.meta.url), 'utf8'),
)![1]!;

const SECRET = 'this-is-the-key-of-the-certificate-authority';
const LONG = `${'long-name-'.repeat(15)}.crt`;
const FILES = /\.files\.tar\.zst\.age$/;

let cluster: Cluster;
let gateway: Gateway;
let keys: string;
let identity: string;
let recipient: string;
let directory: string;
/** Stands in for the directory that the user configures. */
let hostFiles: string;
let buckets = 0;

beforeAll(async () => {
  [cluster, gateway] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startGateway()]);
  // Without any keys, backups cannot be recognized as coming from the same etcd.
  await cluster.fill({ keys: 20, valueBytes: 100, seed: 1 });
  keys = temporaryDirectory('files-identity');
  identity = join(keys, 'identity.txt');
  await run(program('age-keygen'), ['-o', identity]);
  recipient = /age1\w+/.exec(readFileSync(identity, 'utf8'))![0];
});
afterAll(async () => {
  await Promise.all([cluster?.stop(), gateway?.stop()]);
  removeDirectory(keys);
});
beforeEach(async () => {
  directory = temporaryDirectory('files');
  hostFiles = join(directory, 'etc/kubernetes');
  mkdirSync(join(hostFiles, 'pki/etcd'), { recursive: true });
  writeFileSync(join(hostFiles, 'pki/ca.key'), SECRET);
  chmodSync(join(hostFiles, 'pki/ca.key'), 0o600);
  writeFileSync(join(hostFiles, 'pki/etcd', LONG), 'certificate');
  writeFileSync(join(hostFiles, 'pki/schlüssel 密钥'), 'x');
  chmodSync(join(hostFiles, 'pki/schlüssel 密钥'), 0o444);
  symlinkSync('../ca.key', join(hostFiles, 'pki/etcd/current'));
  utimesSync(join(hostFiles, 'pki/ca.key'), 1_700_000_000, 1_700_000_000);
  await gateway.createBucket(`files-${++buckets}`);
  return () => removeDirectory(directory);
});

function subject(
  backup: Readonly<Record<string, unknown>>,
  more: { readonly vault?: true; readonly retention?: object; readonly kubernetes?: object } = {},
): Product {
  return product({
    directory: join(directory, 'product'),
    cluster,
    s3: { gateway, bucket: `files-${buckets}` },
    clusterOptions: {
      coordinate: false,
      encryption: { recipients: [recipient] },
      retention: more.retention ?? { keepLast: 10 },
      kubernetes: more.kubernetes ?? {},
      backup: { files: [hostFiles], ...backup },
    },
    ...(more.vault === undefined
      ? {}
      : {
          options: {
            stores: {
              disk: { type: 'local', path: join(directory, 'product/backups') },
              vault: { type: 'local', path: join(directory, 'vault') },
            },
          },
        }),
  });
}

interface CliResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  json<T>(): T;
}

async function warden({ configPath }: Product, ...args: readonly string[]): Promise<CliResult> {
  const output = recordedOutput();
  const code = await runCli([...args, '--config', configPath], { env: {}, output });
  const stdout = output.printed.join('\n');
  return { code, stdout, stderr: output.errLines.join('\n'), json: <T>() => JSON.parse(stdout) as T };
}

/** Adds the identity to the configuration. Private keys are normally not on the host that takes backups. */
function configureIdentity({ configPath }: Product): void {
  writeFileSync(configPath, readFileSync(configPath, 'utf8').replace('encryption:', `encryption:\n      identityFile: ${identity}`));
}

/** Lists the file archives in a store. */
function filesIn(store: string): string[] {
  return existsSync(join(store, 'main')) ? readdirSync(join(store, 'main')).filter((name) => FILES.test(name)) : [];
}

/** Lists the names, modes, times, links and contents under a directory. */
function tree(root: string): unknown[] {
  return readdirSync(root, { recursive: true, encoding: 'utf8' })
    .toSorted()
    .map((name) => {
      const path = join(root, name);
      const stats = lstatSync(path);
      const content = stats.isSymbolicLink() ? readlinkSync(path) : stats.isFile() ? readFileSync(path, 'utf8') : '';
      return [name, stats.mode.toString(8), stats.uid, stats.gid, Math.round(stats.mtimeMs), content];
    });
}

const unpacked = (to: string): string => join(to, hostFiles.slice(1));

describe('files stored with a backup', () => {
  test('can be recovered manually from a directory and from a bucket, with age, zstd and tar', async () => {
    const instance = subject({});
    const result = await instance.backup();
    expect(result).toMatchObject({ outcome: 'complete', files: { count: 7, missing: 0 } });
    const { files, stored } = readManifest(instance.disk, result);
    expect(files).toMatchObject({ paths: [hostFiles], count: 7, plainBytes: SECRET.length + 12 });
    expect(stored.encryption).toBe('age');
    const path = `main/${result.id}.files.tar.zst.age`;
    for (const [index, store] of [instance.disk, join(gateway.root, `files-${buckets}`)].entries()) {
      const out = join(directory, `by-hand-${index}`);
      const env = {
        PATH: [program('age'), program('zstd')]
          .map((each) => join(each, '..'))
          .concat(process.env['PATH']!)
          .join(':'),
      };
      execFileSync('sh', ['-c', MANUAL_RECOVERY_SCRIPT], { env: { ...env, FILES: join(store, path), OUT: out, IDENTITY: identity } });
      expect(tree(unpacked(out))).toEqual(tree(hostFiles));
    }
  });

  test('are listed by `show`, and exported with owner and mode, but only with the identity', async () => {
    const instance = subject({});
    // Run in a separate process, because the log is part of the output to check.
    const backupRun = await runWarden(['backup', '--log-level', 'trace', '--config', instance.configPath]);
    expect(backupRun.code).toBe(0);
    const shown = await warden(instance, 'show', 'latest');
    expect(shown.stdout).toContain(hostFiles);
    expect(backupRun.stdout + backupRun.stderr + shown.stdout).not.toContain(SECRET);
    rmSync(instance.disk, { recursive: true });
    const out = join(directory, 'out');
    const args = ['export', 'latest', '--files', out];
    expect(await warden(instance, ...args, '--from', 's3')).toMatchObject({
      code: 12,
      stderr: expect.stringContaining('--identity-file') as string,
    });
    expect(existsSync(out)).toBe(false);
    const fromS3 = ['--from', 's3'];
    configureIdentity(instance);
    const exported = await warden(instance, ...args, ...fromS3);
    expect(exported).toMatchObject({ code: 0, stdout: expect.stringContaining('saved 3 files') as string });
    expect(tree(unpacked(out))).toEqual(tree(hostFiles));
    const listed = `"$0" "$1" export latest --files - --from s3 --config "$2" | tar --list`;
    expect(execFileSync('sh', ['-c', listed, process.execPath, WARDEN, instance.configPath], { encoding: 'utf8' })).toContain(
      '/pki/ca.key\n',
    );
    expect(await warden(instance, ...args, ...fromS3)).toMatchObject({ code: 14, stderr: expect.stringContaining('--force') as string });
    writeFileSync(join(unpacked(out), 'pki/ca.key'), 'spoilt');
    expect((await warden(instance, ...args, ...fromS3, '--force')).code).toBe(0);
    expect(readFileSync(join(unpacked(out), 'pki/ca.key'), 'utf8')).toBe(SECRET);
  });

  test('that a backup of Kubernetes lacks are a finding, which one option silences', async () => {
    const codes = async (instance: ReturnType<typeof subject>): Promise<string> => {
      await instance.backup();
      return (await warden(instance, 'status', '--json')).stdout;
    };
    await cluster.etcdctl(['put', '/registry/namespaces/default', 'x']);
    onTestFinished(async () => void (await cluster.etcdctl(['del', '--prefix', '/registry/'])));
    expect(await codes(subject({ files: [] }))).toContain('"control-plane-keys-missing"');
    expect(await codes(subject({ files: [] }, { kubernetes: { checkFiles: false } }))).not.toContain('control-plane-keys-missing');
  });

  test('never prevent an etcd backup', async () => {
    const instance = subject({ files: [hostFiles, join(directory, 'missing'), join(directory, 'image')] });
    writeFileSync(join(directory, 'image'), Buffer.alloc(33 * 2 ** 20));
    const metrics = join(directory, 'backup.prom');
    const backupRun = await warden(instance, 'backup', '--json', '--metrics-file', metrics);
    const result = backupRun.json<{ id: string; revision: string }>();
    expect(backupRun.code).toBe(3);
    expect(result).toMatchObject({ outcome: 'complete', files: { count: 7, missing: 2 } });
    expect(readManifest(instance.disk, result).warnings.filter(({ code }) => code.startsWith('file'))).toEqual([
      { code: 'file-not-stored', message: `${join(directory, 'missing')} is not stored: it does not exist` },
      { code: 'file-not-stored', message: expect.stringContaining('specify smaller directories') as string },
    ]);
    expect(readFileSync(metrics, 'utf8')).toContain('etcd_warden_backup_files_missing{cluster="main"} 2');
    expect(readFileSync(metrics, 'utf8')).toContain('etcd_warden_run_failed{cluster="main",code="backup-failed"} 1');
    expect(await warden(instance, 'status')).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('problem: the newest backup falls short'),
    });
  });

  test('are verified, copied and removed with their backup', async () => {
    const instance = subject({}, { retention: { keepLast: 1 } });
    const first = await instance.backup();
    const [file] = filesIn(instance.disk);
    const verify = async (): Promise<unknown> => {
      const { code, json } = await warden(instance, 'verify', first.id, '--level', 'stored', '--store', 'disk', '--json');
      return {
        code,
        files: json<{ results: { outcome: string; files: { outcome: string } }[] }>().results.map((line) => [
          line.outcome,
          line.files.outcome,
        ]),
      };
    };
    expect(await verify()).toEqual({ code: 0, files: [['ok', 'ok']] });
    const bytes = readFileSync(join(instance.disk, 'main', file!));
    chmodSync(join(instance.disk, 'main', file!), 0o600);
    writeFileSync(join(instance.disk, 'main', file!), bytes.fill(0, 300, 310));
    expect(await verify()).toEqual({ code: 13, files: [['ok', 'failed']] });
    rmSync(join(instance.disk, 'main', file!));
    expect(await verify()).toEqual({ code: 1, files: [['ok', 'missing']] });
    const copied = await warden(instance, 'copy', '--missing', '--json');
    expect(copied.json<{ results: CopyLine[] }>().results).toMatchObject([{ id: first.id, from: 's3', to: 'disk', outcome: 'copied' }]);
    expect(await verify()).toEqual({ code: 0, files: [['ok', 'ok']] });
    const third = join(directory, 'third');
    expect((await warden(instance, 'copy', 'latest', '--to', third)).code).toBe(0);
    expect(filesIn(third)).toEqual([file]);
    const second = await instance.backup();
    expect(
      (await warden(instance, 'prune', '--json')).json<PruneResult>().lines.filter(({ outcome }) => outcome === 'removed'),
    ).toHaveLength(2);
    for (const store of [instance.disk, join(gateway.root, `files-${buckets}`)])
      expect(filesIn(store)).toEqual([`${second.id}.files.tar.zst.age`]);
  });

  test('can go to a separate store, and are removed from it with their backup', async () => {
    const instance = subject({ stores: ['disk'], filesStores: ['vault'] }, { vault: true, retention: { keepLast: 1 } });
    const vault = join(directory, 'vault');
    const first = await instance.backup();
    expect([filesIn(instance.disk), filesIn(vault)]).toEqual([[], [`${first.id}.files.tar.zst.age`]]);
    const third = join(directory, 'third');
    expect((await warden(instance, 'copy', 'latest', '--to', third)).code).toBe(0);
    expect(filesIn(third)).toEqual([]);
    configureIdentity(instance);
    const listed = await warden(instance, 'export', 'latest', '--files', join(directory, 'out'), '--json');
    expect(listed.json()).toMatchObject({ store: 'vault', files: 3, notOwned: 0 });
    const verify = (): Promise<CliResult> => warden(instance, 'verify', '--level', 'stored');
    expect((await verify()).code).toBe(0);
    writeFileSync(join(vault, 'main', filesIn(vault)[0]!), 'damaged');
    expect(await verify()).toMatchObject({ code: 13, stdout: expect.stringContaining('on vault does not match') as string });
    const second = await instance.backup();
    expect((await warden(instance, 'prune')).code).toBe(0);
    expect(filesIn(vault)).toEqual([`${second.id}.files.tar.zst.age`]);
  });

  test('are stored by the daemon too', async () => {
    const disk = join(directory, 'daemon');
    await using daemon = await startDaemon({
      clusters: {
        main: {
          endpoints: cluster.endpoints,
          coordinate: false,
          encryption: { recipients: [recipient] },
          backup: { schedule: '*/2 * * * * *', files: [hostFiles, join(directory, 'missing')] },
        },
      },
      stores: { disk: { type: 'local', path: disk } },
    });
    await until(
      async () => (await daemon.metric('etcd_warden_backup_files_missing', { cluster: 'main' })) === 1,
      () => daemon.output(),
    );
    expect(filesIn(disk)).not.toEqual([]);
    expect(daemon.output()).toContain(`${join(directory, 'missing')} is not stored`);
    const isAlerting = async (): Promise<boolean> =>
      (await daemon.metric('etcd_warden_run_failed', { cluster: 'main', code: 'backup-failed' })) === 1;
    await until(isAlerting, () => daemon.output());
    expect(await daemon.metric('etcd_warden_backup_consecutive_failures', { cluster: 'main' })).toBeGreaterThan(0);
    expect(await daemon.metric('etcd_warden_backups_total', { cluster: 'main', outcome: 'complete' })).toBe(0);
  });
});
