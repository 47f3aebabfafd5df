/** `npm run generate` runs Helm only if the plain manifests can have changed. */
import { appendFileSync, cpSync, globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { areManifestsStale } from '../../tools/kubernetes/manifests.ts';

const ROOT = join(import.meta.dirname, '../..');
const CHART = 'deploy/helm/etcd-warden';

function copyWithChange(path: string): string {
  const root = mkdtempSync(join(tmpdir(), 'manifests-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const part of [CHART, 'deploy/kubernetes', 'tools/kubernetes/manifests.sha256'])
    cpSync(join(ROOT, part), join(root, part), { recursive: true });
  appendFileSync(join(root, path), '# changed\n');
  return root;
}

test('the manifests were rendered from the current chart', () => {
  expect(areManifestsStale(), 'run `npm run generate`').toBe(false);
});

test.each(['README.md', 'values.schema.json', 'files/etcd-warden.rules.yaml'])('a new option or finding in %s needs no Helm', (file) => {
  expect(areManifestsStale(copyWithChange(`${CHART}/${file}`))).toBe(false);
});

test.each([
  `${CHART}/templates/_helpers.tpl`,
  `${CHART}/values.yaml`,
  `${CHART}/examples/sidecar.yaml`,
  `${CHART}/examples/new.yaml`,
  'deploy/kubernetes/sidecar.yaml',
])('a change of %s renders the manifests again', (path) => {
  expect(areManifestsStale(copyWithChange(path))).toBe(true);
});

test('no manifest has the alerts, whose changes would not reach it', () => {
  const paths = globSync('deploy/kubernetes/*.yaml', { cwd: ROOT });
  expect(paths.filter((path) => readFileSync(join(ROOT, path), 'utf8').includes('kind: PrometheusRule'))).toEqual([]);
});
