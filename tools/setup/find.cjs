'use strict';
const { spawnSync } = require('node:child_process');
const crypto = require('node:crypto');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { log } = require('./support.cjs');
const { PROGRAMS, UNSAFE_TO_DEFRAGMENT, VERSION } = require('./table.cjs');

const GO_MODULES = path.resolve(__dirname, '../go');

/** Setup searches several times for one tool, but explains only once why it skips a binary. */
const explained = new Set();

/** Returns the cache of binaries, which all checkouts of this user share. The XDG specification treats a relative path as unset. */
function cacheFolder() {
  const { XDG_CACHE_HOME: home = '' } = process.env;
  return path.join(path.isAbsolute(home) ? home : path.join(os.homedir(), '.cache'), 'etcd-warden');
}

/** Searches the directories in ETCD_WARDEN_TOOLS, then PATH, then the cache. */
function find(name) {
  const configured = (process.env.ETCD_WARDEN_TOOLS || '').split(path.delimiter).filter(Boolean);
  // The tests of a store state what one release of it does.
  const searched =
    PROGRAMS[name].static || PROGRAMS[name].conda
      ? []
      : (process.env.PATH || '').split(path.delimiter).filter((directory) => path.isAbsolute(directory));
  const cached = cachedToolDirectory(name);
  return (
    findFirst(
      name,
      'ETCD_WARDEN_TOOLS',
      configured.flatMap((directory) => [path.resolve(directory, name), path.resolve(directory)]),
    ) ||
    // The tests may need a fix that an older patch release lacks.
    findFirst(name, 'PATH', searched, pinnedVersion(name)) ||
    findFirst(name, 'cache', [cached, path.join(cached, 'bin'), path.join(cached, 'usr/bin')])
  );
}

function findFirst(name, from, directories, oldest) {
  for (const directory of directories) {
    const found = probeDirectory(name, directory);
    // These builds do not report the version of their package.
    if (found && from === 'cache' && PROGRAMS[name].conda) return { from, ...found, version: PROGRAMS[name].conda.version };
    if (!found || olderThan(found.version, oldest)) continue;
    if (!isUnsuitableEtcd(name, { from, ...found })) return { from, ...found };
    explainSkipped(found);
  }
  return undefined;
}

/** The tests and the demo defragment. A release that ETCD_WARDEN_TOOLS provides for a minor version may be deliberate. */
function isUnsuitableEtcd(name, { from, version }) {
  const isDeliberate = from === 'ETCD_WARDEN_TOOLS' && name !== 'etcd-any';
  return name.startsWith('etcd-') && !isDeliberate && isUnsafeToDefragment(version);
}

function isUnsafeToDefragment(version) {
  return UNSAFE_TO_DEFRAGMENT.some(([first, fixed]) => !olderThan(version, first) && olderThan(version, fixed));
}

function explainSkipped({ version, paths }) {
  if (explained.has(paths.etcd)) return;
  explained.add(paths.etcd);
  log(`skipping ${paths.etcd}: etcd-warden refuses to defragment etcd ${version}, because that can corrupt its data`);
}

/** Returns the commands of a tool if all of them are in the directory, run, and have the required minor version. */
function probeDirectory(name, directory) {
  const { commands, minor, oldest } = PROGRAMS[name];
  const files = commands.map((command) => path.join(directory, command));
  if (!files.every((file) => fs.existsSync(file))) return undefined;
  const versioned = commands.filter((command) => VERSION[command] !== null);
  const versions = versioned.map((command) => probeVersion(path.join(directory, command), VERSION[command]));
  if (versions.some((version) => version === undefined || (minor && !version.startsWith(`${minor}.`)))) return undefined;
  if (versions.some((version) => olderThan(version, oldest))) return undefined;
  return { version: versions[0], paths: Object.fromEntries(commands.map((command, index) => [command, files[index]])) };
}

/** Returns undefined if the command does not run, and `unknown` for builds that report no version. */
function probeVersion(file, args = ['--version']) {
  const { status, stdout, stderr } = spawnSync(file, args, { encoding: 'utf8', timeout: 20_000 });
  return status === 0 ? (/\d+\.\d+(\.\d+)?/.exec(stdout + stderr) || ['unknown'])[0] : undefined;
}

function olderThan(version, wanted) {
  if (wanted === undefined || version === 'unknown') return false;
  const [a, b] = [version, wanted].map((each) => each.split('.').map(Number));
  const at = [0, 1, 2].find((index) => (a[index] || 0) !== (b[index] || 0));
  return at !== undefined && (a[at] || 0) < (b[at] || 0);
}

function cachedToolDirectory(name) {
  return path.join(cacheFolder(), 'tools', `${name.replace(/-3\.[5-8]$/, '')}-${buildIdOf(name)}`);
}

/** Identifies the inputs of a build, so a changed go.sum or package list causes a new build next to the old one. */
function buildIdOf(name) {
  const { conda, nodeRelease, rootFileSystem } = PROGRAMS[name];
  const pinned = pinnedVersion(name);
  if (pinned) return `${pinned}-${hashPins(moduleOf(name))}`;
  if (rootFileSystem) return crypto.createHash('sha256').update(JSON.stringify(rootFileSystem)).digest('hex').slice(0, 8);
  return (conda || nodeRelease)?.version || 'debian';
}

/** Returns the directory in tools/go that pins a tool's version. */
function moduleOf(name) {
  return PROGRAMS[name].module || name;
}

function hashPins(goModule) {
  const hash = crypto.createHash('sha256');
  for (const file of ['go.mod', 'go.sum']) hash.update(fs.readFileSync(path.join(GO_MODULES, goModule, file)));
  return hash.digest('hex').slice(0, 8);
}

/** Returns the go.mod version of the module that contains the first command, or of `pinnedBy` if the entry has it. */
function pinnedVersion(name) {
  const { go, pinnedBy } = PROGRAMS[name];
  if (go === undefined && pinnedBy === undefined) return undefined;
  const lines = fs.readFileSync(path.join(GO_MODULES, moduleOf(name), 'go.mod'), 'utf8').split('\n');
  const required = lines.flatMap((line) => [/^\s*(?:require )?(\S+) v(\S+)/.exec(line) || []]).filter(([, module]) => module);
  return required.find(([, module]) => `${pinnedBy || Object.values(go)[0]}/`.startsWith(`${module}/`))[2];
}

/** Returns the file that records the binaries found. Checkouts with different pinned versions share the cache, but not this file. */
function manifestFile() {
  const hash = crypto.createHash('sha256');
  for (const goModule of fs.readdirSync(GO_MODULES).sort()) hash.update(`${goModule} ${hashPins(goModule)}\n`);
  return path.join(cacheFolder(), `programs-${hash.digest('hex').slice(0, 8)}.json`);
}

/** Returns an empty manifest if setup has not run, or ran with a different ETCD_WARDEN_TOOLS. */
function readManifest() {
  try {
    const { chosenFolders, programs } = JSON.parse(fs.readFileSync(manifestFile(), 'utf8'));
    if (chosenFolders !== (process.env.ETCD_WARDEN_TOOLS || '')) return {};
    return Object.fromEntries(Object.entries(programs).filter((entry) => !isOutdated(...entry) && !isUnsuitableEtcd(...entry)));
  } catch {
    return {};
  }
}

/** Whether the table now asks for another build than the recorded one. */
function isOutdated(name, { from, version, paths }) {
  if (from !== 'cache') return false;
  const { conda, nodeRelease, rootFileSystem } = PROGRAMS[name] ?? {};
  if (rootFileSystem) return Object.values(paths).some((file) => path.dirname(file) !== cachedToolDirectory(name));
  const download = conda || nodeRelease;
  return download !== undefined && download.version !== version;
}

function usable(entry) {
  return entry !== undefined && Object.values(entry.paths).every((file) => fs.existsSync(file));
}

function writeManifest(programs) {
  const file = manifestFile();
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(`${file}.${process.pid}`, JSON.stringify({ chosenFolders: process.env.ETCD_WARDEN_TOOLS || '', programs }, null, 2));
  fs.renameSync(`${file}.${process.pid}`, file);
}

module.exports = {
  cachedToolDirectory,
  cacheFolder,
  find,
  explainSkipped,
  GO_MODULES,
  isUnsafeToDefragment,
  probeDirectory,
  manifestFile,
  moduleOf,
  olderThan,
  pinnedVersion,
  readManifest,
  usable,
  probeVersion,
  writeManifest,
};
