import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { keyOfManifest, seedAcceptance, seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { GENERATION_ONE, GENERATION_TWO } from '../../test/support/backups/manifests.ts';
import type { MemoryStore } from '../../test/support/stores/memory-store.ts';
import { recordedOutput, type RecordedOutput } from '../../test/support/recorded-output.ts';
import { seedDirectory } from '../../test/support/backups/seeded-directory.ts';
import { trustedSigner } from '../../test/support/backups/signing-keys.ts';
import { runCli } from '../../test/support/run-cli.ts';
import { COMMANDS } from './commands.ts';
import { definition as defrag } from './commands/cluster/defrag.ts';
import { definition as list } from './commands/backups/list.ts';

let directory: string;
beforeAll(() => (directory = mkdtempSync(join(tmpdir(), 'cli-'))));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

interface CliRun extends RecordedOutput {
  readonly code: number;
  readonly json: () => { error: { code: string; message: string; hint?: string; problems?: unknown[] } } & Record<string, unknown>;
}

/**
 * Runs the CLI isolated from the real environment, including any configuration file on this host: every call that reads
 * a configuration passes `--from` or `--config`.
 */
async function call(args: readonly string[], env: NodeJS.ProcessEnv = {}, width = Infinity): Promise<CliRun> {
  const output = recordedOutput({ width });
  const code = await runCli(args, { env, output });
  return { ...output, code, json: () => JSON.parse(output.printed.join('\n')) as ReturnType<CliRun['json']> };
}

let stores = 0;
function seeded(seed: (stores: readonly MemoryStore[]) => void): string {
  const path = join(directory, `store-${++stores}`);
  seedDirectory(path, seed);
  return path;
}

const at = (hour: number): string => `2026-11-20T${String(hour).padStart(2, '0')}:00:00.000Z`;

test('a command clears the live line before it prints a message', async () => {
  const output = recordedOutput({ live: true });
  vi.useFakeTimers();
  const run = vi.spyOn(list, 'run').mockImplementation(({ context, output: own }) => {
    context.progress({ step: 'compare', message: 'comparing' });
    vi.advanceTimersByTime(1500);
    expect(output.drawn.at(-1)).toBe('comparing');
    own.err('a table');
    expect(output.drawn.at(-1)).toBe('');
    return Promise.resolve({});
  });
  try {
    expect(await runCli(['list', '--from', directory], { env: {}, output })).toBe(0);
    expect(output.errLines).toEqual(['a table']);
  } finally {
    run.mockRestore();
    vi.useRealTimers();
  }
});

test('a command reports progress between its plan or prompt and its first step', async () => {
  const output = recordedOutput();
  vi.useFakeTimers();
  const run = vi.spyOn(list, 'run').mockImplementation(async ({ output: own, prompt }) => {
    own.err('the plan');
    vi.advanceTimersByTime(10_000);
    expect(await prompt!('go on?')).toBe(true);
    vi.advanceTimersByTime(10_000);
    return {};
  });
  try {
    const ask = (): Promise<boolean> => Promise.resolve(true);
    expect(await runCli(['list', '--from', directory], { env: {}, output, prompt: ask })).toBe(0);
    expect(output.errLines).toEqual(['the plan', 'querying the stores (10s)', 'querying the stores (10s)']);
  } finally {
    run.mockRestore();
    vi.useRealTimers();
  }
});

test("a command's own flag does not set the configuration option of the same name", async () => {
  const config = join(directory, 'own-flag.yaml');
  // Maintenance must work even if a store is misconfigured.
  writeFileSync(
    config,
    'clusters: {prod: {endpoints: ["http://127.0.0.1:1"], retention: {keepLast: 5}}}\nstores: {far: {type: s3, bucket: far-away, region: r, caFile: /nowhere/ca.pem}}\n',
  );
  const given: unknown[] = [];
  const run = vi.spyOn(defrag, 'run').mockImplementation(({ loaded, options }) => {
    given.push([(options as Record<string, unknown>)['member'], Object.values(loaded.config.clusters)[0]!.member]);
    return Promise.resolve({});
  });
  try {
    for (const where of [
      ['--config', config],
      ['--endpoints', '127.0.0.1:1'],
    ]) {
      expect(await call(['defrag', '--member', 'm2', ...where, '--member', 'm3'])).toMatchObject({ code: 0, errLines: [] });
    }
    expect(given).toEqual([
      [['m2', 'm3'], 'leader'],
      [['m2', 'm3'], 'leader'],
    ]);
  } finally {
    run.mockRestore();
  }
});

describe('invalid command lines', () => {
  test.each([
    ['member list --bogus', 'etcd-warden member --help'],
    ['member list a b', 'etcd-warden member --help'],
    ['member list --endpoints', 'etcd-warden member --help'],
    ['member delete m1', 'etcd-warden member --help'],
    ['config show', 'etcd-warden config --help'],
    ['notify run', 'etcd-warden notify --help'],
    ['status --cluster backup --bogus', 'etcd-warden status --help'],
    ['--cluster backup status --bogus', 'etcd-warden status --help'],
    ['--bogus member list', 'etcd-warden member --help'],
    ['membr list', 'etcd-warden --help'],
  ])('`%s` suggests `%s`', async (line, hint) => {
    const { code, errLines } = await call(line.split(' '));
    expect([code, errLines.join('\n')]).toEqual([2, expect.stringContaining(`hint: ${hint}`)]);
  });

  test.each([
    ['an unknown command', ['bogus'], "unknown command 'bogus'", 'etcd-warden --help'],
    ['a mistyped command', ['lst'], "unknown command 'lst' (Did you mean list?)", 'etcd-warden --help'],
    ['a command in capitals', ['LIST'], "unknown command 'LIST' (Did you mean list?)", 'etcd-warden --help'],
    [
      'a mistyped action',
      ['member', 'repalce', 'm3'],
      "unknown action 'repalce' (Did you mean replace?). Allowed choices are",
      'member --help',
    ],
    ['an unknown option', ['list', '--bogus'], "unknown option '--bogus'", 'etcd-warden list --help'],
    ['an unknown option before the command', ['--bogus', 'x', 'list'], "unknown option '--bogus'", 'etcd-warden list --help'],
    ['a missing argument', ['show'], "missing required argument 'id'", 'etcd-warden show --help'],
    ['one argument too many', ['status', 'x'], 'too many arguments', 'etcd-warden status --help'],
    ['an unknown choice', ['config', 'chek'], 'Allowed choices are check, print, docs', 'etcd-warden config --help'],
    [
      '--repair-index for a file',
      ['verify', './x.db', '--repair-index'],
      '--repair-index does not work with a file',
      'etcd-warden verify ./x.db',
    ],
    ['an option without its value', ['list', '--from'], "option '--from <store>' argument missing", 'etcd-warden list --help'],
    ['mutually exclusive options', ['verify', '--all', '--latest', '--from', '/x'], 'only one of', ''],
    ['an unknown level', ['verify', '--level', 'deep', '--from', '/x'], '--level must be one of stored, content, proved, not "deep"', ''],
    [
      'an option of another action',
      ['member', 'remove', 'm3', '--data-dir', '/var/lib/etcd'],
      '--data-dir does not work with `member remove`',
      'use it with `member replace`',
    ],
    [
      'an option of another action',
      ['member', 'list', '--wal-dir', '/var/lib/wal'],
      '--wal-dir does not work with `member list`',
      'use it with `member replace`',
    ],
    [
      'an option of another action',
      ['member', 'remove', 'm3', '--platform', 'rke2'],
      '--platform does not work with `member remove`',
      'use it with `member replace`',
    ],
    [
      '--no-wait for `member replace`',
      ['member', 'replace', 'm3', '--no-wait'],
      '--no-wait does not work with `member replace`',
      '`member add` or `member promote`',
    ],
    ['copy without an ID', ['copy', '--from', '/x', '--to', '/y'], 'specify either a backup ID or --missing', 'etcd-warden copy latest'],
  ])('%s: exit code 2, with a message on stderr, or with --json one document on stdout', async (_, args, message, hint) => {
    const plain = await call(args);
    expect(plain).toMatchObject({ code: 2, printed: [] });
    expect(plain.errLines.join('\n')).toContain(message);
    const withJson = await call([...args, '--json']);
    // Commander would take `--json` as the value of the option.
    if (args.at(-1) === '--from') return;
    expect(withJson).toMatchObject({ code: 2, errLines: [] });
    expect(withJson.json().error.code).toBe('usage');
    expect(withJson.json().error.message).toContain(message);
    expect(withJson.json().error.hint ?? '').toContain(hint);
  });

  test('without a command, prints the help and exits with code 2', async () => {
    const { code, errLines, printed } = await call([]);
    expect({ code, printed }).toEqual({ code: 2, printed: [] });
    expect(errLines.join('\n')).toContain('Usage: etcd-warden');
  });

  test.each([['--password=hunter2'], ['--s3-secret-access-key=hunter2'], ['--token=hunter2\nhunter2']])(
    'does not print the value of an unknown flag, which could be a secret: %s',
    async (flag) => {
      for (const args of [
        ['backup', flag],
        ['backup', flag, '--json'],
        [flag, 'backup'],
      ]) {
        const { code, errLines, printed } = await call(args);
        expect(code).toBe(2);
        expect([...errLines, ...printed].join('\n')).not.toContain('hunter2');
      }
    },
  );
});

describe('help', () => {
  test.each(COMMANDS.map(({ name, load }) => [name, load] as const))('%s: has a description and examples', async (name, load) => {
    const { definition } = await load();
    const { code, printed } = await call([name, '--help']);
    expect(code).toBe(0);
    expect(definition.examples.length).toBeGreaterThan(0);
    for (const [line] of definition.examples) {
      expect(line.startsWith(`etcd-warden ${name}`)).toBe(true);
      expect(printed.join('\n')).toContain(line);
    }
  });

  test.each([[], ...COMMANDS.map(({ name }) => [name])])('of -h fits 40 lines of 80 columns: %s', async (...command) => {
    const { code, printed } = await call([...command, '-h'], {}, 80);
    const lines = printed.join('\n').split('\n');
    const rows = lines.reduce((sum, line) => sum + Math.max(1, Math.ceil(line.length / 80)), 0);
    expect(code).toBe(0);
    expect(lines).toContain('Examples:');
    expect(rows).toBeLessThanOrEqual(40);
  });

  test.each(COMMANDS.map(({ name, load }) => [name, load] as const))('of %s -h has its main flags', async (name, load) => {
    const { mainFlags = [] } = (await load()).definition;
    const shown = (await call([name, '-h'])).printed.join('\n').matchAll(/^ {2}(?:-\w, )?--([\w-]+)/gm);
    expect(Array.from(shown, ([, flag]) => flag)).toEqual(mainFlags);
  });

  test.each([
    ['help', '-h'],
    ['help-backup', 'backup -h'],
    ['help-init', 'init -h'],
  ])('test/screens/%s.txt is what `%s` prints', async (name, line) => {
    const { printed } = await call(line.split(' '), {}, 100);
    await expect(`${printed.join('\n')}\n`).toMatchFileSnapshot(`../../test/screens/${name}.txt`);
  });

  test('is wrapped at 40 columns, except for the examples', async () => {
    for (const args of [['--help'], ...COMMANDS.map(({ name }) => [name, '--help'])]) {
      const { printed } = await call(args, {}, 40);
      const lines = printed.join('\n').split('\n');
      // Command lines and flags are never wrapped.
      expect(lines.filter((line) => line.length > 40 && !/^ {2}(?:etcd-warden |--\S+ \S+$)/.test(line))).toEqual([]);
    }
  });

  test('starts with init, doctor and recover, and has no line that a terminal of 80 columns wraps', async () => {
    const lines = (await call(['--help'], {}, 100)).printed.join('\n').split('\n');
    for (const name of ['init', 'doctor', 'recover']) expect(lines.slice(0, 12)).toContainEqual(expect.stringMatching(`^  ${name} `));
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
  });

  test('of a command has the examples, then its own flags, then the shared ones', async () => {
    const headings = (await call(['restore', '--help'])).printed.join('\n').match(/^[A-Z][\w ]+:$/gm);
    expect(headings?.slice(0, 2)).toEqual(['Examples:', 'What to do:']);
    expect(headings?.slice(-4)).toEqual(['Connection to etcd:', 'General:', 'Exit codes:', 'More:']);
  });

  test('--version prints only the version', async () => {
    expect((await call(['--version'])).printed).toEqual([expect.stringMatching(/^\d+\.\d+\.\d+$/)]);
  });
});

describe('the configuration', () => {
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const broken = 'clusters:\n  main:\n    endpints: [a]\n    backup: {maxAge: 1D}\nstores:\n  disk: {type: local}\n';
  const two = (): string =>
    file(
      'two.yaml',
      `clusters: {a: {endpoints: ['127.0.0.1:1']}, b: {endpoints: ['127.0.0.1:1']}}\nstores: {disk: {type: local, path: ${directory}/disk}}\n`,
    );

  test('reports all errors at once, with path, value, expectation and suggestion', async () => {
    const path = file('broken.yaml', broken);
    const { code, errLines, printed } = await call(['config', 'check', '--config', path]);
    expect({ code, printed }).toEqual({ code: 2, printed: [] });
    const text = errLines.join('\n');
    expect(text).toContain('did you mean endpoints?');
    expect(text).toContain('got "1D"; did you mean 1d?');
    expect(text).toContain('stores.disk');
    expect(text).toContain(`\`etcd-warden config check --config ${path}\` checks the corrected file`);
    const { error } = (await call(['backup', '--config', path, '--json'])).json();
    expect(error.code).toBe('config-invalid');
    expect(error.problems!.length).toBeGreaterThanOrEqual(3);
    expect(error.problems).toContainEqual(expect.objectContaining({ path: 'clusters.main.backup.maxAge', value: '"1D"' }));
  });

  test('with `watch`, `config check` reports the watched clusters, and --connect warns about an empty location', async () => {
    const text = `watch: true\nstateDir: ${directory}/state\nstores: {disk: {type: local, path: ${directory}/mistyped}}\n`;
    const { code, printed } = await call(['config', 'check', '--connect', '--config', file('watch.yaml', text)]);
    expect(code).toBe(0);
    expect(printed[0]).toContain('; clusters: all in the stores;');
    expect(printed[0]).toContain('OK; listing succeeded\nwarning: the store is empty: check its location for typos\n');
    const both = `${text}clusters: {a: {endpoints: ['127.0.0.1:1'], retention: {keepLast: 1}}}\n`;
    expect((await call(['config', 'check', '--config', file('both.yaml', both)])).printed[0]).toContain(
      'clusters: a, all others in the stores;',
    );
  });

  test('`dismiss` and `changes --summary --since` require a store', async () => {
    expect(await call(['dismiss', 'shop'])).toMatchObject({
      code: 2,
      errLines: [expect.stringMatching(/no store was specified[^]*--from/)],
    });
    expect((await call(['changes', '--summary', '--since', '1h'])).errLines.join('\n')).toMatch(
      /no store was (?:given|specified)[^]*--from/,
    );
  });

  test('`changes --summary` does not announce a scan of live keys for a cluster without endpoints', async () => {
    seedDirectory(join(directory, 'watched'), (stores) => void seedBackup(stores, { cluster: 'shop' }));
    const text = `watch: true\nstateDir: ${directory}/state\nstores: {disk: {type: local, path: ${directory}/watched}}\n`;
    const { code, errLines } = await call(['changes', '--summary', '--cluster', 'shop', '--config', file('watch.yaml', text)]);
    expect(code).toBe(2);
    expect(errLines[0]).toContain('shop is only watched');
  });

  test('prevents commands from starting if it has errors', async () => {
    const path = file('nothing.yaml', broken.replace('{type: local}', `{type: local, path: ${directory}/never}`));
    for (const commandName of ['backup', 'run', 'list', 'prune']) expect((await call([commandName, '--config', path])).code).toBe(2);
    expect(existsSync(join(directory, 'never'))).toBe(false);
  });

  test('is not read by `config docs`', async () => {
    for (const args of [['--config', file('broken.yaml', broken)], ['--config', '/nonexistent/x.yaml'], []]) {
      const { code, printed, errLines } = await call(['config', 'docs', ...args], { ETCD_WARDEN_CONFIG: '/nonexistent/y.yaml' });
      expect({ code, errLines }).toEqual({ code: 0, errLines: [] });
      expect(printed[0]).toContain('## Top level');
    }
    expect((await call(['config', 'docs', '--json'])).json()).toEqual({ markdown: expect.stringContaining('# ') });
  });

  test('--config overrides ETCD_WARDEN_CONFIG', async () => {
    const path = two();
    expect((await call(['config', 'check', '--json'], { ETCD_WARDEN_CONFIG: path })).json()['file']).toBe(path);
    expect((await call(['config', 'check', '--config', path, '--json'], { ETCD_WARDEN_CONFIG: '/nonexistent' })).json()['file']).toBe(path);
    expect((await call(['config', 'check', '--json'], { ETCD_WARDEN_CONFIG: '/nonexistent' })).json().error.code).toBe('config-invalid');
  });

  describe('the time zone', () => {
    // This server is not a member: it closes every connection.
    const server = createServer((socket) => socket.destroy());
    let endpoint: string;
    beforeAll(async () => {
      await once(server.listen(0, '127.0.0.1'), 'listening');
      endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    });
    afterAll(() => void server.close());
    beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: new Date('2026-12-18T12:00:00Z') }));
    afterEach(() => void vi.useRealTimers());
    const zoned = (zone: string): string =>
      file(
        'zoned.yaml',
        `clusters: {main: {endpoints: ['${endpoint}'], requestTimeout: 200ms, retention: {keepLast: 1}, backup: {retries: 0, schedule: 0 2 * * *, timeZone: ${zone}}}}\nstores: {disk: {type: local, path: ${directory}/disk}}\n`,
      );

    test.each([
      ['Asia/Shanghai', '2026-12-19 02:00 and 2026-12-20 02:00 in Asia/Shanghai, which is 2026-12-18 18:00 and 2026-12-19 18:00 UTC'],
      ['UTC', '2026-12-19 02:00 and 2026-12-20 02:00 UTC'],
    ])('%s: `config check` and `status` show the next backups', async (zone, runs) => {
      const checked = await call(['config', 'check', '--config', zoned(zone)]);
      expect(checked).toMatchObject({ code: 0, errLines: [] });
      expect(checked.printed[0]).toContain(`\nmain: next backups: ${runs}`);
      expect((await call(['status', '--config', zoned(zone)])).printed[0]).toContain(`\nnext backups: ${runs}`);
    });

    test.each([
      ['CST', 'means America/Chicago; write the full name of your zone: Asia/Shanghai,', '2026-12-19T08:00:00.000Z'],
      ['Etc/GMT+8', 'is UTC-8,', '2026-12-19T10:00:00.000Z'],
    ])('%s works, but every command warns', async (zone, warning, time) => {
      const path = zoned(zone);
      const { code, json, errLines } = await call(['config', 'check', '--config', path, '--json']);
      expect(code).toBe(0);
      expect(errLines).toEqual([expect.stringContaining(`clusters.main.backup.timeZone: ${zone} ${warning}`)]);
      expect(json()).toMatchObject({ schedules: [{ cluster: 'main', timeZone: zone, next: [{ time }, {}] }] });
      for (const args of [
        ['status', '--config', path],
        ['backup', '--config', path],
        ['list', '--from', directory, '--time-zone', zone],
      ]) {
        const other = await call(args);
        expect(other.code).not.toBe(2);
        expect(other.errLines.join('\n'), args[0]).toContain(`: ${zone} ${warning}`);
      }
    });

    test('China/Shanghai is unknown, and the error suggests Asia/Shanghai', async () => {
      const { code, errLines } = await call(['config', 'check', '--config', zoned('China/Shanghai')]);
      expect(code).toBe(2);
      expect(errLines[0]).toContain('got "China/Shanghai"; did you mean Asia/Shanghai?');
    });
  });

  test('--endpoints does not work with a file', async () => {
    const { code, errLines } = await call(['status', '--config', two(), '--endpoints', '127.0.0.1:2379', '--cluster', 'a']);
    expect(code).toBe(2);
    expect(errLines.join('\n')).toMatch(/--endpoints.*with a configuration file/);
  });

  test('with a file, maintenance flags apply only to maintenance commands and to the selected cluster', async () => {
    for (const commandName of ['compact', 'defrag', 'disarm']) {
      const flags = ['--no-coordinate', '--quota', '12 parsecs', '--config', two(), '--cluster', 'b'];
      const { code, errLines } = await call([commandName, ...flags]);
      expect(code).toBe(2);
      expect(errLines.join('\n')).toMatch(/--quota: expected a size/);
      expect(errLines.join('\n')).not.toMatch(/with a configuration file|coordinate/);
      expect((await call([commandName, '--user', 'x', '--config', two()])).errLines.join('\n')).toMatch(
        /--user.*with a configuration file/,
      );
    }
    const { errLines } = await call(['status', '--no-coordinate', '--config', two(), '--cluster', 'b']);
    expect(errLines.join('\n')).toMatch(/no --coordinate with a configuration file/);
  });

  test('with several clusters, a command that takes an ID, restores or changes etcd requires --cluster', async () => {
    const withId = ['verify', 'drill', 'copy', 'show', 'delete', 'hold'].map((name) => [name, '20261120T010000000Z']);
    for (const args of [...withId, ['restore', 'latest', '--preview'], ['accept-cluster'], ['defrag'], ['compact'], ['member', 'list']]) {
      const { code, errLines } = await call([...args, '--config', two()]);
      expect(code).toBe(2);
      expect(errLines.join('\n')).toMatch(/several clusters.*a, b\nhint: choose one with --cluster/);
    }
  });

  test('--from and --to can name stores that are not in the file', async () => {
    const path = seeded((store) => void seedBackup(store, { time: at(1), cluster: 'a' }));
    const { code, printed } = await call(['list', '--config', two(), '--cluster', 'a', '--from', path]);
    expect(code).toBe(0);
    expect(printed[0]).toContain('20261120T010000000Z');
  });

  test('etcdctl environment variables apply only without a file', async () => {
    const env = { ETCDCTL_ENDPOINTS: 'http://10.1.2.3:2379', ETCDCTL_USER: 'root:hunter2' };
    const without = await call(['config', 'print', '--to', join(directory, 'x')], env);
    expect(without.printed[0]).toMatch(/endpoints: .*10\.1\.2\.3.*# environment ETCDCTL_ENDPOINTS/);
    expect(without.printed[0]).not.toContain('hunter2');
    expect((await call(['config', 'print', '--config', two()], env)).printed[0]).not.toContain('10.1.2.3');
  });

  test('without a file, --cluster names the cluster; otherwise its name is `default`', async () => {
    const names = async (args: string[]): Promise<unknown> =>
      (await call(['config', 'check', '--to', join(directory, 'x'), '--json', ...args])).json()['clusters'];
    expect(await names([])).toEqual(['default']);
    expect(await names(['--cluster', 'prod'])).toEqual(['prod']);
  });

  test('rejects a backup without a store before querying any member', async () => {
    const { code, errLines } = await call(['backup', '--endpoints', 'http://127.0.0.1:1']);
    expect(code).toBe(2);
    expect(errLines.join('\n')).toMatch(/no store was specified\nhint: add --to/);
  });
});

describe('commands that read backups', () => {
  test('exit with code 10 and a hint if there are no backups', async () => {
    for (const args of [['list'], ['show', 'latest'], ['verify'], ['prune'], ['delete', 'x'], ['hold', 'x'], ['accept-cluster']]) {
      const { code, json } = await call([...args, '--from', join(directory, 'empty'), '--json']);
      expect({ words: args, code }).toEqual({ words: args, code: 10 });
      expect(json().error).toMatchObject({ code: 'nothing-found', hint: expect.stringContaining('--from') as string });
    }
  });

  test('an invalid restore record exits with code 2 and is not reported as a wrong cluster', async () => {
    const path = join(directory, 'not-a-record.json');
    writeFileSync(path, '{"schema":1}');
    const { code, json } = await call(['restore', '--check', 'http://127.0.0.1:1', '--record', path, '--json']);
    expect(code).toBe(2);
    expect(json().error).toMatchObject({ code: 'usage', message: expect.stringContaining('is not a valid restore record') as string });
  });

  test.each([9_000, 200_000])('a restore record of %i bytes is refused with the limit of the manual', async (bytes) => {
    const path = join(directory, 'large-record.json');
    writeFileSync(path, ' '.repeat(bytes));
    const { code, json } = await call(['restore', '--check', 'http://127.0.0.1:1', '--record', path, '--json']);
    expect(code).toBe(2);
    expect(json().error).toMatchObject({ message: expect.stringContaining('the limit is 8.00 KiB') as string });
  });

  test('without --cluster, reads the only cluster in the store, or asks for a name', async () => {
    const one = seeded((store) => void seedBackup(store, { time: at(1) }));
    expect((await call(['list', '--from', one, '--json'])).json()['cluster']).toBe('prod');
    const both = seeded((store) => {
      seedBackup(store, { time: at(1) });
      seedBackup(store, { time: at(1), cluster: 'test' });
    });
    const { code, errLines } = await call(['show', 'latest', '--from', both]);
    expect({ code, errLines }).toEqual({
      code: 2,
      errLines: ['error: there are backups of several clusters: prod, test\nhint: choose one with --cluster'],
    });
    expect((await call(['list', '--from', both, '--cluster', 'test', '--json'])).json()['cluster']).toBe('test');
  });

  test('accept an ID prefix, and list the matches if it is ambiguous', async () => {
    const path = seeded((store) => {
      seedBackup(store, { time: at(1) });
      seedBackup(store, { time: at(2) });
    });
    expect((await call(['show', '20261120T02', '--from', path])).code).toBe(0);
    const several = await call(['show', '20261120T', '--from', path]);
    expect(several.code).toBe(2);
    expect(several.errLines[0]).toMatch(
      /2 backup IDs of prod start with "20261120T"\nhint: specify one of 20261120T010000000Z-\w+, 20261120T020000000Z-/,
    );
    expect((await call(['show', '2025', '--from', path])).code).toBe(10);
  });

  test('list shows generations, and that the newest one is not accepted', async () => {
    const path = seeded((store) => {
      seedBackup(store, { time: at(1) });
      seedBackup(store, { time: at(2), lineage: GENERATION_TWO, clusterId: 'aaaa', clusterIdAtEnd: 'aaaa' });
    });
    const { code, printed } = await call(['list', '--from', path]);
    expect(code).toBe(0);
    expect(printed[0]).toMatch(/GENERATION[^]*\ngeneration = the backups of one history/);
    expect(printed[0]).toMatch(
      new RegExp(
        `note: generation 2 \\(${GENERATION_TWO}, cluster aaaa, since 20261120T02\\S+\\) is not accepted.*accept-cluster --cluster prod`,
      ),
    );
    const accepted = await call(['accept-cluster', '--from', path, '--reason', 'restored']);
    expect(accepted).toMatchObject({ code: 0, printed: [expect.stringContaining('is accepted;')] });
    expect((await call(['list', '--from', path])).printed[0]).not.toContain('not accepted');
    const server = createServer((socket) => socket.destroy());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const endpoints = ['--endpoints', `http://127.0.0.1:${(server.address() as AddressInfo).port}`];
    const again = await call(['accept-cluster', '--from', path, ...endpoints]);
    server.close();
    expect(again.printed[0]).toMatch(/is already accepted\ncould not check whether the running cluster is a different one: /);
  });

  test('all tables fit in 40 and 80 columns', async () => {
    const path = seeded((store) => {
      for (let hour = 1; hour <= 3; hour++)
        seedBackup(store, { time: at(hour), label: 'a label of several words that a user thought would be useful' });
      seedAcceptance(store);
    });
    for (const width of [40, 80]) {
      for (const args of [['list'], ['prune', '--dry-run', '--keep-last', '1'], ['verify', '--all', '--level', 'stored']]) {
        const { printed } = await call([...args, '--from', path], {}, width);
        const table = printed[0]!.split('\n').filter((line) => !line.startsWith('note:'));
        expect(table.filter((line) => line.length > width)).toEqual([]);
      }
    }
    const wide = await call(['list', '--from', path], {}, 80);
    expect(wide.printed[0]).toMatch(/^ID +AGE/);
  });
});

describe('commands that change stores', () => {
  const seedThree = (): string =>
    seeded((store) => {
      for (let hour = 1; hour <= 3; hour++) seedBackup(store, { time: at(hour) });
    });
  const manifests = (path: string): string[] =>
    readdirSync(join(path, 'prod'))
      .filter((name) => name.endsWith('.json'))
      .toSorted();

  test('hold protects a backup from delete and prune until release, and list shows the reason', async () => {
    const path = seedThree();
    const held = await call(['hold', '20261120T01', '--reason', 'before the upgrade', '--from', path]);
    expect(held).toMatchObject({ code: 0, printed: [expect.stringMatching(/^20261120T01\S+ is held until it is released$/)] });
    expect((await call(['list', '--from', path])).printed[0]).toContain('held: before the upgrade');
    const refused = await call(['delete', '20261120T01', '--from', path, '--json']);
    expect(refused.code).toBe(14);
    expect(refused.json().error.message).toContain('before the upgrade');
    expect((await call(['prune', '--keep-last', '1', '--from', path])).code).toBe(0);
    expect(manifests(path)).toHaveLength(2);
    expect((await call(['delete', '20261120T01', '--from', path])).errLines[0]).toContain('etcd-warden release 20261120T01');
    expect((await call(['release', '20261120T01', '--from', path])).code).toBe(0);
    expect((await call(['delete', '20261120T01', '--from', path])).code).toBe(0);
    expect(manifests(path)).toHaveLength(1);
  });

  test('delete refuses the last verified backup with exit code 14', async () => {
    const path = seeded((store) => void seedBackup(store, { time: at(1) }));
    const { code, errLines } = await call(['delete', 'latest', '--from', path]);
    expect(code).toBe(14);
    expect(errLines[0]).toMatch(/cannot delete \S+ from local: .*\nhint: `prune` would keep it for the same reason/);
    expect(manifests(path)).toHaveLength(1);
  });

  test('delete refuses while the change log cannot be listed, because the change log may need the backup', async () => {
    const path = seedThree();
    const nas = join(directory, 'a-file-instead-of-the-share');
    writeFileSync(nas, '');
    const config = join(directory, 'changes-apart.yaml');
    const cluster = 'endpoints: ["127.0.0.1:1"], retention: {keepLast: 1}, backup: {stores: [disk]}, changes: {keep: 7d, stores: [nas]}';
    const storeEntries = `disk: {type: local, path: ${path}}, nas: {type: local, path: ${nas}}`;
    writeFileSync(config, `stateDir: ${directory}/state\nclusters: {prod: {${cluster}}}\nstores: {${storeEntries}}\n`);
    const { code, errLines } = await call(['delete', '20261120T01', '--config', config]);
    expect(code).toBe(14);
    expect(errLines[0]).toContain('store nas could not be listed');
    const fromDisk = await call(['delete', '20261120T01', '--from', 'disk', '--config', config]);
    expect(fromDisk.errLines[0]).toContain('cannot list the change log on nas');
    expect(manifests(path)).toHaveLength(3);
  });

  test('delete refuses a backup that the change log of a watched cluster needs', async () => {
    const path = seeded(([store]) => {
      for (let hour = 1; hour <= 3; hour++) seedBackup([store!], { time: at(hour), revision: String(20 * hour) });
      const key = `prod/changes/${GENERATION_ONE}/${'21'.padStart(19, '0')}-${'30'.padStart(19, '0')}-k3f9qa.zst`;
      store!.objects.set(key, { body: Buffer.from('x'), modified: new Date(at(1)) });
    });
    const config = join(directory, 'watched.yaml');
    writeFileSync(config, `watch: true\nstateDir: ${directory}/state\nstores: {disk: {type: local, path: ${path}}}\n`);
    const remove = (id: string): Promise<CliRun> => call(['delete', id, '--cluster', 'prod', '--config', config]);
    expect(await remove('20261120T01')).toMatchObject({
      code: 14,
      errLines: [expect.stringContaining('needed by changes since 2026-11-20')],
    });
    expect((await remove('20261120T02')).code).toBe(0);
  });

  test.each([
    [['--store', 'disk'], 3, [expect.stringContaining('copies this backup back to disk, because it is still on share')]],
    [['--from', 'disk'], 3, [expect.stringContaining('copies this backup back to disk, if it is still on share')]],
    [['--store', 'disk'], 1, []],
    [[], 3, []],
  ])('delete %j with keepLast %i warns only if the backup will be copied back', async (flags, keepLast, errLines) => {
    const storeOf = (): object => ({
      type: 'local',
      path: seeded((one) => {
        for (const hour of [1, 2]) seedBackup(one, { time: at(hour), stores: ['disk', 'share'] });
      }),
    });
    const config = join(directory, 'two-stores.yaml');
    const clusters = { prod: { endpoints: ['etcd.invalid:2379'], retention: { keepLast } } };
    writeFileSync(config, JSON.stringify({ stateDir: `${directory}/state`, clusters, stores: { disk: storeOf(), share: storeOf() } }));
    expect(await call(['delete', '20261120T01', '--config', config, ...flags])).toMatchObject({ code: 0, errLines });
  });

  test('delete rejects an unknown store', async () => {
    const path = seedThree();
    expect((await call(['delete', 'latest', '--store', 'nope', '--from', path])).errLines[0]).toContain('there is no store named nope');
  });

  test('prune removes nothing without a rule or with --dry-run, and then exactly what --dry-run showed', async () => {
    const path = seedThree();
    expect((await call(['prune', '--from', path])).printed[0]).toMatch(/0 of 3 removed$/);
    const dry = await call(['prune', '--keep-last', '1', '--dry-run', '--from', path]);
    expect(dry.printed[0]).toMatch(/would-remove[\s\S]*2 of 3 would be removed$/);
    expect(manifests(path)).toHaveLength(3);
    expect((await call(['prune', '--keep-last', '1', '--from', path])).printed[0]).toMatch(/2 of 3 removed$/);
    expect(manifests(path)).toHaveLength(1);
  });

  test('verify detects a damaged backup and exits with code 13; list then shows the result', async () => {
    const path = seedThree();
    const { code, printed } = await call(['verify', '--level', 'stored', '--from', path]);
    expect(code).toBe(13);
    expect(printed[0]).toMatch(/failed.*SHA-256/);
    expect((await call(['list', '--from', path])).printed[0]).toMatch(/20261120T03.*FAILED/);
  });

  test('verify names backups with an unusable manifest, and fails', async () => {
    const path = seeded((store) => {
      seedBackup(store, { time: at(1) });
      const damaged = keyOfManifest(seedBackup(store, { time: at(2) }));
      for (const { objects } of store) objects.set(damaged, { body: Buffer.from('{'), modified: new Date(at(2)) });
    });
    for (const which of ['--latest', '--all']) {
      const { code, printed } = await call(['verify', which, '--level', 'stored', '--from', path]);
      expect(printed[0]).toMatch(/20261120T02\S+ was not checked on store local, because its manifest cannot be used: /);
      expect(code).not.toBe(0);
    }
    const { json } = await call(['verify', '--level', 'stored', '--from', path, '--json']);
    expect(json()['unread']).toEqual([{ id: expect.stringMatching(/^20261120T02/), store: 'local', message: expect.any(String) }]);
    const { printed } = await call(['verify', '20261120T01', '--level', 'stored', '--from', path]);
    expect(printed[0]).not.toContain('not checked');
  });

  test('verify reports that a named backup has no trusted signature', async () => {
    const path = seeded((store) => void seedBackup(store, { time: at(1) }));
    const args = ['verify', '20261120T01', '--level', 'stored', '--from', path];
    expect((await call([...args, '--signing-trusted', trustedSigner.publicKey])).printed[0]).toMatch(
      /note: the data of .* no trusted key has signed/,
    );
    expect((await call(args)).printed[0]).not.toContain('signed');
  });

  test('hold, release and delete exit with code 10 for an unknown ID, and 2 for an ambiguous one', async () => {
    const path = seedThree();
    expect((await call(['hold', '2024', '--from', path])).code).toBe(10);
    expect((await call(['release', '2026', '--from', path])).code).toBe(2);
    expect((await call(['delete', '2026', '--from', path])).code).toBe(2);
  });

  test('a copy on a store that was not queried does not count as missing', async () => {
    const path = seeded((store) => void seedBackup(store, { time: at(1), stores: ['local', 's3'] }));
    expect((await call(['list', '--from', path])).printed[0]).toContain('local s3(not queried)');
    const { backups } = (await call(['list', '--from', path, '--json'])).json() as unknown as { backups: unknown[] };
    expect(backups[0]).toMatchObject({ stores: ['local', 's3'], unasked: ['s3'] });
  });

  test.each([
    [['offsite'], / complete +local {2}/],
    [['disk', 'offsite'], / complete +local \(1 more not queried\) /],
  ])('a store that is read under another name than %j counts as queried', async (stores, cell) => {
    const path = seeded((store) => void seedBackup(store, { time: at(1), stores }));
    expect((await call(['list', '--from', path])).printed[0]).toMatch(cell);
  });

  test.each([
    ['restore --latest --statefulset shop/etcd', 'etcd-warden recover --statefulset NAMESPACE/NAME'],
    ['restore --statefulset=shop/etcd', 'etcd-warden recover --statefulset NAMESPACE/NAME'],
    ['list --statefulset shop/etcd --cronjob shop/backup', 'either --statefulset or --cronjob'],
    ['list --cronjob shop/backup --from /srv', '--cronjob does not work with --from'],
    ['list --cronjob a/b/c', '--cronjob must be NAMESPACE/NAME'],
    ['list --context prod', '--context also needs --statefulset or --cronjob'],
  ])('`%s` says what to type instead', async (line, advice) => {
    const { code, printed } = await call([...line.split(' '), '--json']);
    expect([code, printed.join()]).toEqual([2, expect.stringContaining(advice)]);
  });

  test('list marks suspect backups', async () => {
    const path = seeded((store) => {
      const { id } = seedBackup(store, { time: at(1) });
      seedCheck(store, { id, kind: 'suspect', reason: 'members disagree' });
    });
    expect((await call(['list', '--from', path])).printed[0]).toMatch(/complete, suspect[^]*\nsuspect = damaged/);
  });
});

describe('status and healthcheck', () => {
  test('status shows the backups even if no member responds', async () => {
    const path = seeded((store) => void seedBackup(store, { time: at(1) }));
    const { code, printed } = await call(['status', '--endpoints', 'http://127.0.0.1:1', '--from', path]);
    expect(code).toBe(1);
    expect(printed[0]).toMatch(/^problem: cannot reach etcd from here\n/);
    expect(printed[0]).toMatch(/newest verified backup: 20261120T01\S+, \S+ ago/);
  });

  test('status shows that a cluster has no backups', async () => {
    const { code, printed } = await call([
      'status',
      '--endpoints',
      'http://127.0.0.1:1',
      '--from',
      join(directory, 'empty'),
      '--cluster',
      'x',
    ]);
    expect(code).toBe(1);
    expect(printed[0]).toMatch(/also: there is no complete backup/);
  });

  test('in a terminal, a command shows within seconds what it is waiting for', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const output = recordedOutput({ live: true });
    const args = ['member', 'list', '--endpoints', `http://127.0.0.1:${port}`, '--dial-timeout', '1300ms', '--request-timeout', '1300ms'];
    expect(await runCli([...args, '--state-dir', directory], { env: {}, output })).not.toBe(0);
    server.close();
    expect(output.drawn[0]).toMatch(/^querying the members/);
  });

  test('healthcheck reports that the daemon does not respond', async () => {
    const { code, errLines } = await call(['healthcheck', '--http-listen', '127.0.0.1:1']);
    expect(code).toBe(1);
    expect(errLines[0]).toMatch(/the daemon does not respond at http:\/\/127\.0\.0\.1:1\/healthz \(.*\)\nhint: /);
  });
});
