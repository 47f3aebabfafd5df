'use strict';
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { listPackageNames, prepareDebianLists, prepareHostLists, unpackDebian } = require('./apt.cjs');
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
  const { go: commands, versionVariable, releaseOf, tags = [], unoptimized, unusedPackages = [] } = PROGRAMS[name];
  const version = releaseOf ? releaseOf(pinnedVersion(name)) : pinnedVersion(name);
  const flags = [
    ...(tags.length === 0 ? [] : [`-tags=${tags.join(',')}`]),
    // The linker strips debug information, so the compiler need not generate it. If inlining is also disabled,
    // compiling takes a third less time.
    `-gcflags=all=-dwarf=false${unoptimized ? ' -l' : ''}`,
    // The last flag that matches a package replaces the earlier ones.
    ...unusedPackages.map((pattern) => `-gcflags=${pattern}=-dwarf=false -N -l`),
    `-ldflags=-s -w${versionVariable ? ` -X ${versionVariable}=v${version}` : ''}`,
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
    const { name, lists } = await findGoPackage();
    const packages = [name, name.replace(/-go$/, '-src')];
    await step(`go: unpacking ${name}`, () => createAtomically(goDirectory(), (directory) => unpackDebian({ packages }, lists, directory)));
  });
  return findGo();
}

/** Returns the newest usable Go of the host's sources. Debian 12 has one only in its backports. */
async function findGoPackage() {
  for (const prepare of [prepareHostLists, prepareDebianLists]) {
    const lists = await prepare();
    const versions = (await listPackageNames('golang-1.', lists)).flatMap((name) => /^golang-(1\.\d+)-go$/.exec(name)?.[1] ?? []);
    const newest = versions.sort((a, b) => a.localeCompare(b, 'en', { numeric: true })).pop();
    if (newest !== undefined && !olderThan(newest, OLDEST_GO)) return { name: `golang-${newest}-go`, lists };
  }
  throw new Error(`the sources of apt have no Go ${OLDEST_GO} or newer`);
}

function findCachedGo() {
  const lib = path.join(goDirectory(), 'usr/lib');
  const name = fs.existsSync(lib) && fs.readdirSync(lib).find((each) => each.startsWith('go-1.'));
  return name ? path.join(lib, name, 'bin') : undefined;
}

/** The directory is renamed to `finalDirectory` afterwards, and some binaries find their libraries by an absolute path. */
async function installFromConda({ name, version }, directory, finalDirectory) {
  const root = path.join(cacheFolder(), 'conda');
  // micromamba refuses a directory that exists.
  fs.rmdirSync(directory);
  const options = ['--yes', '--root-prefix', root, '--prefix', directory, '--override-channels', '--channel', 'conda-forge'];
  await run('micromamba', ['create', ...options, '--relocate-prefix', finalDirectory, `${name}==${version}`]);
}

module.exports = { buildWithGo, copyFromGoModule, findGo, findGoPackage, installFromConda, OLDEST_GO };
