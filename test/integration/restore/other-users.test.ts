// @programs etcd-3.6
/** Root works in directories that belong to the users of etcd and of the service. */
import {
  chownSync,
  cpSync,
  lchownSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { run } from '../../support/processes.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { runCli } from '../../support/run-cli.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const [ETCD, SERVICE] = [61_004, 61_003];

describe.runIf(process.geteuid?.() === 0)('root', () => {
  const base = temporaryDirectory('other-users');
  const at = (name: string): string => join(base, name);
  const from = ['--from', at('store')];
  let cluster: Cluster;

  function directoryOf(uid: number, name: string): string {
    mkdirSync(at(name));
    chownSync(at(name), uid, uid);
    return at(name);
  }

  function linkOf(uid: number, name: string, target: string): string {
    symlinkSync(target, at(name));
    lchownSync(at(name), uid, uid);
    return at(name);
  }

  async function warden(...args: string[]): Promise<{ readonly code: number; readonly text: string }> {
    const output = recordedOutput();
    const code = await runCli([...args, '--state-dir', at('state')], { env: { PATH: process.env['PATH'] }, output });
    return { code, text: [...output.printed, ...output.errLines].join('\n') };
  }

  const backup = () => warden('backup', '--endpoints', cluster.endpoints[0]!, '--to', at('store'));

  beforeAll(async () => {
    directoryOf(SERVICE, 'state');
    directoryOf(ETCD, 'etcd');
    cluster = await startCluster({ minor: '3.6', members: 1 });
    await cluster.etcdctl(['put', 'key', 'value']);
    await backup();
  });
  afterAll(async () => {
    await cluster?.stop();
    removeDirectory(base);
  });

  test.each(['native', 'etcdutl'])("restores with the builder %s into a directory of etcd's user", async (builder) => {
    const parent = directoryOf(ETCD, builder);
    const flags = ['--builder', builder, ...(builder === 'etcdutl' ? ['--no-bump', '--etcdutl', program('etcdutl', '3.6')] : [])];
    const result = await warden(
      'restore',
      'latest',
      ...from,
      '--data-dir',
      join(parent, 'data'),
      '--wal-dir',
      join(parent, 'wal'),
      ...flags,
    );
    expect(result.code, result.text).toBe(0);
    expect(readdirSync(parent).toSorted()).toEqual(['data', 'data.restore.json', 'wal']);
    const names = readdirSync(parent, { recursive: true, encoding: 'utf8' }).filter((name) => !name.endsWith('.json'));
    expect(new Set(names.map((name) => lstatSync(join(parent, name)).uid))).toEqual(new Set([ETCD]));
  });

  test.each(['--data-dir', '--wal-dir'])("refuses a link of etcd's user at %s, until the printed command has run", async (flag) => {
    const target = directoryOf(0, `disk${flag}`);
    const directories = { '--data-dir': at('etcd/data'), [flag]: linkOf(ETCD, `etcd/link${flag}`, target) };
    const args = ['restore', 'latest', ...from, '--owner', String(ETCD), ...Object.entries(directories).flat()];
    const refusal = await warden(...args);
    expect([refusal.code, readdirSync(target), lstatSync(target).uid]).toEqual([14, [], 0]);
    await run('sh', ['-c', /`(chown [^`]+)`/u.exec(refusal.text)![1]!]);
    expect(await warden(...args)).toMatchObject({ code: 0 });
  });

  test("runs a scratch etcd in the service's state directory", async () => {
    const drill = await warden('drill', 'latest', ...from, '--shared-disk', '--drill-etcd', program('etcd', '3.6'));
    expect(drill.code, drill.text).toBe(0);
    expect([drill.text.includes('/proc/'), readdirSync(at('state/drill'))]).toEqual([false, []]);
  });

  test("replays a raft log in the service's state directory, also onto a backup, but reads no database behind a refused link", async () => {
    await cluster.etcdctl(['put', 'later', 'only in the log']);
    cpSync(cluster.members[0]!.dataDir, at('copy'), { recursive: true });
    const exportCopy = () => warden('export', at('copy'), at('copy.db'), '--force', '--etcd', program('etcd', '3.6'), ...from);
    const database = at('copy/member/snap/db');
    renameSync(database, at('closed.db'));
    const reconstructed = await exportCopy();
    expect(reconstructed.code, reconstructed.text).toBe(0);
    expect(readFileSync(at('copy.db')).includes('only in the log')).toBe(true);

    linkOf(ETCD, 'copy/member/snap/db', at('closed.db'));
    expect(await exportCopy()).toMatchObject({ code: 14, text: expect.stringContaining(`chown -h root ${database}`) });
    lchownSync(database, 0, 0);
    expect(await exportCopy()).toMatchObject({ code: 0, text: expect.not.stringContaining('/proc/') });
  });

  test('prefers a reconstructed disk to the backup despite a linked `drill`, and stops without a scratch directory', async () => {
    const [data, target] = [at('damaged'), directoryOf(0, 'scratch-disk')];
    await cluster.etcdctl(['put', 'newest', 'only in the log']);
    cpSync(cluster.members[0]!.dataDir, data, { recursive: true });
    writeFileSync(join(data, 'member/snap/db'), Buffer.alloc(65_536, 1));
    const args = ['recover', '--plan', ...from, '--data-dir', data, '--drill-etcd', program('etcd', '3.6')];
    const folder = linkOf(SERVICE, 'state/folder', target);
    const stopped = await warden(...args, '--drill-folder', folder);
    expect(stopped).toMatchObject({ code: 14, text: expect.stringContaining(`chown -h root ${folder}`) });

    rmSync(at('state/drill'), { recursive: true, force: true });
    linkOf(SERVICE, 'state/drill', target);
    expect((await warden(...args)).text).toContain('its database is damaged, and its data is');
    expect(readdirSync(target)).toEqual([]);
  });

  test('if the service has linked each directory of the state to one of root, needs only the record of its store to back up', async () => {
    const target = directoryOf(0, 'closed');
    for (const name of new Set([...readdirSync(at('state')), 'cache', 'scratch', 'spool', 'results', 'failures', 'given-up'])) {
      rmSync(at(`state/${name}`), { recursive: true, force: true });
      linkOf(SERVICE, `state/${name}`, target);
    }
    expect(await backup()).toMatchObject({
      code: 14,
      text: expect.stringContaining(`hint: if the link is intended, run \`chown -h root ${at('state/stores')}`),
    });
    expect(await warden('restore', 'latest', ...from, '--data-dir', at('etcd/last'))).toMatchObject({ code: 0 });

    rmSync(at('state/stores'));
    const result = await backup();
    expect(result.code, result.text).toBe(0);
    expect(result.text.split(`chown -h root ${at('state/cache')}`)).toHaveLength(2);
    expect(readdirSync(target)).toEqual([]);
  });
});
