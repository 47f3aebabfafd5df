// @programs debian-root etcd-3.6 ip
/** Recovers hosts with systemd that are not set up as Debian does it, and members that have lost their data. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { documentedFields, isUndocumented, pathsOf } from '../support/json-docs.ts';
import { recover, untilWaiting } from '../support/nodes/recovery.ts';
import { addHostWithProduct, startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

const fields = documentedFields(readFileSync(new URL('../../docs/reference/json.md', import.meta.url), 'utf8')).get('recover')!;

/** Also checks the output against docs/reference/json.md. */
async function recoverJson(...[host, args, options]: Parameters<typeof recover>) {
  const document = JSON.parse(await recover(host, [...args, '--json'], options));
  expect(pathsOf(document).filter((path) => isUndocumented(path, fields))).toEqual([]);
  return document;
}

describe('a unit with flags, a mounted data directory, a separate WAL, a password and a dependent unit', () => {
  const UNIT = '/etc/systemd/system/store.service';
  const login = ['--user', 'root', '--password-file', '/run/password'];
  let host: SystemdHost;
  let unit: string;
  const etcdctl = (args: string): Promise<string> => host.sh(`etcdctl --user root:secret ${args}`);

  beforeAll(async () => {
    host = await addHostWithProduct(site, 'single');
    unit = `[Service]
User=etcd
Type=notify
ExecStart=/usr/bin/etcd --name single --data-dir /var/data --wal-dir /var/wal/log \\
  --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://${host.address}:2379 \\
  --listen-peer-urls http://${host.address}:2380 --initial-advertise-peer-urls http://${host.address}:2380 \\
  --initial-cluster single=http://${host.address}:2380 --initial-cluster-state new
`;
    await host.write(UNIT, unit);
    await host.write('/etc/systemd/system/client.service', '[Unit]\nRequires=store.service\n[Service]\nExecStart=/bin/sleep infinity\n');
    await host.write('/run/password', 'secret', '600');
    await host.sh(`
      mkdir /var/data /var/wal; mount -t tmpfs -o mode=700 data /var/data; chown etcd: /var/data /var/wal
      systemctl daemon-reload; systemctl start store client
      etcdctl user add reader:secret; etcdctl user add root:secret; etcdctl user grant-role root root; etcdctl auth enable`);
    await etcdctl('put key saved');
    await etcdctl('snapshot save /var/tmp/saved.db');
    await etcdctl('put key later');
  });
  afterAll(() => host.powerOff());

  test('is not touched without the password of a user with the root role, which the verification needs', async () => {
    const refusalWith = (...args: string[]) => recover(host, ['/var/tmp/saved.db', ...args], { code: 14 });
    expect(await refusalWith()).toContain('add --user root');
    expect(await refusalWith(...login.with(1, 'reader'))).toContain('has no user reader with the root role');
    await host.write('/run/other-password', 'rotated', '600');
    await host.sh('echo rotated | etcdctl --user root:secret user passwd root --interactive=false');
    const refusal = await refusalWith(...login.with(3, '/run/other-password'));
    await host.sh('echo secret | etcdctl --user root:rotated user passwd root --interactive=false');
    expect(refusal).toMatch(/has a different password for user root[^]*etcdctl user passwd root/);
    expect(await host.property('store', 'ActiveState')).toBe('active');
  });

  test('goes back to a snapshot file, also if it is killed between the moves', async () => {
    const args = ['/var/tmp/saved.db', ...login];
    for (const crashAt of ['restore-wal-blocked', 'restore-old-wal-aside', 'restore-old-data-aside', 'restore-data-put', 'restore-wal-put'])
      await recover(host, args, { crashAt });
    expect(await recoverJson(host, args)).toMatchObject({ action: 'rebuild', outcome: 'done', source: { kind: 'file' } });
    expect(await etcdctl('get key')).toBe('key\nsaved\n');
    expect(await host.read(UNIT)).toContain('--listen-client-urls http://0.0.0.0:2379');
    expect(await host.property('client', 'ActiveState')).toBe('active');
  });

  test('--undo puts the database, the WAL and the unit back', async () => {
    await etcdctl('put new x');
    expect(await recoverJson(host, ['--undo', ...login])).toMatchObject({
      written: { keys: { written: 1, examples: ['new'] } },
    });
    await untilSucceeds(host, 'systemctl is-active store');
    expect(await etcdctl('get key')).toBe('key\nlater\n');
    expect(await host.read(UNIT)).toBe(unit);
  });
});

describe('two members that lost their data', () => {
  let victim: Victim;

  beforeAll(async () => void (victim = await startVictim(site, ['e1', 'e2', 'e3'], '3.6')));

  test('form an empty cluster with the old IDs, and recover does not replace the only good member with that', async () => {
    const [a, b, c] = victim.hosts;
    for (const value of ['1', '2', 'precious']) await victim.etcd.etcdctl(a, 'put', 'key', value);
    await Promise.all([a, b, c].map((host) => host.sh('systemctl stop etcd')));
    await Promise.all([b, c].map((host) => host.sh('rm -r /var/lib/etcd/default/member')));
    await Promise.all([b, c].map((host) => host.sh('systemctl start etcd')));
    expect(await recover(a, [], { code: 14 })).toContain('--from-data-dir /var/lib/etcd/default');
    const source = ['--from-data-dir', '/var/lib/etcd/default'];
    expect(await recoverJson(a, [...source, '--dry-run'])).toMatchObject({ outcome: 'planned', quorum: true });
    const recovered = recoverJson(a, source);
    await untilWaiting(a);
    await Promise.all([recovered, ...[b, c].map((host) => recoverJson(host, ['--join', 'e1']))]);
    expect(await victim.read(c, 'key')).toBe('precious');
  });
});

describe('a single member behind a symlink, with a small quota', () => {
  let victim: Victim;
  let host: SystemdHost;
  const DATA = '/var/lib/etcd/default';

  beforeAll(async () => {
    victim = await startVictim(site, ['small'], '3.6');
    [host] = victim.hosts;
    await host.sh(`
      systemctl stop etcd
      mv ${DATA} /var/data; ln -s /var/data ${DATA}
      echo ETCD_QUOTA_BACKEND_BYTES=2000000 >>/etc/default/etcd
      systemctl start etcd`);
    for (const value of ['wanted', 'unwanted']) await victim.etcd.etcdctl(host, 'put', 'key', value);
  });

  test('goes back to a revision of its own data, with the filter of the first run, after a kill between the renames', async () => {
    await victim.etcd.etcdctl(host, 'put', 'secret', 'x');
    await victim.etcd.etcdctl(host, 'put', 'key', 'accident');
    const source = ['--from-data-dir', DATA, '--revision', '4'];
    const screen = await recover(host, [...source, '--without', 'secret'], { crashAt: 'restore-old-data-aside' });
    expect(screen).toMatch(/all keys that start with secret.*all writes after revision 4/);
    await recover(host, source);
    expect([await victim.read(host, 'key'), await victim.read(host, 'secret')]).toEqual(['unwanted', '']);
  });

  test('that has lost its WAL is rebuilt from its database, and accepts writes although that filled the quota', async () => {
    const value = 'x'.repeat(100_000);
    await expect(async () => {
      for (;;) await victim.etcd.etcdctl(host, 'put', 'large', value);
    }).rejects.toThrow('database space exceeded');
    await host.sh(`systemctl stop etcd; rm -r ${DATA}/member/wal`);
    expect(await recover(host, ['--no-bump'], { code: 3 })).toMatch(/unreadable raft log.*CANNOT BE CHECKED.*defragmented it from/);
    await victim.etcd.etcdctl(host, 'put', 'key', 'writable');
    expect(await victim.read(host, 'large')).toBe(value);
  });

  describe('with Kubernetes keys, whose history etcd cannot compact below the bumped revision,', () => {
    // Small values leave few free pages, so a defragmentation alone is not enough.
    const PADDING = 'x'.repeat(15_000);
    const KEY = '/registry/configmaps/default/large';
    const SCRATCH = '/var/lib/etcd-warden/scratch';

    // The large values of the last test may leave no room for the first write.
    beforeAll(async () => {
      const { header } = JSON.parse(await victim.etcd.etcdctl(host, 'del', 'large', '-w', 'json'));
      await victim.etcd.etcdctl(host, 'compact', '--physical', String(header.revision));
      await victim.etcd.etcdctl(host, 'defrag');
    });

    async function recoverFullMember() {
      await expect(async () => {
        for (let write = 0; ; write++) await victim.etcd.etcdctl(host, 'put', KEY, `${write}${PADDING}`);
      }).rejects.toThrow('database space exceeded');
      const newest = await victim.read(host, KEY);
      await host.sh(`systemctl stop etcd; rm -r ${DATA}/member/wal`);
      await recover(host, [], { code: 3 });
      expect(await victim.read(host, KEY)).toBe(newest);
      const [{ Status: status }] = JSON.parse(await victim.etcd.etcdctl(host, 'endpoint', 'status', '-w', 'json'));
      expect(status.header.revision).toBeGreaterThan(1e9);
      return status.dbSize;
    }

    test('is recovered without that history, although the state directory has no space to rewrite the database', async () => {
      await host.sh(`mkdir -p ${SCRATCH}; mount -t tmpfs -o size=1m,mode=700 tmpfs ${SCRATCH}`);
      onTestFinished(async () => void (await host.sh(`umount ${SCRATCH}`)));
      expect(await recoverFullMember()).toBeLessThan(1e6);
    });

    test('is also recovered without it if the state directory has space', async () => {
      expect(await recoverFullMember()).toBeLessThan(1e6);
      await victim.etcd.etcdctl(host, 'del', KEY);
    });
  });

  test('is not stopped for a snapshot whose keys exceed the quota, and takes it with the advised quota', async () => {
    const setQuota = (bytes: string) =>
      host.sh(`sed -i 's/^ETCD_QUOTA_BACKEND_BYTES=.*/ETCD_QUOTA_BACKEND_BYTES=${bytes}/' /etc/default/etcd`);
    await setQuota('20000000');
    await host.sh('systemctl restart etcd');
    await victim.etcd.etcdctl(host, 'put', 'key', 'saved');
    for (let key = 0; key < 8; key++) await victim.etcd.etcdctl(host, 'put', `large-${key}`, 'x'.repeat(100_000));
    await victim.etcd.etcdctl(host, 'snapshot', 'save', '/var/tmp/large.db');
    await setQuota('600000');

    const refusal = await recover(host, ['/var/tmp/large.db'], { code: 1 });
    const [, advised] = /exceeds the quota .* nothing was changed.* quota-backend-bytes to (\d+)/.exec(refusal)!;
    await victim.etcd.etcdctl(host, 'put', 'key', 'still served');

    await setQuota(advised!);
    await recover(host, ['/var/tmp/large.db']);
    expect(await victim.read(host, 'key')).toBe('saved');
    await victim.etcd.etcdctl(host, 'put', 'key', 'writable again');
  });
});
