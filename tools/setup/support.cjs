'use strict';
// Shared setup helpers: logging, running commands, locks, and atomic creation of directories.
const { spawn } = require('node:child_process');
const fs = require('node:fs');
const path = require('node:path');

/** Setup logs to standard error, which keeps the output of the script that runs after it clean. */
function log(line) {
  process.stderr.write(`setup: ${line}\n`);
}

async function step(what, work) {
  const started = Date.now();
  log(`${what} ...`);
  const result = await work();
  log(`${what}: done in ${((Date.now() - started) / 1000).toFixed(1)} s`);
  return result;
}

/** Creates an error that is printed without a stack trace. */
function plainError(message) {
  return Object.assign(new Error(message), { plain: true });
}

/** @returns {Promise<string>} standard output; on failure, the error includes the last lines of both streams */
function run(command, args, options = {}) {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { ...options, stdio: ['ignore', 'pipe', 'pipe'] });
    let output = '';
    let both = '';
    const keep = (chunk) => (both = (both + chunk).slice(-8000));
    child.stdout.on('data', (chunk) => keep((output += chunk) && chunk));
    child.stderr.on('data', keep);
    child.on('error', (error) => reject(new Error(`cannot run ${command}: ${error.message}`)));
    child.on('close', (code, signal) => {
      const lines = both.trim().split('\n').slice(-15).join('\n  ');
      if (code === 0) resolve(output);
      else reject(new Error(`${command} ${args.join(' ')} exited with ${signal || code}:\n  ${lines}`));
    });
  });
}

/**
 * Prevents concurrent setup processes from building the same thing twice. The lock file contains the owner's PID. A
 * stale lock is taken over.
 */
async function withLock(file, work) {
  fs.mkdirSync(path.dirname(file), { recursive: true });
  for (let logged = false; !tryLock(file); logged = true) {
    if (!logged) log(`waiting for another setup process; if there is none, delete ${file}`);
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
  try {
    return await work();
  } finally {
    fs.rmSync(file, { force: true });
  }
}

function tryLock(file) {
  try {
    fs.writeFileSync(file, String(process.pid), { flag: 'wx' });
    return true;
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
  }
  try {
    // A lock file that is still empty yields PID 0, which means this process group.
    process.kill(Number(fs.readFileSync(file, 'utf8')), 0);
  } catch (error) {
    if (error.code === 'ESRCH') fs.rmSync(file, { force: true });
  }
  return false;
}

/** Fills a directory under a temporary name and then renames it, so a killed setup leaves nothing that looks complete. */
async function createAtomically(directory, work) {
  const partial = `${directory}.partial`;
  fs.rmSync(partial, { recursive: true, force: true });
  fs.mkdirSync(partial, { recursive: true });
  await work(partial);
  fs.rmSync(directory, { recursive: true, force: true });
  fs.renameSync(partial, directory);
}

module.exports = { plainError, createAtomically, run, log, step, withLock };
