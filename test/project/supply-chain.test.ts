import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';

const ROOT = join(import.meta.dirname, '../..');

type Permissions = Readonly<Record<string, string>>;

interface Job {
  readonly needs?: readonly string[];
  readonly permissions?: Permissions;
  readonly container?: unknown;
  readonly steps?: readonly { readonly uses?: string; readonly run?: string }[];
}

interface Workflow {
  readonly on: object;
  readonly permissions?: Permissions;
  readonly jobs: Readonly<Record<string, Job>>;
}

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const readWorkflow = (name: string): Workflow => parse(read(`.github/workflows/${name}`));

describe('the job that publishes a release', () => {
  const release = readWorkflow('release.yml').jobs['release']!;

  test('is the only job of all workflows that may write', () => {
    const writers = globSync('*.yml', { cwd: join(ROOT, '.github/workflows') }).flatMap((file) => {
      const { permissions: inherited = { default: 'write' }, jobs } = readWorkflow(file);
      const mayWrite = ({ permissions = inherited }: Job): boolean => Object.values(permissions).includes('write');
      return Object.entries(jobs).flatMap(([name, job]) => (mayWrite(job) ? `${file}: ${name}` : []));
    });
    expect(writers).toEqual(['release.yml: release']);
  });

  test('only downloads what the build has made, and builds nothing', () => {
    expect(release.needs).toContain('build');
    expect(release.container).toBeUndefined();
    expect(release.steps!.flatMap(({ uses }) => uses?.split('@')[0] ?? [])).toEqual(['actions/download-artifact']);
    expect(release.steps!.map(({ run }) => run).join('\n')).not.toMatch(/\b(?:npm|npx|node|go|apt-get|docker) |needs\./);
  });
});

test('the runtime packages are audited on a schedule, in a workflow that no other can wait for', () => {
  const { on, jobs } = readWorkflow('audit.yml');
  expect(Object.keys(on)).toEqual(['schedule', 'workflow_dispatch']);
  expect(jobs['audit']!.steps!.at(-1)!.run).toMatch(/^npm audit --omit=dev\b/);
});

describe('Dependabot', () => {
  const { updates } = parse(read('.github/dependabot.yml')) as { updates: { 'package-ecosystem': string; directory: string }[] };

  test('watches npm, the actions and the base images', () => {
    expect(updates.map((update) => update['package-ecosystem'])).toEqual(['npm', 'github-actions', 'docker']);
  });

  test('sees the base images that the Dockerfile uses and the manual names', () => {
    const { directory } = updates.find((update) => update['package-ecosystem'] === 'docker')!;
    const watched = [...read(`${directory}/Dockerfile`).matchAll(/^FROM (\S+)/gm)].map(([, image]) => image!);
    const used = [...read('Dockerfile').matchAll(/^ARG \w+_IMAGE=(\S+)/gm)].map(([, image]) => image);
    expect(used).toEqual(watched);
    expect(watched.filter((image) => !read('docs/reference/install.md').includes(`\`${image}\``))).toEqual([]);
  });
});
