import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { version } from '../../../version.ts';
import { PLANNED_ID, plannedSource } from '../../../../test/support/restore/restore-plans.ts';
import { removeDirectory, temporaryDirectory } from '../../../../test/support/watchdog.ts';
import { bitnamiManifest, customManifest, plannedInPods, sidecarManifest } from '../../../../test/support/kubernetes/statefulsets.ts';
import { partOf } from '../../../kubernetes/json.ts';
import type { Json, JsonObject } from '../../../kubernetes/types.ts';
import { readManifests } from '../../../kubernetes/read-yaml.ts';
import { planRestore } from '../plan.ts';
import { type PlanJson, type PlanStepJson, withBlocks, withLines } from '../../../../test/support/command-forms.ts';
import type { PlanInput } from '../types.ts';
import { REMOVE_SCRIPT, MOVE_ASIDE_SCRIPT } from './jobs.ts';
import type { PlannedJob } from './types.ts';

const planOf = (input: PlanInput): PlanJson => withLines(planRestore(input));
const names = ({ steps }: PlanJson): string[] => steps.map(({ name }) => name);
const stepOf = ({ steps }: PlanJson, name: string): PlanStepJson => steps.find((step) => step.name === name)!;
const jobsOf = ({ jobs = [] }: PlanJson, step: PlannedJob['step']): JsonObject[] =>
  jobs.filter((job) => job.step === step).map(({ manifest }) => manifest);
const podOf = (job: JsonObject | undefined): JsonObject => partOf(job, 'spec', 'template', 'spec') as JsonObject;
const containerOf = (job: JsonObject | undefined): JsonObject => (podOf(job)['containers'] as JsonObject[])[0]!;

/** Runs with a timeout, so that a command waiting for output that the test does not provide cannot hang. */
function shell(...lines: readonly string[]): string {
  return execFileSync('sh', ['-c', lines.join('\n')], { encoding: 'utf8', timeout: 10_000 });
}

/** Runs the commands with a fake kubectl that prints the manifests it receives and reports all Jobs as complete. */
function created(commands: readonly string[], indent = ''): Json[] {
  const kubectl = 'kubectl() { case "$*" in "replace "*) cat; echo; echo ---;; *jsonpath*) echo Complete Complete Complete;; esac; }';
  return readManifests(shell([kubectl, ...commands].join('\n').replaceAll(/^/gm, indent)), 'the output');
}

describe('the steps', () => {
  test.each([sidecarManifest(), bitnamiManifest()])('create the same Jobs as blocks and as lines (%#)', (manifest) => {
    const { steps } = planRestore(plannedInPods(manifest));
    const commands = steps.filter(({ name }) => ['read-backup', 'restore', 'clean-up'].includes(name)).flatMap((step) => step.commands);
    expect(created(withLines(commands))).toHaveLength(7);
    expect(created(withBlocks(commands), '    ')).toEqual(created(withLines(commands)));
  });

  test('stop all pods before the first volume is restored, and start the clients after the check', () => {
    const plan = planOf(plannedInPods(sidecarManifest()));
    expect(names(plan)).toEqual([
      'read-backup',
      'pause-gitops',
      'keep-claims',
      'stop-clients',
      'stop-etcd',
      'restore',
      'start-etcd',
      'check',
      'start-clients',
      'restart-caches',
      'resume-gitops',
      'roll-back',
      'clean-up',
    ]);
    const gone = 'kubectl wait --for=delete pod/etcd-0 pod/etcd-1 pod/etcd-2 --timeout=10m';
    expect(stepOf(plan, 'stop-etcd').commands[0]).toContain(`kubectl scale statefulset/etcd --replicas=0 && ${gone}`);
    expect(stepOf(plan, 'restore').commands[0]).toMatch(new RegExp(`^${gone} && for n in 0 1 2; do`));
    expect(stepOf(plan, 'check').commands).toEqual([
      'kubectl exec etcd-0 -c etcd-warden -- /nodejs/bin/node bin/etcd-warden restore --check --config /etc/etcd-warden/config.yaml',
    ]);
  });

  test('start with a fresh backup if the pods can remove their members', () => {
    const plan = planOf(plannedInPods(bitnamiManifest()));
    expect(names(plan)[0]).toBe('backup');
    expect(stepOf(plan, 'stop-etcd').commands[0]).toContain('kubectl -n shop scale statefulset/db --replicas=0');
  });

  test('do not stop etcd unless a Job has read the backup', () => {
    const { commands } = stepOf(planOf(plannedInPods(sidecarManifest())), 'stop-etcd');
    const run = (status: string): string =>
      shell(`kubectl() { echo "$1"; case "$*" in *job/etcd-read-*) ${status};; esac; }`, ...commands, ':');
    expect(run('false')).toBe('wait\n');
    expect(run('true')).toBe('wait\nscale\nwait\n');
  });

  test('roll back only on request, each volume with the first line that its own restore printed', () => {
    const { commands, notes } = stepOf(planOf(plannedInPods(sidecarManifest())), 'roll-back');
    const kubectl = `kubectl() { for last; do :; done; case "$*" in
      "logs "*job-name=*) printf 'restored\\n  sh -ec "$old %s"\\n  sh -ec earlier\\n' "\${last##*-}";;
      "set env "*) grep -o 'data-etcd-.'; echo "$last";;
      "replace "*) cat;;
      *jsonpath*) echo Complete Complete Complete;;
    esac; }`;
    expect(commands).toEqual([]);
    expect(shell(kubectl, ...notes[0]!.split('\n').slice(1))).toBe(
      [0, 1, 2].map((ordinal) => `data-etcd-${ordinal}\nROLLBACK=  sh -ec "$old ${ordinal}"\n`).join(''),
    );
  });

  test('stop the pods for a rollback only once their PVCs are retained again', () => {
    const [, stop] = stepOf(planOf(plannedInPods(sidecarManifest())), 'roll-back').notes[0]!.split('\n');
    const run = (patch: string): string => shell(`kubectl() { echo "$*"; [ "$1" != patch ] || ${patch}; }`, `${stop} || true`);
    expect(run('true')).toMatch(/"whenScaled":"Retain".*--replicas=0/s);
    expect(run('false')).not.toContain('--replicas=0');
  });

  test('fail the rollback of a volume whose line is missing, so that nobody takes it for rolled back', () => {
    const [swap] = stepOf(planOf(plannedInPods(sidecarManifest())), 'roll-back').notes;
    const [job] = readManifests(
      shell(
        'kubectl() { case "$*" in "set "*|"replace "*) cat; echo; echo ---;; *jsonpath*) echo Failed Failed Failed;; esac; }',
        ...swap!.split('\n').slice(1),
      ),
      'the output',
    );
    const script = (containerOf(job)['command'] as string[])[2];
    expect(shell(`(ROLLBACK=; ${script}); echo $?`)).toMatch(/^nothing changed.*\n1\n$/);
    expect(shell(`(ROLLBACK='echo done'; ${script}); echo $?`)).toBe('done\n0\n');
  });

  test('have an end to every wait', () => {
    const commands = [sidecarManifest(), bitnamiManifest()]
      .flatMap((text) => planOf(plannedInPods(text)).steps)
      .flatMap((step) => step.commands);
    const waits = commands.flatMap((line) => line.match(/kubectl (?:-n \S+ )?wait [^;&]*/g) ?? []);
    expect(waits.length).toBeGreaterThan(10);
    for (const wait of waits) expect(wait).toMatch(/--timeout=[1-9]/);
    expect(commands.join('\n')).not.toMatch(/\b(?:until|while) /);
  });

  test('fail if an ApplicationSet has removed the annotation that pauses Argo CD, and say what to do', () => {
    const text = bitnamiManifest().replace('namespace: shop', 'namespace: shop, labels: { argocd.argoproj.io/instance: data }');
    const { commands, notes } = stepOf(planOf(plannedInPods(text)), 'pause-gitops');
    const run = (value: string): string =>
      shell(`sleep() { :; }; kubectl() { case "$*" in *jsonpath*) printf '${value}';; esac; }`, ...commands, 'echo $?');
    expect(run('true')).toBe('paused\n0\n');
    expect(run('')).toMatch(/^NOT PAUSED.*\n1\n$/);
    expect(commands[1]).toContain(String.raw`{.metadata.annotations.argocd\.argoproj\.io/skip-reconcile}`);
    expect(notes.join()).toContain('spec.preservedFields.annotations');
  });

  test('explain how to target a cluster other than the current context', () => {
    const [first] = planOf(plannedInPods(bitnamiManifest())).steps;
    const [sentence, line = ''] = first!.notes[0]!.split('\n');
    expect(sentence).toContain('the current kubectl context');
    // The shell function must not call itself.
    expect(shell('command() { echo "$@"; }', line, 'kubectl -n shop get pods')).toBe('kubectl --context=CONTEXT -n shop get pods\n');
  });

  test('take the backup where the pod addresses are reachable', () => {
    const backup = (manifest: string): readonly string[] =>
      stepOf(planOf(plannedInPods(`${bitnamiManifest()}---\n${manifest}`)), 'backup').commands;
    const pod = '{ spec: { containers: [{ name: warden, image: r.example.org/etcd-warden:1 }] } }';
    expect(backup('')).toEqual(['etcd-warden backup']);
    expect(backup(`{ kind: Deployment, metadata: { name: w }, spec: { template: ${pod} } }`)).toEqual([
      'kubectl -n shop exec deployment/w -c warden -- /nodejs/bin/node bin/etcd-warden backup --config /etc/etcd-warden/config.yaml',
    ]);
    expect(backup(`{ kind: CronJob, metadata: { name: w }, spec: { jobTemplate: { spec: { template: ${pod} } } } }`)[0]).toMatch(
      /^kubectl -n shop create job etcd-backup-20261123010000000 --from=cronjob\/w$/,
    );
  });

  test('pause the GitOps controller whose labels or annotations are on the StatefulSet', () => {
    const marked = (metadata: string): readonly string[] =>
      stepOf(planOf(plannedInPods(bitnamiManifest().replace('namespace: shop', `namespace: shop, ${metadata}`))), 'pause-gitops').commands;
    expect(marked("annotations: { argocd.argoproj.io/tracking-id: 'data:apps/StatefulSet:shop/db' }")[0]).toBe(
      'kubectl -n argocd annotate --overwrite application.argoproj.io data argocd.argoproj.io/skip-reconcile=true',
    );
    expect(marked("annotations: { argocd.argoproj.io/tracking-id: 'team-a_data:apps/StatefulSet:shop/db' }")[0]).toContain(
      '-n team-a annotate',
    );
    expect(marked('labels: { helm.toolkit.fluxcd.io/name: db, helm.toolkit.fluxcd.io/namespace: shop }')).toEqual([
      `kubectl -n shop patch helmrelease.helm.toolkit.fluxcd.io db --field-manager=flux-client-side-apply --type=merge -p '{"spec":{"suspend":true}}'`,
    ]);
    const unknown = stepOf(planOf(plannedInPods(bitnamiManifest())), 'pause-gitops');
    expect(unknown).toMatchObject({ decision: true, commands: [] });
    expect(unknown.notes.join('\n')).toMatch(/skip-reconcile=true.*"suspend":true/s);
  });
});

describe('the commands that create the Jobs', () => {
  test.each([
    ['our chart', sidecarManifest(), ['read-backup', 'restore', 'clean-up']],
    ['the Bitnami chart', bitnamiManifest(), ['read-backup', 'restore', 'check', 'clean-up']],
  ] as const)('create the Jobs in the JSON output, even when pasted with indentation: %s', (_name, manifest, steps) => {
    const plan = planOf(plannedInPods(manifest));
    expect([...new Set(plan.jobs?.map(({ step }) => step))]).toEqual(steps);
    for (const step of steps)
      for (const indent of ['', '    ']) expect(created(stepOf(plan, step).commands, indent)).toEqual(jobsOf(plan, step));
  });

  test('are separate if the member names do not follow from the pod names', () => {
    const text = customManifest(`command: [sh, -c]
args: ['etcd --name m$\{HOSTNAME##*-} --data-dir /var/run/etcd/data --initial-advertise-peer-urls http://$HOSTNAME.kv:2380']`);
    const plan = planOf(plannedInPods(text));
    expect(created(stepOf(plan, 'restore').commands)).toEqual(jobsOf(plan, 'restore'));
    expect(stepOf(plan, 'restore').commands).toHaveLength(4);
    expect(containerOf(jobsOf(plan, 'restore')[2])['args']).toEqual(expect.arrayContaining(['--member', 'm2']));
  });
});

describe('the command that waits for Jobs', () => {
  const wait = stepOf(planOf(plannedInPods(sidecarManifest())), 'restore').commands.at(-1)!;
  const outcome = (conditions: string): string => {
    const kubectl = `kubectl() { case "$*" in *jsonpath*) echo ${conditions};; *) echo "$1";; esac; }`;
    return shell(kubectl, 'seq() { echo 1 2 3; }; sleep() { :; }', wait);
  };

  test('shows the Jobs until all have finished, whether or not they failed', () => {
    for (const all of ['SuccessCriteriaMet Complete Complete Complete', 'Complete FailureTarget Failed Complete'])
      expect(outcome(all)).toBe('get\nwait\n');
  });

  test('exits immediately if a Job was not created', () => {
    expect(shell('kubectl() { echo "$1"; false; }', 'sleep() { :; }', `${wait} || echo failed`)).toBe('get\nwait\nfailed\n');
  });

  test('gives up if the Jobs never finish', () => {
    expect(outcome('SuccessCriteriaMet Complete FailureTarget Failed')).toBe('get\nget\nget\nwait\n');
  });
});

describe('a Job', () => {
  const [first, second] = jobsOf(planOf(plannedInPods(sidecarManifest())), 'restore');

  test('restores one volume from the backup that all Jobs share', () => {
    expect(containerOf(second)['args']).toEqual([
      'restore',
      PLANNED_ID,
      '--config',
      '/etc/etcd-warden/config.yaml',
      '--member',
      'etcd-1',
      '--initial-cluster',
      'etcd-0=http://etcd-0.etcd:2380,etcd-1=http://etcd-1.etcd:2380,etcd-2=http://etcd-2.etcd:2380',
      '--data-dir',
      '/var/lib/etcd/data',
      '--etcd-version',
      '3.6',
      '--replace',
      '--platform',
      'statefulset',
    ]);
    expect(podOf(second)['volumes']).toContainEqual({ name: 'data', persistentVolumeClaim: { claimName: 'data-etcd-1' } });
    expect(containerOf(second)['volumeMounts']).toContainEqual({ name: 'data', mountPath: '/var/lib/etcd' });
  });

  test('has the privileges, user and configuration of the pod, and is not selected by any etcd Service', () => {
    expect(podOf(first)['securityContext']).toMatchObject({
      runAsNonRoot: true,
      runAsUser: 65532,
      fsGroup: 65532,
      seccompProfile: { type: 'RuntimeDefault' },
    });
    expect(containerOf(first)).toMatchObject({
      image: `etcd-warden:${version}`,
      securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: ['ALL'] } },
      env: [{ name: 'NODE_NAME' }, { name: 'CREDENTIALS_DIRECTORY', value: '/etc/secrets' }],
    });
    expect(podOf(first)['volumes']).toContainEqual({
      name: 'secrets',
      secret: { secretName: 'etcd-warden', defaultMode: 0o440, optional: true },
    });
    expect(partOf(first, 'spec', 'template', 'metadata', 'labels')).toEqual({
      'etcd-warden/restore': 'etcd',
      'sidecar.istio.io/inject': 'false',
    });
  });

  test('that reads the backup differs from a restore Job only by the etcd volume, and prints no data', () => {
    const input = plannedInPods(sidecarManifest());
    const [read] = jobsOf(planOf({ ...input, content: { ...input.content, revision: 99n } }), 'read-backup');
    const env: unknown = containerOf(first)['env'];
    const volumes = (podOf(first)['volumes'] as JsonObject[]).filter(({ name }) => name !== 'data');
    expect(podOf(read)).toEqual({ ...podOf(first), volumes, containers: [expect.objectContaining({ env })] });
    const [sh = '', ...args] = containerOf(read)['command'] as string[];
    expect(args.slice(5).join(' ')).toBe(`export ${PLANNED_ID} - --revision 99 --config /etc/etcd-warden/config.yaml`);
    expect(execFileSync(sh, [...args.slice(0, 3), 'echo', 'snapshot'], { encoding: 'utf8' })).toBe('');
  });

  test('can read its Secrets as a user other than root if the pods have no fsGroup', () => {
    const text = bitnamiManifest().replace('securityContext: { fsGroup: 1001 }', '');
    const volumes = '[{ name: keys, secret: { secretName: keys, defaultMode: 256, items: [{ key: a, path: a, mode: 256 }] } }]';
    const spec = `{ containers: [{ name: etcd-warden, image: w, volumeMounts: [{ name: keys, mountPath: /keys }] }], volumes: ${volumes} }`;
    const plan = planOf(plannedInPods(`${text}---\n{ kind: Pod, metadata: { name: w }, spec: ${spec} }`, { secret: 'store' }));
    const pod = podOf(jobsOf(plan, 'restore')[0]);
    expect(pod['volumes']).toContainEqual({
      name: 'keys',
      secret: { secretName: 'keys', defaultMode: 0o444, items: [{ key: 'a', path: 'a' }] },
    });
    expect(pod['volumes']).toContainEqual({ name: 'restore-files', projected: expect.objectContaining({ defaultMode: 0o444 }) });
    expect(pod).not.toHaveProperty('securityContext');
  });

  describe('with a daemon in a Deployment', () => {
    const planned = (container: string, volumes = '[]', metadata = '{}'): PlanJson => {
      const spec = `{ containers: [{ name: etcd-warden, image: w, ${container} }], volumes: ${volumes} }`;
      const daemon = `{ kind: Deployment, metadata: { name: w }, spec: { template: { metadata: ${metadata}, spec: ${spec} } } }`;
      return planOf(plannedInPods(`${bitnamiManifest()}---\n${daemon}`));
    };

    test("has the labels for the daemon's cloud identity and for Bitnami's network policy, and no others", () => {
      const plan = planned('', '[]', "{ labels: { app: warden, azure.workload.identity/use: 'true' } }");
      for (const step of ['read-backup', 'restore', 'check'] as const)
        expect(partOf(jobsOf(plan, step)[0], 'spec', 'template', 'metadata', 'labels')).toEqual({
          'etcd-warden/restore': 'db',
          'azure.workload.identity/use': 'true',
          'db-client': 'true',
          'sidecar.istio.io/inject': 'false',
        });
    });

    test("keeps the etcd volume apart from a daemon's volume of the same name", () => {
      const plan = planned(
        'volumeMounts: [{ name: data, mountPath: /backups }]',
        '[{ name: data, persistentVolumeClaim: { claimName: backups } }]',
      );
      const [job] = jobsOf(plan, 'restore');
      const claimAt = (path: string): unknown => {
        const { name } = (containerOf(job)['volumeMounts'] as JsonObject[]).find(({ mountPath }) => mountPath === path)!;
        return partOf(
          (podOf(job)['volumes'] as JsonObject[]).find((each) => each['name'] === name),
          'persistentVolumeClaim',
          'claimName',
        );
      };
      expect([claimAt('/bitnami/etcd'), claimAt('/backups')]).toEqual(['data-db-0', 'backups']);
    });

    test('does not mount the PVC for pending changes, because it can be on another node', () => {
      const mounts = '[{ name: changes, mountPath: /var/lib/etcd-warden-changes }, { name: backups, mountPath: /backups }]';
      const volumes = ['changes', 'backups'].map((name) => `{ name: ${name}, persistentVolumeClaim: { claimName: ${name} } }`);
      const [job] = jobsOf(planned(`volumeMounts: ${mounts}`, `[${volumes.join(', ')}]`), 'restore');
      expect((podOf(job)['volumes'] as JsonObject[]).map(({ name }) => name)).toEqual(['data', 'backups', 'restore-scratch']);
    });

    test("gets the daemon's environment variables, and the plan lists the secret ones", () => {
      const values = { HTTPS_PROXY: 'http://me:pw@proxy', NO_PROXY: 'a:1', AWS_SECRET_ACCESS_KEY: 'abc', A_TOKEN: '/run/token' };
      const env = Object.entries(values).map(([name, value]) => ({ name, value }));
      const plan = planned(`env: ${JSON.stringify(env)}`);
      expect(containerOf(jobsOf(plan, 'restore')[0])['env']).toEqual(env);
      expect(stepOf(plan, 'restore').notes[0]).toMatch(/^keep this plan secret: .* the values of HTTPS_PROXY, AWS_SECRET_ACCESS_KEY$/);
    });
  });

  test('keeps the tolerations, and lets the volume determine the node', () => {
    const text = customManifest(
      'command: [etcd]\nargs: [--name=kv-0, --data-dir=/var/run/etcd/a, --initial-advertise-peer-urls=http://kv-0.kv:2380]',
      { replicas: 1 },
    ).replace(
      '      containers:',
      '      nodeSelector: { disk: fast }\n      tolerations: [{ key: etcd, operator: Exists }]\n      imagePullSecrets: [{ name: registry }]\n      containers:',
    );
    const pod = podOf(jobsOf(planOf(plannedInPods(text)), 'restore')[0]);
    expect(pod).toMatchObject({ tolerations: [{ key: 'etcd', operator: 'Exists' }], imagePullSecrets: [{ name: 'registry' }] });
    expect(pod).not.toHaveProperty('nodeSelector');
    expect(pod).not.toHaveProperty('affinity');
  });

  const user = (security: string, owner?: { uid: number; gid: number }): unknown => {
    const text = customManifest(
      `command: [etcd]
args: [--name=kv-0, --data-dir=/var/run/etcd/a, --initial-advertise-peer-urls=http://kv-0.kv:2380]
securityContext: ${security}`,
      { replicas: 1 },
    );
    return containerOf(jobsOf(planOf(plannedInPods(text, { owner })), 'restore')[0])['securityContext'];
  };

  test('runs as the etcd user, which defaults to root', () => {
    expect(user('{}')).toEqual({ runAsUser: 0 });
    expect(user('{ runAsUser: 7 }')).toEqual({ runAsUser: 7 });
    expect(user('{ runAsNonRoot: true }', { uid: 1001, gid: 1002 })).toEqual({ runAsNonRoot: true, runAsUser: 1001, runAsGroup: 1002 });
    expect(() => user('{ runAsNonRoot: true }')).toThrow('the StatefulSet kv has runAsNonRoot, but no runAsUser');
  });

  test('gets local files and credentials through Secrets', () => {
    const plan = planOf(
      plannedInPods(bitnamiManifest(), {
        secret: 'store-keys',
        flags: ['--from', 's3://bucket', '--identity-file', '/etc/etcd-restore/identity-file'],
        files: [{ key: 'identity-file', path: '/etc/keys/my key.txt' }],
      }),
    );
    expect(stepOf(plan, 'create-secret').commands).toEqual([
      "kubectl -n shop create secret generic db-restore '--from-file=identity-file=/etc/keys/my key.txt'",
    ]);
    const [job] = jobsOf(plan, 'restore');
    expect(containerOf(job)['env']).toEqual([{ name: 'CREDENTIALS_DIRECTORY', value: '/etc/etcd-restore' }]);
    expect(podOf(job)['volumes']).toContainEqual({
      name: 'restore-files',
      projected: { defaultMode: 0o440, sources: [{ secret: { name: 'store-keys' } }, { secret: { name: 'db-restore' } }] },
    });
    expect(stepOf(plan, 'clean-up').commands.at(-1)).toBe('kubectl -n shop delete secret db-restore --ignore-not-found');
  });

  test('that checks a Bitnami cluster authenticates with the password from its Secret', () => {
    const [job] = jobsOf(planOf(plannedInPods(bitnamiManifest())), 'check');
    expect(containerOf(job)['args']).toEqual(
      expect.arrayContaining(['--user', 'root', '--password-file', '/etc/etcd-restore/etcd-password']),
    );
    expect(JSON.stringify(podOf(job)['volumes'])).toContain('"items":[{"key":"etcd-root-password","path":"etcd-password"}]');
    expect(podOf(job)['volumes']).not.toContainEqual(expect.objectContaining({ name: 'data' }));
  });

  test('that checks a TLS cluster has the certificates of the pods', () => {
    const certs = '/opt/bitnami/etcd/certs/client';
    const env = ['ETCD_TRUSTED_CA_FILE: ca.crt', 'ETCD_CERT_FILE: tls.crt', 'ETCD_KEY_FILE: tls.key'].map((line) => {
      const [name, file] = line.split(': ');
      return `            - { name: ${name}, value: ${certs}/${file} }`;
    });
    const password = '            - { name: ETCD_ROOT_PASSWORD_FILE, value: /opt/bitnami/etcd/secrets/etcd-root-password }';
    const text = bitnamiManifest({ env: [...env, password].join('\n') })
      .replaceAll('http://', 'https://')
      .replace(/.*name: ETCD_ROOT_PASSWORD,.*\n/, '')
      .replace(
        '          volumeMounts:',
        `          volumeMounts:\n            - { name: tls, mountPath: ${certs} }\n            - { name: login, mountPath: /opt/bitnami/etcd/secrets }`,
      )
      .replace(
        '      volumes:',
        '      volumes:\n        - { name: tls, secret: { secretName: tls } }\n        - { name: login, secret: { secretName: db } }',
      );
    const [job] = jobsOf(planOf(plannedInPods(text)), 'check');
    const args = (containerOf(job)['args'] as string[]).join(' ');
    expect(args).toContain(`--cacert ${certs}/ca.crt --cert ${certs}/tls.crt --key ${certs}/tls.key --user root`);
    expect(args).toContain('--password-file /opt/bitnami/etcd/secrets/etcd-root-password');
    expect((podOf(job)['volumes'] as JsonObject[]).map(({ name }) => name)).toEqual(['tls', 'login', 'restore-scratch']);
  });

  test('for an older Bitnami chart moves aside the file that would make a pod delete its data', () => {
    const before = (extra: string): unknown =>
      podOf(jobsOf(planOf(plannedInPods(bitnamiManifest({ extra }))), 'restore')[0])['initContainers'];
    expect(before('')).toBeUndefined();
    expect(before('          lifecycle: { preStop: { exec: { command: [/opt/bitnami/scripts/etcd/prestop.sh] } } }')).toMatchObject([
      {
        command: [
          '/nodejs/bin/node',
          '-e',
          MOVE_ASIDE_SCRIPT,
          '/bitnami/etcd/member_removal.log',
          '/bitnami/etcd/member_removal.log.before-restore',
        ],
      },
    ]);
  });
});

test('the Node scripts remove only old directories, and move a file aside if it exists', () => {
  const directory = temporaryDirectory('statefulset');
  const at = (name: string): string => join(directory, name);
  const node = (...args: readonly string[]): void => void execFileSync(process.execPath, ['-e', ...args], { timeout: 10_000 });
  try {
    for (const name of ['data/member', 'data.before-restore-1/member', 'data.before-restore-2']) mkdirSync(at(name), { recursive: true });
    node(REMOVE_SCRIPT, at('data.before-restore-*'));
    expect(readdirSync(directory)).toEqual(['data']);
    node(MOVE_ASIDE_SCRIPT, at('note'), at('aside'));
    writeFileSync(at('note'), '');
    node(MOVE_ASIDE_SCRIPT, at('note'), at('aside'));
    expect(readdirSync(directory)).toEqual(['aside', 'data']);
  } finally {
    removeDirectory(directory);
  }
});

test('a plan for a cluster with Kubernetes keys also restarts the caching clients', () => {
  const plan = planOf(plannedInPods(sidecarManifest(), {}, { source: plannedSource({ kubernetes: true }) }));
  expect(plan.steps.flatMap(({ commands }) => commands)).toContain('systemctl restart kubelet');
});

test('the plan survives a JSON round trip', () => {
  const plan = planOf(plannedInPods(bitnamiManifest()));
  expect(JSON.parse(JSON.stringify(plan))).toEqual(plan);
});
