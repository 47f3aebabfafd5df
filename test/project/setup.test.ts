import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { bugsOf, ETCD_BUGS } from '../../src/etcd/known-bugs.ts';
import { ETCD_MINORS } from '../../tools/programs.ts';
import { isUnsafeToDefragment } from '../../tools/setup/find.cjs';

const ROOT = join(import.meta.dirname, '../..');
const SETUP = join(ROOT, 'tools/setup');
let home: string;

beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'etcd-warden-setup-'));
});

afterEach(() => {
  rmSync(home, { recursive: true });
});

describe('setup', () => {
  test('prints nothing when everything is installed', () => {
    runSetup(['unit']);
    expect(runSetup(['unit'])).toEqual({ code: 0, stderr: '' });
  });

  test('runs the file given with --then, passes its arguments and returns its exit code', () => {
    const file = join(home, 'then.ts');
    writeFileSync(file, 'const code: number = Number(process.argv[2]);\nprocess.exit(code);');
    expect(runSetup(['unit', '--then', file, '5']).code).toBe(5);
  });

  test('installs development dependencies too, which npm omits with NODE_ENV=production', () => {
    expect(setUpWithNpm('process.exit(1)', { NODE_ENV: 'production' })).toMatch(/ ci .*--include=dev --include=optional /);
  });

  test('makes npm choose the optional packages for the pinned Node, whichever Node runs npm', () => {
    expect(setUpWithNpm('console.error(`npm runs on ${process.version}`); process.exit(1)')).toContain('npm runs on v99.1.0');
  });

  test('finds the pinned Node even if npm has not linked it, as happens with npm 9', () => {
    const bin = `node_modules/node-${process.platform}-${process.arch}/bin`;
    const npm = `fs.mkdirSync('${bin}', { recursive: true }); fs.writeFileSync('${bin}/node', '#!/bin/sh\\necho v99.1.0', { mode: 0o755 });`;
    expect(setUpWithNpm(`const fs = require('fs'); ${npm}`)).toContain('node: v99.1.0 (pinned by tools/node)');
  });

  test('reinstalls after a change of a package, but not after a change of the project version', () => {
    expect(setUpWithNpm("require('fs').mkdirSync('node_modules', { recursive: true })")).toContain('npm ci');
    const checkout = join(home, 'a checkout');
    const setUpWithVersionOf = (name: string): string => {
      const lock = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')) as { packages: Record<string, { version: string }> };
      lock.packages[name]!.version = '99.0.0';
      writeFileSync(join(checkout, 'package-lock.json'), `${JSON.stringify(lock, null, 2)}\n`);
      const env = environment({ npm_execpath: join(home, 'npm-cli.js') });
      return spawnSync(process.execPath, [join(checkout, 'tools/setup.cjs'), 'unit'], { env, encoding: 'utf8' }).stderr;
    };
    expect(setUpWithVersionOf('')).toBe('');
    expect(setUpWithVersionOf('node_modules/yaml')).toContain('npm ci');
  });

  test('rejects an unknown mode and prints the usage', () => {
    const { code, stderr } = runSetup(['everything']);
    expect(code).toBe(2);
    expect(stderr).toContain('usage: node tools/setup.cjs');
  });

  test('uses the etcd in the configured directory, and caches its location for the next run', () => {
    fakeEtcd(join(home, 'tools/etcd-3.6'), '3.6.1');
    const env = { ETCD_WARDEN_TOOLS: join(home, 'tools') };
    expect(runSetup(['demo'], env).stderr).toContain(`etcd-3.6: 3.6.1 (ETCD_WARDEN_TOOLS: ${join(home, 'tools/etcd-3.6')})`);
    expect(runSetup(['demo'], env)).toEqual({ code: 0, stderr: '' });
  });

  test('uses an etcd from PATH only if its version is suitable', () => {
    const find = (version: string): unknown => {
      fakeEtcd(join(home, version), version);
      const script = "process.stdout.write(JSON.stringify(require('./find.cjs').find('etcd-3.6') ?? null))";
      return JSON.parse(
        execFileSync(process.execPath, ['-e', script], { cwd: SETUP, env: environment({ PATH: join(home, version) }), encoding: 'utf8' }),
      );
    };
    expect(find('3.6.99')).toMatchObject({ from: 'PATH', version: '3.6.99' });
    expect(find('3.6.0')).toBeNull();
    expect(find('3.5.99')).toBeNull();
  });

  test('the demo does not use an etcd older than 3.4', () => {
    fakeEtcd(join(home, 'old'), '3.3.25');
    const script = "process.stdout.write(String(require('./find.cjs').find('etcd-any')))";
    const env = environment({ PATH: join(home, 'old') });
    expect(execFileSync(process.execPath, ['-e', script], { cwd: SETUP, env, encoding: 'utf8' })).toBe('undefined');
  });

  test('without Go and apt, says how to install Go before anything is installed', () => {
    // Go is also found outside PATH.
    const script = `require('./make.cjs').findGo = () => undefined;
      require('./prerequisites.cjs').checkPrerequisites(['etcd-3.6']).catch((error) => console.log(error.message))`;
    const output = execFileSync(process.execPath, ['-e', script], { cwd: SETUP, env: environment({ PATH: home }), encoding: 'utf8' });
    expect(output).toMatch(/^Go is needed to build etcd-3.6, .*dnf install golang/s);
  });

  test.skipIf(!existsSync('/usr/bin/apt-get'))('finds Go in the apt sources of another distribution, beside a broken source', () => {
    const entries = ['1.9', '1.22', '1.18'].map((version) => `Package: golang-${version}-go\nVersion: 1\nArchitecture: all\n`);
    mkdirSync(join(home, 'ubuntu'));
    writeFileSync(join(home, 'ubuntu/Packages'), entries.join('\n'));
    writeFileSync(join(home, 'sources.list'), ['ubuntu', 'gone'].map((name) => `deb [trusted=yes] file:${home}/${name} ./\n`).join(''));
    writeFileSync(join(home, 'apt.conf'), `Dir::Etc "${home}";\n`);
    const script = "require('./make.cjs').findGoPackage().then(({ name }) => console.log(name))";
    const env = environment({ APT_CONFIG: join(home, 'apt.conf'), PATH: '/usr/bin:/bin' });
    expect(execFileSync(process.execPath, ['-e', script], { cwd: SETUP, env, encoding: 'utf8', stdio: 'pipe' })).toBe('golang-1.22-go\n');
  });

  test('without micromamba, says what to install for a store from conda-forge', () => {
    const { code, stderr } = runSetup(['garage'], { PATH: home });
    expect(code).toBe(1);
    expect(stderr).toMatch(/install micromamba, or garage \d+\.\d+\.\d+\n/);
  });

  test('the error for a missing binary names the command that sets it up', () => {
    const script = "import('../programs.ts').then(({ program }) => program('etcd', '3.5')).catch((error) => console.log(error.message))";
    const output = execFileSync(process.execPath, ['-e', script], { cwd: SETUP, env: environment({}), encoding: 'utf8' });
    expect(output).toBe('etcd 3.5 is not set up; run: node tools/setup.cjs etcd-3.5\n');
  });
});

describe('an etcd that etcd-warden refuses to defragment', () => {
  const skipped = (directory: string, version: string): string =>
    `skipping ${join(directory, 'etcd')}: etcd-warden refuses to defragment etcd ${version}`;

  test('is the same for setup and for the table of known bugs', () => {
    const patches = ETCD_MINORS.flatMap((minor) => Array.from({ length: 100 }, (_, patch) => `${minor}.${patch}`));
    const releases = [...patches, ...ETCD_BUGS.flatMap(({ ranges }) => ranges.flat())];
    const forbidden = releases.filter((release) => bugsOf(release).some(({ affects }) => affects.defragmentation === 'forbid'));
    expect(releases.filter((release) => isUnsafeToDefragment(release))).toEqual(forbidden);
  });

  test.each([
    ['etcd-any', '3.5.5'],
    ['demo', '3.4.3'],
  ])('is skipped in PATH for %s, with one explanation', (mode, version) => {
    const [unsafe, safe] = [join(home, 'unsafe'), join(home, 'safe')];
    fakeEtcd(unsafe, version);
    fakeEtcd(safe, '3.5.6');
    const { stderr } = runSetup([mode], { PATH: `${unsafe}:${safe}` });
    expect(stderr.split(skipped(unsafe, version))).toHaveLength(2);
    expect(stderr).toContain(`etcd-any: 3.5.6 (PATH: ${safe})`);
  });

  test('is replaced by a build if it comes from apt', () => {
    fakeEtcd(join(home, 'package/usr/bin'), '3.5.5');
    fakeEtcd(join(home, 'build'), '3.7.0');
    const script = `const copy = (name, directory) => require('fs').cpSync('${home}/' + name, directory, { recursive: true });
      require('./apt.cjs').prepareHostLists = async () => [];
      require('./apt.cjs').unpackDebian = async (wanted, lists, directory) => copy('package', directory);
      require('./make.cjs').buildWithGo = async (name, directory) => copy('build', directory);
      require('./programs.cjs').ensurePrograms(['etcd-any'])`;
    const { stderr } = spawnSync(process.execPath, ['-e', script], { cwd: SETUP, env: environment({}), encoding: 'utf8' });
    expect(stderr).toMatch(/with apt.*refuses to defragment etcd 3\.5\.5.*with Go.*etcd-any: 3\.7\.0/s);
  });

  test('is replaced if an earlier setup has recorded it', () => {
    fakeEtcd(join(home, 'safe'), '3.5.6');
    const env = { PATH: join(home, 'safe') };
    runSetup(['etcd-any'], env);
    const cache = join(home, 'cache/etcd-warden');
    const manifest = join(
      cache,
      readdirSync(cache).find((name) => name.startsWith('programs-'))!,
    );
    writeFileSync(manifest, readFileSync(manifest, 'utf8').replace('"3.5.6"', '"3.5.5"'));
    expect(runSetup(['etcd-any'], env).stderr).toContain('etcd-any: 3.5.6');
  });

  test('serves its minor version if it is in ETCD_WARDEN_TOOLS, but not the demo', () => {
    fakeEtcd(join(home, 'tools/etcd-3.5'), '3.5.2');
    fakeEtcd(join(home, 'safe'), '3.4.23');
    const env = { ETCD_WARDEN_TOOLS: join(home, 'tools'), PATH: join(home, 'safe') };
    expect(runSetup(['etcd-3.5'], env).stderr).toContain('etcd-3.5: 3.5.2');
    expect(runSetup(['demo'], env).stderr).toContain(skipped(join(home, 'tools/etcd-3.5'), '3.5.2'));
    const script = "import('../programs.ts').then(({ etcdForDemo }) => console.log(etcdForDemo().version))";
    expect(execFileSync(process.execPath, ['-e', script], { cwd: SETUP, env: environment(env), encoding: 'utf8' })).toBe('3.4.23\n');
  });
});

describe('the setup lock', () => {
  test('admits one process at a time', async () => {
    const log = join(home, 'log');
    const work = `require('fs').appendFileSync('${log}', 'in '); await new Promise((r) => setTimeout(r, 50)); require('fs').appendFileSync('${log}', 'out ')`;
    await Promise.all([1, 2, 3].map(() => underLock(work)));
    expect(readFileSync(log, 'utf8')).toBe('in out in out in out ');
    expect(readdirSync(home)).toEqual(['log']);
  });

  test('is taken over from a dead owner', async () => {
    const dead = spawnSync(process.execPath, ['-e', '']).pid;
    writeFileSync(join(home, 'lock'), String(dead));
    await underLock('');
    expect(existsSync(join(home, 'lock'))).toBe(false);
  });

  async function underLock(work: string): Promise<void> {
    const script = `require('./support.cjs').withLock('${join(home, 'lock')}', async () => { ${work} })`;
    const child = spawn(process.execPath, ['-e', script], { cwd: SETUP, stdio: 'ignore' });
    expect(await once(child, 'exit')).toEqual([0, null]);
  }
});

describe('pinned versions', () => {
  test('every tools module pins the checksums of what it builds, for every etcd minor except 3.4, which Debian provides', () => {
    const modules = readdirSync(join(ROOT, 'tools/go')).toSorted();
    expect(modules).toEqual([
      'age',
      'alertmanager',
      'bbolt',
      ...ETCD_MINORS.slice(1).map((minor) => `etcd-${minor}`),
      'kubernetes',
      'prometheus-3',
      'seaweedfs',
      'versitygw',
    ]);
    for (const module of modules) expect(readFileSync(join(ROOT, 'tools/go', module, 'go.sum'), 'utf8')).toMatch(/ h1:/);
  });

  test('packages have exact versions, and the lockfile names no registry', () => {
    const { dependencies, devDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Record<
      string,
      Record<string, string>
    >;
    for (const version of Object.values({ ...dependencies, ...devDependencies }))
      expect(version).toMatch(/^(\d+\.\d+\.\d+(-[\w.]+)?|file:tools\/node)$/);
    expect(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')).not.toMatch(
      /https?:\/\/(?!github|opencollective|tidelift|[a-z.]*funding)[^"]*\.tgz/,
    );
  });
});

function fakeEtcd(directory: string, version: string): void {
  mkdirSync(directory, { recursive: true });
  for (const command of ['etcd', 'etcdctl', 'etcdutl']) {
    writeFileSync(join(directory, command), `#!/bin/sh\necho "${command} version: ${version}"\n`);
    chmodSync(join(directory, command), 0o755);
  }
}

/**
 * Sets up a new checkout that pins Node 99.1.0, with a script in place of npm.
 * @returns the output of setup
 */
function setUpWithNpm(script: string, extraEnv: Record<string, string> = {}): string {
  const checkout = join(home, 'a checkout');
  for (const part of ['bin', 'package-lock.json', 'tools/go', 'tools/node', 'tools/setup', 'tools/setup.cjs'])
    cpSync(join(ROOT, part), join(checkout, part), { recursive: true });
  writeFileSync(join(checkout, 'tools/node/package.json'), '{ "version": "99.1.0" }');
  writeFileSync(join(home, 'npm-cli.js'), script);
  const env = environment({ ...extraEnv, npm_execpath: join(home, 'npm-cli.js') });
  return spawnSync(process.execPath, [join(checkout, 'tools/setup.cjs'), 'unit'], { env, encoding: 'utf8' }).stderr;
}

function runSetup(args: string[], env: Record<string, string> = {}): { code: number | null; stderr: string } {
  const script = join(ROOT, 'tools/setup.cjs');
  const { status, stderr } = spawnSync(process.execPath, [script, ...args], { env: environment(env), encoding: 'utf8' });
  return { code: status, stderr };
}

/** Uses a separate cache and an empty PATH, so that the tests neither depend on the host nor modify it. */
function environment(extraEnv: Record<string, string>): Record<string, string> {
  return { HOME: home, XDG_CACHE_HOME: join(home, 'cache'), PATH: '/nowhere', ...extraEnv };
}
