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
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { runCli } from '../../../src/cli/run.ts';
import type { PruneResult } from '../../../src/backup/prune.ts';
import type { CopyLine } from '../../../src/backup/copy.ts';
import { program } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/cluster.ts';
import { startGateway, type Gateway } from '../../support/gateway.ts';
import { run, until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { readManifest } from '../../support/recover.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { runWarden, startDaemon, WARDEN } from '../../support/run-warden.ts';
import { removeFolder, temporaryFolder } from '../../support/watchdog.ts';

/** The commands from the documentation, verbatim. */
const BY_HAND = /```sh files-by-hand\n(.*?)```/s.exec(readFileSync(new URL('../../../docs/formats.md', import.meta.url), 'utf8'))![1]!;

const SECRET = 'this-is-the-key-of-the-certificate-authority';
const LONG = `${'long-name-'.repeat(15)}.crt`;
const FILES = /\.files\.tar\.zst\.age$/;

let cluster: Cluster;
let gateway: Gateway;
let keys: string;
let identity: string;
let recipient: string;
let folder: string;
/** Stands in for the directory that the user configures. */
let machine: string;
let buckets = 0;

beforeAll(async () => {
  [cluster, gateway] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startGateway()]);
  // Without any keys, backups cannot be recognized as coming from the same etcd.
  await cluster.fill({ keys: 20, valueBytes: 100, seed: 1 });
  keys = temporaryFolder('files-identity');
  identity = join(keys, 'identity.txt');
  await run(program('age-keygen'), ['-o', identity]);
  recipient = /age1\w+/.exec(readFileSync(identity, 'utf8'))![0];
});
afterAll(async () => {
  await Promise.all([cluster?.stop(), gateway?.stop()]);
  removeFolder(keys);
});
beforeEach(async () => {
  folder = temporaryFolder('files');
  machine = join(folder, 'etc/kubernetes');
  mkdirSync(join(machine, 'pki/etcd'), { recursive: true });
  writeFileSync(join(machine, 'pki/ca.key'), SECRET);
  chmodSync(join(machine, 'pki/ca.key'), 0o600);
  writeFileSync(join(machine, 'pki/etcd', LONG), 'certificate');
  writeFileSync(join(machine, 'pki/schlüssel 密钥'), 'x');
  chmodSync(join(machine, 'pki/schlüssel 密钥'), 0o444);
  symlinkSync('../ca.key', join(machine, 'pki/etcd/current'));
  utimesSync(join(machine, 'pki/ca.key'), 1_700_000_000, 1_700_000_000);
  await gateway.createBucket(`files-${++buckets}`);
  return () => removeFolder(folder);
});

function subject(backup: Readonly<Record<string, unknown>>, more: { readonly vault?: true; readonly retention?: object } = {}): Product {
  return product({
    folder: join(folder, 'product'),
    cluster,
    s3: { gateway, bucket: `files-${buckets}` },
    clusterOptions: {
      coordinate: false,
      encryption: { recipients: [recipient] },
      retention: more.retention ?? { keepLast: 10 },
      backup: { files: [machine], ...backup },
    },
    ...(more.vault === undefined
      ? {}
      : {
          options: {
            stores: {
              disk: { type: 'local', path: join(folder, 'product/backups') },
              vault: { type: 'local', path: join(folder, 'vault') },
            },
          },
        }),
  });
}

interface Said {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  json<T>(): T;
}

async function warden({ configPath }: Product, ...words: readonly string[]): Promise<Said> {
  const output = recordedOutput();
  const code = await runCli([...words, '--config', configPath], { env: {}, output });
  const stdout = output.printed.join('\n');
  return { code, stdout, stderr: output.said.join('\n'), json: <T>() => JSON.parse(stdout) as T };
}

/** Adds the identity to the configuration. Private keys are normally not on the host that takes backups. */
function giveIdentity({ configPath }: Product): void {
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

const unpacked = (to: string): string => join(to, machine.slice(1));

describe('files stored with a backup', () => {
  test('can be recovered manually from a directory and from a bucket, with age, zstd and tar', async () => {
    const of = subject({});
    const result = await of.backup();
    expect(result).toMatchObject({ outcome: 'complete', files: { count: 7, missing: 0 } });
    const { files, stored } = readManifest(of.disk, result);
    expect(files).toMatchObject({ paths: [machine], count: 7, plainBytes: SECRET.length + 12 });
    expect(stored.encryption).toBe('age');
    const path = `main/${result.id}.files.tar.zst.age`;
    for (const [index, store] of [of.disk, join(gateway.root, `files-${buckets}`)].entries()) {
      const out = join(folder, `by-hand-${index}`);
      const env = {
        PATH: [program('age'), program('zstd')]
          .map((each) => join(each, '..'))
          .concat(process.env['PATH']!)
          .join(':'),
      };
      execFileSync('sh', ['-c', BY_HAND], { env: { ...env, FILES: join(store, path), OUT: out, IDENTITY: identity } });
      expect(tree(unpacked(out))).toEqual(tree(machine));
    }
  });

  test('are listed by `show`, and exported with owner and mode, but only with the identity', async () => {
    const of = subject({});
    // Run in a separate process, because the log is part of the output to check.
    const taken = await runWarden(['backup', '--log-level', 'trace', '--config', of.configPath]);
    expect(taken.code).toBe(0);
    const shown = await warden(of, 'show', 'latest');
    expect(shown.stdout).toContain(machine);
    expect(taken.stdout + taken.stderr + shown.stdout).not.toContain(SECRET);
    rmSync(of.disk, { recursive: true });
    const out = join(folder, 'out');
    const words = ['export', 'latest', '--files', out];
    expect(await warden(of, ...words, '--from', 's3')).toMatchObject({
      code: 12,
      stderr: expect.stringContaining('--identity-file') as string,
    });
    expect(existsSync(out)).toBe(false);
    const fromS3 = ['--from', 's3'];
    giveIdentity(of);
    const exported = await warden(of, ...words, ...fromS3);
    expect(exported).toMatchObject({ code: 0, stdout: expect.stringContaining('saved 3 files') as string });
    expect(tree(unpacked(out))).toEqual(tree(machine));
    const listed = `"$0" "$1" export latest --files - --from s3 --config "$2" | tar --list`;
    expect(execFileSync('sh', ['-c', listed, process.execPath, WARDEN, of.configPath], { encoding: 'utf8' })).toContain('/pki/ca.key\n');
    expect(await warden(of, ...words, ...fromS3)).toMatchObject({ code: 14, stderr: expect.stringContaining('--force') as string });
    writeFileSync(join(unpacked(out), 'pki/ca.key'), 'spoilt');
    expect((await warden(of, ...words, ...fromS3, '--force')).code).toBe(0);
    expect(readFileSync(join(unpacked(out), 'pki/ca.key'), 'utf8')).toBe(SECRET);
  });

  test('never prevent an etcd backup', async () => {
    const of = subject({ files: [machine, join(folder, 'missing'), join(folder, 'image')] });
    writeFileSync(join(folder, 'image'), Buffer.alloc(33 * 2 ** 20));
    const metrics = join(folder, 'backup.prom');
    const taken = await warden(of, 'backup', '--json', '--metrics-file', metrics);
    const result = taken.json<{ id: string; revision: string }>();
    expect(taken.code).toBe(0);
    expect(result).toMatchObject({ outcome: 'complete', files: { count: 7, missing: 2 } });
    expect(readManifest(of.disk, result).warnings.filter(({ code }) => code.startsWith('file'))).toEqual([
      { code: 'file-unread', message: `${join(folder, 'missing')} is not stored: it does not exist` },
      { code: 'file-unread', message: expect.stringContaining('specify smaller directories') as string },
    ]);
    expect(readFileSync(metrics, 'utf8')).toContain('etcd_warden_backup_files_missing{cluster="main"} 2');
  });

  test('are verified, copied and removed with their backup', async () => {
    const of = subject({}, { retention: { keepLast: 1 } });
    const first = await of.backup();
    const [file] = filesIn(of.disk);
    const verify = async (): Promise<unknown> => {
      const { code, json } = await warden(of, 'verify', first.id, '--level', 'stored', '--store', 'disk', '--json');
      return {
        code,
        files: json<{ results: { outcome: string; files: { outcome: string } }[] }>().results.map((line) => [
          line.outcome,
          line.files.outcome,
        ]),
      };
    };
    expect(await verify()).toEqual({ code: 0, files: [['ok', 'ok']] });
    const bytes = readFileSync(join(of.disk, 'main', file!));
    chmodSync(join(of.disk, 'main', file!), 0o600);
    writeFileSync(join(of.disk, 'main', file!), bytes.fill(0, 300, 310));
    expect(await verify()).toEqual({ code: 13, files: [['ok', 'failed']] });
    rmSync(join(of.disk, 'main', file!));
    expect(await verify()).toEqual({ code: 1, files: [['ok', 'missing']] });
    const copied = await warden(of, 'copy', '--missing', '--json');
    expect(copied.json<{ results: CopyLine[] }>().results).toMatchObject([{ id: first.id, from: 's3', to: 'disk', outcome: 'copied' }]);
    expect(await verify()).toEqual({ code: 0, files: [['ok', 'ok']] });
    const third = join(folder, 'third');
    expect((await warden(of, 'copy', 'latest', '--to', third)).code).toBe(0);
    expect(filesIn(third)).toEqual([file]);
    const second = await of.backup();
    expect((await warden(of, 'prune', '--json')).json<PruneResult>().lines.filter(({ outcome }) => outcome === 'removed')).toHaveLength(2);
    for (const store of [of.disk, join(gateway.root, `files-${buckets}`)])
      expect(filesIn(store)).toEqual([`${second.id}.files.tar.zst.age`]);
  });

  test('can go to a separate store, and are removed from it with their backup', async () => {
    const of = subject({ stores: ['disk'], filesStores: ['vault'] }, { vault: true, retention: { keepLast: 1 } });
    const vault = join(folder, 'vault');
    const first = await of.backup();
    expect([filesIn(of.disk), filesIn(vault)]).toEqual([[], [`${first.id}.files.tar.zst.age`]]);
    const third = join(folder, 'third');
    expect((await warden(of, 'copy', 'latest', '--to', third)).code).toBe(0);
    expect(filesIn(third)).toEqual([]);
    giveIdentity(of);
    const listed = await warden(of, 'export', 'latest', '--files', join(folder, 'out'), '--json');
    expect(listed.json()).toMatchObject({ store: 'vault', files: 3, notOwned: 0 });
    const verify = (): Promise<Said> => warden(of, 'verify', '--level', 'stored');
    expect((await verify()).code).toBe(0);
    writeFileSync(join(vault, 'main', filesIn(vault)[0]!), 'damaged');
    expect(await verify()).toMatchObject({ code: 13, stdout: expect.stringContaining('on vault does not match') as string });
    const second = await of.backup();
    expect((await warden(of, 'prune')).code).toBe(0);
    expect(filesIn(vault)).toEqual([`${second.id}.files.tar.zst.age`]);
  });

  test('are stored by the daemon too', async () => {
    const disk = join(folder, 'daemon');
    await using daemon = await startDaemon({
      clusters: {
        main: {
          endpoints: cluster.endpoints,
          coordinate: false,
          encryption: { recipients: [recipient] },
          backup: { schedule: '*/2 * * * * *', files: [machine, join(folder, 'missing')] },
        },
      },
      stores: { disk: { type: 'local', path: disk } },
    });
    await until(
      async () => (await daemon.metric('etcd_warden_backup_files_missing', { cluster: 'main' })) === 1,
      () => daemon.output(),
    );
    expect(filesIn(disk)).not.toEqual([]);
    expect(daemon.output()).toContain(`${join(folder, 'missing')} is not stored`);
  });
});
