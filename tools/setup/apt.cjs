'use strict';
// Downloads packages with apt. The package lists are kept in our cache, so nothing here needs root.
const fs = require('node:fs');
const path = require('node:path');
const { cacheFolder } = require('./find.cjs');
const { log, run, withLock } = require('./support.cjs');

const LISTS_MAX_AGE_MS = 3_600_000;
const DEBIAN_KEYS = '/usr/share/keyrings/debian-archive-keyring.gpg';

/**
 * Unpacks Debian packages into a directory, which needs no privileges and installs nothing. Unavailable libraries are
 * ignored, because most hosts already have them.
 */
async function unpackDebian({ packages, libraries = [], librariesOf }, lists, directory) {
  const downloads = path.join(directory, 'downloads');
  fs.mkdirSync(downloads);
  const wanted = librariesOf ? packages.concat(await resolveLibraries(librariesOf, lists)) : packages;
  await apt('apt-get', [...lists, 'download', ...wanted], { cwd: downloads });
  for (const library of libraries) await apt('apt-get', [...lists, 'download', library], { cwd: downloads }).catch(() => undefined);
  for (const file of fs.readdirSync(downloads)) await run('dpkg-deb', ['-x', path.join(downloads, file), directory]);
  fs.rmSync(downloads, { recursive: true });
}

/** Downloads packages with everything that they need on an empty system. */
async function downloadWithDependencies(packages, suite, directory) {
  const lists = await prepareDebianLists(suite);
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

async function listPackageNames(prefix, lists) {
  return (await apt('apt-cache', [...lists, 'pkgnames', prefix])).split('\n');
}

/** Returns the apt options for the lists of the host's own sources, whatever its distribution. */
function prepareHostLists() {
  return prepareLists('host');
}

/**
 * Returns the apt options for the lists of a Debian suite.
 * @param suite the default is the host's suite with its backports, or the host's own sources on another distribution
 */
async function prepareDebianLists(suite) {
  const debian = await findDebianMirror();
  if (debian === undefined && suite === undefined) return prepareHostLists();
  if (debian === undefined) throw new Error(`this needs packages of Debian ${suite}, but apt has no Debian mirror in its sources`);
  const suites = suite ? [suite] : [debian.codename, `${debian.codename}-backports`];
  return prepareLists(suites.join('+'), suites.map((each) => `deb [signed-by=${DEBIAN_KEYS}] ${debian.mirror} ${each} main\n`).join(''));
}

/** A mirror can have any path, and other repositories use `/debian` too. Only the Release file shows whose it is. */
async function findDebianMirror() {
  const query = ['indextargets', '--format', '$(REPO_URI) $(CODENAME)', 'Origin: Debian', 'Label: Debian'];
  const found = /^(\S+) ([a-z]+)$/m.exec(await apt('apt-get', [...(await prepareHostLists()), ...query]));
  return found === null ? undefined : { mirror: found[1], codename: found[2] };
}

/** @param sources the text of a sources.list; the default is the host's sources */
async function prepareLists(name, sources) {
  const home = path.join(cacheFolder(), 'apt', name);
  const ownSources = [`Dir::Etc::SourceList=${home}/sources.list`, 'Dir::Etc::SourceParts=/dev/null'];
  const settings = [
    ...(sources === undefined ? [] : ownSources),
    // The host's apt pins would exclude backports.
    'Dir::Etc::PreferencesParts=/dev/null',
    `Dir::State=${home}/state`,
    'Dir::State::status=/dev/null',
    `Dir::Cache=${home}/cache`,
    'Acquire::Languages=none',
    'APT::Sandbox::User=',
  ];
  const options = settings.flatMap((option) => ['-o', option]);
  await withLock(`${home}.lock`, async () => {
    const fetched = path.join(home, 'fetched');
    if (Date.now() - (fs.statSync(fetched, { throwIfNoEntry: false })?.mtimeMs ?? 0) < LISTS_MAX_AGE_MS) return;
    for (const directory of ['state/lists/partial', 'cache/archives/partial'])
      fs.mkdirSync(path.join(home, directory), { recursive: true });
    if (sources !== undefined) fs.writeFileSync(path.join(home, 'sources.list'), sources);
    await updateLists(home, options);
    fs.writeFileSync(fetched, '');
  });
  return options;
}

/** Many hosts have one broken third-party source. The lists of the others are then still usable. */
async function updateLists(home, options) {
  // The hooks of the host update its own files, such as the message of the day.
  const withoutHooks = path.join(home, 'without-hooks.conf');
  fs.writeFileSync(withoutHooks, '#clear APT::Update;\n');
  const failure = await apt('apt-get', ['-c', withoutHooks, ...options, 'update']).then(
    () => undefined,
    (error) => error,
  );
  const hasPackages = fs.readdirSync(path.join(home, 'state/lists')).some((file) => file.includes('_Packages'));
  if (!hasPackages) throw failure ?? new Error('apt could fetch no package list; try `apt-get update`');
  if (failure !== undefined) log('apt: some sources could not be read; continuing with the others');
}

function apt(command, args, options = {}) {
  return run(command, args, { ...options, env: { ...process.env, LC_ALL: 'C', DEBIAN_FRONTEND: 'noninteractive' } });
}

module.exports = { downloadWithDependencies, listPackageNames, prepareDebianLists, prepareHostLists, unpackDebian };
