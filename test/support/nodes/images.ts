/** Container images for the nodes. There is no registry: images are made from the binaries of setup, and imported as archives. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { ETCD_MINORS, program, type EtcdMinor } from '../../../tools/programs.ts';
import type { Host } from './host.ts';
import { SHARED, type Network } from './network.ts';

/** The content of /var/lib/containerd on a new node. */
export const CONTAINERD_TEMPLATE = `${SHARED}/containerd`;
/** Archives that each node imports. */
const ARCHIVES = `${SHARED}/images`;
/** Has all applets as commands. */
export const BUSYBOX_IMAGE = 'docker.io/library/busybox:stable';
const VALUES = join(import.meta.dirname, '../../../deploy/helm/etcd-warden/values.yaml');

/** The fields of an OCI image configuration. */
export interface ImageConfig {
  readonly User?: string;
  readonly WorkingDir?: string;
  readonly Env?: readonly string[];
  readonly Entrypoint?: readonly string[];
  readonly Cmd?: readonly string[];
}

/**
 * Makes an image of one layer, and replaces an earlier one of that name. Nodes get it with `loadImages`.
 * @param name includes the registry, such as `docker.io/library/`
 * @param fill a script that fills its working directory with the files of the image
 */
export async function writeImage(network: Network, name: string, fill: string, config: ImageConfig): Promise<void> {
  const image = {
    architecture: process.arch === 'x64' ? 'amd64' : process.arch,
    os: 'linux',
    config: { Env: ['PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'], ...config },
    rootfs: { type: 'layers', diff_ids: ['sha256:DIGEST'] },
  };
  const manifest = [{ Config: 'config.json', RepoTags: [name], Layers: ['layer.tar'] }];
  await network.sh(
    `work=$(mktemp -d)
    mkdir -p $work/root ${ARCHIVES}
    (cd $work/root; ${fill})
    cd $work
    tar -c -C root --owner=0 --group=0 --numeric-owner -f layer.tar .
    echo "\${CONFIG/DIGEST/$(sha256sum layer.tar | cut -c 1-64)}" >config.json
    echo "$MANIFEST" >manifest.json
    rm -f "${ARCHIVES}/$FILE".*.tar
    tar -c -f "${ARCHIVES}/$FILE.$(sha256sum config.json | cut -c 1-16).tar" manifest.json config.json layer.tar
    rm -r $work`,
    { env: { CONFIG: JSON.stringify(image), MANIFEST: JSON.stringify(manifest), FILE: name.replaceAll(/\W/g, '_') } },
  );
}

/** Imports the archives that the node lacks. */
export async function loadImages(node: Host): Promise<void> {
  await node.sh(`
    shopt -s nullglob
    for archive in ${ARCHIVES}/*.tar; do
      file=\${archive##*/}
      loaded=/var/lib/containerd/loaded-\${file%%.*}
      [ "$(cat $loaded 2>/dev/null)" != $file ] || continue
      ctr --namespace k8s.io images import $archive
      echo $file >$loaded
    done`);
}

/** Like the official image, it has the three binaries and no shell. */
export async function writeEtcdImage(network: Network, name: string, minor: EtcdMinor): Promise<void> {
  const commands = minor === '3.4' ? (['etcd', 'etcdctl'] as const) : (['etcd', 'etcdctl', 'etcdutl'] as const);
  const directory = `${SHARED}/etcd-${minor}`;
  for (const command of commands) await network.copyIn(program(command, minor), `${directory}/${command}`);
  await writeImage(network, name, withBinaries(`${directory}/*`), { Cmd: ['/usr/local/bin/etcd'] });
}

const SHELL_TOOLS = 'bash cat chmod cp grep gzip head ls mkdir rm sha256sum sleep timeout uname wc';

/**
 * Makes an image like those that are based on Debian: with a shell, some coreutils, and the libraries that Node needs.
 * @param binaries go on its PATH
 * @param node the path of Node
 */
export function writeDebianImage(
  network: Network,
  name: string,
  { binaries, node }: Record<'binaries' | 'node', string>,
  config: ImageConfig,
): Promise<void> {
  const fill = `${withBinaries(`${binaries} $(which sh ${SHELL_TOOLS})`)}
    for library in $(ldd ${node} | grep -o '/[^ ]* (0x' | cut -d ' ' -f 1); do cp -L --parents $library .; done
    ln -s usr/local/bin bin`;
  return writeImage(network, name, fill, config);
}

/** Makes the images that kubeadm and the chart name, and imports them once for all nodes. */
export async function prepareImages(network: Network, version: string): Promise<void> {
  const names = (await network.sh(['kubeadm', 'config', 'images', 'list', `--kubernetes-version=${version}`])).split('\n');
  const named = (component: string): string => names.find((name) => name.includes(`/${component}:`))!;
  const { sidecar } = parse(readFileSync(VALUES, 'utf8')) as { sidecar: { image: string } };
  const busybox = `mkdir bin; mkdir -m 1777 tmp; cp ${SHARED}/bin/busybox bin/; for applet in $(bin/busybox --list); do [ -e bin/$applet ] || ln -s busybox bin/$applet; done`;
  await network.write(`${SHARED}/pause-image`, named('pause'));
  await Promise.all([
    ...['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'].map((component) =>
      writeImage(network, named(component), withBinaries(`${SHARED}/bin/${component}`), {}),
    ),
    writeImage(network, named('pause'), busybox, { User: '65535:65535', Entrypoint: ['/bin/sleep', '2147483647'] }),
    writeImage(network, BUSYBOX_IMAGE, busybox, { Cmd: ['sh'] }),
  ]);
  for (const name of [named('etcd'), sidecar.image]) await writeEtcdImage(network, name, minorOf(name));
  await network.sh(`
    printf 'version = 2\\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\\n' >/run/containerd.toml
    containerd --config /run/containerd.toml --root ${CONTAINERD_TEMPLATE} >${SHARED}/containerd.log 2>&1 &
    trap "kill $!; wait" EXIT
    until ctr version >/dev/null 2>&1; do kill -0 $! || { cat ${SHARED}/containerd.log; exit 1; }; done
    for archive in ${ARCHIVES}/*.tar; do ctr --namespace k8s.io images import $archive; rm $archive; done`);
}

function minorOf(image: string): EtcdMinor {
  const minor = ETCD_MINORS.find((each) => image.includes(`:${each}.`) || image.includes(`:v${each}.`));
  if (minor === undefined) throw new Error(`setup has no etcd for the image ${image}`);
  return minor;
}

/** Returns a script that puts binaries on the PATH of an image, with the loader and their libraries. */
function withBinaries(files: string): string {
  return `mkdir -p usr/local/bin; mkdir -m 1777 tmp; cp ${files} usr/local/bin/
    for library in $(ldd /bin/sh ${files} 2>/dev/null | grep -o '/[^ ]* (0x' | cut -d ' ' -f 1); do cp -L --parents $library .; done`;
}
