// @programs etcd-3.6
/** Runs the commands as an operator does, with the real executable and a real etcd. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { expireLease, LOCK } from '../../support/etcd/leases.ts';
import { until } from '../../support/processes.ts';
import { type RunningWarden, runWarden, startWarden, WARDEN } from '../../support/run-warden.ts';
import { guardProcess, removeDirectory, temporaryDirectory, stateDirectory } from '../../support/watchdog.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { runInProcess } from '../../support/run-in-process.ts';

let cluster: Cluster;
let directory: string;
let store: string;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
  await cluster.fill({ keys: 400, valueBytes: 10_000, seed: 5 });
});
afterAll(() => cluster[Symbol.asyncDispose]());
beforeEach(() => {
  directory = temporaryDirectory('cli-backup');
  store = join(directory, 'store');
});
afterEach(() => removeDirectory(directory));

const backupArgs = (...more: string[]): string[] => [
  'backup',
  '--endpoints',
  cluster.endpoints.join(','),
  '--to',
  store,
  '--state-dir',
  join(directory, 'state'),
  ...more,
];

/** Lists all files in a directory tree, except for the record of runs. */
function listFiles(path: string): string[] {
  return existsSync(path)
    ? readdirSync(path, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map((entry) => join(entry.parentPath, entry.name).slice(path.length + 1))
        .filter((key) => !key.startsWith('_runs/'))
        .toSorted()
    : [];
}

/** Starts a backup that takes several seconds, and returns while it is streaming. */
async function startSlowBackup(...more: string[]): Promise<RunningWarden> {
  const running = startWarden(backupArgs('--max-rate', '1MiB', ...more));
  await until(
    () => listFiles(store).length > 0,
    () => `no spool file yet: ${running.stderr()}`,
  );
  return running;
}

describe('from backup to delete', () => {
  test('without a configuration file, each command does what its help describes', async () => {
    const taken = await runWarden(backupArgs('--label', 'by-hand', '--quiet'));
    expect(taken).toMatchObject({ code: 0, stderr: '' });
    // On /dev/shm, the command also warns that the store shares a device with etcd.
    expect(taken.stdout).toMatch(
      /^backup (\S+) of cluster default: complete\n {2}revision \d+ from m1 \(leader\), \S+ MiB stored as \S+ KiB in \S+\n/,
    );
    expect(taken.stdout).toMatch(/\n {2}local: stored and confirmed\n/);
    const id = /^backup (\S+)/.exec(taken.stdout)![1]!;
    const from = ['--from', store];
    expect((await runWarden(['list', ...from])).stdout).toMatch(
      new RegExp(`^ID .*\\n${id} .* complete +local +proved .*by-hand\\nproved = verified as intact, .*\\n$`),
    );
    expect((await runWarden(['verify', ...from])).stdout).toMatch(new RegExp(`${id} +local +proved +ok.*\\nproved = `));
    const status = await runWarden(['status', '--endpoints', cluster.endpoints.join(','), ...from, '--quiet']);
    expect(status).toMatchObject({ code: 0, stderr: '' });
    expect(status.stdout).toMatch(
      /^cluster default \([\da-f]+\): has quorum, leader m1, term \d+, etcd 3\.\d+\.\d+\nMEMBER .*\nm1 .* leader [^]*\n\nprotected since .*\nnewest verified backup: /,
    );
    expect(status.stdout).toContain(`${id}, `);
    const copied = await runWarden(['copy', id.slice(0, 18), '--from', store, '--to', join(directory, 'other'), '--quiet']);
    expect(copied).toMatchObject({ code: 0, stderr: '' });
    expect(listFiles(join(directory, 'other')).filter((name) => name.startsWith('default/'))).toEqual([
      `default/${id}.db.zst`,
      `default/${id}.index.zst`,
      expect.stringMatching(/\.json$/u),
    ]);
    // The tables of these two commands need an etcd, so their 40-column layout is checked here.
    for (const narrow of [
      ['status', '--endpoints', cluster.endpoints.join(','), ...from],
      ['copy', id, '--from', store, '--to', join(directory, 'other')],
    ]) {
      const { stdout } = await runWarden(narrow, { env: { COLUMNS: '40' } });
      const rows = stdout.split('\n').filter((line) => /^(MEMBER|ENDPOINT|ROLE|VERSION|SIZE|ID|FROM|TO|RESULT) {2}|^ {4}/.test(line));
      expect(rows.length).toBeGreaterThan(3);
      expect(rows.filter((line) => line.length > 40)).toEqual([]);
    }
    const last = await runWarden(['delete', id, ...from]);
    expect(last.code).toBe(14);
    expect(last.stderr).toMatch(/^error: cannot delete \S+ from local: .*last verified.*\nhint: /);
  });

  test('a backup that reaches only some stores is reported as partial with exit code 3, a reason and a hint, and nothing is pruned', async () => {
    const configFile = join(directory, 'config.yaml');
    writeFileSync(join(directory, 'blocked'), '');
    const stores = { good: { type: 'local', path: store }, bad: { type: 'local', path: join(directory, 'blocked') } };
    // JSON is YAML.
    writeFileSync(
      configFile,
      JSON.stringify({ clusters: { main: { endpoints: cluster.endpoints, retention: { keepLast: 1 } } }, stores, stateDir: directory }),
    );
    const { code, stdout } = await runWarden(['backup', '--config', configFile, '--prune']);
    expect(code).toBe(3);
    expect(stdout).toMatch(/^backup \S+ of main: PARTIAL, not on every store\n/);
    expect(stdout).toMatch(/\n {2}good: stored and confirmed\n {2}bad: FAILED: .*blocked.*\n {4}hint: /);
    expect(stdout).toContain(`without a daemon, run \`etcd-warden copy --missing --config ${configFile}\`\n`);
    expect(stdout).toMatch(/\n {2}not pruned, because the new backup is not on every store\ncreated the store directory \/\S+\n$/);
  });

  test('a lock without a lease is a warning, not a failure', async () => {
    await cluster.etcdctl(['put', LOCK, 'ask Ada']);
    const taken = await runWarden(backupArgs('--json'));
    await cluster.etcdctl(['del', LOCK]);
    expect(taken.code).toBe(0);
    expect(taken.stdout).toContain(`etcdctl del ${LOCK}`);
  });
});

describe('progress output and interruption of a backup', () => {
  test('completes after the reader of its output has exited', async () => {
    const running = await startSlowBackup('--log-level', 'debug');
    running.child.stdout!.destroy();
    running.child.stderr!.destroy();
    expect((await running.done).code).toBe(0);
    expect(listFiles(store).filter((name) => name.endsWith('.json'))).toHaveLength(1);
  });

  test('one Ctrl-C stops it cleanly with exit code 130 and one message, and leaves nothing in the store', async () => {
    const running = await startSlowBackup('--json');
    running.kill('SIGINT');
    const { code, stderr, json } = await running.done;
    expect(code).toBe(130);
    expect(stderr).toMatch(/^SIGINT: stopping; press Ctrl-C again to exit immediately\n$/);
    expect(json()).toMatchObject({ error: { code: 'interrupted' } });
    expect(listFiles(store)).toEqual([]);
    // The lock is released immediately, not only when its lease expires.
    expect((await runWarden(backupArgs())).code).toBe(0);
  });

  test('a second Ctrl-C exits immediately; the leftovers are not visible, and the next run removes them', async () => {
    const running = await startSlowBackup();
    running.kill('SIGINT');
    running.kill('SIGINT');
    expect((await running.done).code).toBe(130);
    expect((await runWarden(['list', '--from', store])).code).toBe(10);
    await expireLease(cluster, LOCK);
    expect((await runWarden(backupArgs())).code).toBe(0);
    expect(listFiles(store).filter((name) => !name.startsWith('default/'))).toEqual([]);
  });

  test('in a terminal, one line shows the progress, and Ctrl-C clears that line before the message is printed', async () => {
    const commandLine = [process.execPath, WARDEN, ...backupArgs('--max-rate', '1MiB')].map((word) => `'${word}'`).join(' ');
    const child = spawn('script', ['-qec', `stty cols 60; exec ${commandLine}`, '/dev/null'], {
      env: { PATH: process.env['PATH'], HOME: directory, STATE_DIRECTORY: stateDirectory(), TERM: 'xterm' },
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    guardProcess(child);
    let text = '';
    child.stdout.setEncoding('utf8').on('data', (part: string) => (text += part));
    await until(
      () => /streaming from m1: \d/.test(text),
      () => `no progress: ${JSON.stringify(text)}`,
    );
    child.stdin.write('\u0003');
    const [code] = (await once(child, 'close')) as [number | null];
    expect(code).toBe(130);
    expect(text.split('\r\u001b[K').every((state) => state.split('\r\n')[0]!.length < 80)).toBe(true);
    expect(text.replaceAll('\r\u001b[K', '<clear>')).toMatch(/<clear>(\^C)?SIGINT: stopping; press Ctrl-C again to exit immediately\r\n/);
    expect(text.trimEnd()).toMatch(/error:\S* stopped by SIGINT\r\nhint: [^]*temporary\s+files$/);
  });

  test('prints no progress for a short run without a terminal, and never with --quiet', async () => {
    // Progress is shown after ten seconds, and a busy host can take that long.
    manualClock();
    expect(await runInProcess(backupArgs())).toMatchObject({ code: 0, stderr: '' });
    expect((await runWarden(backupArgs('--quiet'))).stderr).toBe('');
  });

  test('no secret appears in the process arguments, the output or the stored objects', async () => {
    const env = { ETCDCTL_USER: 'root:hunter2' };
    const running = startWarden(backupArgs('--max-rate', '1MiB', '--log-level', 'debug'), { env });
    // The child may be a launcher for the pinned Node version. Both expose their arguments.
    await until(() => existsSync(`/proc/${running.pid}/cmdline`), 'not started');
    expect(readFileSync(`/proc/${running.pid}/cmdline`, 'utf8')).not.toContain('hunter2');
    const { stdout, stderr } = await running.done;
    expect(stdout + stderr).not.toBe('');
    expect(stdout + stderr).not.toContain('hunter2');
    for (const name of listFiles(store)) expect(readFileSync(join(store, name)).includes('hunter2')).toBe(false);
  });
});
