// @programs etcd-3.6
/** Flags and environment variables beside a configuration file that lists one of three members, and lacks the identity. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { beforeAll, expect, test } from 'vitest';
import { startCluster } from '../../support/etcd/cluster.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

let directory: string;
let endpoints: readonly string[];
let id: string;

function run(line: string, env: Readonly<Record<string, string>> = {}): Promise<CliResult> {
  return runInProcess([...line.split(' '), '--config', join(directory, 'config.yaml'), '--identity-file', join(directory, 'key')], { env });
}

beforeAll(async () => {
  directory = temporaryDirectory('beside-file');
  ({ endpoints } = await startCluster({ minor: '3.6', members: 3 }));
  const identity = await generateIdentity();
  writeFileSync(join(directory, 'key'), identity, { mode: 0o600 });
  const main = { endpoints: [endpoints[0]], retention: { keepLast: 5 }, encryption: { recipients: [await identityToRecipient(identity)] } };
  writeFileSync(join(directory, 'config.yaml'), JSON.stringify({ clusters: { main }, stores: { disk: { type: 'local', path: 'store' } } }));
  ({ id } = (await run('backup --json')).json<{ id: string }>());
  await run('backup');
});

test('--identity-file decrypts, and --no-proof skips the proof', async () => {
  expect((await run(`export latest ${directory}/snapshot.db`)).code).toBe(0);
  expect((await run('backup --no-proof')).stdout).toContain('NOT PROVED');
});

test('an empty --initial-cluster is refused for a backup of several voters, and for its snapshot file', async () => {
  await run(`export ${id} ${directory}/three.db`);
  for (const source of [id, `${directory}/three.db`]) {
    const result = await run(`restore ${source} --initial-cluster= --data-dir ${directory}/data`);
    expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining('--initial-cluster is empty') });
  }
  expect(existsSync(join(directory, 'data'))).toBe(false);
});

test.each(['get latest a --put', 'compact', 'defrag --all', 'disarm', 'maintain', 'member remove m2'])(
  '`%s` names its target, and warns if ETCDCTL_ENDPOINTS names no member',
  async (line) => {
    const { stdout, stderr } = await run(`${line} --dry-run`, { ETCDCTL_ENDPOINTS: '127.0.0.1:1' });
    expect(stdout + stderr).toContain(`target: cluster main at ${endpoints[0]}`);
    expect(stderr).toContain('warning: ETCDCTL_ENDPOINTS (127.0.0.1:1) is ignored');
  },
);

test('any member in any spelling gets no warning, and neither does a command that only reads', async () => {
  for (const ETCDCTL_ENDPOINTS of [endpoints[2]!, `localhost:${new URL(endpoints[1]!).port}`])
    expect((await run('disarm --dry-run', { ETCDCTL_ENDPOINTS })).stderr).not.toContain('ETCDCTL');
  expect((await run('member list', { ETCDCTL_ENDPOINTS: '127.0.0.1:1' })).stderr).not.toContain('ETCDCTL');
});

test('release of a backup without a hold lists the holds, and delete --dry-run decides as delete does', async () => {
  await run(`hold ${id} --reason upgrade`);
  expect(await run('release latest')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('was not held'),
    stderr: expect.stringContaining(`Still held: ${id} (upgrade)`),
  });
  expect((await run(`delete ${id} --dry-run`)).code).toBe(14);
  expect((await run(`release ${id}`)).stderr).not.toContain('no hold');
  expect((await run(`delete ${id} --dry-run`)).stdout).toBe(`${id} on disk: would be removed`);
  expect((await run(`verify ${id}`)).code).toBe(0);
});

test.each(['show', 'verify', 'keys', 'drill', 'restore --plan'])(
  '`%s` names the backup for the suffix of its ID, and for its file name',
  async (line) => {
    for (const reference of [id.slice(-6), `${id}.db.zst.age`]) {
      const { code, stdout, stderr } = await run(`${line} ${reference}`);
      expect(code).not.toBe(0);
      expect(stdout + stderr).toMatch(new RegExp(`(?:did you mean|of the backup) ${id}`));
    }
  },
);
