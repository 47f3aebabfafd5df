// @programs etcd-3.6
/** Gives each argument and flag of the real command tree that takes a store or an output path what users type by mistake. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, existsSync, lstatSync, mkdirSync, openSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { COMMANDS } from '../../../src/cli/commands.ts';
import { commandFlags } from '../../../src/cli/help/flags.ts';
import { startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { runWarden, WARDEN } from '../../support/run-warden.ts';
import { guardProcess, temporaryDirectory, stateDirectory } from '../../support/watchdog.ts';

const NO_DIRECTORIES = [
  'backup@nas:/srv/etcd',
  '-',
  'etcd.s3.amazonaws.com/prod',
  'arn:aws:s3:::etcd',
  's3//etcd',
  '"/srv/etcd"',
  '--prune',
];

/** These paths are only read, or must be those of the installed etcd. Every other path counts as an output. */
const INPUTS = [
  /^\S+ --(?:etcd|etcdutl|from-data-dir|from-wal-dir|manifest|record|log|cri-socket|encryption-config)$/,
  /^member --(?:static-pod|environment-file|data-dir|wal-dir)$/,
  /^recover --(?:data-dir|wal-dir)$/,
  /^import <files/,
];

/** Valid values for the other arguments. */
const ARGUMENTS: Readonly<Record<string, string>> = { id: 'latest', other: 'latest', source: 'latest', key: 'a', cluster: 'default' };

/** A place on the command line. */
interface Slot {
  readonly title: string;
  readonly command: string;
  /** `--to`, or `[file]`. */
  readonly name: string;
  readonly placeholder: string;
  readonly notation: readonly string[];
  readonly action: string | undefined;
}

async function listSlots(): Promise<Slot[]> {
  const slots: Slot[] = [];
  for (const { name: command, arguments: args, load } of COMMANDS) {
    const { definition } = await load();
    const notation = args?.split(' ') ?? [];
    const own = (definition.options ?? []).flatMap((flag) => (typeof flag === 'string' ? [] : flag[0]));
    const stores = commandFlags({ ...definition, name: command }).flatMap(({ option }) =>
      option.flags.endsWith('<store>') ? option.flags : [],
    );
    for (const spelling of [...notation, ...own, ...stores]) {
      const name = /--[\w-]+/.exec(spelling)?.[0] ?? spelling;
      const placeholder = /[<[](\w+)/.exec(spelling)?.[1] ?? '';
      slots.push({ title: `${command} ${name}`, command, name, placeholder, notation, action: definition.choices?.[0] });
    }
  }
  return slots;
}

const SLOTS = await listSlots();
const STORES = SLOTS.filter(({ placeholder }) => placeholder === 'store');
const OUTPUTS = SLOTS.filter(
  ({ placeholder, title }) => /^(?:path|file|dir)/.test(placeholder) && !INPUTS.some((input) => input.test(title)),
);

const startDirectory = process.cwd();
let endpoint: string;
let store: string;
let snapshot: string;
let env: Record<string, string>;

const run = (...args: string[]): Promise<CliResult> => runInProcess(args, { env });

beforeAll(async () => {
  const directory = temporaryDirectory('slips');
  const etcd = await startPlainEtcd('3.6', join(directory, 'etcd'));
  // The snapshot is larger than the buffer of a pipe.
  await etcd.etcdctl('put', 'a', 'x'.repeat(100_000));
  endpoint = etcd.endpoint;
  store = join(directory, 'store');
  snapshot = join(directory, 'snapshot.db');
  const identity = await generateIdentity();
  env = { ETCD_WARDEN_IDENTITY: identity, ETCD_WARDEN_RECIPIENTS: await identityToRecipient(identity) };
  await run('backup', '--endpoints', endpoint, '--to', store, '--backup-files', import.meta.filename);
  await run('export', 'latest', snapshot, '--from', store);
});
beforeEach(() => process.chdir(temporaryDirectory('cwd')));
afterAll(() => process.chdir(startDirectory));

/** What a command needs to get as far as writing, without touching this host. */
function furtherArgsOf({ command, name, title }: Slot): string[] {
  const elsewhere = (): string => join(temporaryDirectory('elsewhere'), 'new');
  if (title === 'copy --to') return ['--from', store];
  if (command === 'copy') return ['--to', elsewhere()];
  if (command === 'restore') return ['--replace', '--yes', ...(name === '--data-dir' ? [] : ['--data-dir', elsewhere()])];
  if (command === 'export') return ['--force', ...(['--to', '--from'].includes(name) ? [elsewhere()] : [])];
  const byCommand: Record<string, string[]> = {
    init: ['--dry-run', '--yes'],
    recover: ['--dry-run', '--platform', 'plain'],
    run: ['--once', '--no-maintenance'],
    config: ['--connect'],
    import: [snapshot],
    healthcheck: ['--http-listen', new URL(endpoint).host],
  };
  return byCommand[command] ?? [];
}

function runWith(slot: Slot, value: string, ...more: string[]): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const { command, name, notation, action } = slot;
  const others = action === undefined ? notation.flatMap((each) => ARGUMENTS[each.slice(1, -1)] ?? []) : [action];
  const slip = name.startsWith('--') ? [`${name}=${value}`] : ['--', value];
  const args = [command, ...others, ...furtherArgsOf(slot), '--endpoints', endpoint, ...more, ...slip];
  // The jobs of `run` start much faster from the bundle.
  const startsJobs = command === 'run' && slot.placeholder !== 'store';
  return startsJobs ? runWarden(args, { cwd: process.cwd() }) : run(...args);
}

test('the walk finds stores and outputs, as flags and as arguments', () => {
  const titles = [...STORES, ...OUTPUTS].map(({ title }) => title);
  expect(titles).toEqual(expect.arrayContaining(['backup --to', 'accept-store <store>', 'export [file]', 'run --metrics-file']));
});

test.each(STORES)('$title creates no directory from text that is something else', async (slot) => {
  for (const value of NO_DIRECTORIES) {
    const { code, stderr } = await runWith(slot, value);
    expect(readdirSync('.'), value).toEqual([]);
    if (code === 0 && slot.command !== 'completion') expect(stderr, value).toContain('looks like');
  }
});

describe.each(OUTPUTS)('$title', (slot) => {
  const storeArgs = (): string[] => ['--from', slot.notation.length > 0 ? store : temporaryDirectory('store')];
  /** A termination message is written only after a failure. */
  const FAILURE = ['--cacert', '/missing'];

  test('neither replaces nor waits for a FIFO, or a link to a FIFO or a device', async () => {
    execFileSync('mkfifo', ['fifo']);
    symlinkSync('fifo', 'to-fifo');
    symlinkSync('/dev/zero', 'to-device');
    const list = (): unknown => readdirSync('.').map((name) => [name, lstatSync(name).ino, lstatSync(name).mode]);
    const before = list();
    for (const value of readdirSync('.')) {
      await runWith(slot, value, ...storeArgs(), ...FAILURE);
      // A whole `run` takes seconds.
      if (slot.command !== 'run' || value === 'fifo') await runWith(slot, value, ...storeArgs());
      expect(list(), value).toEqual(before);
    }
  });

  test('creates no directory from a remote, and no file without a warning', async () => {
    const { stdout, stderr } = await runWith(slot, 'nas:etcd', ...storeArgs());
    expect(readdirSync('.').filter((name) => lstatSync(name).isDirectory())).toEqual([]);
    expect(stdout + stderr).toContain('looks like a remote');
  });
});

test('./NAME creates any directory, which then works without ./ and without a warning', async () => {
  const first = await run('backup', '--endpoints', endpoint, '--to', './nas:etcd');
  expect(first.stdout).toContain(`created the store directory ${process.cwd()}/nas:etcd`);
  const second = await run('backup', '--endpoints', endpoint, '--to', 'nas:etcd', '--quiet');
  expect(second).toMatchObject({ code: 0, stderr: '', stdout: expect.not.stringContaining('created') });
});

test('copy and import print the path of a new store, also beside JSON', async () => {
  expect((await run('copy', 'latest', '--from', store, '--to', 'a')).stdout).toContain(`${process.cwd()}/a`);
  expect((await run('import', snapshot, '--to', 'b', '--json')).stderr).toContain(`${process.cwd()}/b`);
});

test('a FIFO without a reader fails an export, but costs no backup', async () => {
  execFileSync('mkfifo', ['fifo']);
  const stderr = expect.stringContaining('fifo is a FIFO without a reader');
  expect(await run('export', snapshot, 'fifo')).toMatchObject({ code: 14, stderr });
  expect(await run('backup', '--endpoints', endpoint, '--to', 'new', '--metrics-file', 'fifo')).toMatchObject({
    code: 19,
    stdout: expect.stringContaining(': complete'),
    stderr,
  });
});

test('a FIFO with a reader gets the snapshot without --force, and no file appears beside it', async () => {
  execFileSync('mkfifo', ['fifo']);
  const received = buffer(new Socket({ fd: openSync('fifo', constants.O_RDONLY | constants.O_NONBLOCK), writable: false }));
  expect((await run('export', 'latest', 'fifo', '--from', store)).code).toBe(0);
  expect((await received).equals(readFileSync(snapshot))).toBe(true);
  expect(readdirSync('.')).toEqual(['fifo']);
});

test.each([
  ['link', 1],
  ['/proc/self/fd/3', 3],
])('%s reaches descriptor %i, even if that is redirected to a file', async (path, descriptor) => {
  symlinkSync(`/proc/self/fd/${descriptor}`, 'link');
  const file = openSync('redirected', 'w');
  const stdio = [0, 1, 2, 3].map((each) => (each === descriptor ? file : 'ignore'));
  const child = spawn(process.execPath, [WARDEN, 'export', snapshot, path, '--force', '--from', store], {
    stdio,
    env: { STATE_DIRECTORY: stateDirectory() },
  });
  guardProcess(child);
  closeSync(file);
  expect(await once(child, 'exit')).toEqual([0, null]);
  expect(lstatSync('link').isSymbolicLink()).toBe(true);
  expect(readFileSync('redirected').equals(readFileSync(snapshot))).toBe(true);
});

test('a link to a closed descriptor is not replaced', async () => {
  symlinkSync('/proc/self/fd/99999', 'link');
  expect((await run('export', snapshot, 'link', '--force')).code).toBe(1);
  expect(lstatSync('link').isSymbolicLink()).toBe(true);
});

test('metrics go to standard output, even if that is a socket', async () => {
  symlinkSync('/proc/self/fd/1', 'stdout');
  const { stdout } = await runWarden(['backup', '--endpoints', endpoint, '--to', './new', '--metrics-file', 'stdout'], {
    cwd: process.cwd(),
  });
  expect(stdout).toContain('etcd_warden_backup_last_success_timestamp_seconds');
});

test('export --files --force replaces no FIFO inside its directory', async () => {
  mkdirSync(join('files', import.meta.dirname), { recursive: true });
  execFileSync('mkfifo', [join('files', import.meta.filename)]);
  expect(await run('export', 'latest', '--files', 'files', '--force', '--from', store)).toMatchObject({
    code: 14,
    stderr: expect.stringContaining('is a FIFO'),
  });
});

test('restore FILE --to DIR names --data-dir', async () => {
  expect((await run('restore', snapshot, '--to', './data', '--endpoints', endpoint)).stderr).toMatch(/warning: --to .* --data-dir/);
  expect(existsSync('data/member')).toBe(false);
});
