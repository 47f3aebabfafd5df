/**
 * Renders the manifests in deploy/kubernetes from the chart. Helm takes minutes to build, so a checksum of the last
 * rendering tells whether it must run again.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import type { Files } from './chart.ts';

const ROOT = join(import.meta.dirname, '../..');
const CHART = 'deploy/helm/etcd-warden';
const CHECKSUM_FILE = 'tools/kubernetes/manifests.sha256';

/**
 * A new option or finding changes these files of the chart. They only check or describe values, or hold the alerts,
 * which no example turns on.
 */
const NOT_RENDERED = ['README.md', 'values.schema.json', 'files/daemon-only.json', 'files/limits.json', 'files/etcd-warden.rules.yaml'];

/** Returns the manifests, and the file with their checksum. */
export function manifestFiles(helm: string): Files {
  const manifests = Object.fromEntries(listExamples(ROOT).map((example) => [manifestPathOf(example), render(helm, example)]));
  return { ...manifests, [CHECKSUM_FILE]: checksumOf({ ...readSources(ROOT), ...manifests }) };
}

/** Returns whether the chart or a manifest has changed since the last rendering. */
export function areManifestsStale(root = ROOT): boolean {
  const manifests = listExamples(root).map(manifestPathOf);
  const isComplete = [CHECKSUM_FILE, ...manifests].every((path) => existsSync(join(root, path)));
  if (!isComplete) return true;
  return readFileSync(join(root, CHECKSUM_FILE), 'utf8') !== checksumOf({ ...readSources(root), ...readFiles(manifests, root) });
}

/** Renders what `helm install` would apply, including the template comments. In `default`, the manifests name no namespace. */
function render(helm: string, example: string): string {
  const values = join(ROOT, CHART, 'examples', example);
  const args = ['template', 'etcd-warden', join(ROOT, CHART), '--namespace=default', `--values=${values}`];
  const rendered = execFileSync(helm, args, { encoding: 'utf8' });
  const [head] = /^(?:#.*\n)+/.exec(readFileSync(values, 'utf8'))!;
  const plain = rendered
    .replaceAll(/^# Source: .*\n/gm, '')
    .replaceAll(/ +$/gm, '')
    .replaceAll(/\n+/g, '\n');
  return `${head}#\n# Rendered from the chart in deploy/helm, for installations without Helm.\n${plain}`;
}

function listExamples(root: string): string[] {
  return readdirSync(join(root, CHART, 'examples')).filter((name) => name.endsWith('.yaml'));
}

function manifestPathOf(example: string): string {
  return `deploy/kubernetes/${example}`;
}

function readSources(root: string): Files {
  const entries = readdirSync(join(root, CHART), { recursive: true, withFileTypes: true });
  // Editors and file managers leave hidden files.
  const files = entries.filter((entry) => entry.isFile() && !entry.name.startsWith('.'));
  const paths = files.map(({ parentPath, name }) => relative(root, join(parentPath, name)));
  const sources = paths.filter((path) => !NOT_RENDERED.includes(relative(CHART, path)));
  return readFiles(sources, root);
}

function readFiles(paths: readonly string[], root: string): Files {
  return Object.fromEntries(paths.map((path) => [path, readFileSync(join(root, path), 'utf8')]));
}

function checksumOf(files: Files): string {
  const hash = createHash('sha256');
  for (const path of Object.keys(files).toSorted()) hash.update(JSON.stringify([path, files[path]]));
  return `${hash.digest('hex')}\n`;
}
