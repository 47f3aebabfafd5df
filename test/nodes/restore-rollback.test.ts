// @programs debian-root etcd-3.6 ip
/** After a lost SSH connection, an operator does not know whether a command has run, and runs it again. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startVictim } from '../support/nodes/systemd/disasters.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { paste } from '../support/paste.ts';
import { dataCommandsIn } from '../support/screen.ts';

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

function wayBackIn(screen: string): { readonly stop: string; readonly swaps: string[]; readonly start: string } {
  return { stop: /systemctl stop .*/.exec(screen)![0], swaps: dataCommandsIn(screen), start: /systemctl start .*/.exec(screen)![0] };
}

test('after several restores, the printed commands bring back the original cluster, also if run twice or on a peer', async () => {
  const victim = await startVictim(site, ['m1', 'm2', 'm3'], '3.6');
  const { etcd, hosts } = victim;
  const [a, b] = hosts;
  await etcd.etcdctl(a, 'put', 'key', 'backup');
  const archive = await a.sh('etcd-warden backup --to /srv/backups >/dev/null 2>&1; tar -C /srv -c backups | base64 -w0');
  for (const host of hosts.slice(1)) await host.sh(`echo ${archive} | base64 -d | tar -C /srv -x`);
  const [id] = /\d{8}T\d{9}Z-\w+/.exec(await a.sh('etcd-warden list --from /srv/backups'))!;
  await etcd.etcdctl(a, 'put', 'key', 'original');

  const cluster = hosts.map((host) => `${host.name}=${etcd.peerUrl(host)}`).join(',');
  const restore = `etcd-warden restore ${id} --from /srv/backups --data-dir /var/lib/etcd/default --initial-cluster ${cluster} --replace`;
  const onAll = (lineOf: (index: number) => string): Promise<string[]> => Promise.all(hosts.map((host, index) => host.sh(lineOf(index))));
  const restoreAll = async (attempt: number): Promise<ReturnType<typeof wayBackIn>[]> => {
    await onAll(() => 'systemctl stop etcd');
    return (await onAll((index) => `${restore} --member m${index + 1} --bump-revision ${attempt * 1e9}`)).map(wayBackIn);
  };

  const [first] = await restoreAll(1);
  expect(wayBackIn(await a.sh(`${restore} --member m1`))).toEqual(first);
  await onAll(() => 'systemctl start etcd');
  expect(await paste(first!.swaps[0]!, { host: a })).toEqual({ code: 1, output: 'nothing changed: etcd is running\n' });
  await a.sh('etcd-warden backup --to /srv/backups');

  const ways = await restoreAll(2);
  expect(ways.map(({ swaps }) => swaps.length)).toEqual([2, 2, 2]);
  for (const [way, value] of ['backup', 'original'].entries()) {
    await onAll((index) => ways[index]!.stop);
    await b.sh(ways[0]!.swaps[way]!);
    for (const isBracketed of [way === 0, way !== 0])
      for (const [index, host] of hosts.entries())
        expect(await paste(ways[index]!.swaps[way]!, { host, isBracketed })).toMatchObject({ code: 0 });
    // The second start waits for the quorum.
    await onAll((index) => `${ways[index]!.start}; systemctl start etcd`);
    for (const host of hosts) expect(await victim.read(host, 'key')).toBe(value);
  }
  const last = await a.attempt('etcd-warden backup --to /srv/backups');
  expect(last).toMatchObject({ code: 0 });
});
