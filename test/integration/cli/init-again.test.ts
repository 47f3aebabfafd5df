// @programs etcd-3.6
/** A playbook repeats its `init` while the cluster and the disks change. Each test continues the one before. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { loadConfig } from '../../../src/config/load/load.ts';
import { withCluster } from '../../../src/init/config-text.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

interface Plan {
  readonly endpoints: string[];
  readonly files: { path: string; existed: boolean; content?: string }[];
  readonly warnings: string[];
}

let cluster: Cluster;
let directory: string;
let file: string;
let first: string;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 3, changing: true });
  directory = temporaryDirectory('init-again');
  file = join(directory, 'config.yaml');
  first = cluster.endpoints[0]!;
  const { files } = (await init()).json<Plan>();
  writeFileSync(file, files.at(-1)!.content!);
});
afterAll(async () => {
  await cluster.stop();
  removeDirectory(directory);
});

function init(flags = ['--endpoints', first]) {
  return runInProcess(['init', '--dry-run', '--json', '--config', file, '--to', join(directory, 'store'), ...flags]);
}

/** @returns the warnings about the endpoints */
async function expectKept(): Promise<string[]> {
  const result = await init();
  expect(result.code, result.stdout).toBe(0);
  const { files, warnings } = result.json<Plan>();
  expect(files.at(-1)).toMatchObject({ path: file, existed: true, content: readFileSync(file, 'utf8') });
  return warnings.filter((warning) => warning.includes('endpoints'));
}

function edit(pattern: RegExp, replacement: string): void {
  const text = readFileSync(file, 'utf8');
  expect(text).toMatch(pattern);
  writeFileSync(file, text.replace(pattern, replacement));
}

test('a new voter is named, with a line that the next run accepts', async () => {
  const added = await cluster.addLearner();
  expect(await expectKept()).toEqual([]);
  await cluster.promote(added);
  const [warning] = await expectKept();
  expect(warning).toContain(`lack ${added.name}:`);

  edit(/endpoints: .*/, /`(.*)`/.exec(warning!)![1]!);
  expect(await expectKept()).toEqual([]);
  expect((await init()).json<Plan>().endpoints).toContain(added.endpoint);
});

test('other flags are refused', async () => {
  expect((await init(['--endpoints', cluster.endpoints[1]!])).code).toBe(14);
  expect((await init(['--endpoints', first, '--schedule', '7 * * * *'])).code).toBe(14);
  expect((await init(['--endpoints', first, '--keep-last', '5'])).code).toBe(14);
});

test.each([
  [['--to', 'local'], 'For a directory, write ./local'],
  [['--no-config', '--cluster', 'second'], 'omit --no-config'],
])('%j is refused beside the file', async (flags, hint) => {
  const refused = await init(['--endpoints', first, ...flags]);
  expect([refused.code, refused.json<{ error: { hint: string } }>().error.hint]).toEqual([2, expect.stringContaining(hint)]);
});

test.each(['--recipients', '--signing-trusted'])('an empty %s is refused', async (flag) => {
  const refused = await init(['--endpoints', first, flag, '']);
  expect([refused.code, refused.stdout]).toEqual([14, expect.stringContaining(`a value of ${flag} is empty`)]);
});

test('a member that is down stays in the configuration', async () => {
  await cluster.members.at(-1)!.stop();
  expect(await expectKept()).toEqual([]);
});

test('the address of a removed member is refused, with a line that the next run accepts', async () => {
  const gone = 'http://127.0.0.1:1';
  const [, ...others] = (await init()).json<Plan>().endpoints;
  edit(/endpoints: .*/, `endpoints: [${[first, gone, ...others].join(', ')}]`);
  const refused = await init();
  expect(refused.code).toBe(14);
  const { message, hint } = refused.json<{ error: { message: string; hint: string } }>().error;
  expect(message).toMatch(/no member uses: http:\/\/127\.0\.0\.1:1$/);

  edit(/endpoints: .*/, /`(.*)`/.exec(hint)![1]!);
  expect(await expectKept()).toEqual([]);
  expect((await init()).json<Plan>().endpoints).toEqual([first, ...others]);
});

test('the drills that init turned off for a smaller disk stay off, but rules from other flags are refused', async () => {
  const { stateDir } = loadConfig({ flags: { config: file }, env: {} }).config;
  edit(/( +drill:\n.*\n)?(?=stores:)/, `    drill:\n      schedule: off # ${stateDir} has too little free space\n`);
  await expectKept();
  // For a small disk, init chooses these rules too.
  edit(/(^ +keep.*\n)+/m, '      keepLast: 3\n      keepDaily: 7\n');
  expect((await init()).code).toBe(14);
  edit(/keepLast: 3/, 'keepLast: 4');
  expect((await init()).code).toBe(14);
});

test('the rules that init chose for one small store are kept, and printed', async () => {
  edit(/(^ +keep.*\n)+/m, '      keepWithin: 2d\n      keepDaily: 7\n      keepWeekly: 5\n      keepMonthly: 12\n');
  edit(/^ {4}path: .*\n(?: {4}.*\n)*/m, '$&    retention:\n      keepLast: 3\n      keepDaily: 7\n');
  await expectKept();
  expect((await init()).json()).toMatchObject({ retention: [{ rules: 'keepLast 3, keepDaily 7' }] });
});

describe('a further cluster', () => {
  const RULES = 'retention: { keepLast: 1 }';
  const add = (flags: readonly string[] = []) => init(['--endpoints', first, '--cluster', 'billing', ...flags]);

  function writeOthers({ top = '', store = '', endpoint = 'http://127.0.0.1:1' } = {}): void {
    const stores = `stores:\n  local:\n    type: local\n    path: ${join(directory, 'store')}\n    ${store}\n`;
    writeFileSync(file, `${top}\nclusters:\n  main: { endpoints: ['${endpoint}'] }\n${stores}`);
  }

  test('gets the rules of init, unless clusterDefaults has rules', async () => {
    writeOthers();
    expect((await add()).json()).toMatchObject({ retention: [{ rules: expect.stringContaining('keepMonthly 12') }] });
    writeOthers({ top: 'clusterDefaults: { retention: { keepMonthly: 84 } }' });
    expect((await add()).json()).toMatchObject({ retention: [{ rules: 'keepMonthly 84' }] });
  });

  test('is refused if the file has another member of the same etcd', async () => {
    writeOthers({ endpoint: cluster.endpoints[1]! });
    expect(await add()).toMatchObject({ code: 14, stdout: expect.stringContaining('already has this etcd as main') });
  });

  test('is refused if rules of the file would remove the backups that are stored under its name', async () => {
    const backup = ['backup', '--endpoints', first, '--cluster', 'billing', '--to', join(directory, 'store'), '--no-proof'];
    expect((await runInProcess(backup)).code).toBe(0);
    const refusal = { code: 14, stdout: expect.stringContaining('would remove 1 of the 1 backup') };
    writeOthers({ top: `clusterDefaults: { ${RULES} }` });
    expect(await add()).toMatchObject(refusal);
    expect((await add(['--keep-last', '5'])).code).toBe(0);
    writeOthers({ store: RULES });
    expect(await add(['--keep-last', '5'])).toMatchObject(refusal);
  });

  test('is kept by the same command, and other flags do not advise to move the file aside', async () => {
    writeOthers();
    const section = (await add()).json<Plan>().files.at(-1)!.content!;
    writeFileSync(file, withCluster(readFileSync(file, 'utf8'), section));
    expect((await add()).json<Plan>().files.at(-1)).toMatchObject({ existed: true });
    const refused = await add(['--schedule', '7 * * * *']);
    expect([refused.code, refused.stdout.includes('mv ')]).toEqual([14, false]);
  });
});
