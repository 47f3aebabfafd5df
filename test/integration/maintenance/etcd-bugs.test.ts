// @programs etcd
/** Checks the table of known etcd bugs against real releases. */
import { expect, test } from 'vitest';
import { bugsOf } from '../../../src/etcd/known-bugs.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';

test.each(minorsUnderTest())(
  'etcd %s: a transaction that writes and then reads at a compacted revision makes members diverge as the bug table says',
  async (minor) => {
    await using cluster = await startCluster({ minor, members: 3 });
    for (const value of ['one', 'two', 'three']) await cluster.etcdctl(['put', '/a', value]);
    const { version } = await cluster.members[0]!.status();
    const revision = await cluster.revision();
    await cluster.etcdctl(['compact', String(revision)]);
    const [target] = cluster.members;
    // The transaction has no condition, two success operations and no failure operations.
    const input = `\nput /b new\nget /a --rev=${revision - 1n}\n\n\n`;
    await expect(cluster.etcdctl(['txn'], { endpoints: [target!.endpoint], input })).rejects.toThrow('has been compacted');
    const read = (endpoint: string): Promise<string> => cluster.etcdctl(['get', '/b', '--print-value-only'], { endpoints: [endpoint] });
    const values = await Promise.all(cluster.endpoints.map(async (endpoint) => (await read(endpoint)).trim()));
    const differ = bugsOf(version).some(({ issue }) => issue === '#18667');
    expect(values).toEqual(differ ? ['', 'new', 'new'] : ['', '', '']);
  },
);
