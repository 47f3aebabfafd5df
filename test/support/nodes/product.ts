/** Installs etcd-warden in a test network: its image, its chart, and its command for all hosts. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { version } from '../../../src/version.ts';
import { buildImage } from '../kubernetes/kube-image.ts';
import { extractCommit } from '../releases.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';
import { writeImage } from './images.ts';
import { SHARED, type Network } from './network.ts';

const ROOT = join(import.meta.dirname, '../../..');
const IMAGE_INPUTS = ['Dockerfile', 'package.json', 'package-lock.json', 'bin', 'config', 'src', 'tools/package', 'deploy'];

/** The paths are those that hosts see. */
export interface Release {
  readonly chart: string;
  /** The value for `image.tag`. */
  readonly tag: string;
  /** Runs this release on a host. */
  readonly command: string;
}

/** The code under test. The chart's default image is this one, and `etcd-warden` is on the PATH of every host. */
export const CURRENT: Release = releaseOf(version);

/** Takes no time if the source is unchanged. */
export async function installProduct(network: Network): Promise<void> {
  await install(network, CURRENT, ROOT);
  await network.sh(['ln', '-sf', CURRENT.command, `${SHARED}/bin/etcd-warden`]);
}

/** Installs an earlier commit next to the code under test, for tests of upgrades. It is built with today's packages. */
export async function installCommit(network: Network, commit: string): Promise<Release> {
  const context = temporaryDirectory('commit', tmpdir());
  try {
    await extractCommit(commit, context);
    await install(network, releaseOf(commit), context);
    return releaseOf(commit);
  } finally {
    removeDirectory(context);
  }
}

function releaseOf(tag: string): Release {
  return { tag, chart: `${SHARED}/releases/${tag}/chart`, command: `${SHARED}/releases/${tag}/etcd-warden` };
}

async function install(network: Network, { tag, chart, command }: Release, context: string): Promise<void> {
  await network.sh(['rm', '-rf', chart]);
  await network.copyIn(join(context, 'deploy/helm/etcd-warden'), chart);
  const [root, stamp] = [`${SHARED}/releases/${tag}/image`, `${SHARED}/releases/${tag}/source-hash`];
  const hash = sourceHash(context);
  if ((await network.attempt(['cat', stamp])).stdout === hash) return;
  const image = await buildImage({ context, modules: join(ROOT, 'node_modules') });
  try {
    await network.sh(['rm', '-rf', root, stamp]);
    await network.copyIn(image.root, root);
  } finally {
    image[Symbol.dispose]();
  }
  await network.write(command, `#!/bin/sh\nexec ${root}/nodejs/bin/node ${root}/app/bin/etcd-warden "$@"\n`, '755');
  await writeImage(network, `docker.io/library/etcd-warden:${tag}`, `cp -a ${root}/. .`, image.config);
  await network.write(stamp, hash);
}

function sourceHash(context: string): string {
  const hash = createHash('sha256');
  for (const input of IMAGE_INPUTS) {
    const path = join(context, input);
    const files = statSync(path).isDirectory() ? readdirSync(path, { recursive: true, encoding: 'utf8' }).toSorted() : [''];
    for (const file of files)
      if (!file.endsWith('.test.ts') && statSync(join(path, file)).isFile())
        hash.update(`${input}/${file}\n`).update(readFileSync(join(path, file)));
  }
  return hash.digest('hex');
}
