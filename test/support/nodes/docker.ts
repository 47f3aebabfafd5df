/**
 * A real Docker engine with Compose on a systemd test host. A test that uses it declares `busybox debian-root docker
 * docker-compose etcd-3.6 ip`. Nothing is installed on the real host, and no image is pulled.
 */
import { readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { stringify } from 'yaml';
import { program } from '../../../tools/programs.ts';
import { buildImage } from '../kubernetes/kube-image.ts';
import { addNode } from '../kubernetes/image-content.ts';
import { until } from '../processes.ts';
import { GATEWAY, SHARED } from './network.ts';
import type { SystemdHost } from './systemd/host.ts';
import type { Site } from './systemd/site.ts';
import { commandsIn } from '../screen.ts';

const ROOT = join(import.meta.dirname, '../../..');
const FILES = `${SHARED}/docker`;

/** The user namespace has no cgroup controllers, and may not raise limits. Names that Docker does not know go to the gateway. */
const DAEMON = { 'exec-opts': ['native.cgroupdriver=cgroupfs'], 'storage-driver': 'overlay2', dns: [GATEWAY] };
const UNIT = `[Service]
Type=notify
ExecStart=/usr/sbin/dockerd
Delegate=yes
KillMode=process
[Install]
WantedBy=multi-user.target
`;

/** The shape that Milvus uses: root, flags, a bind mount as the data directory, and no published port. */
export const ETCD_BY_FLAGS = {
  image: 'etcd',
  command: 'etcd --data-dir=/etcd --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://etcd:2379',
  volumes: ['./volumes/etcd:/etcd'],
};
/** The shape that APISIX uses: user 1001, a start script that sets the data directory, a named volume, and a published port. */
export const ETCD_BY_SCRIPT = {
  image: 'bitnami/etcd',
  restart: 'always',
  environment: { ETCD_LISTEN_CLIENT_URLS: 'http://0.0.0.0:2379', ETCD_ADVERTISE_CLIENT_URLS: 'http://etcd:2379' },
  volumes: ['data:/bitnami/etcd'],
  ports: ['2379:2379'],
};

/** Returns the services `etcd`, `second` and `third` as one cluster, which only their own network reaches. */
export function threeMembers(): Record<string, { readonly command: string }> {
  const names = ['etcd', 'second', 'third'];
  const serviceOf = (name: string) => ({
    image: 'etcd',
    command: [
      `etcd --name=${name} --data-dir=/etcd --initial-cluster=${names.map((each) => `${each}=http://${each}:2380`).join()}`,
      `--listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://${name}:2379`,
      `--listen-peer-urls=http://0.0.0.0:2380 --initial-advertise-peer-urls=http://${name}:2380`,
    ].join(' '),
    volumes: [`./volumes/${name}:/etcd`],
  });
  return Object.fromEntries(names.map((name) => [name, serviceOf(name)]));
}

/** Boots a host with Docker, the command `etcd-warden`, and the images `etcd`, `bitnami/etcd` and `etcd-warden`. */
export async function addDockerHost(site: Site, name = 'docker'): Promise<SystemdHost> {
  const host = await addHostWithEtcdImages(site, name);
  await addProductImage(host);
  return host;
}

/** Like {@link addDockerHost}, without the image `etcd-warden`, which is slow to build. */
export async function addHostWithEtcdImages(site: Site, name: string): Promise<SystemdHost> {
  const host = await site.addHost(name);
  await startEngine(host);
  await site.installProduct(host);
  await addEtcdImages(host);
  return host;
}

async function startEngine(host: SystemdHost): Promise<void> {
  await host.network.copyIn(join(program('docker'), '../../..'), `${FILES}/engine`);
  await host.network.copyIn(program('docker-compose'), `${FILES}/engine/usr/libexec/docker/cli-plugins/docker-compose`);
  await host.write('/etc/docker/daemon.json', JSON.stringify(DAEMON));
  await host.write('/etc/systemd/system/docker.service', UNIT);
  await host.sh(`
    tar -c --exclude=./lib/systemd --exclude=./etc/init.d --exclude=./usr/share -C ${FILES}/engine . | tar -x --keep-directory-symlink --skip-old-files -C /
    ldconfig
    # A Docker host has no etcd of its own.
    rm -f /lib/systemd/system/etcd.service /etc/init.d/etcd /etc/default/etcd /usr/bin/etcd /usr/lib/tmpfiles.d/etcd.conf
    rm -rf /var/lib/etcd
    ln -sf iptables-nft /usr/sbin/iptables
    ln -sf ip6tables-nft /usr/sbin/ip6tables
    echo 'nameserver ${GATEWAY}' >/etc/resolv.conf
    systemctl daemon-reload
    systemctl enable --now docker || { journalctl --unit=docker --lines=30; exit 1; }`);
}

/** The second image has the paths, owners and user of Bitnami's, but scripts of two lines. */
async function addEtcdImages(host: SystemdHost): Promise<void> {
  for (const command of ['etcd', 'etcdctl'] as const) await host.network.copyIn(program(command, '3.6'), `${FILES}/etcd/${command}`);
  await host.network.copyIn(program('busybox'), `${FILES}/busybox`);
  await host.sh(`
    cd "$(mktemp -d)"
    chmod 755 .
    install -D -t usr/local/bin ${FILES}/etcd/*
    for library in $(ldd /bin/sh ${FILES}/etcd/* 2>/dev/null | grep -o '/[^ ]* (0x' | cut -d ' ' -f 1); do cp -L --parents $library .; done
    tar -c . | docker import -c 'CMD ["/usr/local/bin/etcd"]' - etcd
    scripts=/opt/bitnami/scripts/etcd
    install -D ${FILES}/busybox bin/sh
    mkdir -p .$scripts opt/bitnami/etcd bitnami/etcd/data
    chmod g+w bitnami/etcd/data
    printf '#!/bin/sh\\nexec "$@"\\n' >.$scripts/entrypoint.sh
    printf '#!/bin/sh\\nETCD_DATA_DIR=/bitnami/etcd/data exec etcd\\n' >.$scripts/run.sh
    chmod 755 .$scripts/*
    tar -c . | docker import -c 'USER 1001' -c 'WORKDIR /opt/bitnami/etcd' -c 'ENV BITNAMI_APP_NAME=etcd' \\
      -c "ENTRYPOINT [\\"$scripts/entrypoint.sh\\"]" -c "CMD [\\"$scripts/run.sh\\"]" - bitnami/etcd
    rm -r "$PWD"`);
}

/**
 * Docker builds the last stage of the Dockerfile. The earlier ones need a network, so `buildImage` runs them, and they
 * become images with the names of the stages. The base has the users and home directories of distroless.
 */
async function addProductImage(host: SystemdHost): Promise<void> {
  using image = await buildImage({ modules: join(ROOT, 'node_modules') });
  const stages = dirname(image.root);
  addNode(join(stages, 'base'));
  for (const stage of ['build', 'tools', 'base']) await host.network.copyIn(join(stages, stage), `${FILES}/stages/${stage}`);
  const dockerfile = readFileSync(join(ROOT, 'Dockerfile'), 'utf8');
  await host.sh(
    `cd ${FILES}/stages/base
    mkdir -p etc home var/lib run
    mkdir -m 700 root home/nonroot
    chown 65532:65532 home/nonroot
    chmod 1777 tmp
    printf 'root:x:0:0::/root:/sbin/nologin\\nnonroot:x:65532:65532::/home/nonroot:/sbin/nologin\\n' >etc/passwd
    printf 'root:x:0:\\nnonroot:x:65532:\\n' >etc/group
    echo 'hosts: files dns' >etc/nsswitch.conf
    cd ..
    for stage in build tools base; do tar -c --numeric-owner -C $stage . | docker import -c 'USER 65532' - $stage; rm -r $stage; done
    docker build --tag etcd-warden -`,
    { input: dockerfile.slice(dockerfile.lastIndexOf('\nFROM ')).replace(/FROM .*/, 'FROM base') },
  );
}

/** A Compose project with a service `etcd`. */
export class Project {
  readonly host: SystemdHost;
  readonly directory: string;

  constructor(host: SystemdHost, name: string) {
    this.host = host;
    this.directory = `/var/srv/${name}`;
  }

  /** Writes the file, and starts the services. The named volumes are `data` and `backups`. @param data the definition of the first */
  async up(services: Readonly<Record<string, object>>, data: object = {}): Promise<void> {
    await this.write(services, data);
    await this.start();
  }

  write(services: Readonly<Record<string, object>>, data: object = {}): Promise<void> {
    return this.host.write(`${this.directory}/compose.yaml`, stringify({ services, volumes: { data, backups: {} } }));
  }

  async start(): Promise<void> {
    await this.sh('docker compose up --detach --pull never');
    await until(async () => (await this.attempt('docker compose exec -T etcd etcdctl get x')).code === 0, 'etcd does not serve');
  }

  sh(script: string): Promise<string> {
    return this.host.sh(`cd ${this.directory}\n${script}`);
  }

  async attempt(script: string): Promise<{ code: number; output: string }> {
    const { code, stdout } = await this.host.attempt(`cd ${this.directory}\nexec 2>&1\n${script}`);
    return { code, output: stdout };
  }

  async etcdctl(args: string): Promise<string> {
    return (await this.sh(`docker compose exec -T etcd etcdctl ${args}`)).trim();
  }

  /** Types the commands of a plan's numbered steps. @returns those that failed, each with the end of its output */
  async follow(plan: string): Promise<string[]> {
    const failures: string[] = [];
    const steps = /^1\. .*/ms.exec(plan)?.[0] ?? '';
    for (const command of commandsIn(steps).filter((each) => /^[a-z([{]/.test(each))) {
      const { code, output } = await this.attempt(command);
      if (code !== 0) failures.push(`${command}: ${output.slice(-500)}`);
    }
    return failures;
  }

  /** Takes a backup into `./backups`, from a container in the network of the project. */
  async backUp(): Promise<void> {
    await this.sh(`${this.inContainer('./backups:/backups')} backup --endpoints etcd:2379 --to /backups`);
  }

  /** Returns the command that runs etcd-warden once, as root, in the network of the project. */
  inContainer(...volumes: readonly string[]): string {
    const mounts = volumes.map((volume) => `--volume ${volume.replace(/^\./, this.directory)}`);
    return ['docker run --rm --user 0', `--network ${basename(this.directory)}_default`, ...mounts, 'etcd-warden'].join(' ');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.attempt('docker compose down --volumes --timeout 1');
  }
}
