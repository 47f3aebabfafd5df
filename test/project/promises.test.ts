/** Compares the reference pages with those of the last release. docs/reference/compatibility.md states the promise. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { LAST_RELEASE, readFromCommit } from '../support/releases.ts';
import { findUnannounced, listPromises, REFERENCE_PAGES } from './promises.ts';

const ROOT = join(import.meta.dirname, '../..');

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const released = new Map<string, string>();
const readReleased = (path: string): string => released.get(path)!;

beforeAll(async () => {
  for (const path of [...REFERENCE_PAGES, 'package.json']) released.set(path, await readFromCommit(LAST_RELEASE, path));
});

/** Returns the sections above the first one whose heading ends with the last release. */
function newSections(changelog: string): string {
  const { version } = JSON.parse(readReleased('package.json')) as { version: string };
  const [above, below] = changelog.split(new RegExp(`^## (?:.* )?${version.replaceAll('.', '\\.')}$`, 'm'));
  expect(below, `the section of ${version} in the changelog`).toBeDefined();
  return above!;
}

function unannouncedAfterEdit([changed, from, to]: readonly [string, string, string], changelog: string): string[] {
  const edited = listPromises((path) => (path === changed ? readReleased(path).replaceAll(from, to) : readReleased(path)));
  return findUnannounced(listPromises(readReleased), edited, changelog);
}

test('a command, flag, option, code, metric, alert, JSON field or chart value vanishes only if the changelog names it', () => {
  expect(findUnannounced(listPromises(readReleased), listPromises(read), newSections(read('CHANGELOG.md')))).toEqual([]);
});

test.each([
  ['docs/reference/cli.md', '`--label <text>`', '`--tag <text>`', 'command backup: --label', '`--label`'],
  ['docs/reference/cli.md', '`--cacert <path>`', '`--ca <path>`', 'command status: --cacert', '`status --cacert FILE`'],
  ['docs/reference/cli.md', '[retention](#retention)', '', 'command prune: --keep-last', '`--keep-last`'],
  ['docs/reference/cli.md', '`-y, --yes`', '`--yes`', 'command prune: -y', '`-y`'],
  ['docs/reference/cli.md', '`--drill-folder`', '`--drill-dir`', 'command drill: --drill-folder', '`--drill-folder`'],
  ['docs/reference/errors.md', '\n| 130 |', '\n| 131 |', 'every command: exit code 130', 'exit code 130'],
  ['docs/reference/configuration.md', '`--gs-retries`, ', '', 'option stores.NAME type: gs: retries as --gs-retries', '`--gs-retries`'],
  ['docs/reference/configuration.md', '| `appendOnly` |', '| `keep` |', 'option stores.NAME type: local: appendOnly', '`appendOnly: true`'],
  ['docs/reference/configuration.md', '`retention.keepLast`, ', '', 'option stores.NAME: retention.keepLast', '`retention.keepLast`'],
  [
    'docs/reference/configuration.md',
    '| `--proof-window` |',
    '| |',
    'option clusters.NAME: proof.window as --proof-window',
    '`--proof-window`',
  ],
  [
    'docs/reference/metrics.md',
    '`etcd_warden_leader` | gauge | `cluster`',
    '`etcd_warden_leader` | gauge | `name`',
    'metric etcd_warden_leader{cluster} gauge',
    '`etcd_warden_leader`',
  ],
  [
    'deploy/helm/etcd-warden/templates/_rules.tpl',
    'EtcdWardenJobFails',
    'EtcdWardenJobFailed',
    'alert EtcdWardenJobFails',
    '`EtcdWardenJobFails`',
  ],
  ['docs/reference/json.md', '`tokenFrom`: ', '`tokenFrom`: absent, ', 'json restore --plan: tokenFrom is always present', '`tokenFrom`'],
])('a change in %s from %s to %s fails until the changelog names it', (changed, from, to, promise, announcement) => {
  expect(unannouncedAfterEdit([changed, from, to], '')).toContain(promise);
  expect(unannouncedAfterEdit([changed, from, to], `${announcement} has changed.`)).not.toContain(promise);
});

test('a longer name or a word of prose does not announce a removal', () => {
  const changelog = 'The label of `backup --label-file` and of `--no--label` is new, as is --label.';
  expect(unannouncedAfterEdit(['docs/reference/cli.md', '`--label <text>`', '`--tag <text>`'], changelog)).toContain(
    'command backup: --label',
  );
});

test('naming a removed command covers its flags', () => {
  expect(unannouncedAfterEdit(['docs/reference/cli.md', '\n## hold\n', '\n## pin\n'], '')).toEqual(['command hold']);
  expect(unannouncedAfterEdit(['docs/reference/cli.md', '\n## hold\n', '\n## pin\n'], '`hold` is now `pin`.')).toEqual([]);
});
