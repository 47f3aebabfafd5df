// @programs debian-shares etcd-3.6
/** The commands on real NFS and SMB shares. */
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { BackupResult } from '../../src/backup/backup.ts';
import { ensureBundleFiles } from '../../tools/package/bundle-files.ts';
import { program } from '../../tools/programs.ts';
import { type FileServer, type Share, startFileServer } from '../support/stores/file-server.ts';
import { type Guest, startGuest } from '../support/stores/guest.ts';

const PRIVATE_MODES = 'file_mode=0600,dir_mode=0700';
const NEW_MEMBER = '--name default --initial-cluster default=http://127.0.0.1:3380';
const WARDEN_COMMAND = 'NODE_COMPILE_CACHE=/tmp/compiled /opt/etcd-warden/bin/etcd-warden';
const REFUSAL = 'other users on this host can read the files';
/** A backup has at least 700 KiB. */
const TOO_LITTLE_KIB = 300;

let guest: Guest;
let server: FileServer;

/** Starts an etcd in the background, and waits for it. */
const etcdScript = (dataDir: string, port: number): string => `
  etcd --data-dir ${dataDir} --unsafe-no-fsync --listen-peer-urls http://127.0.0.1:${port + 1} \\
    --listen-client-urls http://127.0.0.1:${port} --advertise-client-urls http://127.0.0.1:${port} &>${dataDir}.log &
  until etcdctl --endpoints 127.0.0.1:${port} endpoint health &>/dev/null; do kill -0 $! || { cat ${dataDir}.log; exit 1; }; done`;

beforeAll(async () => {
  guest = await startGuest({
    '/opt/etcd-warden': join(await ensureBundleFiles(), '../..'),
    '/usr/local/bin/node': process.execPath,
    '/usr/local/bin/etcd': program('etcd', '3.6'),
    '/usr/local/bin/etcdctl': program('etcdctl', '3.6'),
  });
  server = await startFileServer(guest);
  await guest.sh(`${etcdScript('/var/lib/etcd', 2379)}
    head -c 700000 /dev/urandom | base64 -w0 | etcdctl put /filler`);
});

// The WALs of three restores would fill the guest's /var/lib, and with it the store `disk` of later tests.
afterEach(() => guest.sh('rm -rf /var/lib/mnt'));

afterAll(() => guest?.[Symbol.asyncDispose]());

interface Setup {
  /** The order of the stores. The spool is in the first. */
  readonly stores?: readonly ('nas' | 'disk')[];
  readonly recipients?: readonly string[];
  readonly maxRate?: string;
}

async function wardenOn(share: Share, { stores = ['nas'], recipients, maxRate }: Setup = {}) {
  const home = `/var/lib${share.path}`;
  const paths = { nas: `${share.path}/etcd`, disk: `${home}/disk` };
  const config = {
    stateDir: `${home}/state`,
    clusters: {
      main: {
        endpoints: ['http://127.0.0.1:2379'],
        backup: { maxRate },
        retention: { keepLast: 1 },
        ...(recipients && { encryption: { recipients } }),
      },
    },
    stores: Object.fromEntries(stores.map((name) => [name, { type: 'local', path: paths[name] }])),
  };
  await guest.sh(`mkdir -p ${home}; echo '${JSON.stringify(config)}' >${home}/config.yaml`);
  const commandOf = (args: string): string => `${WARDEN_COMMAND} ${args} --config ${home}/config.yaml`;
  return {
    home,
    commandOf,
    run: (args: string) => guest.run(commandOf(args)),
    /** Returns both output streams. */
    succeed: (args: string) => guest.sh(`${commandOf(args)} 2>&1`),
    backUp: async (flags = '') => JSON.parse(await guest.sh(commandOf(`backup --json ${flags}`))) as BackupResult,
    /** Returns the backups as the server has them. */
    async listIds(directory = `${share.exported}/etcd`) {
      const names = (await guest.sh(`ls ${directory}/main`)).split('\n');
      return names.flatMap((name) => /^(.*)\.db\.zst/.exec(name)?.[1] ?? []);
    },
  };
}

async function canOthersRead({ path }: Share): Promise<boolean> {
  const { code } = await guest.run(`setpriv --reuid 65534 --regid 65534 --clear-groups cat ${path}/etcd/main/*.db.zst* >/dev/null`);
  return code === 0;
}

describe.each([
  ['NFS', 'hard'],
  ['SMB', PRIVATE_MODES],
] as const)('%s with %s', (protocol, options) => {
  test('backups are private, and are pruned, and etcd serves the restored data', async () => {
    const share = await server.mount(protocol, options);
    const { home, succeed, backUp, listIds } = await wardenOn(share);
    await backUp();
    await guest.sh(`etcdctl put /share ${protocol}`);
    const { id } = await backUp();
    expect(await canOthersRead(share)).toBe(false);

    await succeed('prune');
    expect(await listIds()).toEqual([id]);

    await succeed(`restore --latest --data-dir ${home}/restored ${NEW_MEMBER} --yes`);
    const served = await guest.sh(`${etcdScript(`${home}/restored`, 3379)}
      etcdctl --endpoints 127.0.0.1:3379 get /share --print-value-only
      kill -9 $!`);
    expect(served.trim()).toBe(protocol);
  });

  test('at its quota, a sole store is reported as full, and backup --prune makes room', async () => {
    const share = await server.mount(protocol, options);
    const { run, backUp, listIds } = await wardenOn(share);
    const old = [(await backUp()).id, (await backUp()).id];
    await share.setQuota(0);

    const refused = await run('backup --json');
    expect(JSON.parse(refused.stdout)).toMatchObject({ error: { code: 'disk-full' } });
    expect(refused.stdout + refused.stderr).not.toContain('Unknown system error');
    expect(await listIds()).toEqual(old);

    const { id } = await backUp('--prune');
    expect(await listIds()).toEqual([id]);
  });

  test.each([
    ['first', ['nas', 'disk']],
    ['second', ['disk', 'nas']],
  ] as const)('at its quota, the %s of two stores is freed, and both get the backup', async (_, stores) => {
    const share = await server.mount(protocol, options);
    const { home, backUp, listIds } = await wardenOn(share, { stores });
    await backUp();
    await backUp();
    await share.setQuota(TOO_LITTLE_KIB);
    const { id } = await backUp('--prune');
    expect([await listIds(), await listIds(`${home}/disk`)]).toEqual([[id], [id]]);
  });
});

test('a withdrawn NFS share is named, and the other store gets the backup', async () => {
  const share = await server.mount('NFS');
  const { run, backUp } = await wardenOn(share, { stores: ['nas', 'disk'] });
  await backUp();
  await share.withdraw();
  const { stdout } = await run('backup --json');
  const { stores } = JSON.parse(stdout) as BackupResult;
  expect(stores.filter(({ error }) => error !== undefined)).toMatchObject([
    { store: 'nas', error: { code: 'store-unavailable', message: expect.stringContaining('stale file handle (ESTALE)') } },
  ]);
});

describe('SMB with the default options, where chmod changes nothing', () => {
  test('gets no plain backup while the other store does, and config check and init say why', async () => {
    const share = await server.mount('SMB');
    const { home, run } = await wardenOn(share, { stores: ['nas', 'disk'] });
    const { stores } = JSON.parse((await run('backup --json')).stdout) as BackupResult;
    expect(stores).toMatchObject([
      { store: 'nas', outcome: 'failed', error: { code: 'refused', message: expect.stringContaining(REFUSAL) } },
      { store: 'disk', outcome: 'stored' },
    ]);
    expect((await run('copy --missing')).stdout).toContain('--readable-store');
    expect((await run('config check --connect')).stdout).toContain(REFUSAL);
    const init = `${WARDEN_COMMAND} init --yes --endpoints 127.0.0.1:2379 --to ${share.path}/new --config ${home}/new.yaml`;
    expect(await guest.sh(`${init} 2>&1 || true`)).toContain(REFUSAL);
    expect(await guest.sh(`find ${share.path} -name '*.zst' -o -name new`)).toBe('');
  });

  test('gets a plain backup if that is meant', async () => {
    const share = await server.mount('SMB');
    await guest.sh(`${WARDEN_COMMAND} backup --endpoints 127.0.0.1:2379 --cluster main --to ${share.path}/etcd --readable-store`);
    expect(await canOthersRead(share)).toBe(true);
  });

  test('encrypted backups are stored', async () => {
    const recipients = [await identityToRecipient(await generateIdentity())];
    const { succeed } = await wardenOn(await server.mount('SMB'), { recipients });
    expect(await succeed('backup --prune')).not.toContain(REFUSAL);
    expect(await succeed('config check --connect')).not.toContain(REFUSAL);
  });
});

test('while an NFS server is away, list names the share and exits, and restore works from the other store', async () => {
  // Without cached attributes, the first call blocks.
  const share = await server.mount('NFS', 'hard,actimeo=0');
  const { home, run, succeed, backUp } = await wardenOn(share, { stores: ['nas', 'disk'] });
  const { id } = await backUp();
  await server.withoutNfs(async () => {
    const { stdout, stderr } = await run('list');
    expect(stdout).toContain(id);
    expect(stdout + stderr).toContain('store nas could not be listed');
    await succeed(`restore --latest --from disk --data-dir ${home}/restored ${NEW_MEMBER} --yes`);
    await guest.sh(`test -s ${home}/restored/member/snap/db`);
  });
});

test('a backup whose NFS server goes away while the spool is open there still exits', async () => {
  const share = await server.mount('NFS', 'hard');
  const { home, commandOf, backUp } = await wardenOn(share, { stores: ['nas', 'disk'], maxRate: '200kB/s' });
  await backUp();
  const hasSpool = `[ -n "$(find ${share.exported}/etcd/.tmp -type f)" ]`;
  await guest.sh(`{ set +e; ${commandOf('backup')} & echo $! >${home}/pid; wait $!; echo $? >${home}/code; } &>${home}/log &
    until ${hasSpool} && sleep 1 && ${hasSpool}; do sleep 0.2; done`);
  await server.withoutNfs(async () => {
    // The signal saves the two minutes of the disk timeout.
    const code = await guest.sh(`until grep -q 'waiting for the store nas' ${home}/log; do sleep 0.5; done
      kill $(cat ${home}/pid)
      for _ in {1..60}; do [ -s ${home}/code ] && break; sleep 1; done
      cat ${home}/code`);
    expect(code.trim()).toBe('130');
  });
});

test('after an NFS server has gone away with unsent data of the spool, the other store gets the backup, and ps works', async () => {
  const share = await server.mount('NFS', 'hard');
  const { home, commandOf, backUp, listIds } = await wardenOn(share, { stores: ['nas', 'disk'], maxRate: '300kB/s' });
  await backUp();
  await guest.sh('for key in 1 2 3 4; do head -c 700000 /dev/urandom | base64 -w0 | etcdctl put /large/$key; done');
  // A user who cannot read the process of etcd runs systemctl for its unit.
  const uid = (await guest.sh(`stat -c %u ${share.exported}`)).trim();
  await guest.sh(`chown -R ${uid}:${uid} ${home}; mkdir -p /run/systemd/system
    printf '[Service]\\nExecStart=/usr/local/bin/etcd --data-dir /var/lib/etcd\\n' >/run/systemd/system/etcd.service`);
  const backup = `setpriv --reuid ${uid} --regid ${uid} --clear-groups env HOME=${home} ${commandOf('backup --json')}`;
  // A stat on the share would flush the spool, so its size comes from /proc.
  await guest.sh(`{ set +e; ${backup} >${home}/out & echo $! >${home}/pid; wait $!; echo $? >${home}/code; } &>${home}/log &
    has_written() {
      for fd in $(find /proc/$(cat ${home}/pid)/fd -lname '${share.path}/*' -printf '%f\\n'); do
        grep -qE '^pos:\\s+[0-9]{6}' /proc/$(cat ${home}/pid)/fdinfo/$fd && grep -qE '^flags:.*1$' /proc/$(cat ${home}/pid)/fdinfo/$fd && return
      done
      return 1
    }
    until has_written 2>/dev/null; do [ ! -s ${home}/code ] || { cat ${home}/log ${home}/out; exit 1; }; sleep 0.2; done`);
  await server.withoutNfs(async () => {
    for (let waits = 0; waits < 10; waits += 1) await guest.sh(`for _ in {1..30}; do [ -s ${home}/out ] && break; sleep 1; done`);
    const result = await guest.sh(`[ -s ${home}/out ] || { cat ${home}/log; exit 1; }; cat ${home}/out`);
    expect(JSON.parse(result)).toMatchObject({ outcome: 'partial' });
    expect(await listIds(`${home}/disk`)).toHaveLength(2);
    // ps reads this file, which blocks while its process is inside execve.
    await guest.sh('sleep 8; timeout -s KILL 20 cat /proc/[0-9]*/stat >/dev/null || [ $? = 1 ]');
  });
  expect((await guest.sh(`until [ -s ${home}/code ]; do sleep 1; done; cat ${home}/code`)).trim()).toBe('3');
}, 600_000);
