// @programs buildah debian-slim etcd-3.6 netavark
/**
 * Builds the Dockerfile with a real image builder, which needs root. Local stand-ins replace the base images, so no
 * container registry is needed. Every step runs, and downloads its packages.
 */
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { version } from '../../src/version.ts';
import { program } from '../../tools/programs.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { addNode } from '../support/kubernetes/image-content.ts';
import { run } from '../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../support/watchdog.ts';

const ROOT = join(import.meta.dirname, '../..');
const CA_BUNDLE = '/etc/ssl/certs/ca-certificates.crt';
const work = temporaryDirectory('buildah', tmpdir());
const POLICY = `--signature-policy=${work}/policy.json`;

/** buildah's default ulimits exceed those of many containers in which tests run. */
const SETTINGS = `
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[engine]
helper_binaries_dir = ["${dirname(program('netavark'))}"]
[network]
network_config_dir = "${work}/networks"
`;

/** As root, buildah caches in /var/lib/containers, whatever its --root. */
const PRIVATE_MOUNTS = ['--mount', 'sh', '-c', 'mount -t tmpfs none /var/lib && exec "$@"', 'sh'];

/** The vfs driver and chroot isolation need no cgroups, and the mounts end with each command. */
async function buildah(...args: readonly string[]): Promise<string> {
  const storage = ['--storage-driver=vfs', `--root=${work}/storage`, `--runroot=${work}/run`];
  const env = {
    PATH: process.env['PATH'],
    HOME: work,
    TMPDIR: work,
    CONTAINERS_CONF: `${work}/containers.conf`,
    BUILDAH_ISOLATION: 'chroot',
    BUILDAH_FORMAT: 'docker',
  };
  return (await run('unshare', [...PRIVATE_MOUNTS, program('buildah'), ...storage, ...args], { env, timeoutMs: 600_000 })).trim();
}

async function makeStandIn(name: string, fill: (root: string) => unknown): Promise<string> {
  const container = await buildah('from', POLICY, 'scratch');
  await fill(await buildah('mount', container));
  await buildah('commit', POLICY, '--rm', container, `localhost/${name}`);
  return `localhost/${name}`;
}

/** apt gets the mirror of this host. */
async function addDebian(root: string): Promise<void> {
  await run('bash', ['-o', 'pipefail', '-c', '"$0" | tar -xp -C "$1"', program('debian-slim'), root]);
  const mirror = /^'(\S+\/debian)\/dists\//m.exec(await run('apt-get', ['update', '--print-uris']))?.[1];
  writeFileSync(join(root, 'etc/apt/sources.list'), `deb ${mirror} bookworm main\n`);
  writeFileSync(join(root, 'etc/nsswitch.conf'), 'hosts: files dns\n');
  cpSync(CA_BUNDLE, join(root, CA_BUNDLE), { dereference: true });
}

/** npm is the one that runs the tests, with its registry. */
async function addDebianWithNpm(root: string): Promise<void> {
  await addDebian(root);
  const npm = process.env['npm_execpath'];
  if (npm === undefined) throw new Error('run this test with `npm run test:nodes`');
  cpSync(process.execPath, join(root, 'usr/local/bin/node'), { dereference: true });
  cpSync(join(npm, '../..'), join(root, 'usr/local/lib/npm'), { recursive: true, dereference: true });
  writeFileSync(join(root, 'usr/local/bin/npm'), '#!/bin/sh\nexec node /usr/local/lib/npm/bin/npm-cli.js "$@"\n', { mode: 0o755 });
  const registry = await run(process.execPath, [npm, 'config', 'get', 'registry'], { env: process.env });
  mkdirSync(join(root, 'usr/local/etc'), { recursive: true });
  writeFileSync(join(root, 'usr/local/etc/npmrc'), `registry=${registry.trim()}\ncafile=${CA_BUNDLE}\n`);
}

let container: string;
const inContainer = (...args: readonly string[]): Promise<string> => buildah('run', '--network=host', container, '--', ...args);

beforeAll(async () => {
  writeFileSync(join(work, 'policy.json'), JSON.stringify({ default: [{ type: 'insecureAcceptAnything' }] }));
  writeFileSync(join(work, 'containers.conf'), SETTINGS);
  const bases = {
    BUILD_IMAGE: await makeStandIn('node', addDebianWithNpm),
    TOOLS_IMAGE: await makeStandIn('debian', addDebian),
    RUNTIME_IMAGE: await makeStandIn('distroless', addNode),
  };
  const buildArgs = Object.entries(bases).map(([name, image]) => `--build-arg=${name}=${image}`);
  await buildah('build', POLICY, '--pull-never', '--network=host', ...buildArgs, '--tag=localhost/etcd-warden', ROOT);
  container = await buildah('from', POLICY, '--pull-never', 'localhost/etcd-warden');
});

afterAll(() => removeDirectory(work));

test('the image runs its entry point as a user without privileges', async () => {
  const { Docker } = JSON.parse(await buildah('inspect', container)) as { Docker: { config: { Entrypoint: string[] } } };
  expect(await inContainer(...Docker.config.Entrypoint, '--version')).toContain(version);
  expect(await inContainer('busybox', 'id', '-u')).toBe('65532');
});

test('the image takes a backup, and reads it', async () => {
  await using cluster = await startCluster({ minor: '3.6' });
  await cluster.etcdctl(['put', 'color', 'green']);
  const store = ['--to=/tmp/backups', '--ephemeral-store'];
  await inContainer('etcd-warden', 'backup', `--endpoints=${cluster.endpoints[0]}`, ...store, '--state-dir=/tmp/state');
  expect(await inContainer('etcd-warden', 'get', 'latest', 'color', '--from=/tmp/backups', '--state-dir=/tmp/state')).toContain('green');
});
