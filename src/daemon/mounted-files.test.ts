import { expect, test } from 'vitest';
import { parseMounts } from '../util/mounts.ts';
import { MountedFiles, type MountedCluster } from './mounted-files.ts';

const PKI = '/var/lib/rancher/k3s/server/tls/etcd';
const HOUR = 60 * 60_000;

function cluster(encryptionConfig?: string): MountedCluster {
  return {
    name: 'main',
    endpoints: ['https://127.0.0.1:2379'],
    dialTimeoutMs: 1_000,
    tls: {
      caFile: `${PKI}/server-ca.crt`,
      certFile: `${PKI}/client.crt`,
      keyFile: `${PKI}/client.key`,
      serverName: undefined,
      insecureSkipVerify: false,
    },
    kubernetes: { encryptionConfig, checkKeys: true, checkFiles: true },
  };
}

/** Formats a mountinfo line as the kernel does. */
function mount(path: string, isDeleted = false): string {
  return `712 690 8:1 ${path}${isDeleted ? '//deleted' : ''} ${path} ro,relatime - ext4 /dev/sda1 rw`;
}

function node() {
  const state = { mounts: [mount('/'), mount(`${PKI}/client.crt`), mount(`${PKI}/client.key`)], shown: 'old' as string | undefined };
  const clock = { ms: 0 };
  let handshakes = 0;
  let expired = false;
  const files = new MountedFiles({
    mounts: async () => Promise.resolve(parseMounts(state.mounts.join('\n'))),
    fetchFingerprint: async () => Promise.resolve((handshakes++, state.shown)),
    hasExpired: async () => Promise.resolve(expired),
    monotonicMs: () => clock.ms,
  });
  return {
    state,
    clock,
    handshakes: () => handshakes,
    expire: () => (expired = true),
    look: async (of = cluster()) => (await files.check([of], new AbortController().signal))?.message,
  };
}

const rotated = [mount('/'), mount(`${PKI}/client.crt`, true), mount(`${PKI}/client.key`, true)];

test('the container exits when a certificate was deleted on the node, but not before the member presents a new one', async () => {
  const { state, look: check } = node();
  expect(await check()).toBeUndefined();
  state.mounts = rotated;
  expect(await check()).toBeUndefined();
  state.shown = undefined; // k3s is stopped
  expect(await check()).toBeUndefined();
  state.shown = 'new';
  expect(await check()).toBe(`${PKI}/client.crt was replaced on the node, and this container still sees the old file`);
});

test('the container also exits when a deleted certificate has expired', async () => {
  const { state, look: check, expire } = node();
  await check();
  state.mounts = rotated;
  expire();
  expect(await check()).toContain('was replaced on the node');
});

test('the container keeps running when a member renews only its own certificate', async () => {
  const { state, clock, look: check } = node();
  await check();
  state.shown = 'other names';
  clock.ms = HOUR;
  expect(await check()).toBeUndefined();
  state.mounts = rotated;
  expect(await check()).toBeUndefined();
});

test('the container exits immediately when the encryption configuration is replaced', async () => {
  const { state, look: check } = node();
  const path = '/var/lib/rancher/k3s/server/cred/my config.json';
  state.mounts = [mount(path.replace(' ', String.raw`\040`))];
  expect(await check(cluster(path))).toBeUndefined();
  state.mounts = [mount(path.replace(' ', String.raw`\040`), true)];
  expect(await check(cluster(path))).toContain(`${path} was replaced`);
});

test('members are probed once an hour, and never if the files are not individual mounts', async () => {
  const { state, clock, look: check, handshakes } = node();
  for (const ms of [0, HOUR / 2, HOUR]) {
    clock.ms = ms;
    await check();
  }
  expect(handshakes()).toBe(2);
  state.mounts = [mount('/')];
  clock.ms = 3 * HOUR;
  await check();
  expect(handshakes()).toBe(2);
});
