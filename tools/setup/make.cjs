'use strict';
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { cacheFolder, GO_MODULES, moduleOf, olderThan, pinnedVersion, probeVersion } = require('./find.cjs');
const { createAtomically, run, step, withLock } = require('./support.cjs');
const { PROGRAMS } = require('./table.cjs');

// This is the first Go release that downloads a newer toolchain when a go.mod requires one.
const OLDEST_GO = '1.21';

/** Returns a function that runs Go in the module that pins a tool. */
async function prepareGo(name) {
  const go = findGo() || (await unpackGo());
  if (go === undefined) throw new Error(`Go ${OLDEST_GO} or newer was not found on this host`);
  const cwd = path.join(GO_MODULES, moduleOf(name));
  const needed = /^go (\S+)/m.exec(fs.readFileSync(path.join(cwd, 'go.mod'), 'utf8'))[1];
  // Go needs a home directory for its caches, and service accounts may have none.
  // A higher GOGC reduces compile time by an eighth.
  const env = { HOME: os.homedir(), GOGC: '400', ...process.env, CGO_ENABLED: '0', GOWORK: 'off', GOFLAGS: '' };
  if (olderThan(probeVersion(go, ['version']), needed)) env.GOTOOLCHAIN = 'auto';
  return (args) => run(go, args, { cwd, env });
}

async function buildWithGo(name, directory) {
  const go = await prepareGo(name);
  const { go: commands, versionVariable, unoptimized } = PROGRAMS[name];
  const flags = [
    // The linker strips debug information, so the compiler need not generate it. If inlining is also disabled,
    // compiling takes a third less time.
    `-gcflags=all=-dwarf=false${unoptimized ? ' -l' : ''}`,
    `-ldflags=-s -w${versionVariable ? ` -X ${versionVariable}=v${pinnedVersion(name)}` : ''}`,
  ];
  for (const [command, source] of Object.entries(commands))
    await go(['build', '-trimpath', ...flags, '-o', path.join(directory, command), source]);
}

/** Downloads only that module, which Go verifies against go.sum, and writes a command that prints where the files are. */
async function copyFromGoModule(name, directory) {
  const go = await prepareGo(name);
  const { commands, pinnedBy, goFiles } = PROGRAMS[name];
  const download = JSON.parse(await go(['mod', 'download', '-json', pinnedBy]));
  const source = path.join(download.Dir, goFiles);
  // A recursive copy would keep the read-only directory mode of the module cache.
  fs.mkdirSync(path.join(directory, 'files'));
  for (const file of fs.readdirSync(source)) fs.copyFileSync(path.join(source, file), path.join(directory, 'files', file));
  const script = `#!/bin/sh\n[ "$1" != --version ] || exec echo ${pinnedVersion(name)}\necho "$(dirname "$0")/files"\n`;
  fs.writeFileSync(path.join(directory, commands[0]), script, { mode: 0o755 });
}

function findGo() {
  const directories = (process.env.PATH || '').split(path.delimiter).concat('/usr/local/go/bin', '/usr/lib/go/bin', findCachedGo() || []);
  const commands = directories
    .map((directory) => path.join(directory, 'go'))
    .filter((file) => path.isAbsolute(file) && fs.existsSync(file));
  return commands.find((command) => !olderThan(probeVersion(command, ['version']) || '0', OLDEST_GO));
}

const goDirectory = () => path.join(cacheFolder(), 'tools', 'golang-debian');

/** Provides Go on a host that has only git, Node and npm. */
async function unpackGo() {
  await withLock(`${goDirectory()}.lock`, async () => {
    if (findCachedGo()) return;
    const newest = { matching: /^golang-1\.(2[1-9]|[3-9]\d)-go$/, with: (name) => [name, name.replace(/-go$/, '-src')] };
    await step('go: unpacking the Debian package', () =>
      createAtomically(goDirectory(), (directory) => unpackDebian({ newest }, directory)),
    );
  });
  return findGo();
}

function findCachedGo() {
  const lib = path.join(goDirectory(), 'usr/lib');
  const name = fs.existsSync(lib) && fs.readdirSync(lib).find((each) => each.startsWith('go-1.'));
  return name ? path.join(lib, name, 'bin') : undefined;
}

/**
 * Unpacks Debian packages into a directory, which needs no privileges and installs nothing. Unavailable libraries are
 * ignored, because most hosts already have them.
 */
async function unpackDebian({ packages, newest, libraries = [], librariesOf, suite }, directory) {
  const lists = await prepareAptLists(suite);
  let wanted = packages;
  if (newest) {
    const names = (await apt('apt-cache', [...lists, 'pkgnames', 'golang-1.'])).split('\n').filter((name) => newest.matching.test(name));
    if (names.length === 0) throw new Error('the Debian package lists contain no matching package');
    wanted = newest.with(names.sort((a, b) => a.localeCompare(b, 'en', { numeric: true })).pop());
  }
  const downloads = path.join(directory, 'downloads');
  fs.mkdirSync(downloads);
  if (librariesOf) wanted = wanted.concat(await resolveLibraries(librariesOf, lists));
  await apt('apt-get', [...lists, 'download', ...wanted], { cwd: downloads });
  for (const library of libraries) await apt('apt-get', [...lists, 'download', library], { cwd: downloads }).catch(() => undefined);
  for (const file of fs.readdirSync(downloads)) await run('dpkg-deb', ['-x', path.join(downloads, file), directory]);
  fs.rmSync(downloads, { recursive: true });
}

/** Downloads packages with everything that they need on an empty system. */
async function downloadWithDependencies(packages, suite, directory) {
  const lists = await prepareAptLists(suite);
  const plan = await apt('apt-get', [...lists, 'install', '--simulate', '--no-install-recommends', ...packages]);
  await apt('apt-get', [...lists, 'download', ...[...plan.matchAll(/^Inst (\S+)/gm)].map(([, name]) => name)], { cwd: directory });
}

/**
 * Returns the libraries and fonts of a package that has too many to list. The host's C library is kept, because the
 * host's loader works with no other.
 */
async function resolveLibraries(name, lists) {
  const direct = [...(await apt('apt-cache', [...lists, 'depends', '--important', name])).matchAll(/^ *Depends: (lib\S+)/gm)];
  const plan = await apt('apt-get', [
    ...lists,
    'install',
    '--simulate',
    '--no-install-recommends',
    ...direct.map(([, library]) => library),
  ]);
  return [...plan.matchAll(/^Inst ((?:lib|fonts-)\S+)/gm)].map(([, library]) => library).filter((library) => library !== 'libc6');
}

/**
 * Returns the apt options for package lists in our cache. These lists need no root privileges, and may be for a
 * different suite than the host's. They are refreshed after an hour.
 */
async function prepareAptLists(suite) {
  const found = /^'(\S+\/debian)\/dists\/([a-z]+)\/InRelease'/m.exec(await apt('apt-get', ['update', '--print-uris']));
  if (found === null) throw new Error('apt has no Debian mirror in its sources');
  const [, mirror, codename] = found;
  const suites = suite ? [suite] : [codename, `${codename}-backports`];
  const home = path.join(cacheFolder(), 'apt', suites.join('+'));
  const options = [
    `Dir::Etc::SourceList=${home}/sources.list`,
    'Dir::Etc::SourceParts=/dev/null',
    // The host's apt pins would exclude backports.
    'Dir::Etc::PreferencesParts=/dev/null',
    `Dir::State=${home}/state`,
    'Dir::State::status=/dev/null',
    `Dir::Cache=${home}/cache`,
    'Acquire::Languages=none',
    'APT::Sandbox::User=',
  ].flatMap((option) => ['-o', option]);
  await withLock(`${home}.lock`, async () => {
    const fetched = path.join(home, 'fetched');
    if (Date.now() - (fs.statSync(fetched, { throwIfNoEntry: false })?.mtimeMs ?? 0) < 3_600_000) return;
    for (const directory of ['state/lists/partial', 'cache/archives/partial'])
      fs.mkdirSync(path.join(home, directory), { recursive: true });
    const keys = '/usr/share/keyrings/debian-archive-keyring.gpg';
    fs.writeFileSync(path.join(home, 'sources.list'), suites.map((each) => `deb [signed-by=${keys}] ${mirror} ${each} main\n`).join(''));
    await apt('apt-get', [...options, 'update']);
    fs.writeFileSync(fetched, '');
  });
  return options;
}

function apt(command, args, options = {}) {
  return run(command, args, { ...options, env: { ...process.env, LC_ALL: 'C', DEBIAN_FRONTEND: 'noninteractive' } });
}

/** The directory is renamed to `finalDirectory` afterwards, and some binaries find their libraries by an absolute path. */
async function installFromConda({ name, version }, directory, finalDirectory) {
  const root = path.join(cacheFolder(), 'conda');
  // micromamba refuses a directory that exists.
  fs.rmdirSync(directory);
  const options = ['--yes', '--root-prefix', root, '--prefix', directory, '--override-channels', '--channel', 'conda-forge'];
  await run('micromamba', ['create', ...options, '--relocate-prefix', finalDirectory, `${name}==${version}`]);
}

module.exports = { buildWithGo, copyFromGoModule, downloadWithDependencies, installFromConda, unpackDebian };
