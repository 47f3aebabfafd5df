'use strict';
const fs = require('node:fs');
const path = require('node:path');
const {
  cachedToolDirectory,
  explainSkipped,
  find,
  isUnsafeToDefragment,
  probeDirectory,
  manifestFile,
  readManifest,
  usable,
  writeManifest,
} = require('./find.cjs');
const { prepareDebianLists, prepareHostLists, unpackDebian } = require('./apt.cjs');
const { buildWithGo, copyFromGoModule, installFromConda } = require('./make.cjs');
const { unpackNode } = require('./node-release.cjs');
const { makeRootFileSystem } = require('./root-file-system.cjs');
const { plainError, createAtomically, log, step, withLock } = require('./support.cjs');
const { PROGRAMS } = require('./table.cjs');

// The demo uses the first of these that the host has. Otherwise, unpacking the Debian package takes seconds and building takes minutes.
const DEMO_ETCDS = ['etcd-3.6', 'etcd-3.7', 'etcd-3.5', 'etcd-any', 'etcd-3.4'];
const FASTEST_BUILD = 'etcd-3.7';

/** Returns the binaries that no earlier setup has recorded. */
function listUnrecorded(wanted) {
  const known = readManifest();
  return wanted.map((name) => (name === 'one-etcd' ? chooseDemoEtcd(known) : name)).filter((name) => !usable(known[name]));
}

function chooseDemoEtcd(known) {
  const recorded = DEMO_ETCDS.find((name) => usable(known[name]) && !isUnsafeToDefragment(known[name].version));
  if (recorded !== undefined) return recorded;
  for (const name of DEMO_ETCDS) {
    const found = find(name);
    if (found === undefined) continue;
    if (!isUnsafeToDefragment(found.version)) return name;
    explainSkipped(found);
  }
  return 'etcd-any';
}

/**
 * Finds or builds every binary, and records its path immediately, because other processes may be waiting for it.
 * @returns whether anything was missing
 */
async function ensurePrograms(wanted) {
  const missing = listUnrecorded(wanted);
  if (missing.length === 0) return false;
  const failures = [];
  const get = async (names) => {
    for (const name of names) {
      try {
        const found = find(name) || (await make(name));
        log(`${name}: ${found.version} (${found.from}: ${path.dirname(Object.values(found.paths)[0])})`);
        await withLock(`${manifestFile()}.lock`, async () => writeManifest({ ...readManifest(), [name]: found }));
      } catch (error) {
        failures.push(`${name}\n  install ${PROGRAMS[name].install}\n  ${error.message}`);
      }
    }
  };
  // A small host can handle one build and one download at a time.
  await Promise.all([get(missing.filter((name) => PROGRAMS[name].go)), get(missing.filter((name) => !PROGRAMS[name].go))]);
  if (failures.length === 0) return true;
  throw plainError(
    `setup could not obtain these binaries; install them, or add the directory that contains them to ETCD_WARDEN_TOOLS:\n\n${failures.join('\n\n')}`,
  );
}

async function make(name) {
  const { commands, go, goFiles, debian, conda, nodeRelease, rootFileSystem } = PROGRAMS[name];
  const directory = cachedToolDirectory(name);
  const methods = [
    go && ['with Go', (partial) => buildWithGo(name, partial)],
    goFiles && ['with Go', (partial) => copyFromGoModule(name, partial)],
    debian && ['with apt', (partial) => fromDebian(name, partial)],
    conda && ['from conda-forge', (partial) => installFromConda(conda, partial, directory)],
    nodeRelease && ['with npm', (partial) => unpackNode(nodeRelease, partial)],
    rootFileSystem && ['from Debian', (partial) => makeRootFileSystem(commands[0], rootFileSystem, partial)],
    name === 'etcd-any' && ['with Go', (partial) => buildWithGo(FASTEST_BUILD, partial)],
  ].filter(Boolean);
  return withLock(`${directory}.lock`, async () => {
    const reasons = [];
    for (const [method, work] of methods) {
      // Another setup process may have built it while this one waited for the lock.
      const found = find(name);
      if (found) return found;
      await step(`${name}: preparing it ${method}`, () => createAtomically(directory, work)).catch((error) =>
        reasons.push(`${method}: ${error.message}`),
      );
    }
    const made = find(name);
    if (made) return made;
    throw new Error(reasons.join('\n  ') || 'the resulting binary does not run on this host');
  });
}

async function fromDebian(name, directory) {
  const { commands, debian, libraries, librariesOf, starts, suite, hostSources, paths, within = [] } = PROGRAMS[name];
  const lists = hostSources ? await prepareHostLists() : await prepareDebianLists(suite);
  await unpackDebian({ packages: debian, libraries, librariesOf }, lists, directory);
  // Debian 12 still ships some commands in /bin, where the wrapper scripts below are written.
  for (const command of commands)
    for (const source of ['bin', ...within].map((each) => path.join(directory, each, command)).filter(fs.existsSync)) {
      fs.mkdirSync(path.join(directory, 'usr/bin'), { recursive: true });
      fs.renameSync(source, path.join(directory, 'usr/bin', command));
    }
  if (paths === undefined && probeDirectory(name, path.join(directory, 'usr/bin'))) return;
  // The host lacks compatible libraries or the package's files, so wrapper scripts run the commands with the unpacked ones.
  const inside = (lib) => (fs.existsSync(path.join(directory, lib)) ? fs.readdirSync(path.join(directory, lib)) : []);
  const found = ['lib', 'usr/lib'].flatMap((lib) =>
    inside(lib).flatMap((name) => (name.endsWith('-linux-gnu') ? [`$here/${lib}/${name}`] : [])),
  );
  const searched = found.flatMap((lib) => [lib, `${lib}/systemd`, `${lib}/pulseaudio`]).join(':');
  fs.mkdirSync(path.join(directory, 'bin'), { recursive: true });
  const ownPaths = Object.entries(paths || {}).map(([variable, file]) => `${variable}="$here/${file}"`);
  for (const command of commands) {
    // XDG_DATA_HOME lets a host without fonts use the unpacked ones.
    const settings = [`LD_LIBRARY_PATH="${searched}"`, 'XDG_DATA_HOME="$here/usr/share"', ...ownPaths].join(' ');
    const script = `#!/bin/sh\nhere=$(cd "$(dirname "$0")/.." && pwd)\n${settings} exec "$here/${starts || `usr/bin/${command}`}" "$@"\n`;
    fs.writeFileSync(path.join(directory, 'bin', command), script, { mode: 0o755 });
  }
}

module.exports = { ensurePrograms, listUnrecorded };
