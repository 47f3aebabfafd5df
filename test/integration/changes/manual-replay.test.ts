// @programs etcd-3.6 python3
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { zstdDecompressSync } from 'node:zlib';
import { afterAll, expect, test } from 'vitest';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { recordChanges } from '../../support/backups/change-log.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const SCRIPT =
  /```python replay-by-hand\n(.*?)```/s.exec(readFileSync(new URL('../../../docs/reference/formats.md', import.meta.url), 'utf8'))?.[1] ??
  '';
const directory = temporaryDirectory('by-hand');
afterAll(() => removeDirectory(directory));

test('the documented script replays the change log into another etcd, up to a given revision', async () => {
  await using source = await startCluster({ minor: '3.6', members: 1 });
  await using target = await startCluster({ minor: '3.6', members: 1 });
  const put = (key: string, value: string): Promise<string> => source.etcdctl(['put', '--', key], { input: value });
  await put('kept', 'one\ntwo "three"\u0000');
  await put('-dash', 'x'.repeat(300));
  await put('gone', 'soon');
  await source.etcdctl(['del', 'gone']);
  const [endpoint = ''] = source.endpoints;
  const { revision } = await withMember(source.access(), endpoint, (client) => client.status());
  await put('kept', 'too late');
  const { body } = await recordChanges(source.access(), { from: 1n, lineage: '0123456789abcdef' });
  const [segment, script] = [join(directory, 'segment'), join(directory, 'replay.py')];
  writeFileSync(segment, zstdDecompressSync(body));
  writeFileSync(script, SCRIPT);
  await target.etcdctl(['put', 'gone', 'here']);

  const env = { PATH: `${dirname(program('etcdctl', '3.6'))}:${process.env['PATH']}`, ETCDCTL_ENDPOINTS: target.endpoints[0] };
  expect(execFileSync(program('python3'), [script, String(revision), segment], { env, encoding: 'utf8' })).toBe('3 keys\n');
  const all = (cluster: typeof source, at: string[] = []): Promise<string> => cluster.etcdctl(['get', '', '--from-key', ...at]);
  expect(await all(target)).toBe(await all(source, [`--rev=${revision}`]));
});
