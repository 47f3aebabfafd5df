// @programs containerd etcd-3.6 ip
/** A host in its own namespaces, whose only etcd binary is in an image of a real containerd. No kubelet is needed. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { RestorePlan } from '../../src/restore/plan/types.ts';
import { program } from '../../tools/programs.ts';
import { podOf } from '../support/fake-host.ts';
import { COMPILE_CACHE, WARDEN } from '../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../support/watchdog.ts';

const IMAGE = 'registry.k8s.io/etcd:3.6.0-0';
const SANDBOX = 'offline.invalid/pause:1';
const CONTAINERD = `version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[grpc]
address = "/run/containerd/own.sock"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${SANDBOX}"
[plugins."io.containerd.grpc.v1.cri".containerd]
snapshotter = "native"
`;

const SCRIPT = `
  set -e; ip link set lo up
  mount --bind etc /etc; for path in /var/lib /var/tmp /run; do mount -t tmpfs private $path; done
  run() { name=$1; shift; "$NODE" "$WARDEN" "$@" >"$name.out" 2>"$name.err" && echo 0 >"$name.code" || echo $? >"$name.code"; }
  retry() { for try in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; exit 1; }
  write() {
    "$ETCD" --name=cp1 --data-dir=/var/lib/etcd 2>etcd.log & etcd=$!
    for key in "$@"; do retry "$ETCDCTL" put $key x; done
    kill $etcd; wait $etcd || true
  }
  write /early; cp /var/lib/etcd/member/snap/db db
  write /late/1 /late/2; cp db /var/lib/etcd/member/snap/db

  mkdir -p image/usr/local/bin; cp "$ETCD" image/usr/local/bin/etcd; tar -c -C image -f layer.tar .
  echo "\${CONFIG/DIGEST/$(sha256sum layer.tar | cut -c 1-64)}" >config.json
  containerd >containerd.log 2>&1 & containerd=$!
  retry ctr --address /run/containerd/own.sock version
  tar -c manifest.json config.json layer.tar | ctr --address /run/containerd/own.sock --namespace k8s.io images import --snapshotter native - >/dev/null
  mkdir /var/lib/kubelet; echo 'containerRuntimeEndpoint: unix:///run/containerd/own.sock' >/var/lib/kubelet/instance-config.yaml

  run plan restore --from-data-dir /var/lib/etcd --plan --json
  run export export /var/lib/etcd all.db --etcd auto
  run keys keys ./all.db
  (ls /var/tmp; grep /var/tmp/ /proc/self/mounts || true; ctr --address /run/containerd/own.sock --namespace k8s.io leases list -q) >left

  echo 'imageServiceEndpoint: unix:///run/shim.sock' >/var/lib/kubelet/config.yaml
  check() { rm -f /run/shim.sock; "$NODE" "$CHILD" /run/containerd/own.sock /run/shim.sock ${IMAGE} >$1.out; }
  check no-sandbox
  ctr --address /run/containerd/own.sock --namespace k8s.io images tag ${IMAGE} ${SANDBOX} >/dev/null
  check renamed
  rm /var/lib/kubelet/config.yaml

  kill $containerd; wait $containerd || true
  PATH=/nowhere run without export /var/lib/etcd some.db
  PATH=/nowhere run required export /var/lib/etcd none.db --etcd auto`;

let directory: string;
const read = (name: string): string => readFileSync(join(directory, name), 'utf8');

beforeAll(() => {
  directory = temporaryDirectory('image-binary');
  const files = {
    'etc/containerd/config.toml': CONTAINERD,
    'etc/hosts': '127.0.0.1 localhost\n',
    // A plan has moved the manifest out to stop etcd.
    'etc/kubernetes/etcd.yaml.held-by-etcd-warden': podOf(['etcd', '--name=cp1', '--data-dir=/var/lib/etcd'], '/var/lib/etcd', {
      image: IMAGE,
    }),
    'manifest.json': JSON.stringify([{ Config: 'config.json', RepoTags: [IMAGE], Layers: ['layer.tar'] }]),
  };
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), content);
  }
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch;
  const env = {
    PATH: `${[program('ctr'), program('containerd'), program('ip')].map((path) => dirname(path)).join(':')}:/usr/bin:/bin`,
    CONFIG: JSON.stringify({ architecture, os: 'linux', rootfs: { type: 'layers', diff_ids: ['sha256:DIGEST'] } }),
    ETCD: program('etcd', '3.6'),
    ETCDCTL: program('etcdctl', '3.6'),
    NODE: process.execPath,
    WARDEN,
    CHILD: fileURLToPath(new URL('./image-service-child.ts', import.meta.url)),
    NODE_COMPILE_CACHE: COMPILE_CACHE,
  };
  const namespaces = ['-rmnpf', '--kill-child', '--mount-proc'];
  const { status, stderr } = spawnSync('unshare', [...namespaces, 'bash', '-c', SCRIPT], {
    cwd: directory,
    env,
    encoding: 'utf8',
    timeout: 280_000,
  });
  if (status !== 0) throw new Error(`the script ended with ${status}: ${stderr}`);
}, 300_000);
afterAll(() => removeDirectory(directory));

test('the etcd in the image of a stopped static pod applies the raft log', () => {
  expect(read('export.code'), read('export.err')).toBe('0\n');
  expect(read('keys.out')).toContain('/late/2');
});

test('no copy, mount or lease is left behind', () => {
  expect(read('left')).toBe('');
});

test('a plan needs no step that gets a binary', () => {
  const { steps } = JSON.parse(read('plan.out')) as RestorePlan;
  expect(steps.map(({ name }) => name)).not.toContain('keep-program');
  expect(steps.find(({ name }) => name === 'save')?.commands.join()).toContain('--etcd auto');
});

test('without access to the image, the export refuses, and says what would be missing and why', () => {
  expect(read('without.code')).toBe('14\n');
  expect(read('without.err').replaceAll(/\s+/g, ' ')).toMatch(
    /the last \d+ raft log entries cannot be applied.*3\.6\.0-0: there is no ctr on the PATH/,
  );
  expect(read('required.code')).toBe('14\n');
});

test('an offline host without the sandbox image is refused', () => {
  const message: unknown = expect.stringContaining(`this host lacks the image ${SANDBOX}`);
  expect(JSON.parse(read('no-sandbox.out'))).toMatchObject({ checked: message, restartGates: [{ verdict: 'refused', message }] });
});

test("an image that the kubelet's image service has renamed is found, and so is its etcd", () => {
  expect(JSON.parse(read('renamed.out'))).toEqual({ checked: [], restartGates: [], copied: statSync(program('etcd', '3.6')).size });
});
