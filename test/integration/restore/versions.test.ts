// @programs etcd
/** Tests that etcd starts on the backup of another release, for every pair of releases that a restore accepts. */
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { chooseMinor } from '../../../src/restore/build/release.ts';
import { checkRestored } from '../../../src/restore/check/check.ts';
import { ETCD_MINORS, minorsUnderTest, type EtcdMinor } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { rebuild } from '../../support/restore/rebuild.ts';
import { newSites, startRestored } from '../../support/restore/restored-cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const { signal } = new AbortController();

let directory: string;
beforeAll(() => {
  directory = temporaryDirectory('restore-versions');
  return () => removeDirectory(directory);
});

function accepts(from: EtcdMinor, to: EtcdMinor): boolean {
  try {
    return chooseMinor({ requested: to, backup: `${from}.1`, head: undefined, installed: undefined }).minor === to;
  } catch {
    return false;
  }
}

describe.each(minorsUnderTest())('a snapshot of etcd %s', (from) => {
  const later = ETCD_MINORS.filter((to) => to >= from);

  test('can be restored for the same or any later release, but not for an earlier one', async () => {
    expect(ETCD_MINORS.filter((to) => accepts(from, to))).toEqual(later);
    const file = join(directory, `${from}.db`);
    {
      await using source = await startCluster({ minor: from });
      await source.fill({ keys: 50, valueBytes: 100 });
      await source.etcdctl(['put', 'kept', 'value']);
      await source.etcdctl(['snapshot', 'save', file]);
    }
    for (const to of later.filter((minor) => minorsUnderTest().includes(minor))) {
      for (const builder of ['native', 'etcdutl'] as const) {
        const sites = await newSites(1, join(directory, `${from}-${to}-${builder}`));
        const { record } = await rebuild({ file, minor: to, sites, builder });
        await using restored = await startRestored({ minor: to, sites, token: record.token });
        const check = await checkRestored({ compareRecord: record, access: restored.access(), signal, progress: () => {} });
        expect(check, `${to}, ${builder}`).toMatchObject({ outcome: 'restored' });
        expect(await restored.etcdctl(['get', 'kept', '--print-value-only'])).toBe('value\n');
        expect(await restored.etcdctl(['put', 'kept', 'later'])).toBe('OK\n');
        // The member keeps working after a compaction, a defragmentation, a kill and a restart.
        const [member] = restored.members;
        await restored.etcdctl(['compact', String((await member!.status()).revision)]);
        await restored.etcdctl(['defrag']);
        await member!.kill();
        await member!.restart();
        expect(await restored.etcdctl(['get', 'kept', '--print-value-only'])).toBe('later\n');
      }
    }
  });
});
