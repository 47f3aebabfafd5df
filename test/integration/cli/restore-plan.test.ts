// @programs etcd-3.6
/** Checks the restore plan that the CLI prints, mostly for seeded backups that need no etcd. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import type { ManifestFields } from '../../support/backups/manifests.ts';
import { runWarden } from '../../support/run-warden.ts';
import { encodedSnapshot, seedSnapshot } from '../../support/database/encoded-snapshot.ts';
import { seedDirectory } from '../../support/backups/seeded-directory.ts';
import { bitnamiManifest, sidecarManifest } from '../../support/kubernetes/statefulsets.ts';
import { readManifests } from '../../../src/kubernetes/read-yaml.ts';
import { splitCommand } from '../../../src/suggest/complete.ts';
import type { PlanJson } from '../../support/command-forms.ts';

const NO_MEMBER = 'http://127.0.0.1:1';

let directory: string;
let store: string;
beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'cli-restore-'));
  store = join(directory, 'store');
  const snapshot = await encodedSnapshot({ storageVersion: '3.6.0' });
  const seed = (fields: ManifestFields): void => seedDirectory(store, (stores) => void seedSnapshot(stores, snapshot, fields));
  seed({ time: '2026-11-20T08:00:00.000Z' });
  seed({ time: '2026-11-20T09:00:00.000Z', suspect: 'CORRUPT was armed' });
});
afterAll(() => rmSync(directory, { recursive: true }));

interface Planned extends PlanJson {
  readonly notes: readonly string[];
  readonly refusals: readonly { readonly code: string; readonly message: string }[];
}

async function call(
  ...args: string[]
): Promise<{ readonly code: number; readonly text: string; readonly errLines: string; json(): Planned }> {
  const { code, stdout, stderr, json } = await runInProcess(['restore', ...args]);
  return { code, text: stdout, errLines: stderr, json: () => json<Planned>() };
}

describe('restore --plan', () => {
  test('uses the data directory of the local etcd, unless that etcd belongs to a different cluster with the same port', async () => {
    await using other = await startCluster({ minor: '3.6', members: 1 });
    const [endpoint = ''] = other.endpoints;
    const own = join(directory, 'own');
    const planned = async (from: string): Promise<string> =>
      (await call('--latest', '--plan', '--from', from, '--endpoints', endpoint.replace('127.0.0.1', '127.0.0.2'))).text;
    const { code } = await runInProcess(['backup', '--endpoints', endpoint, '--to', own]);
    expect(code).toBe(0);
    const dataPath = other.members[0]!.dataDir;
    expect(await planned(own)).toContain(`--data-dir ${dataPath}`);
    expect(await planned(store)).not.toContain(dirname(dataPath));

    // The environment variable may not be set in another shell.
    const config = join(directory, 'named-by-variable.yaml');
    writeFileSync(
      config,
      JSON.stringify({ clusters: { default: { endpoints: [endpoint] } }, stores: { own: { type: 'local', path: own } } }),
    );
    const fromDisk = await runInProcess(['restore', '--from-data-dir', dataPath, '--plan'], { env: { ETCD_WARDEN_CONFIG: config } });
    expect(fromDisk.stdout).toContain(`    etcd-warden accept-cluster --config ${config}`);

    // This plan opens no store, but its commands may run in another directory.
    const relative = await runWarden(
      ['restore', '--from-data-dir', dataPath, '--plan', '--from', 'own', '--endpoints', endpoint, '--json'],
      { cwd: directory },
    );
    expect(relative.stdout).toContain(`etcd-warden backup --accept-no-quorum --to ${own}`);
    expect(relative.stdout).not.toMatch(/--(to|from) own/);
  });

  test('uses the configured members, and repeats the flags that select store and cluster', async () => {
    const config = join(directory, 'config.yaml');
    writeFileSync(
      config,
      [
        `stateDir: ${directory}`,
        'clusters:',
        '  prod:',
        `    endpoints: [${NO_MEMBER}]`,
        '    restore: {initialCluster: "m1=http://127.0.0.1:2,m2=http://127.0.0.1:3", dataDir: "/srv/{member}", platform: systemd}',
        `stores: {disk: {type: local, path: ${store}}}`,
      ].join('\n'),
    );
    const planned = await call('--latest', '--plan', '--config', config, '--cluster', 'prod', '--json');
    expect(planned.code).toBe(0);
    const { source, members, platform, etcd, notes, tokenFrom } = planned.json();
    expect(source).toMatchObject({
      kind: 'backup',
      time: '2026-11-20T08:00:00.000Z',
      kubernetes: false,
      auth: false,
      stores: [{ name: 'disk', local: true }],
    });
    expect(notes).toEqual([expect.stringContaining('is newer, but it is suspect: CORRUPT was armed')]);
    expect({ platform: platform.name, etcd: etcd.minor, tokenFrom }).toEqual({ platform: 'systemd', etcd: '3.6', tokenFrom: 'derived' });
    expect(members.map(({ name, here, dataDir }) => ({ name, here, dataDir }))).toEqual([
      { name: 'm1', here: true, dataDir: '/srv/m1' },
      { name: 'm2', here: true, dataDir: '/srv/m2' },
    ]);
    expect(members[0]!.restore).toContain(`--config ${config} --cluster prod`);
  });

  test('uses the members and addresses of the backup when no members are specified', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3 });
    const taken = join(directory, 'of-three');
    const access = ['--endpoints', cluster.endpoints.join(','), '--state-dir', directory];
    expect((await runWarden(['backup', '--to', taken, ...access])).code).toBe(0);
    const { members, steps, notes } = (
      await call('--latest', '--plan', '--platform', 'plain', '--from', taken, ...access, '--json')
    ).json();
    expect(members.map(({ name, clientUrls }) => ({ name, clientUrls }))).toEqual(
      cluster.members.map(({ name, endpoint }) => ({ name, clientUrls: [endpoint] })),
    );
    expect(members[0]!.restore).toContain(`m2=${cluster.members[1]!.peer}`);
    expect(steps.find(({ name }) => name === 'check')!.commands.join()).toContain(cluster.endpoints.join(','));
    expect(notes[0]).toContain('addresses of the backup');
    const { text } = await call('--latest', '--plan', '--platform', 'plain', '--from', taken, ...access);
    expect(text).toMatch(/^note: the plan stops the running cluster: m\d at /m);
    expect(text).not.toContain('refused');
    const alone = await runWarden([
      'restore',
      '--latest',
      '--from',
      taken,
      '--data-dir',
      join(directory, 'alone'),
      '--state-dir',
      directory,
    ]);
    expect(alone.code, alone.stderr).toBe(0);
    expect(`${alone.stdout} ${alone.stderr}`.replaceAll(/\s+/g, ' ')).toMatch(
      /the old cluster had 3 members \(m1, m2, m3\), but the new cluster has only one/,
    );

    // Pods cannot read the disk of the surviving member, so the plan first backs it up.
    await cluster.etcdctl(['put', 'later', '1']);
    await Promise.all(cluster.members.slice(1).map((member) => member.kill('SIGKILL')));
    const manifest = join(directory, 'survivor.yaml');
    writeFileSync(manifest, sidecarManifest().replace('mountPath: /tmp', `mountPath: ${directory}`));
    const first = async (): Promise<readonly string[] | undefined> =>
      (await runInProcess(['recover', '--plan', '--manifest', manifest, '--from', taken, ...access, '--json'])).json<Planned>().steps[0]
        ?.commands;
    // The surviving member detects the loss after an election timeout.
    await expect.poll(first, { timeout: 60_000 }).toEqual([expect.stringMatching(/^etcd-warden backup /)]);
  });

  test('uses the data directory of the local etcd, and the new address of a member that has moved since the backup', async () => {
    await using cluster = await startCluster({ minor: '3.6' });
    const taken = join(directory, 'of-one');
    const access = ['--endpoints', cluster.endpoints.join(','), '--state-dir', directory];
    expect((await runWarden(['backup', '--to', taken, ...access])).code).toBe(0);
    const { members } = (await call('--latest', '--plan', '--platform', 'plain', '--from', taken, ...access, '--json')).json();
    expect(members.map(({ dataDir }) => dataDir)).toEqual([cluster.members[0]!.dataDir]);
    const [id] = (await cluster.etcdctl(['member', 'list'])).split(',');
    await cluster.etcdctl(['member', 'update', id!, '--peer-urls=http://127.0.0.1:1']);
    const { text } = await call('--latest', '--plan', '--platform', 'plain', '--from', taken, ...access);
    expect(text).toContain('--member m1 --initial-cluster m1=http://127.0.0.1:1 ');
    expect(text.replaceAll(/\s+/g, ' ')).toContain(`of the backup instead, use \`--initial-cluster m1=${cluster.members[0]!.peer}\``);
    expect(text).not.toContain('refused');
  });

  test('keeps a learner stopped that joined after the backup, and restores it once it is a voter', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 1, changing: true, growing: true });
    const taken = join(directory, 'before-growth');
    const access = ['--endpoints', cluster.endpoints[0]!, '--state-dir', directory];
    expect((await runInProcess(['backup', '--to', taken, ...access])).code).toBe(0);
    const plan = async (): Promise<Planned> => (await call('--latest', '--plan', '--from', taken, ...access, '--json')).json();
    const joined = await cluster.addLearner();
    expect((await plan()).steps).toContainEqual(expect.objectContaining({ name: 'stop-others', member: joined.name }));

    const [id] = /^\w+(?=,.*true$)/m.exec(await cluster.etcdctl(['member', 'list']))!;
    await expect.poll(() => cluster.etcdctl(['member', 'promote', id]), { timeout: 30_000 }).toContain('promoted');
    expect((await plan()).members).toMatchObject([{ name: 'm1' }, { name: joined.name, clientUrls: [joined.endpoint] }]);
  });

  test('shows what would be refused, also in text output', async () => {
    mkdirSync(join(directory, 'nested/member'), { recursive: true });
    const args = ['20261120T09', '--from', store, '--endpoints', NO_MEMBER, '--state-dir', directory];
    const { code, text } = await call(...args, '--data-dir', directory, '--plan');
    expect(code).toBe(0);
    expect(text).toMatch(/^this restore would currently be refused: .* is suspect: CORRUPT was armed/m);
    expect(text).toContain(`this restore would currently be refused: ${directory} is not an etcd data directory`);
    expect(text).toContain('is used because you specified it, although it is suspect');
    const refused = await call(...args, '--data-dir', directory);
    expect(refused).toMatchObject({
      code: 14,
      errLines: expect.stringContaining(
        `note: this restore is also refused because of another problem: ${directory} is not an etcd data directory`,
      ),
    });
    expect(refused.errLines).toContain('error: 20261120T09');
    const free = await call(...args, '--data-dir', join(directory, 'free'), '--plan', '--accept-suspect', '--json');
    expect(free.json().refusals).toEqual([]);
  });

  test('is the only mode on RKE2 and k3s, unless a data directory is specified', async () => {
    const args = ['--latest', '--from', store, '--endpoints', NO_MEMBER, '--platform', 'k3s', '--state-dir', directory];
    expect(await call(...args, '--plan')).toMatchObject({ code: 0, text: expect.stringContaining('--cluster-reset') });
    expect(await call(...args)).toMatchObject({ code: 14, errLines: expect.stringContaining('--plan') });
  });
});

describe('restore --plan for a StatefulSet', () => {
  const planned = (...args: readonly string[]): ReturnType<typeof call> =>
    call('--latest', '--plan', ...args, '--endpoints', NO_MEMBER, '--state-dir', directory);
  const write = (name: string, text: string | Buffer): string => {
    const path = join(directory, name);
    writeFileSync(path, text);
    return path;
  };

  test('uses the same backup in each Job, for any manifest format', async () => {
    // The daemon of these pods has a volume with the backups.
    const text = sidecarManifest().replace('mountPath: /tmp', `mountPath: ${directory}`);
    const asJson = JSON.stringify({ kind: 'List', items: readManifests(text, 'the manifest') });
    const files = [write('etcd.yaml', text), write('utf16.json', Buffer.from(`\uFEFF${asJson}`, 'utf16le'))];
    const plans = [];
    for (const file of files) {
      const { code, text: printed, errLines } = await planned('--manifest', file, '--from', store, '--json');
      expect(code, errLines).toBe(0);
      plans.push((JSON.parse(printed) as PlanJson).jobs);
    }
    expect(plans[1]).toEqual(plans[0]);
    const jobs = plans[0]!.filter(({ step }) => step === 'restore');
    expect(jobs.map(({ member }) => member)).toEqual(['etcd-0', 'etcd-1', 'etcd-2']);
    const ids = jobs.map(({ manifest }) => /"restore","(20261120T08\w+-\w+)","--from",/.exec(JSON.stringify(manifest))?.[1]);
    expect(new Set(ids).size).toBe(1);
    expect(ids[0]).toBeDefined();
    const shown = await planned('--manifest', files[0]!, '--from', store);
    expect(shown.text.replaceAll(/\s+/g, ' ')).toContain('| sed "s/ORDINAL/$n/g" | kubectl replace --force -f -');
  });

  test('is suggested if the members are named like pods', async () => {
    const pods = 'etcd-0=http://etcd-0.etcd:2380,etcd-1=http://etcd-1.etcd:2380';
    const { notes } = (
      await planned('--from', store, '--platform', 'plain', '--initial-cluster', pods, '--data-dir', '/d', '--json')
    ).json();
    expect(notes.join('\n')).toContain('add --manifest with the output of `kubectl get statefulset etcd -o yaml`');
  });

  test('reports what is missing, and which directory the pods cannot read', async () => {
    const own = write('bitnami.yaml', bitnamiManifest());
    const from = ['--from', store];
    expect(await planned('--platform', 'statefulset', ...from)).toMatchObject({
      code: 2,
      errLines: expect.stringContaining('--manifest -'),
    });
    expect(await planned('--manifest', own, ...from)).toMatchObject({ code: 2, errLines: expect.stringContaining('--image') });
    expect(await planned('--manifest', join(directory, 'none'), ...from)).toMatchObject({
      code: 2,
      errLines: expect.stringContaining('no such file'),
    });
    expect(await planned('--manifest', own, '--image', 'a', ...from)).toMatchObject({
      code: 14,
      errLines: expect.stringContaining(`the pods cannot read ${store}, a directory on this host`),
    });
    expect(await planned('--manifest', own, '--platform', 'k3s', ...from)).toMatchObject({
      code: 2,
      errLines: expect.stringContaining('--manifest does not work with --platform k3s'),
    });
    expect(await call('latest', ...from, '--manifest', own)).toMatchObject({
      code: 2,
      errLines: expect.stringContaining('also needs --plan'),
    });
  });
});

describe('recover --plan', () => {
  const where = (): string[] => ['--from', store, '--endpoints', NO_MEMBER, '--state-dir', directory];
  const recover = (...args: readonly string[]) => runInProcess(['recover', ...args, ...where()]);
  const DATA = '--etcd-version 3.7 --bump-revision 77 --only /a --without /a/b --defragmented --keep-leader-keys --builder native'.split(
    ' ',
  );
  const SHAPE = [...'--platform systemd --data-dir /srv/data --wal-dir /srv/wal --owner 1:2'.split(' '), ...DATA];
  const recoverOf = ({ steps }: Planned): readonly string[] =>
    splitCommand(steps.find(({ name }) => name === 'recover')!.commands[0]!).words;

  test.each([[[]], [['--latest']], [['--at', '2026-11-20T08:30Z']], [['20261120T09', '--accept-suspect']]])(
    'with the source %j, gives its flags to `recover`, and a named source by its ID',
    async (source) => {
      const planned = await recover(...source, '--plan', ...SHAPE, '--lost', 'm2', '--yes', '--timeout', '1s', '--dry-run', '--json');
      expect(planned.code, planned.stdout).toBe(0);
      const words = recoverOf(planned.json<Planned>());
      expect(words).toEqual(expect.arrayContaining([...SHAPE, '--lost', 'm2']));
      expect(words).not.toContain('--yes');
      expect(words.includes(planned.json<Planned>().source.name)).toBe(source.length > 0);
    },
  );

  test('is named by a plan of a backup, with the flags that `recover` has', async () => {
    const members = ['--initial-cluster', 'm1=http://127.0.0.1:2,m2=http://127.0.0.1:3', '--attempt', '3'];
    const named = await call('--latest', '--plan', ...SHAPE, ...members, ...where(), '--json');
    const [, ...args] = splitCommand(JSON.parse(named.text).keepCommand).words;
    expect(args.slice(0, 2)).toEqual(['recover', '--plan']);
    const runbook = await runInProcess([...args, '--state-dir', directory, '--json']);
    expect(recoverOf(runbook.json<Planned>())).toEqual(expect.arrayContaining(SHAPE));
  });

  test('sends the operator to a survivor on another host, whose disk a named source gives up', async () => {
    const { clusterId } = (await runInProcess(['show', 'latest', '--from', store, '--json'])).json<{ clusterId: string }>();
    const survivor = ['--survivor', `name=m2,host=b,place=/data,clusterId=${clusterId},term=9,index=900,revision=800`];
    const flags = ['--plan', '--data-dir', join(directory, 'none'), '--no-bump', ...survivor];
    const { stdout } = await recover(...flags, '--accept-missing-writes');
    expect(stdout).toContain('    etcd-warden recover --data-dir /data --no-bump --accept-missing-writes\n');
    const named = (await recover('--latest', ...flags)).stdout.replaceAll(/\s+/g, ' ');
    expect(named).toMatch(/ lost at least the writes after revision \d+ in the disk of m2 \(b: \/data\), up to revision 800/);
    expect(named).toContain(survivor.join(' '));
    expect(await call('--latest', ...flags, ...where())).toMatchObject({ code: 2, errLines: expect.stringContaining('recover --plan') });
  });

  test('creates no store', async () => {
    const missing = join(directory, 'missing');
    const args = ['recover', '--plan', '--from', missing, '--endpoints', NO_MEMBER, '--data-dir', join(directory, 'none')];
    expect((await runInProcess(args)).code).not.toBe(0);
    expect(existsSync(missing)).toBe(false);
  });

  test('says which flags it cannot follow', async () => {
    expect((await recover('--plan', ...SHAPE, '--new-ca')).stderr).toContain('--new-ca has no effect with --plan');
    expect(await recover('--plan', '--undo')).toMatchObject({ code: 2, stderr: expect.stringContaining('--dry-run') });
    const forOtherMembers = await recover('--plan', '--initial-cluster', 'm1=http://127.0.0.1:2');
    expect(forOtherMembers).toMatchObject({ code: 2, stderr: expect.stringContaining('restore SOURCE --plan') });
  });

  test('reads a StatefulSet through kubectl, and only reads', async () => {
    const bin = join(directory, 'bin');
    mkdirSync(bin);
    const manifest = sidecarManifest().replace('mountPath: /tmp', `mountPath: ${directory}`);
    const set = readManifests(manifest, 'the manifest').find(({ kind }) => kind === 'StatefulSet');
    writeFileSync(join(bin, 'set.json'), JSON.stringify(set));
    const config = JSON.stringify({ 'current-context': 'a', contexts: [{ name: 'a' }, { name: 'b' }] });
    const script = `case "$*" in *'config view'*) echo '${config}';; *'get statefulset/etcd'*) cat ${bin}/set.json;; *' get '*) ;; *) exit 1;; esac`;
    writeFileSync(join(bin, 'kubectl'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    const inPods = (...args: readonly string[]) =>
      runWarden(['recover', '--plan', '--statefulset', 'etcd', '--at', '2026-11-20T08:30Z', ...args], {
        env: { PATH: `${bin}:/usr/bin:/bin` },
      });

    const [withStore, withoutStore, elsewhere] = await Promise.all([inPods(...where(), '--json'), inPods(), inPods('--context', 'b')]);
    const jobs = withStore.json<Planned>().jobs!.filter(({ step }) => step === 'restore');
    expect(jobs.map(({ member }) => member)).toEqual(['etcd-0', 'etcd-1', 'etcd-2']);
    expect(withoutStore.stdout).toMatch(/exec -i etcd-0 .* recover --at 2026-11-20T08:30Z --plan --manifest -/);
    expect(elsewhere).toMatchObject({ code: 14, stderr: expect.stringContaining('kubectl config use-context b') });
  });
});

test('--replace without --data-dir is refused before anything is written, unless it replaces NAME.etcd', async () => {
  const cwd = join(directory, 'work');
  mkdirSync(cwd);
  const restore = (...flags: readonly string[]) =>
    runWarden(['restore', '--latest', '--from', store, '--endpoints', NO_MEMBER, '--state-dir', directory, ...flags], { cwd });
  expect(await restore('--replace')).toMatchObject({ code: 14, stderr: expect.stringContaining('--replace needs --data-dir') });
  expect(readdirSync(cwd)).toEqual([]);
  expect((await restore()).code).toBe(0);
  expect(await restore('--replace')).toMatchObject({ code: 0, stdout: expect.stringContaining('default.etcd.before-restore-') });
});

test('the flags of --check are rejected without --check', async () => {
  for (const args of [
    ['--record', 'x'],
    ['--timeout', '5s'],
  ])
    expect(await call('latest', ...args, '--from', store)).toMatchObject({
      code: 2,
      errLines: expect.stringContaining('also needs --check'),
    });
});
