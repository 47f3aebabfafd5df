// @programs age etcd versitygw zstd
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { minorsUnderTest, program, type EtcdMinor } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { product } from '../../support/product.ts';

/** The commands from the documentation that operators will type in an emergency. They are executed here verbatim. */
const MANUAL_RECOVERY_SCRIPT =
  /```sh recover-by-hand\n(.*?)```/s.exec(readFileSync(new URL('../../../docs/reference/formats.md', import.meta.url), 'utf8'))?.[1] ?? '';

let gateway: Gateway;
beforeAll(async () => {
  gateway = await startGateway();
  await gateway.createBucket('backups');
});
afterAll(() => gateway?.stop());

describe.each(minorsUnderTest())('etcd %s', (minor) => {
  let cluster: Cluster;
  const directory = mkdtempSync(join(tmpdir(), 'warden-matrix-'));
  const identity = join(directory, 'identity.txt');
  beforeAll(async () => {
    cluster = await startCluster({ minor, members: 1 });
    await cluster.fill({ keys: 500, valueBytes: 3000, seed: 7, compressible: true });
    // Add edge cases: an empty value and a very large value.
    await cluster.etcdctl(['put', 'empty', '']);
    await cluster.etcdctl(['put', '--', 'large'], { input: Buffer.alloc(1_500_000, 'x') });
    execFileSync(program('age-keygen'), ['-o', identity], { stdio: 'ignore' });
  });
  afterAll(async () => {
    await cluster?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  test.each(['plain', 'encrypted'] as const)(
    '%s: a backup is recovered manually with only zstd, age and etcdutl, and has the revision that its manifest records',
    async (kind) => {
      const recipient = /public key: (\S+)/.exec(readFileSync(identity, 'utf8'))?.[1] ?? '';
      const subject = product({
        directory: join(directory, kind),
        cluster,
        s3: { gateway, bucket: 'backups', prefix: `${kind}-${minor}` },
        clusterOptions: { encryption: kind === 'encrypted' ? { recipients: [recipient] } : {}, coordinate: false },
      });
      const before = await cluster.members[0]!.status();
      const result = await subject.backup();
      expect(result).toMatchObject({
        outcome: 'complete',
        revision: String(before.revision),
        stores: [{ outcome: 'stored' }, { outcome: 'stored' }],
      });

      const data = join(subject.disk, 'main', `${result.id}.db.zst${kind === 'encrypted' ? '.age' : ''}`);
      const fromS3 = readFileSync(
        join(gateway.root, 'backups', `${kind}-${minor}`, 'main', `${result.id}.db.zst${kind === 'encrypted' ? '.age' : ''}`),
      );
      expect(fromS3.equals(readFileSync(data))).toBe(true);

      const out = join(directory, `out-${kind}`);
      recoverManually(minor, {
        DATA: data,
        IDENTITY: identity,
        OUT: out,
        MANIFEST: join(subject.disk, 'main', `${result.id}.r${result.revision}.json`),
      });
      const restored = await startCluster({ minor, members: 1, dataDir: join(out, 'default.etcd'), flags: ['--force-new-cluster'] });
      try {
        const status = await restored.members[0]!.status();
        expect(Number(status.revision)).toBeGreaterThanOrEqual(Number(result.revision));
        const left = await restored.etcdctl(['get', '', '--prefix', '--keys-only', '--write-out=json']);
        expect(JSON.parse(left)).toMatchObject({ count: 502 });
      } finally {
        await restored.stop();
      }
    },
  );
});

/** Only the documented tools are on PATH. etcd 3.4 has no etcdutl, so its etcdctl is used instead. */
function recoverManually(minor: EtcdMinor, variables: Readonly<Record<string, string>>): void {
  mkdirSync(variables['OUT']!, { recursive: true });
  const script = join(variables['OUT']!, 'recover.sh');
  writeFileSync(script, MANUAL_RECOVERY_SCRIPT);
  const etcdutl = minor === '3.4' ? program('etcdctl', minor) : program('etcdutl', minor);
  const path = [dirname(program('age')), dirname(program('zstd')), '/usr/bin', '/bin'].join(':');
  execFileSync('/bin/sh', [script], { env: { ...variables, PATH: path, ETCDUTL: etcdutl, ETCDCTL_API: '3' }, stdio: 'pipe' });
}
