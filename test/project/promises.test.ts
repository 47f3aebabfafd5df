import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { listPromises } from './promises.ts';

const ROOT = join(import.meta.dirname, '../..');
const RECORD = 'test/fixtures/promises.txt';

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const recorded = read(RECORD).trimEnd().split('\n');

function broken(offered: readonly string[]): string[] {
  const kept = new Set(offered);
  return recorded.filter((line) => !kept.has(line));
}

test('every recorded command, flag, option, code, metric, alert, JSON field and chart value still exists', () => {
  const offered = listPromises(read);
  // Recording only adds lines.
  if (process.env['UPDATE_PROMISES'] === '1')
    writeFileSync(join(ROOT, RECORD), `${[...new Set([...recorded, ...offered])].toSorted().join('\n')}\n`);
  expect(broken(offered)).toEqual([]);
});

test.each([
  ['docs/cli.md', '`--label <text>`', '`--tag <text>`', 'command backup: --label'],
  ['docs/cli.md', '`--cacert <path>`', '`--ca <path>`', 'command status: --cacert'],
  ['docs/cli.md', '[retention](#retention)', '', 'command prune: --keep-last'],
  ['docs/cli.md', '`-y, --yes`', '`--yes`', 'command prune: -y'],
  ['docs/cli.md', '`--drill-folder`', '`--drill-dir`', 'command drill: --drill-folder'],
  ['docs/errors.md', '\n| 130 |', '\n| 131 |', 'every command: exit code 130'],
  ['docs/configuration.md', '`--gs-retries`, ', '', 'option stores.NAME type: gs: retries as --gs-retries'],
  ['docs/configuration.md', '| `appendOnly` |', '| `keep` |', 'option stores.NAME type: local: appendOnly'],
  ['docs/configuration.md', '`retention.keepLast`, ', '', 'option stores.NAME: retention.keepLast'],
  ['docs/configuration.md', '| `--proof-window` |', '| |', 'option clusters.NAME: proof.window as --proof-window'],
  [
    'docs/metrics.md',
    '`etcd_warden_leader` | gauge | `cluster`',
    '`etcd_warden_leader` | gauge | `name`',
    'metric etcd_warden_leader{cluster} gauge',
  ],
  ['deploy/helm/etcd-warden/templates/_rules.tpl', 'EtcdWardenJobFails', 'EtcdWardenJobFailed', 'alert EtcdWardenJobFails'],
  ['docs/json.md', '`tokenFrom`: ', '`tokenFrom`: absent, ', 'json restore --plan: tokenFrom is always present'],
])('a change in %s from %s to %s is noticed', (changed, from, to, line) => {
  expect(broken(listPromises((path) => (path === changed ? read(path).replaceAll(from, to) : read(path))))).toContain(line);
});
