// @programs debian-root etcd-3.6 ip
/** One member with a damaged database, and no backup. Each test continues the one before. */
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
  await victim.etcd.etcdctl(host, 'compact', '20', '--physical');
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
  expect(output).toContain('Revisions are bumped');
  expect([await victim.read(host, 'key-14'), await victim.read(host, 'key-41')]).toEqual(['', valueOf(41)]);
});
