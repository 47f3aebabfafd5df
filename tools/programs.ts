import { isUnsafeToDefragment, readManifest } from './setup/find.cjs';

/** The minor versions of etcd that the tests run against, oldest first. */
export const ETCD_MINORS = ['3.4', '3.5', '3.6', '3.7', '3.8'] as const;
export type EtcdMinor = (typeof ETCD_MINORS)[number];
/** Later versions are pre-releases, which only `npm run test:all` builds. */
const NEWEST_STABLE_MINOR = '3.7';

/**
 * Returns the versions for tests that repeat for each minor version: the oldest and the newest stable one, or all of them
 * with `ETCD_WARDEN_TEST_ALL=1`, which `npm run test:all` sets.
 */
export function minorsUnderTest(): readonly EtcdMinor[] {
  return isEveryVariantTested() ? ETCD_MINORS : [ETCD_MINORS[0], NEWEST_STABLE_MINOR];
}

/** Returns whether the additional cases of `npm run test:all` are enabled. */
export function isEveryVariantTested(): boolean {
  return process.env['ETCD_WARDEN_TEST_ALL'] === '1';
}

/**
 * Selects among similar test cases that take seconds each. CI runs the usual cases, and `npm run test:all` also
 * runs the others.
 */
export function variants<const T>(usual: readonly T[], others: readonly T[]): readonly T[] {
  return isEveryVariantTested() ? [...usual, ...others] : usual;
}

/** These are names in the setup table. */
export type PrometheusRelease = 'prometheus' | 'prometheus-3';

/** Returns the releases on which the alerts are tested: that of Debian, and with `npm run test:all` a current one too. */
export function prometheusReleasesUnderTest(): readonly PrometheusRelease[] {
  return variants<PrometheusRelease>(['prometheus'], ['prometheus-3']);
}

/** Returns the releases of Patroni, as names in the setup table: the newer one, and with `npm run test:all` the older one too. */
export function patroniReleasesUnderTest(): readonly ('patroni-3' | 'patroni-4')[] {
  return variants(['patroni-4'], ['patroni-3']);
}

export type EtcdCommand = 'etcd' | 'etcdctl' | 'etcdutl';
export type OtherCommand =
  | 'versitygw'
  | 'weed'
  | 'minio'
  | 'garage'
  | 'age'
  | 'age-keygen'
  | 'bbolt'
  | 'zstd'
  | 'pigz'
  | 'zip'
  | 'busybox'
  | 'systemd-analyze'
  | 'nginx'
  | 'tinyproxy'
  | 'strace'
  | 'ssh-keygen'
  | 'ip'
  | 'prometheus'
  | 'promtool'
  | 'alertmanager'
  | 'chromium'
  | 'kube-apiserver'
  | 'kubectl'
  | 'kubeadm'
  | 'kubelet'
  | 'kube-controller-manager'
  | 'kube-scheduler'
  | 'coredns'
  | 'containerd'
  | 'containerd-shim-runc-v2'
  | 'ctr'
  | 'runc'
  | 'ptp'
  | 'host-local'
  | 'loopback'
  | 'helm'
  | 'helm-3'
  | 'prometheus-crds'
  | 'kubernetes-samples'
  | 'debian-root'
  | 'debian-shares'
  | 'debian-slim'
  | 'patroni-3'
  | 'patroni-4'
  | 'rpm'
  | 'rpmbuild'
  | 'buildah'
  | 'netavark'
  | 'docker'
  | 'docker-compose'
  | 'aws'
  | 'zsh'
  | 'fish'
  | 'python3'
  | 'qemu-aarch64-static';

/** Maps a command to the entry in the setup table that provides it, where the names differ. */
export const PROVIDED_BY: Partial<Record<OtherCommand, string>> = {
  'age-keygen': 'age',
  'ssh-keygen': 'openssh',
  weed: 'seaweedfs',
  promtool: 'prometheus',
  kubectl: 'kube-apiserver',
  kubelet: 'kubeadm',
  'kube-controller-manager': 'kubeadm',
  'kube-scheduler': 'kubeadm',
  'containerd-shim-runc-v2': 'containerd',
  ctr: 'containerd',
  runc: 'containerd',
  ptp: 'containerd',
  'host-local': 'containerd',
  loopback: 'containerd',
};

/** Returns the path of a real binary that setup found or built. */
export function program(command: EtcdCommand, minor: EtcdMinor): string;
export function program(command: OtherCommand): string;
export function program(command: EtcdCommand | OtherCommand, minor?: EtcdMinor): string {
  const name = minor === undefined ? selectedVariantOf(PROVIDED_BY[command as OtherCommand] ?? command) : nameOfEtcd(minor);
  assertDeclared(name);
  const path = readManifest()[name]?.paths[command];
  if (path !== undefined) return path;
  if (minor === '3.4' && command === 'etcdutl') throw new Error('etcd 3.4 has no etcdutl; use its etcdctl instead');
  throw new Error(`${command}${minor === undefined ? '' : ` ${minor}`} is not set up; run: node tools/setup.cjs ${name}`);
}

/** The ends of the range of Node releases that the npm package supports. tools/node/range.json pins them. */
export const NODE_RELEASES = ['node-oldest', 'node-newest'] as const;
export type NodeRelease = (typeof NODE_RELEASES)[number];

/** Returns the path of `node`. */
export function nodeBinary(release: NodeRelease): string {
  return commandOfRelease('node', release);
}

export function prometheusProgram(command: 'prometheus' | 'promtool', release: PrometheusRelease): string {
  return commandOfRelease(command, release);
}

function commandOfRelease(command: string, release: string): string {
  assertDeclared(release);
  const path = readManifest()[release]?.paths[command];
  if (path === undefined) throw new Error(`${release} is not set up; run: node tools/setup.cjs ${release}`);
  return path;
}

/** Returns the minor version of `etcd-any`, which is the host's or its distribution's etcd. Such an etcd may lack etcdutl. */
export function minorOfAnyEtcd(): EtcdMinor {
  assertDeclared('etcd-any');
  const version = readManifest()['etcd-any']?.version;
  if (version === undefined) throw new Error('etcd is not set up; run: node tools/setup.cjs etcd-any');
  const minor = ETCD_MINORS.find((each) => version.startsWith(`${each}.`));
  if (minor !== undefined) return minor;
  throw new Error(`the tests do not know etcd ${version}; add a directory with etcd ${NEWEST_STABLE_MINOR} to ETCD_WARDEN_TOOLS`);
}

/** Returns the Debian release that the test hosts with systemd boot: 12, or 13 with `ETCD_WARDEN_TEST_DEBIAN=13`. */
function debianUnderTest(): '12' | '13' {
  const release = process.env['ETCD_WARDEN_TEST_DEBIAN'] || '12';
  if (release !== '12' && release !== '13') throw new Error(`ETCD_WARDEN_TEST_DEBIAN must be 12 or 13, not ${release}`);
  return release;
}

function selectedVariantOf(name: string): string {
  return name === 'debian-root' && debianUnderTest() === '13' ? 'debian-13-root' : name;
}

function nameOfEtcd(minor: EtcdMinor): string {
  const usesAnyEtcd = readDeclared()?.includes('etcd-any') === true;
  return usesAnyEtcd && minor === minorOfAnyEtcd() ? 'etcd-any' : `etcd-${minor}`;
}

/** Returns the binaries that the running test file declares, or undefined outside of tests. */
function readDeclared(): readonly string[] | undefined {
  return process.env['ETCD_WARDEN_NAMED']?.split(' ').filter(Boolean);
}

/** Fails even if the binary is set up, because it would be missing on a fresh host. */
function assertDeclared(name: string): void {
  const declared = readDeclared();
  if (declared !== undefined && !expandPrograms(declared).includes(name)) throw new Error(undeclaredMessage(name, declared));
}

export function undeclaredMessage(name: string, declared: readonly string[]): string {
  return `this test runs ${name} without declaring it; the first line of its file must be: // @programs ${[...declared, name].toSorted().join(' ')}`;
}

/**
 * Returns the binaries that an integration test file declares in its first line, as in `// @programs etcd-3.6
 * versitygw`. The names come from tools/setup/table.cjs, `etcd` stands for `minorsUnderTest()`, and `prometheus` and
 * `patroni` for their releases under test.
 */
export function declaredPrograms(text: string): readonly string[] {
  return /^\/\/ @programs (.+)\n/.exec(text)?.[1]?.trim().split(/\s+/) ?? [];
}

export function expandPrograms(names: readonly string[]): readonly string[] {
  return names.flatMap((name): string | readonly string[] => {
    if (name === 'etcd') return minorsUnderTest().map((minor) => `etcd-${minor}`);
    if (name === 'patroni') return patroniReleasesUnderTest();
    return name === 'prometheus' ? prometheusReleasesUnderTest() : selectedVariantOf(name);
  });
}

/** Returns an etcd for demos: its version, the server and etcdctl. Without `minor`, it returns any that is set up and can be defragmented. */
export function etcdForDemo(minor?: EtcdMinor): { version: string; etcd: string; etcdctl: string } {
  const programs = readManifest();
  for (const name of minor === undefined ? ['etcd-3.6', 'etcd-3.7', 'etcd-3.5', 'etcd-any', 'etcd-3.4'] : [`etcd-${minor}`]) {
    const found = programs[name];
    if (found === undefined) continue;
    if (minor === undefined && isUnsafeToDefragment(found.version)) continue;
    const { etcd, etcdctl } = found.paths;
    if (etcd !== undefined && etcdctl !== undefined) return { version: found.version, etcd, etcdctl };
  }
  throw new Error(
    `no etcd${minor === undefined ? '' : ` ${minor}`} is set up; run: node tools/setup.cjs ${minor === undefined ? 'demo' : 'test'}`,
  );
}
