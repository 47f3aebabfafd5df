'use strict';
// Lists the external tools by name, with their commands and how to obtain them if the host lacks them. tools/go pins
// the versions that Go builds, and `conda` those from conda-forge.
// `goFiles` is a directory of the module `pinnedBy`, which is copied without a build.
// `unoptimized` is for large binaries that run only for seconds and in no benchmark, so
// that compile time dominates. `unusedPackages` are Go packages that the binary links, but that no test or benchmark
// spends time in. `paths` are environment variables that lead an unpacked Debian package to its own files.

const NODE_RANGE = require('../node/range.json');

const GO = 'Go 1.21 or newer, or';
const KUBEADM = ['kubeadm', 'kubelet', 'kube-controller-manager', 'kube-scheduler'];
const VERSION = {
  kubeadm: ['version', '--output=short'],
  coredns: ['-version'],
  // containerd's version stands for these.
  ...Object.fromEntries(['containerd-shim-runc-v2', 'ptp', 'host-local', 'loopback'].map((command) => [command, null])),
  etcdctl: ['version'],
  etcdutl: ['version'],
  weed: ['version'],
  bbolt: ['version'],
  kubectl: ['version', '--client'],
  helm: ['version'],
  'helm-3': ['version'],
  busybox: ['--help'],
  ip: ['-V'],
  ssh: ['-V'],
  nginx: ['-v'],
  tinyproxy: ['-v'],
  zip: ['-h'],
  // ssh-keygen has no version flag, so the version of `ssh` is used for both.
  'ssh-keygen': null,
};

// VersityGW's own test suite, the clients of its other backends, identity and event services, and HTTP compression.
const UNUSED_BY_VERSITYGW = [
  'github.com/versity/versitygw/tests/...',
  'github.com/versity/versitygw/iamapi/...',
  'github.com/aws/aws-sdk-go-v2/service/...',
  'github.com/Azure/...',
  'github.com/AzureAD/...',
  'github.com/hashicorp/...',
  'github.com/segmentio/...',
  'github.com/nats-io/...',
  'github.com/rabbitmq/...',
  'github.com/andybalholm/...',
  'github.com/klauspost/...',
];

const APT = 'apt and dpkg-deb, with a Debian mirror in the sources of apt';
const DEBIAN_BASE = [
  'base-files base-passwd bash bsdutils coreutils dash debianutils diffutils dpkg findutils grep gzip hostname',
  'init-system-helpers libc-bin libstdc++6 mawk perl-base sed tar usr-is-merged util-linux',
].flatMap((line) => line.split(' '));
// Node 26 needs libatomic1.
const SYSTEMD_HOST = [
  ...DEBIAN_BASE,
  ...'systemd systemd-sysv libnss-systemd dbus procps iproute2 curl etcd-server etcd-client libatomic1'.split(' '),
];
const FILE_SERVER = 'user-mode-linux kmod mount iproute2 netbase e2fsprogs quota nfs-kernel-server samba cifs-utils'.split(' ');
const DOCKER_LIBRARIES = ['libdevmapper1.02.1', 'libip6tc2', 'libnetfilter-conntrack3', 'libnfnetlink0', 'libnftnl11'];
const RPM = {
  debian: ['rpm', 'rpm-common'],
  librariesOf: 'rpm',
  paths: { RPM_CONFIGDIR: 'usr/lib/rpm', MAGIC: 'usr/lib/file/magic.mgc' },
};

// The releases of etcd that src/etcd/known-bugs.ts forbids to defragment: the first affected one, and the first fixed one.
// Setup cannot load that file, because it runs before the pinned Node is installed.
const UNSAFE_TO_DEFRAGMENT = [
  ['0.0.0', '3.4.4'],
  ['3.5.0', '3.5.6'],
];

const PROGRAMS = {
  // Go cannot resolve the module path of 3.4, but Debian 12 ships this release.
  'etcd-3.4': {
    commands: ['etcd', 'etcdctl'],
    minor: '3.4',
    debian: ['etcd-server', 'etcd-client'],
    suite: 'bookworm',
    install: 'etcd 3.4',
  },
  ...Object.fromEntries(['3.5', '3.6', '3.7', '3.8'].map((minor) => [`etcd-${minor}`, etcd(minor)])),
  // The demo and `npm test` use the distribution's etcd. Ubuntu 22.04 has 3.3, so one is built there.
  'etcd-any': {
    commands: ['etcd', 'etcdctl'],
    oldest: '3.4',
    hostSources: true,
    debian: ['etcd-server', 'etcd-client'],
    install: `${GO} etcd`,
  },
  // These are the ends of the range that the npm package supports.
  'node-oldest': { ...node(NODE_RANGE.oldest), minor: NODE_RANGE.oldest.version.replace(/\.\d+$/, '') },
  'node-newest': { ...node(NODE_RANGE.newest), oldest: NODE_RANGE.newest.version },
  versitygw: {
    commands: ['versitygw'],
    go: { versitygw: 'github.com/versity/versitygw/cmd/versitygw' },
    unusedPackages: UNUSED_BY_VERSITYGW,
    install: `${GO} VersityGW`,
  },
  seaweedfs: { commands: ['weed'], go: { weed: 'github.com/seaweedfs/seaweedfs/weed' }, install: 'Go 1.26 or newer, or SeaweedFS' },
  minio: conda('minio', 'minio-server', '2025.01.20.14.49.07'),
  garage: conda('garage', 'garage', '2.2.0'),
  age: {
    commands: ['age', 'age-keygen'],
    go: { age: 'filippo.io/age/cmd/age', 'age-keygen': 'filippo.io/age/cmd/age-keygen' },
    debian: ['age'],
    install: 'the package age',
  },
  bbolt: { commands: ['bbolt'], go: { bbolt: 'go.etcd.io/bbolt/cmd/bbolt' }, install: `${GO} the bbolt command` },
  // Debian's Alertmanager expects its template in /usr/share, so it is built from source.
  alertmanager: {
    commands: ['alertmanager'],
    go: { alertmanager: 'github.com/prometheus/alertmanager/cmd/alertmanager' },
    unoptimized: true,
    install: `${GO} Alertmanager`,
  },
  // Helm and Kubernetes share one Go module, so they use the same dependency versions, and Go compiles those packages
  // (half of Kubernetes) only once.
  helm: {
    commands: ['helm'],
    module: 'kubernetes',
    go: { helm: 'helm.sh/helm/v4/cmd/helm' },
    versionVariable: 'helm.sh/helm/v4/internal/version.version',
    unoptimized: true,
    install: `${GO} Helm 4`,
  },
  'helm-3': {
    commands: ['helm-3'],
    module: 'kubernetes',
    go: { 'helm-3': 'helm.sh/helm/v3/cmd/helm' },
    versionVariable: 'helm.sh/helm/v3/internal/version.version',
    unoptimized: true,
    install: `${GO} Helm 3 as helm-3`,
  },
  // It prints the CRDs of the Prometheus Operator, against which the chart is tested.
  'prometheus-crds': {
    commands: ['prometheus-crds'],
    module: 'kubernetes',
    go: { 'prometheus-crds': './prometheus-crds' },
    pinnedBy: 'github.com/prometheus-operator/prometheus-operator',
    unoptimized: true,
    install: 'Go 1.21 or newer',
  },
  'kube-apiserver': {
    commands: ['kube-apiserver', 'kubectl'],
    module: 'kubernetes',
    go: { 'kube-apiserver': 'k8s.io/kubernetes/cmd/kube-apiserver', kubectl: 'k8s.io/kubernetes/cmd/kubectl' },
    // Without this, both binaries would report version 0.0.0.
    versionVariable: 'k8s.io/component-base/version.gitVersion',
    unoptimized: true,
    install: `${GO} kube-apiserver and kubectl`,
  },
  // The rest of a kubeadm cluster, from the same release.
  kubeadm: {
    commands: KUBEADM,
    module: 'kubernetes',
    go: Object.fromEntries(KUBEADM.map((command) => [command, `k8s.io/kubernetes/cmd/${command}`])),
    versionVariable: 'k8s.io/component-base/version.gitVersion',
    unoptimized: true,
    install: `${GO} ${KUBEADM.join(', ')}`,
  },
  // One object of each kind, as protobuf, JSON and YAML. The command prints their directory.
  'kubernetes-samples': {
    commands: ['kubernetes-samples'],
    module: 'kubernetes',
    pinnedBy: 'k8s.io/api',
    goFiles: 'testdata/HEAD',
    install: 'Go 1.21 or newer',
  },
  coredns: {
    commands: ['coredns'],
    module: 'kubernetes',
    go: { coredns: './coredns' },
    pinnedBy: 'github.com/coredns/coredns',
    unoptimized: true,
    install: `${GO} CoreDNS`,
  },
  // The nodes are configured for this release, which also runs on the C library of any later Debian.
  containerd: {
    commands: ['containerd', 'containerd-shim-runc-v2', 'ctr', 'runc', 'ptp', 'host-local', 'loopback'],
    debian: ['containerd', 'runc', 'containernetworking-plugins'],
    suite: 'bookworm',
    within: ['usr/sbin', 'usr/lib/cni'],
    static: true,
    install: 'containerd 1.6, runc and the CNI plugins into one directory, and add it to ETCD_WARDEN_TOOLS',
  },
  // The container image needs a static busybox. The host's may be dynamically linked.
  busybox: {
    commands: ['busybox'],
    debian: ['busybox-static'],
    static: true,
    install: 'busybox-static, and add its directory to ETCD_WARDEN_TOOLS',
  },
  zstd: { commands: ['zstd'], debian: ['zstd'], libraries: ['libzstd1', 'liblz4-1'], install: 'the package zstd' },
  pigz: { commands: ['pigz'], debian: ['pigz'], libraries: ['zlib1g'], install: 'the package pigz' },
  zip: { commands: ['zip'], debian: ['zip'], libraries: ['libbz2-1.0'], install: 'the package zip' },
  'systemd-analyze': {
    commands: ['systemd-analyze'],
    debian: ['systemd', 'libsystemd-shared'],
    libraries: ['libseccomp2', 'libmount1', 'libblkid1', 'libkmod2', 'libapparmor1', 'libip4tc2', 'libcap-ng0'],
    install: 'the package systemd',
  },
  prometheus: { commands: ['prometheus', 'promtool'], debian: ['prometheus'], install: 'the package prometheus' },
  // Neither Debian 12 nor conda-forge has this major version. Only `npm run test:all` builds it.
  'prometheus-3': {
    commands: ['prometheus', 'promtool'],
    oldest: '3.0',
    go: { prometheus: 'github.com/prometheus/prometheus/cmd/prometheus', promtool: 'github.com/prometheus/prometheus/cmd/promtool' },
    versionVariable: 'github.com/prometheus/common/version.Version',
    // Release 3.16.0 is version 0.316.0 of the Go module.
    releaseOf: (pinned) => pinned.replace(/^0\.30?/, '3.'),
    tags: ['remove_all_sd'],
    unusedPackages: ['k8s.io/...', 'github.com/aws/...', 'github.com/Azure/...', 'github.com/AzureAD/...', 'google.golang.org/...'],
    unoptimized: true,
    install: `${GO} Prometheus 3`,
  },
  strace: {
    commands: ['strace'],
    debian: ['strace'],
    libraries: ['libunwind8', 'libdw1', 'libelf1', 'liblzma5'],
    install: 'the package strace',
  },
  openssh: {
    commands: ['ssh', 'ssh-keygen'],
    debian: ['openssh-client'],
    librariesOf: 'openssh-client',
    install: 'the package openssh-client',
  },
  // Stores are tested through this reverse proxy and this forward proxy.
  nginx: { commands: ['nginx'], debian: ['nginx'], librariesOf: 'nginx', within: ['usr/sbin'], install: 'the package nginx' },
  tinyproxy: { commands: ['tinyproxy'], debian: ['tinyproxy-bin'], install: 'the package tinyproxy' },
  // Tests use `ip` to create networks for their hosts.
  ip: {
    commands: ['ip'],
    debian: ['iproute2'],
    libraries: ['libbpf1', 'libelf1', 'libmnl0', 'libcap2', 'libxtables12', 'libbsd0', 'libmd0', 'libdb5.3', 'libtirpc3'],
    install: 'the package iproute2',
  },
  // Debian's headless shell is a third of the size of the full browser. Its launcher script expects it in /usr/lib.
  chromium: {
    commands: ['chromium'],
    debian: ['chromium-headless-shell', 'chromium-common'],
    librariesOf: 'chromium-headless-shell',
    starts: 'usr/lib/chromium/chromium-headless-shell',
    install: 'the package chromium',
  },
  // The root file system of the test hosts that boot systemd. The command prints it as a tar archive.
  'debian-root': { commands: ['debian-root'], rootFileSystem: { suite: 'bookworm', packages: SYSTEMD_HOST }, install: APT },
  // ETCD_WARDEN_TEST_DEBIAN=13 selects this one instead.
  'debian-13-root': { commands: ['debian-root'], rootFileSystem: { suite: 'trixie', packages: SYSTEMD_HOST }, install: APT },
  // This stands in for the base images of the Dockerfile.
  'debian-slim': { commands: ['debian-slim'], rootFileSystem: { suite: 'bookworm', packages: [...DEBIAN_BASE, 'apt'] }, install: APT },
  // A User-Mode Linux kernel, and a root file system with the servers and clients of NFS and SMB.
  'debian-shares': {
    commands: ['debian-shares'],
    rootFileSystem: { suite: 'bookworm', packages: [...DEBIAN_BASE, ...FILE_SERVER] },
    install: APT,
  },
  // Patroni 3.0 and 4.0 with PostgreSQL. They need dozens of Python modules and libraries, so each has its own root file system.
  'patroni-3': patroni('patroni-3', 'bookworm', 'postgresql-15'),
  'patroni-4': patroni('patroni-4', 'trixie', 'postgresql-17'),
  rpmbuild: { ...RPM, commands: ['rpmbuild'], install: 'the package rpm or rpm-build' },
  // This one runs on the test hosts.
  rpm: { ...RPM, commands: ['rpm'], suite: 'bookworm', static: true, install: APT },
  // buildah runs itself with an empty environment, in which an unpacked Debian package does not find its libraries.
  buildah: conda('buildah', 'buildah', '1.43.0'),
  // buildah does not start without its network backend, which conda-forge omits.
  netavark: { commands: ['netavark'], debian: ['netavark'], within: ['usr/lib/podman'], install: 'the package netavark' },
  // The engine runs only on test hosts, which get all files of these packages.
  docker: {
    commands: ['docker'],
    debian: ['docker.io', 'containerd', 'runc', 'tini', 'iptables', 'netbase', ...DOCKER_LIBRARIES],
    suite: 'bookworm',
    static: true,
    install: APT,
  },
  // Debian 12 has only Compose 1.
  'docker-compose': conda('docker-compose', 'docker-compose', '2.40.1'),
  // The completions are tested in these shells.
  zsh: { commands: ['zsh'], debian: ['zsh', 'zsh-common'], librariesOf: 'zsh', install: 'the package zsh' },
  fish: { commands: ['fish'], debian: ['fish', 'fish-common'], librariesOf: 'fish', install: 'the package fish' },
  // A script in docs/reference/formats.md needs it.
  python3: {
    commands: ['python3'],
    debian: ['python3-minimal', 'python3.11-minimal', 'libpython3.11-minimal', 'libpython3.11-stdlib'],
    libraries: ['libexpat1', 'zlib1g'],
    suite: 'bookworm',
    install: 'the package python3',
  },
  aws: { commands: ['aws'], install: 'awscli' },
  // `npm run package` needs QEMU, and the libraries that arm64 binaries load.
  'qemu-aarch64-static': {
    commands: ['qemu-aarch64-static'],
    debian: ['qemu-user-static', 'libc6-arm64-cross', 'libstdc++6-arm64-cross', 'libgcc-s1-arm64-cross'],
    suite: 'bookworm',
    install: 'the packages qemu-user-static and libstdc++6-arm64-cross',
  },
};

/** The most widely used binaries come first. The initial build of the last one takes longer than all others combined. */
const TESTED = [
  'etcd-3.6',
  'etcd-3.4',
  'etcd-3.7',
  'versitygw',
  'age',
  'bbolt',
  'node-oldest',
  'node-newest',
  'etcd-3.5',
  'zstd',
  'pigz',
  'zip',
  'busybox',
  'strace',
  'openssh',
  'ip',
  'nginx',
  'tinyproxy',
  'zsh',
  'fish',
  'python3',
  'kubernetes-samples',
  'systemd-analyze',
  'prometheus',
  'chromium',
  'alertmanager',
  'helm',
  'helm-3',
  'prometheus-crds',
  'kube-apiserver',
];

/**
 * `one-etcd` is whichever etcd is quickest to obtain. SeaweedFS takes twenty times as long to build as VersityGW, so
 * only the store tests use it.
 */
const MODES = {
  unit: [],
  demo: ['one-etcd'],
  core: ['etcd-any', 'versitygw'],
  test: TESTED,
  nodes: ['ip', 'busybox', 'containerd', 'etcd-3.6', 'etcd-3.7', 'versitygw', 'age', 'helm', 'kube-apiserver', 'kubeadm', 'coredns'],
  stores: ['minio', 'garage', 'debian-shares', 'seaweedfs'],
  bench: ['etcd-3.6', 'versitygw', 'age', 'zstd', 'aws', 'ip'],
};

function etcd(minor) {
  const commands = { etcd: 'go.etcd.io/etcd/server/v3', etcdctl: 'go.etcd.io/etcd/etcdctl/v3', etcdutl: 'go.etcd.io/etcd/etcdutl/v3' };
  return { commands: Object.keys(commands), minor, go: commands, install: `${GO} etcd ${minor}` };
}

function patroni(command, suite, postgresql) {
  const packages = [...DEBIAN_BASE, 'patroni', 'python3-etcd', postgresql];
  return { commands: [command], rootFileSystem: { suite, packages }, install: APT };
}

function node(nodeRelease) {
  return {
    commands: ['node'],
    nodeRelease,
    static: true,
    install: `Node ${nodeRelease.version}; from 25 on, it needs the package libatomic1`,
  };
}

function conda(command, name, version) {
  return { commands: [command], conda: { name, version }, install: `micromamba, or ${name} ${version}` };
}

module.exports = { MODES, PROGRAMS, UNSAFE_TO_DEFRAGMENT, VERSION };
