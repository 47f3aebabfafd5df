/**
 * A network of Debian hosts with systemd. A test file that uses it declares `debian-root` and `ip`, and also
 * `versitygw` for `startS3`.
 */
import { dirname, join } from 'node:path';
import { ensureBundleFiles } from '../../../../tools/package/bundle-files.ts';
import { program } from '../../../../tools/programs.ts';
import { run, until } from '../../processes.ts';
import { GATEWAY, SHARED, startNetwork, type Network } from '../network.ts';
import { createCgroups, type Cgroups } from './cgroups.ts';
import { BASE, SystemdHost } from './host.ts';

const PRODUCT = `${SHARED}/etcd-warden`;
/** These units need devices or kernel interfaces that a user namespace lacks, or only take time. */
const MASKED = [
  'getty.target console-getty.service systemd-logind.service systemd-firstboot.service systemd-modules-load.service',
  'systemd-sysctl.service systemd-binfmt.service proc-sys-fs-binfmt_misc.automount systemd-journald-audit.socket',
  'dev-hugepages.mount sys-fs-fuse-connections.mount sys-kernel-config.mount sys-kernel-debug.mount sys-kernel-tracing.mount',
].join(' ');

export interface Bucket {
  readonly address: string;
  /** The environment variables of the AWS tools that give access to it. */
  readonly env: Readonly<Record<string, string>>;
}

export class Site {
  readonly network: Network;
  readonly #cgroups: Cgroups;
  #hosts = 0;
  #product: Promise<void> | undefined;

  constructor(network: Network, cgroups: Cgroups) {
    this.network = network;
    this.#cgroups = cgroups;
  }

  /** Boots a new host. It has Debian's etcd 3.4, which is not started. */
  async addHost(name: string): Promise<SystemdHost> {
    const host = new SystemdHost(this.network, this.#cgroups, name, ++this.#hosts);
    await host.boot();
    return host;
  }

  /** Installs the bundle of the current source with its units, which is much quicker than building the Debian package. */
  async installProduct(...hosts: readonly SystemdHost[]): Promise<void> {
    await (this.#product ??= this.#copyProduct());
    for (const host of hosts)
      await host.sh(`
        ln -sf ${PRODUCT}/node ${PRODUCT}/bin/etcd-warden /usr/local/bin/
        install -m 0644 ${PRODUCT}/systemd/* /etc/systemd/system/
        systemctl daemon-reload`);
  }

  async #copyProduct(): Promise<void> {
    await this.network.copyIn(dirname(dirname(await ensureBundleFiles())), PRODUCT);
    await this.network.copyIn(join(import.meta.dirname, '../../../../systemd'), `${PRODUCT}/systemd`);
    await this.network.copyIn(process.execPath, `${PRODUCT}/node`);
    await this.network.sh(`chmod -R go+rX ${PRODUCT}`);
  }

  /** Starts an S3 server that every host reaches, also during a partition. */
  async startS3(): Promise<Bucket> {
    const { network } = this;
    const [key, secret, listen] = ['test-access-key', 'test-secret-key', `${GATEWAY}:7070`];
    await network.copyIn(program('versitygw'), `${SHARED}/bin/versitygw`);
    await network.sh(`mkdir -p ${SHARED}/s3/backups`);
    const server = ['versitygw', '--quiet', '--port', listen, 'posix', `${SHARED}/s3`];
    await network.start(server, `${SHARED}/s3.log`, { ROOT_ACCESS_KEY: key, ROOT_SECRET_KEY: secret });
    await until(() => network.succeeds(`: </dev/tcp/${listen.replace(':', '/')}`), 'the S3 server did not start');
    const access = { AWS_ENDPOINT_URL: `http://${listen}`, AWS_ACCESS_KEY_ID: key, AWS_SECRET_ACCESS_KEY: secret };
    return { address: 's3://backups/etcd', env: { ...access, AWS_EC2_METADATA_DISABLED: 'true' } };
  }

  async stop(): Promise<void> {
    await this.network.stop();
    await this.#cgroups.remove();
  }
}

/** @throws Error with the reason if this host cannot run one */
export async function startSite(): Promise<Site> {
  const network = await startNetwork();
  try {
    const unpack = network.commandLine(['sh', '-c', `mkdir ${BASE} && tar -xp -C ${BASE}`]);
    await run('bash', ['-c', 'set -o pipefail; "$0" | "$@"', program('debian-root'), ...unpack], { timeoutMs: 300_000 });
    await network.sh(`
      cd ${BASE}
      mkdir -p srv .${SHARED} usr/local/bin etc/systemd/system
      for unit in ${MASKED}; do ln -s /dev/null "etc/systemd/system/$unit"; done
      ln -s multi-user.target etc/systemd/system/default.target
      ln -sfn /run var/run
      : >etc/machine-id
      echo 'u etcd - - /var/lib/etcd' >usr/lib/sysusers.d/etcd.conf
      echo 'd /var/lib/etcd 0700 etcd etcd' >usr/lib/tmpfiles.d/etcd.conf`);
    return new Site(network, createCgroups(network));
  } catch (error) {
    await network.stop();
    throw error;
  }
}
