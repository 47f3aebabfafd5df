// @programs etcd-3.6
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import type { Symptom } from '../../../src/member/replace/types.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { product, type Product } from '../../support/product.ts';
import { runWarden } from '../../support/run-warden.ts';
import { fakeSystemd, type FakeSystemd } from '../../support/fake-systemd.ts';
import { BREAKS, expectReplaced, oldData, openReplacement, runReplacement } from '../../support/etcd/member-replacement.ts';

/** Triggers a raft snapshot after a few writes. */
const FLAGS = ['--snapshot-count=50'];

const CORRUPT = 'its data is not that of the others and CORRUPT is armed';
const SILENT_CORRUPTION = 'its data is not that of the others, and nothing says so';

/** The symptom that the diagnosis must include for each kind of breakage. */
const SYMPTOMS: Readonly<Record<keyof typeof BREAKS, Symptom['code']>> = {
  'its disk is gone': 'disk-gone',
  'the database of its raft snapshot is missing': 'snapshot-db',
  'its write-ahead log is damaged': 'damaged-wal',
  'its database is damaged': 'damaged-db',
  'it was started as a new cluster': 'other-cluster',
  'it was restored alone from a backup': 'cluster-id-mismatch',
  [SILENT_CORRUPTION]: 'different-data',
  [CORRUPT]: 'different-data',
};

/** What an inspection of the data directory reports while etcd is not running. */
const DATA_DIR_MESSAGES: Readonly<Record<string, RegExp>> = {
  'its disk is gone': /contains no data/,
  'the database of its raft snapshot is missing': /is older than its raft snapshot/,
  'its database is damaged': /is not a bbolt database/,
};

// etcd waits seven seconds when the first messages of a new member are lost, so the tests alternate between two clusters.
describe('member replace brings back a member of 3.6', () => {
  const lanes: { cluster: Cluster; turn: Promise<unknown> }[] = [];
  let directory: string;
  let systemd: FakeSystemd;

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'warden-replace-'));
    systemd = await fakeSystemd(directory);
    vi.stubEnv('PATH', `${systemd.bin}:${process.env['PATH']}`);
    await Promise.all(
      [0, 1].map(async () => {
        const cluster = await startCluster({ minor: '3.6', members: 3, flags: FLAGS, changing: true });
        lanes.push({ cluster, turn: cluster.fill({ keys: 200, valueBytes: 100 }) });
      }),
    );
  });
  afterAll(async () => {
    vi.unstubAllEnvs();
    await Promise.all(lanes.map(({ cluster }) => cluster.stop()));
    await systemd?.[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true, force: true });
  });

  /** The hashes identify the corrupt member, and any other member that rejoined now could copy its data. */
  async function expectOthersRefused(subject: Product): Promise<void> {
    const task = await openReplacement({ product: subject, member: 'm1', request: { healthy: true } });
    await task.close();
    expect(task.preview.gates).toContainEqual(
      expect.objectContaining({
        rule: 'corrupt-elsewhere',
        verdict: 'refused',
        message: expect.stringContaining('data of m3 may be corrupt'),
      }),
    );
  }

  async function bringBack(how: string, cluster: Cluster, own: string): Promise<void> {
    const member = cluster.members[2]!;
    const { unit, environmentFile } = systemd.unit(cluster, member, FLAGS);
    const settings = readFileSync(environmentFile, 'utf8');
    const subject = product({ directory: own, cluster, clusterOptions: { dialTimeout: '2s' } });
    const gone = (await member.status()).memberId;
    const before = oldData(member).length;
    await BREAKS[how]!(member, cluster, own);
    if (how === CORRUPT || how === SILENT_CORRUPTION) await expectOthersRefused(subject);
    const expected = DATA_DIR_MESSAGES[how];
    if (expected !== undefined) {
      // On the broken host, with only its own address, the files show what is wrong and the hint says which endpoint to use.
      const args = ['member', 'replace', 'm3', '--dry-run', '--data-dir', member.dataDir];
      const alone = await runWarden([...args, '--endpoints', member.endpoint]);
      expect(alone).toMatchObject({ code: 1, stderr: expect.stringMatching(expected) });
      expect(alone.stderr).toContain('specify a healthy member with --endpoints');
      const viaHealthy = await runWarden([...args, '--endpoints', cluster.endpoints[0]!]);
      expect(viaHealthy.code, viaHealthy.stderr).toBe(0);
      expect(viaHealthy.stdout.replaceAll(/\s+/g, ' ')).toMatch(expected);
    }
    const writer = cluster.writer({ perSecond: 50 });
    const { task, result } = await runReplacement({
      product: subject,
      member: 'm3',
      request: { dataPaths: { dataDir: member.dataDir, walDir: undefined }, managedBy: { unit, environmentFile } },
    });
    const { written } = await writer.stop();
    expect(task.preview.symptoms.map(({ code }) => code)).toContain(SYMPTOMS[how]);
    // While CORRUPT is active etcd accepts no writes, and only an operator may disarm it.
    if (how === CORRUPT) {
      expect(result.warnings.join('\n')).toContain('alarm disarm');
      expect(await cluster.alarms()).toEqual([{ type: 'CORRUPT', memberId: gone }]);
      await cluster.disarmAlarms();
    } else expect(written).toBeGreaterThan(10);
    await expectReplaced(cluster, gone);
    expect(oldData(member).length - before).toBe(how === 'its disk is gone' ? 0 : 1);
    expect(readFileSync(environmentFile, 'utf8')).toBe(settings.replace('STATE="new"', 'STATE="existing"'));
  }

  // The timeout counts from the start of the first test, and each test waits for its turn.
  test.concurrent.each(Object.keys(BREAKS).map((how, index) => ({ how, index })))(
    'when $how',
    { timeout: 360_000 },
    async ({ how, index }) => {
      const lane = lanes[index % 2]!;
      const work = lane.turn.then(() => bringBack(how, lane.cluster, join(directory, String(index))));
      // The next test runs even if this one fails.
      lane.turn = work.catch(() => undefined);
      await work;
    },
  );
});
