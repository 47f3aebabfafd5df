'use strict';
// Builds a Debian root file system for test hosts and images. The packages are only unpacked, which needs no
// privileges and takes seconds. This file does the little that their maintainer scripts would do.
const fs = require('node:fs');
const path = require('node:path');
const { downloadWithDependencies } = require('./apt.cjs');
const { run } = require('./support.cjs');

const MERGED_INTO_USR = ['bin', 'sbin', 'lib', 'lib64'];

/** Writes `root.tar`, and a command that prints the archive. */
async function makeRootFileSystem(command, { packages, suite }, directory) {
  const [root, downloads] = ['root', 'downloads'].map((name) => path.join(directory, name));
  const write = (file, content) => {
    fs.mkdirSync(path.dirname(path.join(root, file)), { recursive: true });
    fs.writeFileSync(path.join(root, file), content);
  };
  const read = (file) => fs.readFileSync(path.join(root, file), 'utf8');
  for (const name of MERGED_INTO_USR) {
    fs.mkdirSync(path.join(root, 'usr', name), { recursive: true });
    fs.symlinkSync(`usr/${name}`, path.join(root, name));
  }
  fs.mkdirSync(downloads);
  await downloadWithDependencies(packages, suite, downloads);
  const installed = [];
  for (const name of fs.readdirSync(downloads)) {
    const file = path.join(downloads, name);
    const unpack = 'dpkg-deb --fsys-tarfile "$1" | tar -xp --no-same-owner --keep-directory-symlink -C "$2"';
    await run('sh', ['-c', unpack, 'sh', file, root]);
    const control = (await run('dpkg-deb', ['--field', file])).trim();
    const field = (key) => new RegExp(`^${key}: (.*)$`, 'm').exec(control)?.[1];
    installed.push(`${control}\nStatus: install ok installed\n`);
    write(`var/lib/dpkg/info/${field('Package')}${field('Multi-Arch') === 'same' ? `:${field('Architecture')}` : ''}.list`, '');
  }
  write('var/lib/dpkg/status', installed.join('\n'));
  write('var/lib/dpkg/info/format', '1\n');
  write('etc/passwd', read('usr/share/base-passwd/passwd.master'));
  write('etc/group', read('usr/share/base-passwd/group.master'));
  write('etc/nsswitch.conf', 'passwd: files systemd\ngroup: files systemd\nhosts: files\n');
  fs.symlinkSync('mawk', path.join(root, 'usr/bin/awk'));
  fs.symlinkSync('which.debianutils', path.join(root, 'usr/bin/which'));
  // Debian's slim images keep the copyright files too, and the Dockerfile copies some.
  await run('find', [path.join(root, 'usr/share/doc'), '-type', 'f', '!', '-name', 'copyright', '-delete']);
  const unused = ['man', 'locale', 'info'].map((name) => `--exclude=./usr/share/${name}/*`);
  await run('tar', ['-cf', path.join(directory, 'root.tar'), '--owner=0', '--group=0', '--mode=go+rX', ...unused, '-C', root, '.']);
  const script = `#!/bin/sh\n[ "$1" != --version ] || exec echo ${read('etc/debian_version').trim()}\nexec cat "$(dirname "$0")/root.tar"\n`;
  fs.writeFileSync(path.join(directory, command), script, { mode: 0o755 });
  for (const each of [root, downloads]) fs.rmSync(each, { recursive: true });
}

module.exports = { makeRootFileSystem };
