// @programs etcd-3.6
/** Staging is a copy of production, and gets the same job and store, with shorter rules. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { variants } from '../../../tools/programs.ts';
import { type PlainEtcd, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { freePorts } from '../../support/processes.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { runWarden } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

interface Site extends PlainEtcd {
  readonly name: 'production' | 'staging';
}

let directory: string;
let store: string;
let production: Site;
/** The backups that production has taken. */
let taken: string[];

beforeEach(async () => {
  directory = temporaryDirectory('clones');
  store = join(directory, 'store');
  taken = [];
  production = await start('production');
  await production.fill(20);
  await backUpProduction();
  await backUpProduction();
});

async function start(name: Site['name']): Promise<Site> {
  const etcd = await startPlainEtcd('3.6', join(directory, name));
  onTestFinished(() => etcd.stop());
  await etcd.etcdctl('put', '/env', name);
  return { ...etcd, name };
}

const flagsOf = ({ name, endpoint }: Site) => ['--endpoints', endpoint, '--state-dir', join(directory, `${name}-state`)];
const rulesOf = ({ name }: Site) => ['--keep-last', name === 'production' ? '10' : '1'];
const runOnce = (site: Site) => runWarden(['run', '--once', '--to', store, ...flagsOf(site), ...rulesOf(site)]);
const backUp = (site: Site, ...more: string[]) =>
  runInProcess(['backup', '--prune', '--json', '--to', store, ...flagsOf(site), ...rulesOf(site), ...more]);
const warden = (site: Site, ...args: string[]) => runInProcess([...args, '--from', store, ...flagsOf(site)]);
const textOf = ({ stdout, stderr }: Pick<CliResult, 'stdout' | 'stderr'>) => `${stdout} ${stderr}`.replaceAll(/\s+/g, ' ');

async function backUpProduction(): Promise<void> {
  const result = await backUp(production);
  expect(result.code, textOf(result)).toBe(0);
  taken.push(result.json<{ id: string }>().id);
}

async function restoreAsStaging(): Promise<Site> {
  const [client, peer] = await freePorts(2);
  const member = ['--name', 'default', '--initial-cluster', `default=http://127.0.0.1:${peer}`, '--endpoints', `127.0.0.1:${client}`];
  const result = await runInProcess(['restore', '--latest', '--from', store, '--data-dir', join(directory, 'staging'), ...member]);
  expect(result.code, textOf(result)).toBe(0);
  return start('staging');
}

function copyAsStaging(): Promise<Site> {
  cpSync(join(directory, 'production'), join(directory, 'staging'), { recursive: true });
  return start('staging');
}

/** Staging cannot reach a frozen production, as if it were in another network. */
async function outOfReach<T>(work: () => Promise<T>): Promise<T> {
  production.signal('SIGSTOP');
  try {
    return await work();
  } finally {
    production.signal('SIGCONT');
  }
}

async function expectNothingRemovedAndLatestOf({ name }: Site): Promise<void> {
  const from = ['--from', store, '--cluster', 'default'];
  const { backups } = (await runInProcess(['list', ...from, '--json'])).json<{ backups: { id: string }[] }>();
  expect(backups.map(({ id }) => id)).toEqual(expect.arrayContaining(taken));
  expect((await runInProcess(['get', 'latest', '/env', ...from])).stdout).toContain(name);
}

const RESTORED = { kind: 'a restored clone', create: restoreAsStaging, called: 'clone' };
const COPIED = { kind: 'a copied VM', create: copyAsStaging, called: 'copy' };

test.each([RESTORED, COPIED])('$kind that reaches its original is refused until it has a name of its own', async ({ create }) => {
  const staging = await create();
  for (let round = 0; round < 2; round++) {
    const refused = await backUp(staging);
    expect([refused.code, textOf(refused)]).toEqual([14, expect.stringMatching(/is a clone.*a name of its own/)]);
    expect((await warden(staging, 'prune', ...rulesOf(staging))).code).toBe(14);
    await expectNothingRemovedAndLatestOf(production);
    await backUpProduction();
  }
  expect((await backUp(staging, '--cluster', 'staging')).code).toBe(0);
});

test.each(
  variants(
    [{ ...RESTORED, first: 'staging' }],
    [
      { ...RESTORED, first: 'production' },
      { ...COPIED, first: 'staging' },
      { ...COPIED, first: 'production' },
    ],
  ),
)('$kind in another network leaves its original undisturbed, if $first runs first', async ({ create, called, first }) => {
  const staging = await create();
  if (first === 'production') await backUpProduction();
  await outOfReach(() => runOnce(staging));
  await backUpProduction();
  await outOfReach(() => runOnce(staging));
  const status = await warden(production, 'status');
  expect(status.code, textOf(status)).toBe(0);
  const undisturbed = await runOnce(production);
  expect(undisturbed.code, textOf(undisturbed)).toBe(0);

  const told = await runOnce(staging);
  expect([told.code, textOf(told)]).toEqual([14, expect.stringMatching(/is a clone.*a name of its own/)]);
  expect(textOf(await warden(staging, 'status'))).toContain(`give the ${called} a name of its own`);
  expect((await warden(staging, 'prune', ...rulesOf(staging))).code).toBe(0);
  await expectNothingRemovedAndLatestOf(production);
});

test('an ordinary restore needs no extra step, even if the old cluster was backed up once more before it stopped', async () => {
  const restored = await restoreAsStaging();
  await backUpProduction();
  await production.stop();
  expect((await warden(restored, 'prune', ...rulesOf(restored))).code).toBe(0);
  expect((await backUp(restored)).code).toBe(0);
  expect((await warden(restored, 'status')).code).toBe(0);
  await expectNothingRemovedAndLatestOf(restored);
});

test('accept-cluster makes a clone the cluster that counts, and the backups of the original stay', async () => {
  const staging = await restoreAsStaging();
  await production.stop();
  expect((await backUp(staging)).code).toBe(0);
  production = await start('production');
  await backUpProduction();
  await expectNothingRemovedAndLatestOf(production);

  expect((await warden(staging, 'accept-cluster')).code).toBe(0);
  await expectNothingRemovedAndLatestOf(staging);
  expect((await backUp(staging)).code).toBe(0);
  expect((await backUp(production)).code).toBe(14);
  await expectNothingRemovedAndLatestOf(staging);
});

test("a clone that still runs after its release does not prune the original's backups", async () => {
  const staging = await restoreAsStaging();
  await production.stop();
  const ofClone = (await backUp(staging)).json<{ id: string }>().id;
  production = await start('production');
  await backUpProduction();

  expect((await warden(production, 'release', ofClone)).code).toBe(0);
  expect((await warden(staging, 'prune', ...rulesOf(staging))).code).toBe(0);
  await expectNothingRemovedAndLatestOf(production);
});

test('a copied VM that reaches its original cannot prune, even before its first backup', async () => {
  const staging = await copyAsStaging();
  const refused = await warden(staging, 'prune', ...rulesOf(staging));
  expect([refused.code, textOf(refused)]).toEqual([14, expect.stringMatching(/is a clone.*a name of its own/)]);
  await expectNothingRemovedAndLatestOf(production);
});

test("the original's prune leaves the backups of a clone that it has not met yet", async () => {
  const staging = await restoreAsStaging();
  await production.stop();
  for (let count = 0; count < 2; count++) expect((await backUp(staging, '--keep-last', '10')).code).toBe(0);
  production = await start('production');
  const { lines } = (await warden(production, 'prune', '--keep-last', '1', '--json')).json<{ lines: { id: string; outcome: string }[] }>();
  expect(lines.filter(({ outcome }) => outcome === 'removed').map(({ id }) => id)).toEqual([taken[0]]);
});
