// @programs etcd-3.6 versitygw
import { PutBucketVersioningCommand } from '@aws-sdk/client-s3';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { runDoctor } from '../../../src/doctor/run-checks.ts';
import { lineOf } from '../../../src/step.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { product, type Product } from '../../support/product.ts';
import { startS3FaultProxy, type S3FaultProxy } from '../../support/stores/s3-fault-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const BUCKETS = ['plain', 'versioned', 'locked'] as const;

let directory: string;
let cluster: Cluster;
let gateway: Gateway;
let proxy: S3FaultProxy;
/** The proxy's response to a request for lifecycle rules, which VersityGW does not support. */
let lifecycle: { status: number; code: string; body?: string } | undefined;
/** Likewise for the Object Lock configuration, in which VersityGW has no event hold. */
let objectLock: typeof lifecycle;

beforeAll(async () => {
  directory = temporaryDirectory('doctor-backups');
  [cluster, gateway] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startGateway({ versioning: true })]);
  proxy = await startS3FaultProxy(gateway.endpoint, ({ path }) => {
    if (/[?&]object-lock/.test(path)) return objectLock;
    return /[?&]lifecycle/.test(path) ? lifecycle : undefined;
  });
  await Promise.all(BUCKETS.map((bucket) => gateway.createBucket(bucket, { objectLock: bucket === 'locked' })));
  await gateway.client.send(new PutBucketVersioningCommand({ Bucket: 'versioned', VersioningConfiguration: { Status: 'Enabled' } }));
  await storedIn('plain').backup();
  await storedIn('versioned').backup();
});

beforeEach(() => {
  lifecycle = undefined;
  objectLock = undefined;
  proxy.clear();
});

afterAll(async () => {
  await Promise.all([cluster?.stop(), proxy?.close()]);
  await gateway?.stop();
  removeDirectory(directory);
});

function storedIn(bucket: (typeof BUCKETS)[number]): Product {
  return product({
    directory: join(directory, bucket),
    cluster,
    noDisk: true,
    s3: { gateway: { ...gateway, endpoint: proxy.url }, bucket },
    s3Options: { retries: 0 },
    clusterOptions: { proof: { maxStall: '1m' } },
  });
}

async function runCheck({ config, context }: Product) {
  const requests = proxy.requests.length;
  const memory = { figures: {}, learned: {} };
  const { checks } = await runDoctor(config.clusters['main']!, { by: 'operator', checks: ['backups'], memory }, context());
  return { report: checks[0]!, verbs: proxy.requests.slice(requests).map(({ verb }) => verb) };
}

describe('the doctor and an S3 bucket', () => {
  test('a bucket that accepts writes and deletes has no findings', async () => {
    const { report, verbs } = await runCheck(storedIn('plain'));
    expect(report).toMatchObject({ verdict: 'ok', findings: [], gaps: [] });
    expect(report.measured).toMatch(/^newest complete backup .+ ago \(limit .+\), proved .+ ago, no drill$/);
    expect(verbs).toContain('PutObject');
  });

  test('a bucket that rejects new objects is a finding', async () => {
    proxy.fail({ verb: 'PutObject', times: Infinity, action: { status: 403, code: 'AccessDenied' } });
    const { report } = await runCheck(storedIn('plain'));
    expect(report).toMatchObject({ verdict: 'bad', findings: [{ code: 'store-refuses', subject: 's3' }] });
    expect(report.findings[0]!.measured).toMatch(/^store s3: .*was denied: AccessDenied/);
  });

  test('a bucket that cannot be listed is a finding and a gap', async () => {
    proxy.fail({ verb: 'List', times: Infinity, action: { status: 403, code: 'AccessDenied' } });
    const { report, verbs } = await runCheck(storedIn('plain'));
    expect(report).toMatchObject({
      verdict: 'bad',
      findings: [{ code: 'store-refuses' }],
      gaps: ['the backups, because no store can be listed'],
    });
    expect(verbs).not.toContain('PutObject');
  });

  test('a versioned bucket without a rule that removes old versions is a warning', async () => {
    lifecycle = { status: 404, code: 'NoSuchLifecycleConfiguration' };
    const { report } = await runCheck(storedIn('versioned'));
    expect(report).toMatchObject({
      verdict: 'warn',
      findings: [
        { code: 'old-versions-stay', measured: 'bucket versioned has versioning, and no lifecycle rule that removes old versions' },
      ],
      gaps: [],
    });
    expect(report.findings[0]!.steps![0]!.commands[0]).toMatch(
      /^aws s3api put-bucket-lifecycle-configuration --bucket versioned --endpoint-url http:\S+ --lifecycle-configuration '\{"Rules":\[\{"ID":"etcd-warden-old-versions",/,
    );
  });

  const EXPIRY = '<Expiration><Days>30</Days></Expiration>';

  async function adviceBeside(elements: string) {
    const body = `<LifecycleConfiguration><Rule><ID>own</ID><Status>Enabled</Status>${elements}</Rule></LifecycleConfiguration>`;
    lifecycle = { status: 200, code: '', body };
    const { report } = await runCheck(storedIn('versioned'));
    return report.findings[0]!.steps![0]!.commands;
  }

  test.for([
    ['a prefix beside an empty filter', `<Filter></Filter><Prefix>logs/</Prefix>${EXPIRY}`],
    ['PrefixNotEquals', `<Filter><And><Prefix></Prefix><PrefixNotEquals>main/</PrefixNotEquals></And></Filter>${EXPIRY}`],
    ['Not', `<Prefix></Prefix><Filter><Not><Prefix>main/</Prefix></Not></Filter>${EXPIRY}`],
    ['a tag outside the filter', `<Prefix></Prefix><Tag><Key>scratch</Key><Value>yes</Value></Tag>${EXPIRY}`],
    ['an unknown action', '<Filter/><DelMarkerExpiration><Days>3</Days></DelMarkerExpiration>'],
    ['an unknown empty element', `<Filter><OnlyLatest/></Filter>${EXPIRY}`],
  ])('beside a rule with %s, the advice is only the new rule', async ([, elements]) => {
    expect(await adviceBeside(elements!)).toEqual([expect.stringMatching(/^\{"ID":"etcd-warden-old-versions",/)]);
  });

  test("the command repeats a rule in S3's format with all its elements", async () => {
    const [command] = await adviceBeside(
      '<Filter><And><Prefix>a &amp; b/</Prefix><Tag><Key>k</Key><Value>1</Value></Tag><Tag><Key>l</Key><Value/></Tag></And></Filter>' +
        '<Transition><Days>30</Days><StorageClass>GLACIER</StorageClass></Transition>' +
        '<Expiration><Date>2030-01-01T00:00:00Z</Date></Expiration>',
    );
    expect(JSON.parse(/'(\{.*\})'$/.exec(lineOf(command!))![1]!).Rules[0]).toEqual({
      ID: 'own',
      Status: 'Enabled',
      Filter: {
        And: {
          Prefix: 'a & b/',
          Tags: [
            { Key: 'k', Value: '1' },
            { Key: 'l', Value: '' },
          ],
        },
      },
      Transitions: [{ Days: 30, StorageClass: 'GLACIER' }],
      Expiration: { Date: '2030-01-01T00:00:00.000Z' },
    });
  });

  test('a versioned bucket whose server does not support lifecycle rules is a finding', async () => {
    const { report } = await runCheck(storedIn('versioned'));
    expect(report.findings).toMatchObject([
      { code: 'old-versions-stay', measured: expect.stringContaining('its server does not support lifecycle rules') },
    ]);
  });

  test('unreadable lifecycle rules are a gap, not a finding', async () => {
    lifecycle = { status: 403, code: 'AccessDenied' };
    const { report } = await runCheck(storedIn('versioned'));
    expect(report).toMatchObject({
      verdict: 'unknown',
      findings: [],
      gaps: [expect.stringContaining('allow s3:GetLifecycleConfiguration')],
    });
  });

  test('a default event hold is a warning', async () => {
    const rule =
      '<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><DefaultEventHold><Days>30</Days></DefaultEventHold></DefaultRetention></Rule>';
    const body = `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>${rule}</ObjectLockConfiguration>`;
    objectLock = { status: 200, code: '', body };
    const { report } = await runCheck(storedIn('versioned'));
    expect(report.findings).toContainEqual(expect.objectContaining({ code: 'default-event-hold', subject: 's3' }));
  });

  test('no test object is written to a bucket with Object Lock', async () => {
    lifecycle = { status: 404, code: 'NoSuchLifecycleConfiguration' };
    const { report, verbs } = await runCheck(storedIn('locked'));
    expect(report.findings.map(({ code }) => code)).toEqual(['no-backup', 'old-versions-stay']);
    expect(report.gaps).toEqual(['whether s3 accepts new backups: the bucket has Object Lock, which could keep a test object for years']);
    expect(verbs).not.toContain('PutObject');
  });
});

test("the doctor detects backups that are stored on etcd's disk", async () => {
  const { dataDir } = cluster.members[0]!;
  const stored = product({ directory: join(directory, 'disk'), cluster, clusterOptions: { dataDir } });
  await stored.backup();
  const { report } = await runCheck(stored);
  expect(report.findings).toMatchObject([{ code: 'shared-device', subject: 'disk', measured: expect.stringContaining(dataDir) }]);
});

test('the doctor counts the backups in one store while the other store is unreadable', async () => {
  const twoStores = product({
    directory: join(directory, 'two'),
    cluster,
    s3: { gateway: { ...gateway, endpoint: proxy.url }, bucket: 'plain', prefix: 'two' },
    s3Options: { retries: 0 },
  });
  await twoStores.backup();
  proxy.fail({ verb: 'List', times: Infinity, action: { status: 503, code: 'ServiceUnavailable' } });
  const { report } = await runCheck(twoStores);
  expect(report.findings.map(({ code }) => code)).toEqual(['store-unreachable', 'shared-device']);
  expect(report.measured).toMatch(/^newest verified backup .+ ago/);
});
