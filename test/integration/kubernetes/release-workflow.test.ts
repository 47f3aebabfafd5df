// @programs helm
/** Runs the steps of the release workflow that need neither GitHub nor a registry. */
import { appendFileSync, cpSync, globSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { version } from '../../../src/version.ts';
import { program } from '../../../tools/programs.ts';
import { run } from '../../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const ROOT = join(import.meta.dirname, '../../..');
const { jobs } = parse(readFileSync(join(ROOT, '.github/workflows/release.yml'), 'utf8')) as {
  jobs: Record<'build' | 'release', { steps: { name?: string; run?: string }[] }>;
};

let checkout: string;

beforeAll(() => {
  checkout = temporaryDirectory('workflow');
  for (const path of ['package.json', 'deploy']) cpSync(join(ROOT, path), join(checkout, path), { recursive: true });
  mkdirSync(join(checkout, 'packages'));
});

afterAll(() => removeDirectory(checkout));

function runStep(name: string, variables: Readonly<Record<string, string>>): Promise<string> {
  const script = [...jobs.build.steps, ...jobs.release.steps].find((step) => step.name === name)!.run!;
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

describe('the assets of a release', () => {
  const IMAGE = `ghcr.io/team/backups:${version}`;
  let cwd: string;

  beforeAll(async () => {
    await runStep('Choose the version and the image name', { GITHUB_REF_NAME: `v${version}`, GITHUB_REPOSITORY: 'Team/Backups' });
    const lines = readFileSync(join(checkout, 'env'), 'utf8').trim().split('\n');
    const variables = Object.fromEntries(lines.map((line) => line.split('=') as [string, string]));
    await runStep('Link the alerts to their runbook', variables);
    await runStep('Name the image in the chart, the manifests and the Compose file', variables);
    await runStep('Package the chart and the manifests', variables);
    cwd = join(checkout, 'packages');
    await run('tar', ['-xzf', `deploy-${version}.tar.gz`], { cwd, env: process.env });
  });

  const readUnpacked = (path: string): string => readFileSync(join(cwd, path), 'utf8');

  test('have checksums', async () => {
    const checked = await run('sha256sum', ['--check', 'SHA256SUMS'], { cwd, env: process.env });
    expect(checked).toBe(`helm-chart-${version}.tgz: OK\ndeploy-${version}.tar.gz: OK\n`);
  });

  describe('in the job that publishes them', () => {
    const built = (name = ''): string => join(checkout, 'built/packages', name);
    const check = (): Promise<string> => runStep('Check the packages', { VERSION: version });

    beforeEach(() => cpSync(cwd, built(), { recursive: true }));

    test('get the names that the build has written into them', async () => {
      const GITHUB_ENV = join(checkout, 'release-env');
      await runStep('Choose what to publish', { GITHUB_REF_NAME: `v${version}`, GITHUB_REPOSITORY: 'Team/Backups', GITHUB_ENV });
      expect(readFileSync(GITHUB_ENV, 'utf8')).toBe(`VERSION=${version}\nIMAGE=ghcr.io/team/backups\n`);
      await check();
    });

    test('are refused if one is damaged', async () => {
      appendFileSync(built(`deploy-${version}.tar.gz`), 'x');
      await expect(check()).rejects.toThrow('FAILED');
    });

    test('are refused if the chart would replace that of another version', async () => {
      cpSync(built(`helm-chart-${version}.tgz`), built('helm-chart-0.0.1.tgz'));
      await expect(runStep('Check the packages', { VERSION: '0.0.1' })).rejects.toThrow('the chart is not etcd-warden 0.0.1');
    });
  });

  test.each([`./helm-chart-${version}.tgz`, './deploy/helm/etcd-warden'])('%s runs the image of the repository', async (chart) => {
    const manifests = await run(program('helm'), ['template', chart, '--values=deploy/helm/etcd-warden/examples/cronjob.yaml'], { cwd });
    expect(manifests).toContain(` image: ${IMAGE}\n`);
  });

  test('every alert links to the docs of the tag, in the rules file and in the chart', async () => {
    const values = ['--values=deploy/helm/etcd-warden/examples/deployment.yaml', '--set=monitoring.prometheusRule.enabled=true'];
    const flags = [...values, '--show-only=templates/monitoring.yaml'];
    const { spec } = parse(await run(program('helm'), ['template', `./helm-chart-${version}.tgz`, ...flags], { cwd }));
    const file = parse(readUnpacked('deploy/prometheus/etcd-warden.rules.yaml')) as {
      groups: { rules: { annotations: Record<string, string> }[] }[];
    };
    expect(spec).toEqual(file);
    for (const { annotations } of file.groups.flatMap(({ rules }) => rules))
      expect(annotations['runbook_url']).toBe(`https://github.com/Team/Backups/blob/v${version}/${annotations['runbook']}`);
  });

  test('the manifests differ from those of the checkout only in the image', () => {
    const objectsOf = (text: string): unknown[] => parseAllDocuments(text).map((document) => document.toJS());
    const paths = globSync('deploy/{kubernetes,sidecar}/*.yaml', { cwd: ROOT });
    expect(paths).not.toEqual([]);
    for (const path of paths) {
      const expected = readFileSync(join(ROOT, path), 'utf8').replaceAll(/image: etcd-warden\b.*/g, `image: ${IMAGE}`);
      expect(objectsOf(readUnpacked(path)), path).toEqual(objectsOf(expected));
    }
  });

  test('Compose pulls the image for both services', () => {
    const { services } = parse(readUnpacked('deploy/compose/compose.override.yaml')) as { services: Record<string, object> };
    expect(Object.values(services)).toMatchObject([{ image: IMAGE }, { image: IMAGE }]);
    for (const service of Object.values(services)) expect(service).not.toHaveProperty('pull_policy');
  });

  test('no file asks the operator to build the image', () => {
    const asking = globSync('deploy/**/*.yaml', { cwd }).filter((path) => /build th\w+ image|your registry/.test(readUnpacked(path)));
    expect(asking).toEqual([]);
  });
});
