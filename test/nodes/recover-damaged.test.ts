// @programs debian-root etcd-3.6 ip
/** One member with a damaged database, and at first no backup. Each test continues the one before. */
import { dirname } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { recover } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const DATABASE = '/var/lib/etcd/default/member/snap/db';
const INTACT_COPY = '/var/tmp/intact.db';

let site: Site;
let victim: Victim;
let host: SystemdHost;
beforeAll(async () => {
  site = await startSite();
  victim = await startVictim(site, ['only'], '3.6');
  [host] = victim.hosts;
});
afterAll(() => site.stop());

const valueOf = (number: number): string => `value-${number}-`.padEnd(1_500, 'x');

/** Stops etcd, and zeroes every page that holds this text. */
async function damage(text: string): Promise<void> {
  const zero = `dd if=/dev/zero of=${DATABASE} bs=4096 seek=$((at / 4096)) count=1 conv=notrunc status=none`;
  await host.sh(`systemctl stop etcd; for at in $(grep -abo ${text} ${DATABASE} | cut -d: -f1); do ${zero}; done`);
}

test('the complete raft log brings back every write', async () => {
  for (let number = 10; number < 22; number += 1) await victim.etcd.etcdctl(host, 'put', `key-${number}`, valueOf(number));
  await damage('value-14-');
  const output = await recover(host, [], { transcript: 'systemd-reconstructed' });
  expect(output).toContain('reconstructed up to revision 13 from an empty database and the raft log, not verified');
  expect(await victim.read(host, 'key-14')).toBe(valueOf(14));
});

test('without the start of the log, only --salvage goes on, and it says what is lost', async () => {
  for (let number = 30; number < 42; number += 1) await victim.etcd.etcdctl(host, 'put', `key-${number}`, valueOf(number));
  const { header } = JSON.parse(await victim.etcd.etcdctl(host, 'get', 'key-41', '-w', 'json'));
  await victim.etcd.etcdctl(host, 'compact', String(header.revision - 5), '--physical');
  await host.sh(`systemctl stop etcd; cp ${DATABASE} ${INTACT_COPY}`);
  for (const bytes of [100, 8_192]) {
    await host.sh(`head -c ${bytes} ${INTACT_COPY} >${DATABASE}`);
    expect(await recover(host, [], { code: 10 })).toContain('no usable data was found');
  }
  // The first look at the disk reads the page of the newest revision, and only a sample of the others.
  for (const text of ['value-41-', 'value-14-']) {
    await host.sh(`cat ${INTACT_COPY} >${DATABASE}`);
    await damage(text);
    expect(await recover(host, [], { code: 13 })).toContain('--salvage');
  }
  const output = await recover(host, ['--salvage'], { transcript: 'systemd-salvaged' });
  expect(output).toMatch(/about \d+ keys? of unknown name may be missing/);
  expect(output).toContain('Revisions jump ahead');
  expect([await victim.read(host, 'key-14'), await victim.read(host, 'key-41')]).toEqual(['', valueOf(41)]);
});

const STORE = '/var/tmp/store';
const FROM_STORE = ['--from', STORE];

async function putAll(from: number, to: number): Promise<void> {
  for (let number = from; number < to; number += 1) await victim.etcd.etcdctl(host, 'put', `key-${number}`, valueOf(number));
}

/** Zeroes the raft log from the page that holds this text on. etcd must be stopped. */
async function cutLog(text: string): Promise<void> {
  const at = `$(grep -abo -m1 ${text} $wal | cut -d: -f1 | head -1)`;
  await host.sh(
    `wal=$(ls ${dirname(DATABASE)}/../wal/*.wal); size=$(stat -c %s $wal); truncate -s $((${at} / 4096 * 4096)) $wal; truncate -s $size $wal`,
  );
}

test.each([
  ['has lost its end', 100, () => cutLog('value-105-')],
  ['is lost', 200, () => host.sh(`rm -r ${dirname(DATABASE)}/../wal`)],
])('a torn value is taken from the backup if the log %s, and later keys are listed with exit code 3', async (_, first, damageLog) => {
  const [torn, later] = [first + 7, first + 10];
  await putAll(first, later);
  await host.sh(`etcd-warden backup --to ${STORE}`);
  await putAll(later, later + 2);
  const tear = `printf torn | dd of=${DATABASE} bs=1 seek=$((at + 100)) conv=notrunc status=none`;
  await host.sh(`systemctl stop etcd; for at in $(grep -abo value-${torn}- ${DATABASE} | cut -d: -f1); do ${tear}; done`);
  await damageLog();
  const output = await recover(host, FROM_STORE, { code: 3 });
  expect(output).toMatch(new RegExp(`CANNOT BE CHECKED.*key-${later}, key-${later + 1}`, 's'));
  expect(output).not.toMatch(/data is intact|verified the data/);
  expect([await victim.read(host, `key-${torn}`), await victim.read(host, `key-${later}`)]).toEqual([valueOf(torn), valueOf(later)]);
});

test('an older backup does not replace a damaged database unless the operator chooses that', async () => {
  await putAll(70, 76);
  await host.sh(`etcd-warden backup --to ${STORE}`);
  await putAll(76, 99);
  await damage('value-90-');
  // First the log still continues the backup, and then it ends before it.
  for (const text of ['value-82-', 'value-73-']) {
    await cutLog(text);
    expect(await recover(host, FROM_STORE, { code: 14 })).toMatch(/had reached revision.*--salvage.*--accept-missing-writes/s);
  }
  await recover(host, [...FROM_STORE, '--accept-missing-writes']);
  expect([await victim.read(host, 'key-75'), await victim.read(host, 'key-98')]).toEqual([valueOf(75), '']);
});
