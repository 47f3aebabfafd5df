'use strict';
const { execFileSync } = require('node:child_process');
const crypto = require('node:crypto');
const fs = require('node:fs');
const path = require('node:path');
const { plainError, run, log, step, withLock } = require('./support.cjs');

const ROOT = path.resolve(__dirname, '../..');
const MODULES = path.join(ROOT, 'node_modules');
// The stamp is inside node_modules, so that both are removed together.
const STAMP = path.join(MODULES, '.etcd-warden-setup');
const PINNED_NODE = path.join(MODULES, '.bin', 'node');
// This is the first 22.x release that runs TypeScript without a flag.
const MIN_NODE_VERSION = [22, 18];
const OWN_VERSION = /(?<="name": "etcd-warden",\s+"version": ")[^"]+/g;

/**
 * Installs the locked packages and the pinned Node, unless node_modules is up to date.
 * @returns whether anything was installed
 */
async function ensurePackages() {
  // The project's own version does not affect node_modules. It is hashed as the first version, so a release reinstalls nothing.
  const lockfile = fs.readFileSync(path.join(ROOT, 'package-lock.json'), 'utf8').replace(OWN_VERSION, '0.1.0');
  const wanted = `${crypto.createHash('sha256').update(lockfile).digest('hex')} ${process.platform} ${process.arch}`;
  const isDone = () => fs.existsSync(STAMP) && fs.readFileSync(STAMP, 'utf8') === wanted;
  if (isDone()) return false;
  return withLock(path.join(ROOT, '.tmp', 'setup.lock'), async () => {
    if (isDone()) return true;
    await step('packages: npm ci', install);
    ensureNode();
    fs.writeFileSync(STAMP, wanted);
    return true;
  });
}

async function install() {
  // Install scripts are disabled, because no package needs one and they are a security risk.
  // Dev and optional packages are included explicitly, because NODE_ENV=production or the user's .npmrc would omit
  // them.
  const args = ['ci', '--include=dev', '--include=optional', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
  const NODE_OPTIONS = `${process.env.NODE_OPTIONS || ''} --require ${JSON.stringify(path.join(__dirname, 'for-pinned-node.cjs'))}`;
  await runNpm(args, { cwd: ROOT, env: { ...process.env, NODE_OPTIONS } }).catch((error) => {
    throw plainError(
      `npm could not install the packages in package-lock.json. Check that npm can reach its registry, then retry.\n${error.message}`,
    );
  });
}

/** Under `npm run`, this reuses the same npm: PATH may point to a Node binary inside the directory that is being replaced. */
function runNpm(args, options) {
  const npm = process.env.npm_execpath;
  const [command, ...before] = npm && /npm-cli\.c?js$/.test(npm) ? [process.execPath, npm] : ['npm'];
  return run(command, [...before, ...args], options);
}

/** Links the pinned Node. If none is published for this platform, links the current Node, provided that it runs TypeScript. */
function ensureNode() {
  const { platform, arch, versions, execPath } = process;
  // The packages for all architectures provide a `node` command, and npm 9 removes the link together with the packages
  // that do not apply.
  linkNode(`../node-${platform}-${arch}/bin/node`);
  try {
    const version = execFileSync(PINNED_NODE, ['--version'], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim();
    log(`node: ${version} (pinned by tools/node)`);
    return;
  } catch {
    // The pinned Node does not run on this platform.
  }
  const [major, minor] = versions.node.split('.').map(Number);
  if (major < MIN_NODE_VERSION[0] || (major === MIN_NODE_VERSION[0] && minor < MIN_NODE_VERSION[1]))
    throw plainError(
      `no pinned Node exists for ${platform} ${arch}, and the current version is ${versions.node}: install Node ${MIN_NODE_VERSION.join('.')} or newer`,
    );
  linkNode(execPath);
  log(`node: ${versions.node} from this host (none is pinned for ${platform} ${arch})`);
}

function linkNode(target) {
  fs.mkdirSync(path.dirname(PINNED_NODE), { recursive: true });
  fs.rmSync(PINNED_NODE, { force: true });
  fs.symlinkSync(target, PINNED_NODE);
}

module.exports = { ensurePackages, PINNED_NODE, ROOT, runNpm };
