// @programs etcd-3.6 versitygw
/** Cron mails whatever a command writes to standard error, so a warning for a correct call comes every night. */
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { DEFAULT_FILE } from '../../../src/config/load/default-file.ts';
import { OPENSSH_KEY, OPENSSH_PUBLIC } from '../../support/backups/signing-keys.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { runBesideFile } from '../../support/default-file.ts';
import { runWarden, type WardenResult } from '../../support/run-warden.ts';
import { type Gateway, startGateway } from '../../support/stores/s3-gateway.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

interface Call {
  readonly line: string;
  /** The file that shows this line. */
  readonly shownIn?: string;
  /** What a host without a configuration adds to a line that relies on one. */
  readonly withoutFile?: string;
  /** The warning that is due on the first run. */
  readonly atFirst?: RegExp;
}

const RETENTION = '--keep-within 2d --keep-daily 7 --keep-weekly 5 --keep-monthly 12';
const OWN_STORE = '--to /srv/own --cluster prod';
const METRICS_FILE = '/var/lib/node_exporter/textfile/etcd-warden/etcd-warden.prom';

/** A call may read what an earlier one has stored. */
const CALLS: readonly Call[] = [
  { line: 'backup --prune', shownIn: 'docs/reference/once.md', withoutFile: `${OWN_STORE} ${RETENTION}` },
  { line: 'run --once', shownIn: 'systemd/etcd-warden-once.service', withoutFile: `${OWN_STORE} ${RETENTION}` },
  { line: `backup --metrics-file ${METRICS_FILE}`, withoutFile: OWN_STORE },
  { line: `run --once --metrics-file ${METRICS_FILE}`, shownIn: 'docs/guides/monitoring.md', withoutFile: `${OWN_STORE} ${RETENTION}` },
  { line: 'list --cluster prod --json', shownIn: 'docs/reference/cli.md', withoutFile: '--from /srv/own' },
  { line: 'drill', shownIn: 'docs/guides/report.md', withoutFile: '--from /srv/own --drill-shared-disk' },
  { line: 'maintain --endpoints 127.0.0.1:2379', shownIn: 'docs/reference/cli.md' },
  { line: `run --once --to /srv/backups ${RETENTION}`, shownIn: 'docs/reference/cli.md' },
  { line: `run --once --endpoints 127.0.0.1:2379 --to /var/backups/etcd ${RETENTION}`, shownIn: 'docs/reference/once.md' },
  {
    line: 'backup --to /var/backups/etcd --heartbeat-url-file /etc/credstore/etcd-warden.heartbeat-url',
    shownIn: 'docs/guides/monitoring.md',
  },
  { line: 'backup --endpoints SECOND --to /srv/second' },
  { line: 'backup --endpoints SECOND --to /srv/named --cluster main' },
  // Backups named `default` could be a mirror of the file's only cluster, so they would need its signature.
  { line: 'export latest /srv/second-RUN.db --from /srv/second --no-config' },
  { line: 'import /srv/second-1.db --to /srv/archive' },
  { line: 'backup --endpoints SECOND --to s3://bucket/HOST/etcd.bak --prune --keep-last 1', atFirst: /looks like a file name/ },
];

const ROOT = join(import.meta.dirname, '../../..');
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

type Environment = Readonly<Record<string, string>>;

function runAsProcess(args: readonly string[], env: Environment, file: string): Promise<WardenResult> {
  const hook = `${file}.cjs`;
  writeFileSync(
    hook,
    `const fs = require('node:fs');
    for (const name of ['statSync', 'openSync']) {
      const call = fs[name];
      fs[name] = (path, ...rest) => call(path === '${DEFAULT_FILE}' ? ${JSON.stringify(file)} : path, ...rest);
    }`,
  );
  return runWarden(args, { env: { ...env, NODE_OPTIONS: `--require ${JSON.stringify(hook)}` } });
}

let own: Cluster;
let second: Cluster;
let gateway: Gateway;
let receiver: Awaited<ReturnType<typeof startReceiver>>;

beforeAll(async () => {
  const startEtcd = (): Promise<Cluster> => startCluster({ minor: '3.6', members: 1 });
  [own, second, gateway, receiver] = await Promise.all([startEtcd(), startEtcd(), startGateway(), startReceiver()]);
  await Promise.all([gateway.createBucket('bucket'), own.etcdctl(['put', 'a', 'b']), second.etcdctl(['put', 'a', 'b'])]);
});
afterAll(() => Promise.all([own?.stop(), second?.stop(), gateway?.stop(), receiver?.close()]));

test('the table has the timers, and the examples of the manual for timers and scripts', () => {
  const timers = globSync('systemd/etcd-warden-*.service', { cwd: ROOT }).map(
    (unit) => /^ExecStart=etcd-warden (.*)/m.exec(read(unit))![1],
  );
  const examples = read('docs/reference/cli.md').matchAll(/# .*\b(?:timer|cron|scripts)\b.*\n +etcd-warden (.*)/g);
  const lines = [...timers, ...Array.from(examples, ([, line]) => line)];
  expect(CALLS.map(({ line }) => line)).toEqual(expect.arrayContaining(lines));
  for (const { line, shownIn } of CALLS) if (shownIn !== undefined) expect(read(shownIn)).toContain(`etcd-warden ${line}`);
});

describe.each([{ host: 'with' }, { host: 'without' }])('correct unattended calls stay silent $host a configuration', ({ host }) => {
  const hasFile = host === 'with';
  let directory: string;

  function writeSecret(name: string, text: string): string {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  }

  beforeAll(async () => {
    directory = temporaryDirectory('unattended');
    writeSecret('etcd-warden.heartbeat-url', receiver.url);
    if (!hasFile) return;
    const identity = await generateIdentity();
    const prod = {
      endpoints: own.endpoints,
      retention: { keepLast: 5 },
      drill: { sharedDisk: true },
      encryption: { recipients: [await identityToRecipient(identity)], identityFile: writeSecret('identity', identity) },
      signing: { keyFile: writeSecret('signing-key', OPENSSH_KEY), trusted: [OPENSSH_PUBLIC] },
    };
    writeSecret('config.yaml', JSON.stringify({ clusters: { prod }, stores: { disk: { type: 'local', path: join(directory, 'own') } } }));
  });

  function argsOf({ line, withoutFile }: Call, run: number): string[] {
    const whole = hasFile || withoutFile === undefined ? line : `${line} ${withoutFile}`;
    const args = whole
      .replaceAll(/ \/\S*\//g, ` ${directory}/`)
      .replace('127.0.0.1:2379', own.endpoints[0]!)
      .replace('SECOND', second.endpoints[0]!)
      .replace('HOST', host)
      .replace('RUN', String(run))
      .split(' ');
    if (!line.includes('s3://')) return args;
    const keys = [
      '--s3-access-key-id-file',
      writeSecret('id', gateway.accessKey),
      '--s3-secret-access-key-file',
      writeSecret('secret', gateway.secretKey),
    ];
    return [...args, '--s3-endpoint', gateway.endpoint, ...keys];
  }

  /** @returns the warnings, notes and errors of the command and of its log */
  async function runCall(call: Call, run: number): Promise<string[]> {
    // The environment variable stands for the default port, which a test cannot use.
    const endpoints = call.line.includes('--endpoints') ? {} : { ETCDCTL_ENDPOINTS: own.endpoints[0]! };
    const env = { STATE_DIRECTORY: join(directory, 'state'), ...endpoints };
    // The jobs of `run` are processes, which start fast only from the bundle.
    const start = call.line.startsWith('run ') ? runAsProcess : runBesideFile;
    const { code, stdout, stderr } = await start(argsOf(call, run), env, join(directory, 'config.yaml'));
    expect(code, stdout + stderr).toBe(0);
    return stderr.split('\n').filter((line) => /^(?:warning|note|error):|"level":"(?:warn|error)"/.test(line));
  }

  test.each(CALLS)('$line', async (call) => {
    const first = await runCall(call, 1);
    if (call.atFirst !== undefined) expect(first.join('\n')).toMatch(call.atFirst);
    expect(await runCall(call, 2)).toEqual([]);
  });
});
