// @programs etcd-3.6 openssh rpm rpmbuild
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  closeSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { publint } from 'publint';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { HASH_THREAD_MIN_BYTES } from '../../src/archive/decode.ts';
import { version } from '../../src/version.ts';
import { COMMANDS } from '../../src/cli/commands.ts';
import { isEveryVariantTested, program, variants } from '../../tools/programs.ts';
import { startCluster, type Cluster } from '../support/etcd/cluster.ts';
import { debianRoot, type DebianRoot } from '../support/debian-root.ts';
import { BUILD_TIMEOUT_MS, buildPackages, type Packages } from '../support/packages.ts';
import { freePorts, run, until } from '../support/processes.ts';
import { initialClusterOf, newSites, startRestored } from '../support/restore/restored-cluster.ts';
import { startDaemon } from '../support/run-warden.ts';
import { guardDirectory } from '../support/watchdog.ts';

const ROOT = join(import.meta.dirname, '../..');
const EXAMPLE = '/usr/share/etcd-warden/config.yaml';
const CONFIGURATION = '/etc/etcd-warden/config.yaml';
/** The arm64 packages are built like the others, but cannot run here. */
const ARCHITECTURES = variants(['x64'], ['arm64']);

let work: string;
let packages: Packages;
/** The key that signs the release. */
let key: string;
let cluster: Cluster;

beforeAll(async () => {
  work = mkdtempSync(join(tmpdir(), 'etcd-warden-package-'));
  guardDirectory(work);
  // The service user needs access to this directory.
  chmodSync(work, 0o755);
  key = join(work, 'release-key');
  // The signing script and the command in the manual find ssh-keygen through PATH.
  process.env['PATH'] = `${dirname(program('ssh-keygen'))}:${process.env['PATH']}`;
  await run(program('ssh-keygen'), ['-q', '-t', 'ed25519', '-N', '', '-f', key], { env: process.env });
  [packages, cluster] = await Promise.all([
    buildPackages(join(work, 'source'), 'npm', ...ARCHITECTURES, '--sign', key),
    startCluster({ minor: '3.6', members: 1 }),
  ]);
  await cluster.fill({ keys: 100, valueBytes: 500 });
}, BUILD_TIMEOUT_MS);

afterAll(async () => {
  await cluster.stop();
  rmSync(work, { recursive: true });
});

describe('the single executable', () => {
  // Each value fills three pages of 4 KiB.
  const sizes = variants<{ size: string; keys: number; thread: boolean }>(
    [{ size: 'small', keys: 200, thread: false }],
    [{ size: 'large enough to be hashed in a worker thread', keys: 24_000, thread: true }],
  );
  test.each(sizes)('backs up, verifies and restores a database that is $size', async ({ keys, thread }) => {
    await using source = await startCluster({ minor: '3.6', members: 1 });
    await source.fill({ keys, valueBytes: 10_240 });
    const executable = packages.file('linux-x64');
    const store = join(work, `backups-${keys}`);
    const warden = async (...args: string[]): Promise<Record<string, unknown>> =>
      JSON.parse(
        await run(executable, [...args, '--json'], { cwd: work, env: { HOME: work, STATE_DIRECTORY: join(work, 'state') } }),
      ) as Record<string, unknown>;
    const { plainBytes } = await warden('backup', '--endpoints', source.endpoints[0]!, '--to', store);
    expect(Number(plainBytes) > HASH_THREAD_MIN_BYTES).toBe(thread);
    expect(await warden('verify', '--from', store, '--level', 'proved')).toMatchObject({ results: [{ level: 'proved', outcome: 'ok' }] });
    const sites = await newSites(1, join(work, `restored-${keys}`));
    const [{ dataDir }] = sites as [(typeof sites)[0]];
    const restored = await warden(
      'restore',
      '--latest',
      '--from',
      store,
      '--data-dir',
      dataDir,
      '--member',
      'm1',
      '--initial-cluster',
      initialClusterOf(sites),
    );
    await using again = await startRestored({ minor: '3.6', sites, token: restored['token'] as string });
    const count = ['get', '/fill/', '--prefix', '--count-only', '--write-out=fields'];
    expect(await again.etcdctl(count)).toContain(`"Count" : ${keys}`);
  });

  test('starts from code caches that V8 accepts, for the modules of Node and for its own', () => {
    const spy = join(work, 'spy.cjs');
    writeFileSync(
      spy,
      `const vm = require('node:vm');
      vm.Script = class extends vm.Script {
        constructor(...args) {
          super(...args);
          console.error(\`our cache is \${{ true: 'rejected', false: 'accepted' }[this.cachedDataRejected]}\`);
        }
      };`,
    );
    const env = { HOME: work, STATE_DIRECTORY: join(work, 'state'), NODE_OPTIONS: `--require ${spy}`, NODE_DEBUG_NATIVE: 'CODE_CACHE' };
    const { stderr } = spawnSync(packages.file('linux-x64'), ['status', '--endpoints', cluster.endpoints[0]!], { env, encoding: 'utf8' });
    expect(stderr).toContain('our cache is accepted');
    expect(stderr).toMatch(/Code cache of http2 .*is accepted/);
    expect(stderr).not.toContain('is rejected');
  });

  test('runs as a daemon, and starts its jobs from the same executable', async () => {
    const directory = join(work, 'daemon-backups');
    mkdirSync(directory, { mode: 0o700 });
    await using daemon = await startDaemon(
      {
        clusters: { main: { endpoints: cluster.endpoints, backup: { schedule: '* * * * * *' } } },
        stores: { disk: { type: 'local', path: directory } },
      },
      { program: packages.file('linux-x64') },
    );
    await until(
      () => daemon.output().includes('"backup complete"'),
      () => `no backup:\n${daemon.output()}`,
    );
    expect((await daemon.stop()).code).toBe(0);
  });

  test.runIf(isEveryVariantTested())('exists for arm64', () => {
    const file = openSync(packages.file('linux-arm64'), 'r');
    const header = Buffer.alloc(20);
    readSync(file, header);
    closeSync(file);
    // elf(5): the magic number, 64 bits, little endian; e_type EXEC or DYN; e_machine AARCH64.
    expect(header.subarray(0, 6)).toEqual(Buffer.from([0x7f, 0x45, 0x4c, 0x46, 2, 1]));
    expect([2, 3]).toContain(header.readUInt16LE(16));
    expect(header.readUInt16LE(18)).toBe(183);
  });
});

describe('a release', () => {
  test.each(variants(['amd64'], ['arm64']))('has a Debian package for %s that contains only what it installs', async (architecture) => {
    const list = await run('dpkg-deb', ['--contents', packages.file(`${architecture}.deb`)], { env: process.env });
    const directories = list.matchAll(/ \.\/([^/\n]*)/g);
    expect([...new Set([...directories].map(([, name]) => name))]).toEqual(['', 'usr']);
  });

  test('has a tarball that the command in the manual installs, without changing the directories of the host', async () => {
    const prefix = join(work, 'usr-local');
    for (const directory of ['man', 'share']) mkdirSync(join(prefix, directory), { recursive: true, mode: 0o750 });
    symlinkSync('../man', join(prefix, 'share/man'));
    const [, command = ''] = /^ {4}(tar .* etcd-warden-.*)$/m.exec(readFileSync(join(ROOT, 'docs/guides/install.md'), 'utf8')) ?? [];
    await run('bash', ['-ec', command.replace('/usr/local', prefix)], { cwd: packages.directory, env: process.env });
    expect(await run(join(prefix, 'bin/etcd-warden'), ['--version'])).toBe(`${version}\n`);
    expect(readdirSync(join(prefix, 'lib/systemd/system')).toSorted()).toEqual(readdirSync(join(ROOT, 'systemd')).toSorted());
    expect(readdirSync(join(prefix, 'man/man1'))).toEqual(['etcd-warden.1.gz']);
    const readPage = (name: string) => readFileSync(join(prefix, 'share/doc/etcd-warden', name), 'utf8');
    expect(readPage('CHANGELOG.md')).toContain('](reference/compatibility.md)');
    expect(readPage('reference/compatibility.md')).toContain('](../CHANGELOG.md');
    expect(statSync(join(prefix, 'share')).mode & 0o777).toBe(0o750);
    expectMonitoringFiles(join(prefix, 'share/etcd-warden'));
  });

  test('has a checksum for each file', async () => {
    const listed = (await run('sha256sum', ['--check', 'SHA256SUMS'], { cwd: packages.directory, env: process.env })).trim().split('\n');
    const files = readdirSync(packages.directory).filter((name) => !name.startsWith('SHA256SUMS'));
    expect(listed.toSorted()).toEqual(files.map((name) => `${name}: OK`).toSorted());
    expect(files.filter((name) => !name.endsWith('.cdx.json'))).toHaveLength(2 + 4 * ARCHITECTURES.length);
  });

  test('is signed with an SSH key, and ssh-keygen verifies it as the manual shows', async () => {
    writeFileSync(join(packages.directory, 'signers'), `etcd-warden ${readFileSync(`${key}.pub`, 'utf8')}`);
    const manual = readFileSync(join(ROOT, 'docs/reference/install.md'), 'utf8');
    const [command] = /^ssh-keygen -Y verify .*$/m.exec(manual.replaceAll(/^ {4}/gm, ''))!;
    expect(await run('bash', ['-ec', command], { cwd: packages.directory, env: process.env })).toContain('Good "file" signature');
    writeFileSync(join(packages.directory, 'other'), 'another text');
    const other = command.replace('< SHA256SUMS', '< other');
    await expect(run('bash', ['-ec', other], { cwd: packages.directory, env: process.env })).rejects.toThrow('Could not verify signature');
    for (const name of ['signers', 'other']) rmSync(join(packages.directory, name));
  });

  test('lists all software in each package', () => {
    const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { dependencies: Record<string, string> };
    const described = readdirSync(packages.directory).filter((name) => name.endsWith('.cdx.json'));
    expect(described).toHaveLength(1 + 4 * ARCHITECTURES.length);
    for (const name of described) {
      const { components } = JSON.parse(readFileSync(join(packages.directory, name), 'utf8')) as {
        components: { name: string; version: string; type: string }[];
      };
      const found = Object.fromEntries(components.map((component) => [component.name, component.version]));
      expect(found).toMatchObject(dependencies);
      expect('node' in found, name).toBe(!name.includes('.tgz'));
      // Syft drops components of other types.
      expect(components.filter(({ type }) => type !== 'library' && type !== 'application')).toEqual([]);
    }
  });

  test('has the licenses of Node and of all packages in the executable', () => {
    const text = readFileSync(packages.file('LICENCES.txt'), 'utf8');
    const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { dependencies: Record<string, string> };
    const wanted = ['etcd-warden', 'Node.js', ...Object.keys(dependencies)];
    expect(wanted.filter((name) => !text.includes(`\n${name} `))).toEqual([]);
  });
});

// A second build takes as long as the first.
test.runIf(isEveryVariantTested())(
  'two builds in different directories produce identical packages',
  { timeout: BUILD_TIMEOUT_MS },
  async () => {
    const again = await buildPackages(join(work, 'elsewhere/source'), '--sign', key);
    const sums = ({ directory }: Packages): string[] =>
      readFileSync(join(directory, 'SHA256SUMS'), 'utf8')
        .split('\n')
        .filter((line) => /tgz|arm64|aarch64|json/.test(line));
    expect(sums(again)).toEqual(sums(packages));
  },
);

// chroot and dpkg need root.
describe.runIf(process.getuid?.() === 0)('the Debian package', () => {
  let root: DebianRoot;

  beforeAll(() => {
    root = debianRoot(join(work, 'debian'), [packages.file('linux-x64')]);
  });

  test('installs the binary and a valid example, but no configuration, and starts nothing', async () => {
    await root.dpkg('--install', packages.file('amd64.deb'));
    expect(root.systemdCalls()).toEqual(['systemctl --system daemon-reload']);
    expect(existsSync(root.path(CONFIGURATION))).toBe(false);
    expect(await root.run('/usr/bin/etcd-warden', 'config', 'check', '--config', EXAMPLE)).toContain(EXAMPLE);
    expect(readdirSync(root.path('/usr/lib/systemd/system')).toSorted()).toEqual(readdirSync(join(ROOT, 'systemd')).toSorted());
  });

  test('has the alert rules and the dashboard', () => {
    expectMonitoringFiles(root.path('/usr/share/etcd-warden'));
  });

  test('has a man page section and shell completion for every command', async () => {
    const page = gunzipSync(readFileSync(root.path('/usr/share/man/man1/etcd-warden.1.gz'))).toString();
    const completions = root.path('/usr/share/bash-completion/completions/etcd-warden');
    const complete = (...args: string[]): Promise<string> =>
      run('bash', [
        '-euc',
        `. ${completions}; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _etcd_warden; echo "\${COMPREPLY[@]}"`,
        'bash',
        ...args,
      ]);
    const commandNames = COMMANDS.filter(({ hidden }) => hidden !== true).map(({ name }) => name);
    expect([...page.matchAll(/^\.SS ([\w\\-]+)/gm)].map(([, name]) => name!.replaceAll('\\', ''))).toEqual(commandNames);
    expect((await complete('etcd-warden', '')).trim().split(' ')).toEqual(commandNames);
    expect(await complete('etcd-warden', 'member', 're')).toBe('remove replace restart\n');
    expect(await complete('etcd-warden', 'restore', '--prev')).toBe('--preview\n');
  });

  test('keeps the configuration on upgrade, also an unchanged example, and restarts a running daemon', async () => {
    const installed = readFileSync(root.path(EXAMPLE), 'utf8');
    mkdirSync(dirname(root.path(CONFIGURATION)), { recursive: true });
    writeFileSync(root.path(CONFIGURATION), installed);
    const next = join(work, 'next');
    await run('dpkg-deb', ['--raw-extract', packages.file('amd64.deb'), next]);
    const control = readFileSync(join(next, 'DEBIAN/control'), 'utf8');
    writeFileSync(join(next, 'DEBIAN/control'), control.replace(/^Version: .*/m, 'Version: 99'));
    writeFileSync(join(next, 'usr/share/etcd-warden/config.yaml'), 'clusters: {}\n');
    writeFileSync(join(next, 'usr/bin/etcd-warden'), '#!/bin/sh\necho 99\n');
    await run('dpkg-deb', ['--build', '-Znone', next, join(work, 'next.deb')]);
    await root.dpkg('--install', join(work, 'next.deb'));
    expect(await root.run('/usr/bin/etcd-warden')).toBe('99\n');
    expect(readFileSync(root.path(CONFIGURATION), 'utf8')).toBe(installed);
    expect(root.systemdCalls()).toEqual(['systemctl --system daemon-reload', 'deb-systemd-invoke try-restart etcd-warden.service']);
  });

  test('keeps the configuration when it is removed, and the backups even when it is purged', async () => {
    const backup = root.path('/var/lib/private/etcd-warden/backups/main/one.db.zst');
    const enabled = root.path('/etc/systemd/system/multi-user.target.wants/etcd-warden.service');
    for (const file of [backup, enabled]) {
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, '');
    }
    await root.dpkg('--remove', 'etcd-warden');
    expect(root.systemdCalls()[0]).toBe('deb-systemd-invoke stop etcd-warden-once.timer etcd-warden-once.service etcd-warden.service');
    expect([CONFIGURATION, '/usr/bin/etcd-warden'].map((path) => existsSync(root.path(path)))).toEqual([true, false]);
    expect(await root.dpkg('--purge', 'etcd-warden')).toContain('/var/lib/private/etcd-warden stays');
    expect([backup, enabled, root.path('/etc/etcd-warden')].map((path) => existsSync(path))).toEqual([true, false, false]);
  });
});

describe('the npm package', () => {
  let modules: string;
  let warden: string;

  beforeAll(async () => {
    const prefix = join(work, 'prefix');
    // Setup has filled the npm cache, so the registry is only queried for what is missing there.
    await npm(work, [
      'install',
      '--global',
      '--prefix',
      prefix,
      '--ignore-scripts',
      '--prefer-offline',
      '--no-audit',
      '--no-fund',
      packages.file('.tgz'),
    ]);
    modules = join(prefix, 'lib/node_modules');
    warden = join(prefix, 'bin/etcd-warden');
  });

  test('runs the compiled executable by its name', async () => {
    expect(await run(warden, ['--help'], { env: { PATH: dirname(process.execPath) } })).toContain('etcd-warden');
  });

  test('installs no other package, no source and no native addon, and takes at most 25 MB', () => {
    expect(readdirSync(modules)).toEqual(['etcd-warden']);
    const paths = readdirSync(join(modules, 'etcd-warden'), { recursive: true, encoding: 'utf8' });
    expect(paths.filter((path) => /node_modules|\.node$|\.test\.|^src|^test|^tools|(?<!\.d)\.ts$/.test(path))).toEqual([]);
    const bytes = paths.reduce((sum, path) => sum + statSync(join(modules, 'etcd-warden', path)).size, 0);
    expect(bytes).toBeLessThan(25_000_000);
  });

  test('shows source locations in the stack trace of an unexpected error', () => {
    const broken = join(work, 'broken.cjs');
    writeFileSync(broken, "process.exit = () => { throw new Error('unexpected'); };");
    const { stderr } = spawnSync(process.execPath, ['--require', broken, warden, '--version'], { encoding: 'utf8' });
    expect(stderr).toMatch(/Error: unexpected\n[^]*\(src\/cli\/main\.ts:\d+:\d+/);
  });

  test('after the commands in docs/reference/systemd.md, the daemon takes its first backup as its service user', async () => {
    const page = readFileSync(join(ROOT, 'docs/reference/systemd.md'), 'utf8');
    const commands = [...page.matchAll(/^ {4}(lib=.*|install .*\$lib.*)$/gm)].map(([, command]) => command!);
    expect(commands).toHaveLength(3);
    const root = join(work, 'root');
    mkdirSync(join(root, 'etc/systemd/system'), { recursive: true });
    const script = commands.join('\n').replaceAll(' /etc/', ` ${root}/etc/`).replace('$(npm root -g)', modules);
    await run('bash', ['-euc', script]);
    expect(readdirSync(join(root, 'etc/systemd/system')).sort()).toEqual(readdirSync(join(ROOT, 'systemd')).sort());

    const state = join(root, 'var');
    const config = join(root, 'etc/etcd-warden/config.yaml');
    const [port] = await freePorts(1);
    const text = readFileSync(config, 'utf8')
      .replace('http://127.0.0.1:2379', cluster.endpoints[0]!)
      .replaceAll('/var/lib/etcd-warden', state)
      .replace('127.0.0.1:9378', `127.0.0.1:${port}`);
    // Write in place, so that mode and owner stay as the command set them.
    writeFileSync(config, text);
    const service = process.geteuid?.() === 0 ? { uid: 61_184, gid: 61_184 } : {};
    mkdirSync(state);
    if (service.uid !== undefined) chownSync(state, service.uid, service.gid);
    // The Node binary of a checkout may be in a directory that only root can access.
    const node = join(work, 'node');
    copyFileSync(process.execPath, node);
    const daemon = spawn(node, [warden, 'run', '--config', config], {
      ...service,
      cwd: '/',
      env: { ETCD_WARDEN_STATE_DIR: state },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let output = '';
    for (const stream of [daemon.stdout, daemon.stderr]) stream.on('data', (part: Buffer) => (output += part.toString()));
    try {
      await until(() => output.includes('"backup complete"') || daemon.exitCode !== null, 'the first backup');
      expect(output).toContain('"backup complete"');
    } finally {
      daemon.kill('SIGTERM');
      if (daemon.exitCode === null) await once(daemon, 'exit');
    }
    expect(readdirSync(join(state, 'backups/main')).filter((name) => name.endsWith('.db.zst'))).toHaveLength(1);
  });

  test('passes publint', async () => {
    const { messages } = await publint({ pkgDir: join(modules, 'etcd-warden'), strict: true });
    expect(messages).toEqual([]);
  });

  test('refuses an old Node version with a one-line message', () => {
    const old = join(work, 'old.cjs');
    writeFileSync(old, "Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '20.19.0' } });");
    const { status, stderr } = spawnSync(process.execPath, ['--require', old, warden, 'list'], {
      encoding: 'utf8',
    });
    expect(status).toBe(1);
    expect(stderr).toMatch(/^etcd-warden needs Node 22\.18 or newer, found 20\.19\.0 .*\n$/);
  });
});

test.each(ARCHITECTURES)('the RPM for %s has the executable unchanged, belongs to root, and requires glibc 2.28', async (architecture) => {
  const file = packages.file(architecture === 'x64' ? '.x86_64.rpm' : '.aarch64.rpm');
  const query = (option: string): Promise<string> => run(program('rpm'), [`--dbpath=${work}/rpm`, '--query', option, '--package', file]);
  const [checksum] = (await run('sha256sum', [packages.file(`linux-${architecture}`)])).split(' ');
  const files = (await query('--dump')).trim().split('\n');
  expect(files.find((line) => line.startsWith('/usr/bin/etcd-warden '))).toContain(`${checksum} 0100755`);
  expect(files.filter((line) => !line.includes(' root root '))).toEqual([]);
  expect(await query('--requires')).toContain('libc.so.6(GLIBC_2.28)(64bit)');
});

describe('the Dockerfile', () => {
  const lines = readFileSync(join(ROOT, 'Dockerfile'), 'utf8').split('\n');

  test('runs as a non-root user and checks its health without a shell', () => {
    expect(lines.filter((line) => line.startsWith('USER'))).toEqual(['USER 65532:65532']);
    expect(lines.find((line) => line.startsWith('HEALTHCHECK'))).toMatch(
      /CMD \["\/nodejs\/bin\/node", "bin\/etcd-warden", "healthcheck"\]$/,
    );
  });
});

function expectMonitoringFiles(directory: string): void {
  for (const path of ['prometheus/etcd-warden.rules.yaml', 'grafana/etcd-warden.json', 'alertmanager/alertmanager.example.yaml'])
    expect(readFileSync(join(directory, path), 'utf8'), path).toBe(readFileSync(join(ROOT, 'deploy', path), 'utf8'));
}

async function npm(cwd: string, args: readonly string[]): Promise<void> {
  const script = process.env['npm_execpath'];
  const [command, ...before] = script === undefined ? ['npm'] : [process.execPath, script];
  await run(command, [...before, ...args, '--loglevel=error'], { cwd, env: process.env, timeoutMs: 290_000 });
}
