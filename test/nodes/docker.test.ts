// @programs busybox debian-root docker docker-compose etcd-3.6 ip versitygw
/** Runs the image and the host's command beside etcd on a real Docker engine. All tests share one host. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { addDockerHost, ETCD_BY_FLAGS, ETCD_BY_SCRIPT, Project, threeMembers } from '../support/nodes/docker.ts';
import { SHARED } from '../support/nodes/network.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Bucket, type Site, startSite } from '../support/nodes/systemd/site.ts';
import { runStep } from '../support/nodes/tutorial.ts';
import { dataCommandsIn } from '../support/screen.ts';

const CHECKOUT = `${SHARED}/checkout`;
const WAIT = { timeout: 120_000, interval: 2_000 };
const PLAN = 'etcd-warden restore --latest --plan --from ./backups';
const GET = 'get key --print-value-only';

let site: Site;
let host: SystemdHost;
let bucket: Bucket;
beforeAll(async () => {
  site = await startSite();
  host = await addDockerHost(site);
  bucket = await site.startS3();
  await site.network.copyIn(join(import.meta.dirname, '../../deploy/compose'), `${CHECKOUT}/deploy/compose`);
});
afterAll(() => site?.stop());

async function startWithBackup(project: Project, services: Readonly<Record<string, object>>, volume?: object): Promise<void> {
  await project.up(services, volume);
  await project.etcdctl('put key saved');
  await project.backUp();
  await project.etcdctl('put key mistake');
}

async function outputOf(project: Project, script: string): Promise<string> {
  return (await project.attempt(script)).output.replaceAll(/\s+/g, ' ');
}

test.for([
  { name: 'milvus', etcd: ETCD_BY_FLAGS, DATA_DIR: '/etcd', ETCD_UID: '0' },
  { name: 'apisix', etcd: ETCD_BY_SCRIPT, DATA_DIR: '/bitnami/etcd/data', ETCD_UID: '1001' },
])('the tutorial works as printed for the etcd of $name, also after the loss of its volume', async ({ name, etcd, ...ofEtcd }) => {
  await using project = new Project(host, name);
  // APISIX's guide starts its project with `-p`, under a name that nothing in the directory records.
  const PROJECT = name === 'apisix' ? 'docker-apisix' : name;
  await host.write(`${project.directory}/.env`, `COMPOSE_PROJECT_NAME=${PROJECT}\n`);
  await project.up({ etcd });
  await project.sh('rm .env');
  const placeholders = {
    ...ofEtcd,
    CHECKOUT,
    ACCESS_KEY_ID: bucket.env['AWS_ACCESS_KEY_ID']!,
    SECRET_ACCESS_KEY: bucket.env['AWS_SECRET_ACCESS_KEY']!,
    S3_URL: bucket.env['AWS_ENDPOINT_URL']!,
    REGION: 'us-east-1',
    BUCKET: 'backups',
    PROJECT,
    BACKUP_ID: 'latest',
  };
  const reader = { hosts: { host: [host] }, placeholders, env: { HOME: project.directory } };
  const type = async (step: number): Promise<string> => (await runStep('tutorials/compose.md', step, reader)).join('\n');

  await type(1);
  expect(await project.sh('docker compose ls --all --quiet')).toBe(`${PROJECT}\n`);
  expect(await type(2)).toMatch(/"ready":true[^]*\bcomplete\b/);
  expect(await project.sh('docker compose port etcd-warden 9378')).toContain('127.0.0.1:9378');
  await type(3);
  await type(4);
  expect(await host.sh(`ls -R ${SHARED}/s3/backups/${PROJECT}`)).toContain('.json');
  expect(await type(5)).toMatch(/restored: the member[^]*survives/);
  expect(await type(2)).toContain('"ready":true');

  await project.sh('docker compose down -v; rm -rf volumes');
  expect(await project.sh('ls -R etcd-warden/backups')).toContain('.json');
  expect(await type(5)).toMatch(/restored: the member[^]*survives/);
  expect(await type(2)).toContain('"ready":true');
});

test('the shipped service reports that the container of etcd was removed, and recovers without a restart', async () => {
  await using project = new Project(host, 'removed');
  await project.up({ etcd: ETCD_BY_FLAGS });
  await runStep('tutorials/compose.md', 1, {
    hosts: { host: [host] },
    placeholders: { CHECKOUT, PROJECT: 'removed' },
    env: { HOME: project.directory },
  });
  const readiness = (): Promise<string> => outputOf(project, 'curl -sS --max-time 10 127.0.0.1:9378/readyz');
  const startTime = (): Promise<string> => project.sh("docker inspect -f '{{.State.StartedAt}}' $(docker compose ps -q etcd-warden)");
  await expect.poll(readiness, WAIT).toContain('"ready":true');
  const started = await startTime();

  await project.sh('docker compose rm --stop --force etcd');
  await expect.poll(readiness, WAIT).toContain('"ready":false');

  await project.sh('docker compose up --detach --no-deps --pull never etcd');
  await expect.poll(readiness, WAIT).toContain('"ready":true');
  await project.etcdctl('put key returned');
  const warden = 'docker compose exec -T etcd-warden etcd-warden';
  await project.sh(`${warden} backup`);
  expect(await project.sh(`${warden} get latest key`)).toContain('returned');
  expect(await startTime()).toBe(started);
});

describe('the image', () => {
  const environment = {
    ETCD_WARDEN_ENDPOINTS: 'etcd:2379',
    ETCD_WARDEN_TO: '/var/lib/etcd-warden/backups',
    ETCD_WARDEN_HTTP_LISTEN: '0.0.0.0:9378',
  };

  test.for([
    ['a new volume without a warning', ['backups:/var/lib/etcd-warden']],
    ['no volume with a warning', []],
  ] as const)('backs up to %s, and is ready', async ([, volumes]) => {
    await using project = new Project(host, 'first');
    await project.up({ etcd: ETCD_BY_FLAGS });
    await project.up({ etcd: ETCD_BY_FLAGS, warden: { image: 'etcd-warden', environment, volumes, ports: ['9378:9378'] } });
    await expect.poll(() => outputOf(project, 'docker compose exec -T warden etcd-warden list'), WAIT).toMatch(/\bcomplete\b/);
    for (const args of ['exec -T warden etcd-warden backup', 'exec -T warden etcd-warden doctor', 'logs warden']) {
      const output = await outputOf(project, `docker compose ${args}`);
      expect(output.includes('is on no volume'), output).toBe(volumes.length === 0);
    }
    await expect.poll(() => outputOf(project, 'curl -sS 127.0.0.1:9378/readyz'), WAIT).toContain('"ready":true');
  });

  test('gives hints that fit a container', async () => {
    await using project = new Project(host, 'hints');
    await project.up({ etcd: ETCD_BY_FLAGS });
    await project.sh('mkdir backups; echo secret >password; chmod 600 password');
    const run = 'docker run --rm --network hints_default -v $PWD/backups:/backups -v $PWD/password:/run/secrets/password';
    const backup = 'etcd-warden backup --endpoints etcd:2379 --to /backups';
    for (const flags of ['', '--user root --password-file /run/secrets/password']) {
      const output = await outputOf(project, `${run} ${backup} ${flags}`);
      expect(output).toMatch(/UID 65532.*chown.*user:.*rootless/);
      expect(output).not.toContain('sudo');
    }
    const asOther = await project.sh(`chown 1234 backups; ${run} --user 1234 ${backup} 2>&1`);
    expect(asOther.match(/--state-dir|\/\.local/g)).toEqual(['--state-dir']);
  });

  test('restores without new listeners for etcd, the printed check passes in another container, and the rollback needs a stopped etcd', async () => {
    await using project = new Project(host, 'loopback');
    const etcd = { ...ETCD_BY_FLAGS, command: ETCD_BY_FLAGS.command.replace('//etcd:', '//127.0.0.1:') };
    await startWithBackup(project, { etcd });
    const warden = project.inContainer('./backups:/backups', ...etcd.volumes);
    const restore = `${warden} restore --latest --endpoints etcd:2379 --from /backups --replace --data-dir /etcd 2>&1`;
    expect(await outputOf(project, restore)).toContain('is in use');
    const output = await project.sh(`docker compose stop; ${restore}`);
    expect(output).not.toMatch(/client-urls|--owner/);
    await project.start();
    expect(await project.sh(`${warden} ${/restore --check.*/.exec(output)![0]}`)).toContain('restored: the member');

    const rollBack = `${warden.replace('--rm', '--rm --entrypoint sh')} ${dataCommandsIn(output)[0]!.slice('sh '.length)}`;
    expect(await project.attempt(rollBack)).toEqual({ code: 1, output: 'nothing changed: etcd is running\n' });
    await project.sh('docker compose stop');
    expect(await project.attempt(rollBack)).toEqual({ code: 0, output: 'rolled back\n' });
    await project.start();
    expect(await project.etcdctl(GET)).toBe('mistake');
  });

  test("warns that a new volume does not show etcd's user, and the advice works", async () => {
    await using project = new Project(host, 'owner');
    await startWithBackup(project, { etcd: ETCD_BY_SCRIPT });
    await project.sh('docker compose rm --stop --force; docker volume rm owner_data');
    const restore = `${project.inContainer('./backups:/backups', 'owner_data:/bitnami/etcd')} restore --latest --from /backups --data-dir /bitnami/etcd/data`;
    expect(await outputOf(project, restore)).toContain('--owner UID --replace');
    await project.sh(`${restore} --owner 1001 --replace`);
    await project.start();
    expect(await project.etcdctl(GET)).toBe('saved');
  });
});

describe('on the host', () => {
  const three = threeMembers();
  const publishing = { etcd: { ...ETCD_BY_FLAGS, ports: ['2379:2379', '2380:2380'] } };

  test.for([
    { name: 'unpublished', services: { etcd: ETCD_BY_FLAGS }, neighbor: publishing },
    { name: 'script', services: { etcd: ETCD_BY_SCRIPT }, neighbor: { etcd: ETCD_BY_FLAGS } },
    { name: 'three', services: three, neighbor: three },
  ])('the plan takes $name back to the backup, beside a project with the same IDs', async ({ name, services, neighbor }) => {
    await using own = new Project(host, name);
    await using other = new Project(host, `neighbor-${name}`);
    await other.up(neighbor);
    await other.etcdctl('put key untouched');
    await startWithBackup(own, services);
    const plan = await own.sh(PLAN);
    expect(plan).not.toContain('neighbor');
    expect(await own.follow(plan), plan).toEqual([]);
    expect([await own.etcdctl(GET), await other.etcdctl(GET)]).toEqual(['saved', 'untouched']);
  });

  test('a volume with a device is refused, and a container restores it', async () => {
    await using project = new Project(host, 'device');
    const device = `${project.directory}/disk`;
    await host.sh(`mkdir -p ${device}`);
    await startWithBackup(
      project,
      { etcd: { ...ETCD_BY_FLAGS, volumes: ['data:/etcd'] } },
      { driver_opts: { type: 'none', o: 'bind', device } },
    );
    const refusal = /error: .*volume device_data.*driver_opts.*tutorials\/compose\.md/;
    expect(await outputOf(project, PLAN)).toMatch(refusal);

    await project.sh('docker compose stop');
    const mountPoint = '/var/lib/docker/volumes/device_data/_data';
    expect(await outputOf(project, PLAN)).toMatch(/error: .*tutorials\/compose\.md/);
    for (const line of [PLAN, PLAN.replace('--plan', '--replace')])
      expect(await outputOf(project, `${line} --data-dir ${mountPoint}`)).toMatch(refusal);
    expect(await host.sh(`ls -A ${mountPoint}`)).toBe('');

    await project.sh(
      `${project.inContainer('./backups:/backups', 'device_data:/etcd')} restore --latest --from /backups --data-dir /etcd --replace`,
    );
    await project.start();
    expect(await project.etcdctl(GET)).toBe('saved');
  });

  test('the plan for a stopped etcd asks for --data-dir, and then leaves the neighbor alone', async () => {
    await using own = new Project(host, 'stopped');
    await using other = new Project(host, 'neighbor');
    await other.up({ etcd: ETCD_BY_FLAGS });
    await other.etcdctl('put key untouched');
    await startWithBackup(own, { etcd: ETCD_BY_SCRIPT });
    await own.sh('docker compose stop');
    for (const flags of ['', '--platform docker'])
      expect(await outputOf(own, `${PLAN} ${flags}`)).toMatch(/unknown which etcd to replace.*--data-dir.*tutorials\/compose\.md/);

    const [id] = /\d{8}T\w+-\w+/.exec(await own.sh('ls backups/default'))!;
    const plan = await own.sh(`${PLAN.replace('--latest', id)} --data-dir /var/lib/docker/volumes/stopped_data/_data/data`);
    expect(await own.follow(plan), plan).toEqual([]);
    expect([await own.etcdctl(GET), await other.etcdctl(GET)]).toEqual(['saved', 'untouched']);
  });

  test.for(['etcd', '127.0.0.1'])(
    'status says how to reach a container that advertises %s, and how to restore a removed one',
    async (advertised) => {
      await using project = new Project(host, `status-${advertised.length}`);
      await startWithBackup(project, { etcd: { ...ETCD_BY_FLAGS, command: ETCD_BY_FLAGS.command.replace('//etcd:', `//${advertised}:`) } });
      const { output } = await project.attempt('etcd-warden status --from ./backups');
      expect(output).not.toContain('start etcd');
      expect(await project.sh(/etcd-warden status --endpoints.*/.exec(output)![0])).toContain('leader');

      await project.sh('docker compose down -v');
      const advice = await outputOf(project, 'etcd-warden status --verbose --from ./backups');
      expect(advice).toContain('tutorials/compose.md');
      // The finding's general remedy names the command in backticks. No step has it.
      expect(advice).not.toMatch(/(?<!`)etcd-warden recover(?! --plan)/);
      const plan = await outputOf(project, `${PLAN} --platform docker`);
      expect(plan).toContain('tutorials/compose.md');
      expect(plan).not.toMatch(/docker (?:start|stop)/);
    },
  );
});
