import { beforeAll, afterAll, describe, expect, test } from 'vitest';
import { recordedOutput } from '../../test/support/recorded-output.ts';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { runCli } from '../../test/support/run-cli.ts';

let directory: string;
beforeAll(() => (directory = temporaryDirectory('words')));
afterAll(() => removeDirectory(directory));

interface Printed {
  readonly values: { readonly clusters: { readonly default: Record<string, unknown> } };
}

/** Returns the cluster configuration that results from these arguments before and after `config print`. */
async function cluster(before: readonly string[], after: readonly string[] = [], env: NodeJS.ProcessEnv = {}): Promise<unknown> {
  const output = recordedOutput();
  const code = await runCli([...before, 'config', 'print', '--to', directory, '--json', ...after], { env, output });
  expect([code, output.printed[0]]).toEqual([0, expect.stringContaining('"values"')]);
  return (JSON.parse(output.printed[0]!) as Printed).values.clusters.default;
}

async function runRejected(args: readonly string[]): Promise<{ code: number; text: string }> {
  const output = recordedOutput();
  const code = await runCli(args, { env: {}, output });
  return { code, text: output.errLines.join('\n') };
}

describe('an etcdctl-style command line', () => {
  test('can have flags before the command, with and without =', async () => {
    const flags = ['--endpoints', 'etcd:2379', '--command-timeout=7s', '--insecure-transport=false', '--dial-timeout', '3s'];
    const wanted = { endpoints: ['https://etcd:2379'], requestTimeout: '7s', dialTimeout: '3s' };
    expect(await cluster(flags)).toMatchObject(wanted);
    expect(await cluster([], flags)).toMatchObject(wanted);
  });

  test('can set boolean flags with a value, which overrides environment variables', async () => {
    const tls = (insecureSkipVerify: boolean): object => ({ tls: { insecureSkipVerify } });
    expect(await cluster([], ['--insecure-skip-tls-verify=true'])).toMatchObject(tls(true));
    const env = { ETCDCTL_INSECURE_SKIP_TLS_VERIFY: 'true' };
    expect(await cluster([], ['--insecure-skip-tls-verify=F'], env)).toMatchObject(tls(false));
    for (const [arg, discover] of [
      ['--discover=false', false],
      ['--no-discover', false],
      ['--no-discover=true', false],
      ['--no-discover=false', true],
      ['--discover', true],
    ] as const)
      expect(await cluster([], [arg], { ETCD_WARDEN_DISCOVER: String(!discover) }), arg).toMatchObject({ discover });
  });

  test("can also turn off a command's own flags", async () => {
    const remove = ['member', 'remove', 'm1', '--voter=false', '--no-wait=false', '--to', directory];
    const { text } = await runRejected([...remove, '--cluster', 'X']);
    expect(text).toContain('--cluster: expected a name');
    expect(text).not.toMatch(/voter|no-wait/);
  });

  test('names the flag whose value is missing', async () => {
    const { code, text } = await runRejected(['doctor', '--upgrade', '--endpoints', 'http://127.0.0.1:1']);
    expect([code, text]).toEqual([
      2,
      expect.stringMatching(/--upgrade needs a value, but is followed by --endpoints[^]*--upgrade <minor>/),
    ]);
  });

  test('keeps values that look like flags, and arguments after --', async () => {
    expect(await cluster([], ['--tls-server-name', '--json=false'])).toMatchObject({ tls: { serverName: '--json=false' } });
    // The error quotes the argument, which shows that it was neither parsed as a flag nor rewritten.
    for (const arg of ['--json=x', '--json=true']) expect((await runRejected(['config', '--', arg])).text).toContain(`action '${arg}'`);
  });

  test.each([
    ['backup --json=maybe', '--json accepts only true or false'],
    ['backup --password hunter2', 'use --password-file'],
    ['backup -w json', 'use --json'],
    ['backup --auth-jwt-token=hunter2', 'authenticate with --user'],
    ['backup -d example.org', 'use --endpoints'],
    ['defrag --cluster', '`defrag --all`'],
    ['snapshot save x.db', 'etcd-warden backup --to DIRECTORY'],
    ['--endpoints a:1 --cacert ca.crt snapshot status x.db', 'etcd-warden verify FILE'],
    ['endpoint health --cluster', 'etcd-warden status'],
    ['etcd-snapshot save --s3', 'etcd-warden backup --to DIRECTORY'],
    ['etcd snapshot-save --name x', 'etcd-warden backup --to DIRECTORY'],
    ['backup --s3-bucket x', '--to s3://BUCKET/PREFIX'],
  ])('%s is rejected with a hint', async (line, hint) => {
    const { code, text } = await runRejected(line.split(' '));
    expect(code).toBe(2);
    expect(text).toContain(hint);
    expect(text).not.toContain('hunter2');
  });
});

describe('the habits of other tools', () => {
  test.each([
    [['snapshots'], 'etcd-warden list'],
    [['-r', '/srv/repo', 'snapshots'], 'etcd-warden list --from STORE'],
    [['forget', '--keep-last', '3'], 'etcd-warden prune'],
    [['check'], 'etcd-warden verify'],
    [['list', '-r', '/srv/repo'], 'use --to or --from'],
    [['--repo=/srv/repo', 'config', 'check'], 'use --to or --from'],
  ])("restic's %j gets a pointer", async (args, advice) => {
    expect(await runRejected(args)).toEqual({ code: 2, text: expect.stringContaining(advice) });
  });

  test.each([
    [['-c', '/missing/a.yaml', 'list']],
    [['list', '-c=/missing/a.yaml']],
    [['list', '-c/missing/a.yaml']],
    [['-y', 'defrag', '-c', '/missing/a.yaml']],
    [['disarm', '-yc', '/missing/a.yaml']],
  ])('-c is --config and -y is --yes in %j', async (args) => {
    expect(await runRejected(args)).toEqual({ code: 2, text: expect.stringMatching(/\/missing\/a\.yaml[^]*no such file/) });
  });
});

describe('a repeated flag', () => {
  async function warningsFor(...flags: string[]): Promise<readonly string[]> {
    const output = recordedOutput();
    expect(await runCli(['config', 'print', '--to', directory, ...flags], { env: {}, output })).toBe(0);
    return output.errLines;
  }

  test('causes a warning if a value is dropped, and the last one is used', async () => {
    const flags = ['--keep-last', '1', '--keep-last=2'];
    expect(await warningsFor(...flags)).toEqual(['warning: --keep-last is given twice, and only the last value is used']);
    expect(await cluster([], flags)).toMatchObject({ retention: { keepLast: 2 } });
  });

  test('causes a warning if it contradicts itself', async () => {
    expect(await warningsFor('--no-discover', '--discover')).toEqual([expect.stringContaining('both true and false')]);
  });

  test('causes none if it forms a list, or has the same value', async () => {
    expect(await warningsFor('--endpoints', 'a:2379', '--endpoints', 'b:2379', '--keep-last', '1', '--keep-last=1')).toEqual([]);
  });
});
