// @programs busybox debian-root docker docker-compose etcd-3.6 ip
/** `recover` on hosts whose etcd runs in Docker, and which have no etcd binary of their own. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { command } from '../../src/util/quote.ts';
import { addHostWithEtcdImages, ETCD_BY_FLAGS, ETCD_BY_SCRIPT, Project, threeMembers } from '../support/nodes/docker.ts';
import { CLIENT_TLS, type Hands, operate, prepareTlsMembers, SECRET } from '../support/nodes/operator.ts';
import { recover } from '../support/nodes/recovery.ts';
import { ETCD_PKI } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { until } from '../support/processes.ts';

const GET = 'get key --print-value-only';
const WAIT = { timeout: 120_000, interval: 1_000 };

let site: Site;
let host: SystemdHost;
beforeAll(async () => {
  site = await startSite();
  host = await addHostWithEtcdImages(site, 'd1');
});
afterAll(() => site?.stop());

async function cutPower(victim: SystemdHost): Promise<void> {
  await victim.powerOff();
  await victim.boot();
  await until(() => victim.succeeds('docker info'), 'Docker did not start', { timeoutMs: 120_000 });
}

async function inspect(on: SystemdHost, container: string): Promise<string> {
  return (await on.sh(['docker', 'inspect', '-f', '{{.State.Running}} {{.HostConfig.RestartPolicy.Name}}', container])).trim();
}

/** @returns the flags that name the store */
async function backUp(project: Project): Promise<string[]> {
  const address = `$(docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' $(docker compose ps -q etcd))`;
  await project.etcdctl('put key saved');
  await project.sh(`etcd-warden backup --endpoints ${address}:2379 --to ./backups`);
  await project.etcdctl('put key newest');
  return ['--from', `${project.directory}/backups`];
}

describe('under Compose', () => {
  test('three containers without a quorum are recovered, and one is repaired, beside a project with the same names and IDs', async () => {
    await using own = new Project(host, 'quorum');
    await using other = new Project(host, 'neighbor');
    const services = threeMembers();
    await other.up(threeMembers());
    await other.etcdctl('put key untouched');
    await own.up(services);
    const from = await backUp(own);
    await own.sh('docker compose kill second third');

    const unproved = await recover(host, ['--member', 'etcd'], { code: 14 });
    expect(unproved).toContain('--data-dir');
    // Nobody has to act, so it needs no terminal.
    const recovered = await recover(host, ['--member', 'etcd', '--lost', 'second,third', ...from], { transcript: 'compose' });
    expect(recovered).toMatch(/verified the data.*RECOVERED/);
    expect(recovered).not.toContain('neighbor');

    const joins = Array.from(recovered.matchAll(/recover (--join \S+ --data-dir \S+\/(\w+))/g));
    expect(await recover(host, joins[0]![1]!.split(' '), { code: 14 })).toContain('--timeout');
    const handsFor = (name: string): Hands => ({
      stop: () => Promise.reject(new Error('recover stops a container itself')),
      async start(settings) {
        services[name] = { ...services[name], command: [services[name]!.command, ...settings].join(' ') };
        await own.write(services);
        await own.sh(`docker compose up --detach --no-deps ${name}`);
      },
    });
    for (const [, args, name] of joins)
      expect(await operate(host, args!.split(' '), handsFor(name!), { transcript: 'compose' })).toContain('JOINED');

    await own.sh('docker compose kill second; rm -r volumes/second/member');
    await operate(host, ['--member', 'second', ...from], handsFor('second'), { transcript: 'compose' });
    expect(await own.sh(`docker compose exec -T second etcdctl ${GET}`)).toBe('newest\n');
    expect((await own.etcdctl('member list')).match(/started.*false$/gm)).toHaveLength(3);
    expect([await own.etcdctl(GET), await other.etcdctl(GET)]).toEqual(['newest', 'untouched']);
  });

  test.for([
    { name: 'script', etcd: ETCD_BY_SCRIPT, neighbor: ETCD_BY_FLAGS },
    {
      name: 'loopback',
      etcd: { ...ETCD_BY_FLAGS, command: ETCD_BY_FLAGS.command.replace('//etcd:', '//127.0.0.1:') },
      neighbor: { ...ETCD_BY_FLAGS, ports: ['2379:2379', '2380:2380'] },
    },
  ])('the container of $name goes back to its backup, and --undo returns, while a neighbor runs', async ({ name, etcd, neighbor }) => {
    await using own = new Project(host, name);
    await using other = new Project(host, `neighbor-${name}`);
    await other.up({ etcd: neighbor });
    await other.etcdctl('put key untouched');
    await own.up({ etcd });
    const from = await backUp(own);

    await recover(host, ['--latest', ...from], { crashAt: 'recover-restore' });
    expect(await recover(host, ['--latest', ...from], { transcript: name })).toMatch(/verified the data.*RECOVERED/);
    expect(await own.etcdctl(GET)).toBe('saved');
    await recover(host, ['--undo', ...from], { transcript: name });
    await expect.poll(() => own.etcdctl(GET), WAIT).toBe('newest');
    expect([await other.etcdctl(GET), await other.etcdctl('get --prefix --keys-only ""')]).toEqual(['untouched', 'key']);
  });

  test('a volume with a device is refused before anything stops', async () => {
    await using project = new Project(host, 'device');
    const device = `${project.directory}/disk`;
    await host.sh(`mkdir -p ${device}`);
    await project.up({ etcd: { ...ETCD_BY_FLAGS, volumes: ['data:/etcd'] } }, { driver_opts: { type: 'none', o: 'bind', device } });
    expect(await recover(host, ['--latest', ...(await backUp(project))], { code: 14 })).toContain('driver_opts');
    expect(await project.etcdctl(GET)).toBe('newest');
  });
});

describe('beside systemd', () => {
  const LATEST = ['--latest', '--from', '/var/backups/run'];
  const run = (options: string): string =>
    `docker run ${options} --name run -p 3379:2379 -v /var/srv/run:/etcd etcd ${ETCD_BY_FLAGS.command.replace('//etcd:2379', `//${host.address}:3379`)}`;
  const etcdctl = async (args: string): Promise<string> => (await host.sh(`docker exec run etcdctl ${args}`).catch(() => '')).trim();

  test('the operator stops and starts a container with --rm, and --undo works after it has lost that flag', async () => {
    const handsWith = (options: string): Hands => ({ stop: () => host.sh('docker rm --force run'), start: () => host.sh(run(options)) });
    await host.sh(run('--detach --rm'));
    await expect.poll(() => etcdctl('put key saved'), WAIT).toBe('OK');
    await host.sh(`etcd-warden backup --endpoints ${host.address}:3379 --to ${LATEST[2]}`);
    await etcdctl('put key newest');

    expect(await operate(host, LATEST, handsWith('--detach'))).toMatch(/YOUR TURN: stop.*YOUR TURN: start.*RECOVERED/);
    expect(await etcdctl(GET)).toBe('saved');
    await operate(host, ['--undo', ...LATEST.slice(1)], handsWith('--detach'));
    await expect.poll(() => etcdctl(GET), WAIT).toBe('newest');
  });

  test('a process that takes over the data of the container is noticed, and nothing waits without a terminal', async () => {
    await host.sh('systemd-run --unit keeper flock /var/srv/run/member/snap/db sleep 600');
    expect(await recover(host, LATEST, { code: 1 })).toMatch(/was not stopped within 10s.*--timeout/);
    await host.sh('systemctl stop keeper');
    await recover(host, ['--undo', ...LATEST.slice(1)]);
    await expect.poll(() => etcdctl(GET), WAIT).toBe('newest');
  });

  test("the backup of a container that has lost its data does not go to the host's own etcd", async () => {
    await host.sh(`
      docker cp run:/usr/local/bin/etcd /var/srv/etcd-binary; install -D /var/srv/etcd-binary /var/srv/bin/etcd
      docker stop run; rm -r /var/srv/run/member /var/lib/etcd-warden-recover
      printf '[Service]\\nType=notify\\nExecStart=/var/srv/bin/etcd --name own --data-dir /var/srv/own --initial-advertise-peer-urls http://${host.address}:2380\\n' >/etc/systemd/system/etcd.service
      systemctl daemon-reload; systemctl start etcd`);
    expect(await recover(host, [...LATEST, '--dry-run'], { code: 14 })).toContain('several etcd instances');
    await host.sh('docker rm run');
    expect(await recover(host, [...LATEST, '--platform', 'docker'], { code: 14 })).toContain('does not fit --platform');
  });

  afterAll(() => host.sh('docker rm --force run; systemctl stop etcd; rm -f /etc/systemd/system/etcd.service; systemctl daemon-reload'));
});

describe('on two hosts with TLS', () => {
  const FROM = ['--from', '/var/backups/etcd'];
  let d2: SystemdHost;
  let flagsOf: Awaited<ReturnType<typeof prepareTlsMembers>>;

  /** The first host publishes its ports, and the second shares the network of the host. */
  async function create(on: SystemdHost, settings: readonly string[] = []): Promise<void> {
    const network = on === host ? '-p 2379:2379 -p 2380:2380' : '--network host';
    const options = `--restart always --user 1001 -e ETCD_ROOT_PASSWORD=${SECRET} -v /var/srv/etcd:/etcd -v ${ETCD_PKI}:${ETCD_PKI}:ro`;
    const etcd = command('etcd', '--data-dir=/etcd', ...flagsOf(on, '0.0.0.0'), ...settings);
    await on.sh(`docker rm --force member; docker run --detach --name member ${network} ${options} etcd ${etcd}`);
  }
  const handsOn = (on: SystemdHost): Hands => ({
    stop: () => Promise.reject(new Error('recover stops a container itself')),
    start: (settings) => create(on, settings),
  });
  const etcdctl = async (on: SystemdHost, args: string): Promise<string> =>
    (await on.sh(`docker exec member etcdctl --endpoints https://127.0.0.1:2379 ${CLIENT_TLS.join(' ')} ${args}`)).trim();

  beforeAll(async () => {
    d2 = await addHostWithEtcdImages(site, 'd2');
    flagsOf = await prepareTlsMembers([host, d2], '1001');
    for (const each of [host, d2]) {
      await each.sh('install -d -m 700 -o 1001 /var/srv/etcd');
      await create(each);
    }
    await until(async () => (await etcdctl(host, 'put key saved').catch(() => '')) === 'OK', 'etcd has no quorum', { timeoutMs: 120_000 });
    await host.sh(['etcd-warden', 'backup', '--to', FROM[1]!, '--endpoints', `https://${host.address}:2379`, ...CLIENT_TLS]);
    await etcdctl(host, 'put key newest');
  });

  test('a lost quorum is recovered despite a power cut in the middle, which starts no container', async () => {
    await d2.sh('docker stop member');
    await recover(host, FROM, { crashAt: 'recover-restore' });
    await cutPower(host);
    expect(await inspect(host, 'member')).toBe('false no');

    const recovered = await recover(host, FROM, { transcript: 'docker' });
    expect(recovered).toMatch(/Continue the recovery.*verified the data.*RECOVERED/);
    expect(await inspect(host, 'member')).toBe('true always');
    const joined = await operate(d2, ['--join', host.address], handsOn(d2), { transcript: 'docker' });
    expect([await etcdctl(d2, GET), await inspect(d2, 'member')]).toEqual(['newest', 'true always']);

    const journals = await Promise.all([host, d2].map((each) => each.sh('cat /var/lib/etcd-warden-recover/*.json')));
    expect([recovered, joined, ...journals].join()).not.toContain(SECRET);
    expect(await host.sh('find /var/srv/etcd/member ! -uid 1001; docker ps --all --quiet --filter status=created')).toBe('');
  });

  test('a second attempt needs no new container, and --undo takes it back', async () => {
    await etcdctl(host, 'put key mistake');
    const [first] = /\d{8}T\w+-\w+/.exec(await host.sh(`ls ${FROM[1]}/default`))!;
    const recovery = recover(host, [first, ...FROM]);
    await expect.poll(() => host.succeeds(`grep -q '"state": "running"' /var/lib/etcd-warden-recover/docker-member.json`), WAIT).toBe(true);
    const [, joined] = await Promise.all([recovery, operate(d2, ['--join', host.address], handsOn(d2))]);
    expect(joined).not.toContain('YOUR TURN');
    expect(await etcdctl(d2, GET)).toBe('saved');

    await recover(d2, ['--undo']);
    await recover(host, ['--undo', ...FROM]);
    await expect.poll(() => etcdctl(d2, GET), WAIT).toBe('mistake');
    expect([await inspect(host, 'member'), await inspect(d2, 'member')]).toEqual(['true always', 'true always']);
  });
});
