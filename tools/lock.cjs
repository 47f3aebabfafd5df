'use strict';
// Regenerates package-lock.json from package.json. Run `npm run lock` after changing dependencies.
//
// Plain `npm install` has two problems here. It omits checksums if node_modules already exists. And if a registry
// mirror lacks the packages for other platforms (optional native parts of development tools), it omits them from the
// lockfile, which `npm ci` then rejects everywhere. So this script works in an empty directory, and adds the missing
// packages as exact versions for another platform, which npm skips here.
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');

const ROOT = path.resolve(__dirname, '..');
const SYSTEMS = ['android', 'darwin', 'freebsd', 'linux', 'openharmony', 'win32'];
const CPUS = ['arm64', 'arm', 'ia32', 'ppc64', 'riscv64', 's390x', 'x64'];

const work = fs.mkdtempSync(path.join(os.tmpdir(), 'etcd-warden-lock-'));
try {
  for (const each of ['package.json', '.npmrc', 'tools/node']) fs.cpSync(path.join(ROOT, each), path.join(work, each), { recursive: true });
  // npm prefers packages that match its own Node version, so this must be the pinned Node. `npm run` ensures that.
  execFileSync(process.execPath, [process.env.npm_execpath, 'install', '--package-lock-only', '--ignore-scripts'], {
    cwd: work,
    stdio: 'inherit',
  });
  const lock = JSON.parse(fs.readFileSync(path.join(work, 'package-lock.json'), 'utf8'));
  complete(lock.packages);
  fs.writeFileSync(path.join(ROOT, 'package-lock.json'), `${JSON.stringify(lock, null, 2)}\n`);
} finally {
  fs.rmSync(work, { recursive: true });
}

function complete(packages) {
  for (const [where, { dev, optionalDependencies = {} }] of Object.entries(packages)) {
    for (const [name, version] of Object.entries(optionalDependencies)) {
      const entry = `node_modules/${name}`;
      if (packages[entry] || packages[`${where}/${entry}`]) continue;
      const system = SYSTEMS.find((each) => name.includes(each));
      const cpu = CPUS.find((each) => name.includes(each));
      if (!system || !cpu || !/^\d/.test(version)) throw new Error(`${where} needs ${name}@${version}, which the registry does not have`);
      const libc = system !== 'linux' ? undefined : name.includes('musl') ? ['musl'] : ['glibc'];
      packages[entry] = { version, cpu: [cpu], ...(dev && { dev }), ...(libc && { libc }), optional: true, os: [system] };
    }
  }
}
