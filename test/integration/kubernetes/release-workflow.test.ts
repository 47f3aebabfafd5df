// @programs helm
/** Runs the steps of the release workflow that need neither GitHub nor a registry. */
import { cpSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse } from 'yaml';
import { version } from '../../../src/version.ts';
import { program } from '../../../tools/programs.ts';
import { run } from '../../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const ROOT = join(import.meta.dirname, '../../..');
const { jobs } = parse(readFileSync(join(ROOT, '.github/workflows/release.yml'), 'utf8')) as {
  jobs: { release: { steps: { name?: string; run?: string }[] } };
};

let checkout: string;

beforeAll(() => {
  checkout = temporaryDirectory('workflow');
  for (const path of ['package.json', 'deploy/helm']) cpSync(join(ROOT, path), join(checkout, path), { recursive: true });
  mkdirSync(join(checkout, 'packages'));
});

afterAll(() => removeDirectory(checkout));

function runStep(name: string, variables: Readonly<Record<string, string>>): Promise<string> {
  const script = jobs.release.steps.find((step) => step.name === name)!.run!;
  const PATH = [dirname(process.execPath), dirname(program('helm')), process.env['PATH']].join(':');
  const env = { PATH, HOME: checkout, RUNNER_TEMP: checkout, GITHUB_ENV: join(checkout, 'env'), ...variables };
  return run('bash', ['-eo', 'pipefail', '-c', script], { cwd: checkout, env });
}

test('nothing is published before CI has passed on the tag', () => {
  const ci = './.github/workflows/ci.yml';
  expect(jobs).toMatchObject({ ci: { uses: ci }, release: { needs: expect.arrayContaining(['ci']) } });
  expect(parse(readFileSync(join(ROOT, ci), 'utf8')).on).toHaveProperty('workflow_call');
});

test('a tag that differs from the version publishes nothing', async () => {
  const variables = { GITHUB_REF_NAME: 'v0.0.1', GITHUB_REPOSITORY: 'team/backups' };
  await expect(runStep('Choose the version and the image name', variables)).rejects.toThrow('the tag is v0.0.1');
});

test('the published chart has a checksum, and runs the image of the repository', async () => {
  await runStep('Choose the version and the image name', { GITHUB_REF_NAME: `v${version}`, GITHUB_REPOSITORY: 'Team/Backups' });
  const lines = readFileSync(join(checkout, 'env'), 'utf8').trim().split('\n');
  await runStep('Build the chart', Object.fromEntries(lines.map((line) => line.split('=') as [string, string])));
  const cwd = join(checkout, 'packages');
  expect(await run('sha256sum', ['--check', 'SHA256SUMS'], { cwd, env: process.env })).toBe(`helm-chart-${version}.tgz: OK\n`);
  const values = `--values=${join(ROOT, 'deploy/helm/etcd-warden/examples/cronjob.yaml')}`;
  const manifests = await run(program('helm'), ['template', `./helm-chart-${version}.tgz`, values], { cwd });
  expect(manifests).toContain(` image: ghcr.io/team/backups:${version}\n`);
});
