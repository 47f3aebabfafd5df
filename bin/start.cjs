'use strict';
// This file is separate from bin/etcd-warden, because old Node versions cannot even parse import().
const path = require('node:path');
const url = require('node:url');

// Node's compile cache (module.enableCompileCache) would save 10% of the startup time, but is not used. It stores code
// that root later runs outside the files that a package manager installs and verifies. Also, a host runs a restore only
// once, when no cache exists yet.

// These flags match src/util/runtime/memory-flags.ts, which explains them.
const FLAGS = ['--max-semi-space-size=2', '--single-threaded-gc', '--no-allocation-site-pretenuring'];
/** An installation from git needs these flags. Jobs and worker threads inherit them. */
const TYPE_STRIPPING_FLAGS = ['--disable-warning=ExperimentalWarning', `--require=${path.join(__dirname, 'types.cjs')}`];
/** These commands stream gigabytes of data. */
const STREAMING_COMMANDS = ['backup', 'restore', 'drill', 'verify', 'export', 'import', 'copy'];
/** With one of these flags, other commands first build the database for a point in time. */
const POINT_IN_TIME_FLAG = /^--(?:at|revision)(?:=|$)/;

/** Matches process substitution, such as `<(pass show etcd)` in zsh. Node closes such file descriptors when it re-executes itself. */
const FILE_DESCRIPTOR_PATH = /(?:^|=)\/(?:dev|proc\/self)\/fd\/\d/;

/**
 * `get` counts too, because a list of Kubernetes manifests can be of any length. Without the flags, 100 000 objects
 * need twice the memory.
 */
function needsMemoryFlags(args) {
  if (args.some((arg) => FILE_DESCRIPTOR_PATH.test(arg))) return false;
  return (
    STREAMING_COMMANDS.includes(args[0]) ||
    args.some((arg) => POINT_IN_TIME_FLAG.test(arg)) ||
    (args[0] === 'get' && args.some((arg) => arg === '--yaml' || arg === '--as-stored'))
  );
}

module.exports = function start(file) {
  // Backups and restores must keep their memory low, because etcd may run on the same host. The garbage in V8's 64 MiB
  // young generation would be a quarter of that memory. The flags must be set at process start: V8 accepts them later,
  // but some of them then crash it. execve keeps the PID, so systemd and containers see one process. The re-execution
  // costs 40 ms. Daemon jobs get the flags as arguments.
  const flags = [
    ...(needsMemoryFlags(process.argv.slice(2)) ? FLAGS : []),
    ...(/node_modules.*\.ts$/.test(file) ? TYPE_STRIPPING_FLAGS : []),
  ];
  if (flags.some((flag) => !process.execArgv.includes(flag)) && process.execve !== undefined) {
    const args = [process.execPath, ...flags, ...process.execArgv, ...process.argv.slice(1)];
    // Before Node 22.21.1 and 24.10, the default environment is empty.
    process.execve(process.execPath, args, process.env);
  }
  // The daemon is mostly idle and does not need a 16 MiB young generation. Without it, idle memory is about 12 MiB
  // lower (Node 24.21). The flag is set before the imports, because the heap does not shrink once they have grown it.
  // Jobs run in separate processes at full speed.
  if (process.argv[2] === 'run') require('node:v8').setFlagsFromString('--optimize-for-size');
  import(url.pathToFileURL(file).href).catch((error) => {
    console.error(error);
    process.exitCode = 1;
  });
};
module.exports.FLAGS = FLAGS;
