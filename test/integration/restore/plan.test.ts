// @programs etcd-3.6
/** Operators paste the commands of a plan during an outage. These tests run them in a shell exactly as printed, with real etcd. */
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { Manifest } from '../../../src/format/types.ts';
import { planRestore } from '../../../src/restore/plan/plan.ts';
import { program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { freePorts, run, startProcess, type Running } from '../../support/processes.ts';
import { FULL_CONTENT, plannedInput, plannedSource } from '../../support/restore/restore-plans.ts';
import { WARDEN } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { type PlanStepJson, type PlanJson, withBlocks } from '../../support/command-forms.ts';

const MINOR = '3.6';

let directory: string;
let store: string;
let bin: string;
let id: string;
let objects: string[];
let digest: string;
let source: ReturnType<typeof plannedSource>;

beforeAll(async () => {
  directory = temporaryDirectory('plan');
  store = join(directory, 'store');
  bin = join(directory, 'bin');
  mkdirSync(bin);
  for (const command of ['etcd', 'etcdctl', 'etcdutl'] as const) symlinkSync(program(command, MINOR), join(bin, command));
  // The simulated remote host needs this too. As root, the default would be the real state directory of this host.
  script('etcd-warden', `STATE_DIRECTORY=${join(directory, 'state')} exec ${process.execPath} ${WARDEN} "$@"`);
  // A remote host is simulated by a shell that does not inherit the environment variables.
  script('ssh', 'shift; exec env -i PATH="$PATH" sh -c "$*"');
  await using cluster = await startCluster({ minor: MINOR });
  await cluster.fill({ keys: 60, valueBytes: 300 });
  await paste(`etcd-warden backup --endpoints ${cluster.endpoints[0]} --to ${store}`);
  const names = readdirSync(join(store, 'default'));
  objects = names.filter((name) => /\.(db\.zst|json)$/u.test(name)).map((name) => `default/${name}`);
  id = names.find((name) => name.endsWith('.db.zst'))?.replace('.db.zst', '') ?? '';
  const manifest = JSON.parse(
    readFileSync(
      join(
        store,
        objects.find((name) => name.endsWith('.json'))!,
      ),
      'utf8',
    ),
  ) as Manifest;
  digest = manifest.plain.databaseSha256;
  source = plannedSource({
    name: id,
    cluster: 'default',
    stores: [{ name: 'disk', address: store, local: true, objects }],
  });
});
afterAll(() => removeDirectory(directory));

let workDir = '';
const STAGING_DIRS = /\/var\/tmp\/etcd-warden-restore-[0-9a-f]+/gu;
let transferDir = '';
let running: Running[] = [];
beforeEach(() => {
  workDir = temporaryDirectory('planned');
  transferDir = join(workDir, 'carried');
  running = [];
});
afterEach(async () => {
  await Promise.all(running.map((each) => each.stop()));
  removeDirectory(workDir);
});

function script(name: string, body: string): void {
  writeFileSync(join(bin, name), `#!/bin/sh\n${body}\n`);
  chmodSync(join(bin, name), 0o755);
}

/** Redirects the paths in a command to the test's own directories. */
function relocate(line: string): string {
  return line.replaceAll(STAGING_DIRS, transferDir).replaceAll('/etc/kubernetes', join(workDir, 'kubernetes'));
}

function environment(): NodeJS.ProcessEnv {
  return { PATH: `${bin}:${process.env['PATH']}`, HOME: directory };
}

function paste(...lines: readonly string[]): Promise<string> {
  return run('bash', ['-e', '-o', 'pipefail', '-c', lines.map(relocate).join('\n')], { env: environment(), timeoutMs: 90_000 });
}

function launch(line: string, settings: NodeJS.ProcessEnv = {}): void {
  const env = { ...environment(), ...settings };
  running.push(startProcess('bash', ['-c', `exec ${line} --log-level=warn --unsafe-no-fsync`], { env, cwd: workDir }));
}

function commandsOf({ steps }: Pick<PlanJson, 'steps'>, name: string): readonly string[] {
  return steps.filter((each) => each.name === name).flatMap(({ commands }) => commands);
}

/** Returns the output that a step predicts for its commands, as far as it is known in advance. */
function expectedOutputOf({ steps }: Pick<PlanJson, 'steps'>, name: string): string {
  const answer = /"(?:restored \.\.\. )?(?<known>[^"]+?)( \.\.\.)?"/u.exec(steps.find((each) => each.name === name)?.answer ?? '')
    ?.groups?.['known'];
  if (answer === undefined) throw new Error(`step ${name} has no expected output`);
  return answer;
}

describe('the commands of a plan', () => {
  test('form one cluster on three hosts, one of which has no etcd-warden', async () => {
    const ports = await freePorts(6);
    const members = ['m1', 'm2', 'm3'].map((name, index) => ({
      name,
      peer: `http://127.0.0.1:${ports[index]}`,
      client: `http://127.0.0.1:${ports[index + 3]}`,
      dataDir: join(workDir, `it's ${name}`),
    }));
    const plan = withBlocks(
      planRestore(
        plannedInput(
          {
            platform: 'plain',
            source,
            content: { ...FULL_CONTENT, bump: 'none' },
            targets: members.map(({ name, client, dataDir }) => ({
              member: name,
              dataDir,
              walDir: undefined,
              here: name === 'm1',
              occupied: undefined,
              clientUrls: [client],
            })),
            sourceFlags: ['--from', store],
          },
          members.map(({ name, peer }) => `${name}=${peer}`).join(','),
          digest,
        ),
      ),
    );
    // All members have old data, which must be kept.
    for (const { dataDir } of members) {
      mkdirSync(join(dataDir, 'member'), { recursive: true });
      writeFileSync(join(dataDir, 'member', 'old'), 'old');
    }
    const [m1, m2, m3] = plan.members;
    await paste(...commandsOf(plan, 'fetch').slice(0, 1));
    await Promise.all([paste(m1!.restore), paste(m2!.restore)]);
    if (!m3!.etcdutl.possible) throw new Error(m3!.etcdutl.reason);
    await paste(...m3!.etcdutl.commands);
    for (const { name } of members) {
      const kept = readdirSync(workDir).find((entry) => entry.startsWith(`it's ${name}.before-restore-`));
      expect(readFileSync(join(workDir, kept ?? 'nothing', 'member', 'old'), 'utf8')).toBe('old');
    }
    // One member is started like a systemd unit that is configured only through environment variables.
    for (const { name, environment: settings } of plan.members) {
      if (name === 'm2') launch('etcd', settings);
      else launch(plan.steps.find((step) => step.name === 'start-etcd' && step.member === name)!.commands[0]!);
    }
    expect(await paste(...commandsOf(plan, 'check'))).toMatch(/restored/u);
    const listed = JSON.parse(await paste(`etcdctl --endpoints ${members[1]!.client} member list -w json --hex`)) as {
      header: { cluster_id: string };
      members: { ID: string; name: string }[];
    };
    expect(listed.members.map(({ ID, name }) => `${name} ${ID}`).toSorted()).toEqual(plan.members.map((each) => `${each.name} ${each.id}`));
    expect(listed.header.cluster_id).toBe(plan.clusterId);
    await paste(...commandsOf(plan, 'clean-up'));
    expect(existsSync(transferDir)).toBe(false);
  });

  test('can be copied from the text output, and a member whose directory is missing gets its data from the other members', async () => {
    const ports = await freePorts(6);
    const hosts = ['127.0.0.1', '127.0.0.2', '127.0.0.3'];
    const initial = hosts.map((host, index) => `m${index + 1}=http://${host}:${ports[index]}`).join(',');
    const clients = hosts.map((host, index) => `http://${host}:${ports[index + 3]}`).join(',');
    const planCommand = `etcd-warden restore latest --from ${store} --plan --platform plain --initial-cluster ${initial} --endpoints ${clients} --data-dir '${workDir}/{member}'`;
    const [text, json] = await Promise.all([paste(planCommand), paste(`${planCommand} --json`)]);
    const plan = JSON.parse(json) as PlanJson;
    // Before the first step, the plan compares the possible data sources.
    const steps = text.slice(text.indexOf('\n1. '));
    const lines = steps.split('\n').filter((line) => line.startsWith('    '));
    const line = (start: string): string[] => lines.map((each) => each.trim()).filter((each) => each.startsWith(start));
    expect(line('etcd-warden restore ')).toEqual([...commandsOf(plan, 'restore'), ...commandsOf(plan, 'check')]);
    expect(commandsOf(plan, 'restore')).toHaveLength(1);

    expect(await paste(line('etcd-warden restore ')[0]!)).toContain(expectedOutputOf(plan, 'restore'));
    expect(text.replaceAll(/\s+/g, ' ')).toContain(`expected output: "${expectedOutputOf(plan, 'check')}`);
    renameSync(join(workDir, 'm3'), join(workDir, 'elsewhere'));
    const [first, second, missing] = line('etcd --name');
    for (const each of [first!, second!]) launch(each);
    // Wait for the other members. Without a reachable peer this member would exit immediately, and a service manager would restart it.
    await paste(`until etcdctl --endpoints ${clients.split(',')[0]} get x > ${workDir}/said 2>&1; do sleep 0.2; done`);
    launch(missing!);
    expect(await paste(...line('etcd-warden restore --check'))).toContain(expectedOutputOf(plan, 'check'));
  });

  test('park static pods, and put the same manifests back', async () => {
    const plan = withBlocks(planRestore(plannedInput({ platform: 'kubeadm', source: plannedSource({ kubernetes: true }) })));
    const manifests = join(workDir, 'kubernetes/manifests');
    mkdirSync(manifests, { recursive: true });
    const pods = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler'];
    for (const pod of pods)
      writeFileSync(
        join(manifests, `${pod}.yaml`),
        `# ${pod} --listen-peer-urls=none --etcd-servers=none --kubeconfig=none\n    - --data-dir=/var/lib/etcd\n      path: /var/lib/etcd\n`,
      );
    script('kubectl', '[ "$3 $4" = "get --raw" ]');
    await paste(...commandsOf(plan, 'stop-clients'), ...commandsOf(plan, 'stop-etcd'));
    expect(readdirSync(manifests)).toEqual([]);
    expect(await paste(commandsOf(plan, 'configure')[0]!)).toMatch(/--data-dir=\/var\/lib\/etcd\n.*path: /u);
    await paste(...commandsOf(plan, 'start-etcd'));
    expect(readdirSync(manifests)).toEqual(['etcd.yaml']);
    await paste(...commandsOf(plan, 'start-clients'));
    expect(readdirSync(manifests)).toEqual(pods.map((pod) => `${pod}.yaml`));
  });
});

test('a step that cannot do its job fails with an error', async () => {
  const steps: PlanStepJson[] = withBlocks(planRestore(plannedInput({ platform: 'kubeadm' }))).steps.filter(
    ({ name }) => name === 'stop-etcd',
  );
  await expect(paste(...commandsOf({ steps }, 'stop-etcd'))).rejects.toThrow('etcd.yaml');
});
