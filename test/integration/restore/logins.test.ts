// @programs etcd-3.4 etcd-3.6 etcd-3.7
/** A restore says what it does to users and roles, and does not turn authentication off unasked. */
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { readDiskLogins } from '../../../src/restore/from-member/logins.ts';
import { type LoginChanges, loginChangesOf } from '../../../src/restore/logins/changes.ts';
import { program, variants } from '../../../tools/programs.ts';
import { writeCertificates } from '../../support/network/certificates.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { run } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const { signal } = new AbortController();
const MINORS = variants(['3.6'], ['3.4', '3.7']);
const BCRYPT_HASH = /\$2[aby]\$/;

interface Refusal {
  readonly error: { readonly message: string; readonly hint: string };
}

describe.each(MINORS)('etcd %s gets authentication after a backup', (minor) => {
  let directory: string;
  let cluster: Cluster;
  let withoutAuth: string;
  let withAuth: string;
  let login: string[];
  let copyCount = 0;

  const pathOf = (name: string): string => join(directory, name);
  const endpoint = (): string[] => ['--endpoints', cluster.endpoints[0]!];
  const restore = (...args: string[]) => runInProcess(['restore', ...args, '--from', pathOf('store'), ...endpoint()]);

  async function etcdctl(...lines: string[]): Promise<void> {
    for (const line of lines) await run(program('etcdctl', minor), [...endpoint(), ...line.split(' ')]);
  }

  async function takeBackup(...flags: string[]): Promise<string> {
    const result = await runInProcess(['backup', ...endpoint(), '--to', pathOf('store'), '--json', ...flags]);
    return result.json<{ readonly id: string }>().id;
  }

  /** Returns a copy of the stopped member's data. */
  function copyData({ isAuthOnlyInWal = false } = {}): string {
    const dataDir = pathOf(`copy-${++copyCount}`);
    cpSync(cluster.members[0]!.dataDir, dataDir, { recursive: true });
    if (isAuthOnlyInWal) cpSync(pathOf('early.db'), join(dataDir, 'member/snap/db'));
    return dataDir;
  }

  beforeAll(async () => {
    directory = temporaryDirectory('logins');
    writeFileSync(pathOf('password'), 'first', { mode: 0o600 });
    login = ['--user', 'root', '--password-file', pathOf('password')];
    cluster = await startCluster({ minor, flags: ['--bcrypt-cost=4'] });
    const [member] = cluster.members;
    await etcdctl('put /app/key value');
    await member!.stop();
    cpSync(join(member!.dataDir, 'member/snap/db'), pathOf('early.db'));
    await member!.restart();
    withoutAuth = await takeBackup();

    await etcdctl('user add root:first', 'user grant-role root root', 'user add shop:leaked', 'user add former:secret');
    await etcdctl('role add rw', 'role add old', 'role grant-permission rw --prefix readwrite /app/', 'role grant-permission rw read /a');
    await etcdctl('user grant-role shop rw', 'user grant-role shop old', 'user grant-role former rw', 'auth enable');
    withAuth = await takeBackup(...login);

    const later = ['user revoke-role former rw', 'user delete former', 'role delete old', 'role revoke-permission rw /a', 'role add audit'];
    await etcdctl(...later.map((line) => `--user root:first ${line}`));
    const passwd = [...endpoint(), '--user', 'root:first', 'user', 'passwd', 'shop', '--interactive=false'];
    await run(program('etcdctl', minor), passwd, { input: 'fresh\n' });
    // etcd rejects these, but its raft log has them.
    for (const line of ['--user shop:fresh auth disable', '--user root:first user delete root', '--user root:first role add rw'])
      await etcdctl(line).catch(() => undefined);
  });
  afterAll(async () => {
    await cluster.stop();
    removeDirectory(directory);
  });

  const NAMES = {
    authentication: 'unchanged',
    users: { back: ['former'], gone: [], changed: ['shop'] },
    roles: { back: ['old'], gone: ['audit'], changed: ['rw'] },
  };

  test('a preview names the users and roles that differ from those of the running cluster', async () => {
    const { logins } = (await restore(withAuth, '--preview', '--json', ...login)).json<{ readonly logins: LoginChanges }>();
    expect(logins).toMatchObject(NAMES);
    const { stdout } = await restore(withAuth, '--preview', ...login);
    expect(stdout).toMatch(/would change no key[^]*password\s+returns[^]*shop/);
    expect(stdout).not.toMatch(BCRYPT_HASH);
  });

  test('without credentials, a plan still shows the refusal, and its commands have the flag only if it was given', async () => {
    const dataDir = ['--data-dir', pathOf('planned')];
    const refused = await restore(withoutAuth, '--plan', ...dataDir, '--json');
    const { refusals, steps } = refused.json<{ readonly refusals: readonly Refusal['error'][]; readonly steps: unknown }>();
    expect(refusals[0]!.message).toMatch(/has authentication, and backup \S+ has none/);
    expect(JSON.stringify(steps)).not.toContain('--accept-no-auth');
    const { stdout } = await restore(withoutAuth, '--plan', ...dataDir, '--accept-no-auth');
    expect(stdout).toMatch(/AUTHENTICATION IS TURNED OFF[^]*etcd-warden restore [^]*--accept-no-auth/);
    expect(stdout).not.toContain('would currently be refused');
  });

  test('a clone and an export are not refused', async () => {
    const members = ['--name', 'clone', '--initial-cluster', 'clone=http://127.0.0.1:1'];
    const clone = await restore(withoutAuth, ...members, '--data-dir', pathOf('clone'), '--replace', '--json', ...login);
    expect(clone.json()).toMatchObject({ outcome: 'built', logins: null });
    expect(await runInProcess(['export', withoutAuth, pathOf('open.db'), '--from', pathOf('store')])).toMatchObject({ code: 0 });
  });

  describe('and is stopped', () => {
    beforeAll(() => cluster.members[0]!.stop());

    test('the raft log leads to the same users and roles as in the database', async () => {
      const [stored, replayed] = await Promise.all(
        [false, true].map((isAuthOnlyInWal) => readDiskLogins({ dataDir: copyData({ isAuthOnlyInWal }), walDir: undefined }, signal)),
      );
      const copy = { name: 'replayed', isEnabled: replayed!.logins.isEnabled, logins: replayed!.logins };
      expect(stored!.logins.isEnabled).toBe(true);
      expect(loginChangesOf({ logins: stored!.logins, hasOwnSalts: minor === '3.4' }, [copy])).toBeUndefined();
    });

    test.each([false, true])('--replace refuses, and names the backup with authentication (only in the WAL: %s)', async (inWal) => {
      const args = [withoutAuth, '--data-dir', copyData({ isAuthOnlyInWal: inWal }), '--replace', '--json'];
      const refused = await restore(...args);
      expect(refused.code).toBe(14);
      expect(refused.json<Refusal>().error.hint).toMatch(new RegExp(`with authentication is ${withAuth} .*--accept-no-auth`));
      expect((await restore(...args, '--accept-no-auth')).json()).toMatchObject({
        logins: { authentication: 'turned-off', users: { gone: ['root', 'shop'] } },
        loss: { verdict: 'lost' },
      });
    });

    test('a file is refused too', async () => {
      const refused = await restore(pathOf('early.db'), '--data-dir', copyData(), '--replace', '--json');
      expect(refused.json<Refusal>().error.hint).toContain(`with authentication is ${withAuth}`);
    });

    test("a member's data whose authentication is only in its WAL is not refused", async () => {
      const source = ['--from-data-dir', copyData({ isAuthOnlyInWal: true }), '--etcd', program('etcd', minor)];
      const result = await restore(...source, '--data-dir', copyData(), '--replace', '--json');
      expect(result.json()).toMatchObject({ outcome: 'built' });
    });

    test('the lost row and the result name the password that returns, and show no hash', async () => {
      const { code, stdout, stderr } = await restore(withAuth, '--data-dir', copyData(), '--replace');
      expect(code).toBe(0);
      for (const text of [stdout, stderr]) expect(text).toMatch(/old password returns for user shop/);
      expect(stdout + stderr).not.toMatch(BCRYPT_HASH);
    });

    test('old data that cannot be read causes no refusal, but a later backup still shows what changes', async () => {
      const dataDir = pathOf('damaged');
      mkdirSync(join(dataDir, 'member/snap'), { recursive: true });
      writeFileSync(join(dataDir, 'member/snap/db'), Buffer.alloc(2 ** 16));
      const result = await restore(withoutAuth, '--data-dir', dataDir, '--replace', '--json');
      expect(result.json()).toMatchObject({ outcome: 'built', logins: { authentication: 'turned-off' } });
    });
  });
});

test.each(MINORS)('etcd %s shows its authentication also to a certificate of root', async (minor) => {
  const directory = temporaryDirectory('logins');
  try {
    const { tls } = writeCertificates(directory, { clientCertRequired: true });
    await using cluster = await startCluster({ minor, tls, auth: true, flags: ['--bcrypt-cost=4'] });
    const access = cluster.access({ user: undefined, password: undefined });
    const hasAuthentication = () => withMember(access, cluster.endpoints[0]!, (client) => client.hasAuthentication(signal));
    expect(await hasAuthentication()).toBe(true);
    await cluster.etcdctl(['auth', 'disable']);
    expect(await hasAuthentication()).toBe(false);
  } finally {
    removeDirectory(directory);
  }
});

test('etcd before 3.5.10 rejects an invalid token without authentication too, which causes no refusal', async () => {
  const directory = temporaryDirectory('logins');
  try {
    const { tls } = writeCertificates(directory, { clientCertRequired: true });
    // Debian's 3.4 checks tokens in the same way.
    await using cluster = await startCluster({ minor: '3.4', tls });
    await withMember(cluster.access(), cluster.endpoints[0]!, async (client) => {
      const status = await client.status(signal);
      vi.spyOn(client, 'status').mockResolvedValue({ ...status, version: '3.5.9' });
      expect(await client.hasAuthentication(signal)).toBe(false);
    });
  } finally {
    removeDirectory(directory);
  }
});
