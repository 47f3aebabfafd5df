'use strict';
// Downloads a Node release for the tests. It is no dependency in package.json, because `npm test` does not need it.
const crypto = require('node:crypto');
const fs = require('node:fs');
const path = require('node:path');
const { runNpm } = require('./packages.cjs');
const { run } = require('./support.cjs');

async function unpackNode({ version, integrity }, directory) {
  const name = `node-linux-${process.arch}`;
  await runNpm(['pack', `${name}@${version}`, '--prefer-offline', '--loglevel=error'], { cwd: directory });
  const archive = path.join(directory, `${name}-${version}.tgz`);
  const found = `sha512-${crypto.createHash('sha512').update(fs.readFileSync(archive)).digest('base64')}`;
  const pinned = integrity[process.arch];
  if (found !== pinned) throw new Error(`the checksum of ${name} ${version} is ${found}, but tools/node/range.json has ${pinned}`);
  await run('tar', ['-xzf', archive, '-C', directory, '--strip-components=1', '--no-same-owner', 'package/bin/node']);
  fs.rmSync(archive);
  // The error names a library that the host lacks.
  await run(path.join(directory, 'bin/node'), ['--version']);
}

module.exports = { unpackNode };
