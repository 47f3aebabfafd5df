'use strict';
// Prepares a checkout: npm packages, the pinned Node, and the real binaries that the demo, tests and benchmarks run
// against. It depends only on Node (18 or newer), because it runs before anything is installed. See
// docs/contributing/development.md.

var major = Number(process.versions.node.split('.')[0]);
if (major < 18) {
  console.error(
    'setup needs Node 18 or newer to start (it then installs the pinned one), found ' + process.versions.node + ': ' + process.execPath,
  );
  process.exit(1);
}

const path = require('node:path');
const shadow = require('../bin/shadow.cjs');
const { ensurePackages, PINNED_NODE, ROOT } = require('./setup/packages.cjs');
const { checkPrerequisites } = require('./setup/prerequisites.cjs');
const { ensurePrograms } = require('./setup/programs.cjs');
const { log } = require('./setup/support.cjs');
const { MODES, PROGRAMS } = require('./setup/table.cjs');

const USAGE = `usage: node tools/setup.cjs [${Object.keys(MODES).join('|')}|PROGRAM ...] [--s3] [--check] [--then FILE [ARGUMENTS]]

  unit    the locked packages and the pinned Node
  demo    the same, and one etcd; with --s3 VersityGW too
  core    the same as unit, and what \`npm test\` runs: the distribution's etcd, and VersityGW
  test    the same as unit, and every binary that the integration tests run
  nodes   the same as unit, and what a kubeadm cluster of test nodes runs
  stores  the same as unit, and MinIO, Garage and SeaweedFS, which the store tests run
  bench   packages, Node, and what the benchmarks run and compare with

  PROGRAM is one of ${Object.keys(PROGRAMS).join(', ')}

  --check only report what this host lacks for the setup
  --then  run FILE with the pinned Node after setup; --s3 among its arguments also applies to setup

Setup searches the directories in ETCD_WARDEN_TOOLS, PATH and the cache. It builds or unpacks missing binaries into the cache.`;

async function main(args) {
  const started = Date.now();
  const then = args.indexOf('--then');
  const setupArgs = then === -1 ? args : args.slice(0, then);
  const names = setupArgs.filter((arg) => arg !== '--s3' && arg !== '--check');
  if (names.length === 0) names.push('test');
  const known = names.every((name) => Object.hasOwn(PROGRAMS, name) || (Object.hasOwn(MODES, name) && names.length === 1));
  if (!known) {
    console.error(USAGE);
    process.exitCode = setupArgs.includes('--help') ? 0 : 2;
    return;
  }
  const wanted = names.flatMap((name) => MODES[name] || name).concat(args.includes('--s3') ? ['versitygw'] : []);
  await checkPrerequisites(wanted);
  if (setupArgs.includes('--check')) return;
  // These steps could overlap, but npm is the most likely to fail on a first run, and should fail before minutes are spent on builds.
  const installed = await ensurePackages();
  const changed = (await ensurePrograms(wanted)) || installed;
  if (changed) log(`everything for "${names.join(' ')}" is in place (${((Date.now() - started) / 1000).toFixed(1)} s)`);
  if (then !== -1) shadow(PINNED_NODE, [path.resolve(ROOT, args[then + 1]), ...args.slice(then + 2)]);
}

main(process.argv.slice(2)).catch((error) => {
  log(error.plain ? error.message : error.stack);
  process.exitCode = 1;
});
