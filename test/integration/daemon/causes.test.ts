// @programs etcd-3.6 versitygw prometheus
/** Crosses the everyday causes with every surface. etcd has quorum and the store has a backup, and no surface may deny either. */
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, type ExpectStatic, test } from 'vitest';
import { stringify } from 'yaml';
import type { ReadyReport } from '../../../src/http/types.ts';
import { FINDINGS, type FindingCode } from '../../../src/telemetry/findings/findings.ts';
import { variants } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { type DeadHost, dropPackets } from '../../support/etcd/dead-host.ts';
import { type TestCertificates, writeCertificates } from '../../support/network/certificates.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { freePorts, until } from '../../support/processes.ts';
import { runPromtool } from '../../support/promtool.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { type Daemon, runWarden, startDaemon } from '../../support/run-warden.ts';
import { type Gateway, startGateway } from '../../support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const RULES = join(import.meta.dirname, '../../../deploy/prometheus/etcd-warden.rules.yaml');
/** A DNS label has at most 63 bytes, so this name fails to resolve without a query. */
const UNRESOLVABLE = `${'x'.repeat(64)}.invalid`;
const EXPIRED = { notBefore: new Date('2020-01-01'), notAfter: new Date('2021-01-01') };

const DENIES_QUORUM = /no.quorum|(?<!only if it is not running: )start etcd/i;
const DENIES_BACKUPS = /no-backup|(is|are|main) (critical )?no (complete |verified )?backup|no backups of|Newest none|not protected/i;

type Settings = Readonly<Record<string, unknown>>;

interface Fault {
  readonly cluster?: Settings;
  readonly store?: Settings;
}

interface Cause {
  readonly name: string;
  /** What etcd-warden cannot get at. */
  readonly blocks: 'etcd' | 'snapshot' | 'bucket' | 'disk';
  /** @param site the directory of this case, which has its store in `disk` */
  readonly inject: (site: string) => Fault;
  /** Every surface must name the cause. */
  readonly named: RegExp;
  /** The finding that comes first. */
  readonly finding: FindingCode;
  /** All critical alerts that fire. */
  readonly alerts: readonly string[];
}

/** The commands that need what is blocked. */
const FAILING_COMMANDS: Readonly<Record<Cause['blocks'], readonly string[]>> = {
  etcd: ['status', 'doctor', 'backup'],
  snapshot: ['doctor --strict', 'backup'],
  bucket: ['status', 'doctor', 'backup', 'list'],
  disk: ['status', 'doctor', 'backup', 'list'],
};

const OF_ETCD = { blocks: 'etcd', finding: 'cluster-unreachable', alerts: ['EtcdWardenClusterUnreachable'] } as const;
const OF_BUCKET = { blocks: 'bucket', finding: 'backups-unknown', alerts: ['EtcdWardenBackupsUnknown'] } as const;

let directory: string;
let certificates: TestCertificates;
let etcd: Cluster;
let gateway: Gateway;
let firewall: DeadHost;
let blockedPort: number;

const CAUSES: readonly Cause[] = [
  {
    ...OF_ETCD,
    name: 'an expired client certificate',
    inject: () => {
      const files = certificates.write('expired', certificates.authority.issue({ commonName: 'root', ...EXPIRED }));
      return { cluster: { tls: { caFile: certificates.tls.caFile, ...files } } };
    },
    named: /certificate.* expired/,
  },
  {
    ...OF_ETCD,
    name: 'a wrong password',
    inject: (site) => ({ cluster: { passwordFile: secretFile(site, 'wrong') } }),
    named: /invalid user ID or password/,
  },
  {
    name: 'a user without the root role',
    blocks: 'snapshot',
    // Only a due backup shows the daemon that the role is missing.
    inject: () => ({ cluster: { user: 'reader', backup: { schedule: '*/5 * * * * *', maxAge: '1h' } } }),
    named: /user reader lacks the root role/,
    finding: 'backup-failed',
    alerts: [],
  },
  {
    ...OF_ETCD,
    name: 'an endpoint that does not resolve',
    inject: () => ({ cluster: { endpoints: [`https://${UNRESOLVABLE}:2379`] } }),
    named: /Name resolution failed/,
  },
  {
    ...OF_ETCD,
    name: 'a firewall in front of etcd',
    inject: () => ({ cluster: { endpoints: [`https://127.0.0.1:${blockedPort}`], dialTimeout: '1s' } }),
    named: /no connection to \S+ within/,
  },
  {
    ...OF_BUCKET,
    name: 'a wrong secret key of the bucket',
    inject: (site) => ({ store: { secretAccessKeyFile: secretFile(site, 'wrong-secret-key') } }),
    named: /SignatureDoesNotMatch/,
  },
  {
    name: 'a disk that is not mounted',
    blocks: 'disk',
    inject: (site) => {
      renameSync(join(site, 'disk'), join(site, 'unmounted'));
      // A link to another directory stands for the mount point: it is not where the backups were.
      mkdirSync(join(site, 'mount-point'));
      symlinkSync(join(site, 'mount-point'), join(site, 'disk'));
      return {};
    },
    named: /mount/,
    finding: 'store-missing',
    alerts: ['EtcdDoctorStoreMissing', 'EtcdWardenBackupsUnknown'],
  },
];

const FURTHER_CAUSES: readonly Cause[] = [
  {
    ...OF_ETCD,
    name: 'a wrong CA',
    inject: () => ({ cluster: { tls: { ...clientTls(), caFile: certificates.untrustedCaFile } } }),
    named: /untrusted CA|not signed by|was signed by .* does not contain/,
  },
  {
    ...OF_BUCKET,
    name: 'a bucket that does not resolve',
    // With the default retries, each command would wait about a minute for the name.
    inject: () => ({ store: { endpoint: `https://${UNRESOLVABLE}`, retries: 1 } }),
    named: /ENOTFOUND|EAI_|EINVAL/,
  },
];

beforeAll(async () => {
  directory = temporaryDirectory('causes');
  certificates = writeCertificates(directory, { clientCertRequired: true });
  [etcd, gateway] = await Promise.all([startCluster({ minor: '3.6', members: 1, tls: certificates.tls, auth: true }), startGateway()]);
  [blockedPort] = (await freePorts(1)) as [number];
  [firewall] = await Promise.all([
    dropPackets([blockedPort]),
    gateway.createBucket('backups'),
    etcd.etcdctl(['user', 'add', 'reader:root']),
  ]);
});
afterAll(async () => {
  await Promise.all([etcd?.stop(), gateway?.stop(), firewall?.powerOn()]);
  removeDirectory(directory);
});

describe.concurrent('a cause is named, and what cannot be seen is not reported as absent', () => {
  test.for(variants(CAUSES, FURTHER_CAUSES))('$name', { timeout: 240_000 }, async (cause, { expect, onTestFinished }) => {
    const site = temporaryDirectory('cause');
    const receiver = await startReceiver();
    onTestFinished(() => receiver.close());
    const file = join(site, 'config.yaml');
    writeFileSync(file, JSON.stringify(configOf(cause, site, {})));
    const first = await runInProcess(['backup', '--config', file]);
    expect(first.code, first.stderr).toBe(0);

    const config = { ...configOf(cause, site, cause.inject(site)), notify: notifyOf(site, receiver.url) };
    writeFileSync(file, JSON.stringify(config));
    function expectCause(surface: string, text: string): void {
      expect.soft(text, surface).toMatch(cause.named);
      expect.soft(text, surface).not.toMatch(DENIES_QUORUM);
      expect.soft(text, surface).not.toMatch(DENIES_BACKUPS);
    }
    function expectNotified(surface: string, code: FindingCode): void {
      const { text, notices } = notificationOf(receiver.heard.splice(0)[0]!.body);
      expectCause(surface, text);
      expect.soft(notices[0], surface).toMatchObject({ code });
    }

    for (const command of FAILING_COMMANDS[cause.blocks]) {
      const { code, stdout, stderr } = await runInProcess([...command.split(' '), '--config', file]);
      expect.soft(code, command).not.toBe(0);
      expectCause(command, `${stdout}\n${stderr}`);
    }

    expectNotified('the notification of backup', 'backup-failed');

    const once = await runWarden(['run', '--once', '--config', file]);
    expect.soft(once.code, 'run --once').not.toBe(0);
    expectCause('run --once', once.stdout);
    expectNotified('the notification of run --once', cause.finding);

    await using daemon = await startDaemon(config);
    await untilReported(daemon, cause.finding);
    const ready = await daemon.get('/readyz');
    if (cause.blocks === 'snapshot') expect.soft(ready.status, 'a recent backup keeps the daemon ready').toBe(200);
    else {
      expectCause('/readyz', ready.body);
      expect.soft((JSON.parse(ready.body) as ReadyReport).reasons[0], '/readyz').toMatchObject({ code: cause.finding });
    }
    expectCause('the status page', await readPage(daemon));
    await until(() => receiver.heard.length > 0, daemon.output);
    expectNotified('the notification of the daemon', cause.finding);
    await expectAlerts(daemon, cause.alerts, site, expect);
  });

  test('the certificate of a running etcd expires under the daemon', { timeout: 240_000 }, async ({ expect, onTestFinished }) => {
    const site = temporaryDirectory('cause');
    const own = writeCertificates(site);
    const receiver = await startReceiver();
    onTestFinished(() => receiver.close());
    await using cluster = await startCluster({ minor: '3.6', members: 1, tls: own.tls });
    await using daemon = await startDaemon({
      clusters: { main: { endpoints: cluster.endpoints, tls: { caFile: own.tls.caFile } } },
      stores: { main: { type: 'local', path: join(site, 'disk') } },
      notify: notifyOf(site, receiver.url),
    });
    await until(async () => (await daemon.get('/readyz')).status === 200, daemon.output);

    // etcd reads the files for each new connection.
    own.write('server', own.authority.issue({ commonName: 'etcd', names: ['127.0.0.1'], ...EXPIRED }));
    await untilReported(daemon, 'cluster-unreachable');
    const notified = (): string | undefined =>
      receiver.heard.map(({ body }) => notificationOf(body).text).find((text) => text.includes('cluster-unreachable'));
    await until(async () => (await readPage(daemon)) !== '' && notified() !== undefined, daemon.output);
    expect(notified()).toMatch(/critical.*its certificate has expired.*Next: renew the server certificate/);
    expect(notified()).not.toMatch(DENIES_QUORUM);
  });
});

function clientTls(): Settings {
  const { caFile, certFile, keyFile } = certificates.tls;
  return { caFile, certFile, keyFile };
}

function secretFile(site: string, secret: string): string {
  const file = join(site, `secret-${Buffer.from(secret).toString('hex')}`);
  writeFileSync(file, secret, { mode: 0o600 });
  return file;
}

function notifyOf(site: string, url: string): Settings {
  return { webhookUrlFile: secretFile(site, url), after: '0s' };
}

function configOf({ blocks }: Cause, site: string, fault: Fault): Settings {
  const { endpoint, region, accessKey, secretKey } = gateway;
  const keys = { accessKeyIdFile: secretFile(site, accessKey), secretAccessKeyFile: secretFile(site, secretKey) };
  const bucket = { type: 's3', endpoint, region, bucket: 'backups', prefix: site.replaceAll(/\W/g, ''), pathStyle: true, ...keys };
  const store = blocks === 'bucket' ? bucket : { type: 'local', path: join(site, 'disk') };
  // The cases share one etcd, and must not wait for each other's lock.
  const cluster = {
    endpoints: etcd.endpoints,
    tls: clientTls(),
    user: 'root',
    passwordFile: secretFile(site, 'root'),
    coordinate: false,
    retention: { keepLast: 5 },
  };
  return {
    clusters: { main: { ...cluster, ...fault.cluster } },
    stores: { main: { ...store, ...fault.store } },
    stateDir: join(site, 'state'),
  };
}

function notificationOf(body: string): { readonly text: string; readonly notices: readonly unknown[] } {
  return JSON.parse(body) as ReturnType<typeof notificationOf>;
}

/** Returns the text of the page. While it is being viewed, the daemon probes etcd every few seconds. */
async function readPage(daemon: Daemon): Promise<string> {
  const { body } = await daemon.get('/');
  return body.replaceAll(/<(style|script)[^]*?<\/\1>|<[^>]+>/g, ' ').replaceAll(/\s+/g, ' ');
}

/** Also waits for the first listing. The page and the metrics are cached, so they are the last to show the finding. */
async function untilReported(daemon: Daemon, code: FindingCode): Promise<void> {
  await until(async () => {
    const isListed = (await daemon.metric('etcd_warden_store_reachable')) !== undefined;
    const isExported = (await daemon.metric('etcd_warden_finding', { code })) === 1;
    const page = await readPage(daemon);
    return isListed && isExported && page.toLowerCase().includes(FINDINGS[code].title) && !page.includes('being listed');
  }, daemon.output);
}

/** Evaluates the shipped rules as if the daemon exported its current metrics for over an hour. */
async function expectAlerts(daemon: Daemon, names: readonly string[], site: string, expect: ExpectStatic): Promise<void> {
  const { body } = await daemon.get('/metrics');
  // Prometheus drops empty labels when it scrapes.
  const samples = body.replaceAll(/\w+="",|,\w+=""/g, '').matchAll(/^(etcd_warden_\w+)(?:\{(.*)\})? (\S+)$/gm);
  const series = Array.from(samples, ([, name, labels = '', value]) => ({
    series: `${name}{instance="a",${labels}}`,
    values: `${value}x15`,
  }));
  const expr = 'group by (alertname) (ALERTS{alertstate="firing",severity="critical"})';
  const query = { expr, eval_time: '70m', exp_samples: names.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })) };
  const file = join(site, 'alerts.test.yaml');
  const tests = [{ interval: '5m', input_series: series, promql_expr_test: [query] }];
  writeFileSync(file, stringify({ rule_files: [RULES], evaluation_interval: '5m', tests }));
  expect(await runPromtool(['test', 'rules', file])).toContain('SUCCESS');
}
