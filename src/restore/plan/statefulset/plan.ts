/** Builds the steps of a restore in a StatefulSet. All commands run on a host where kubectl can reach the cluster. */
import { isObject, textOf } from '../../../kubernetes/json.ts';
import type { Job } from '../../../kubernetes/objects.ts';
import type { JsonObject } from '../../../kubernetes/types.ts';
import { kubectlFor } from '../../../platform/statefulset/hosts.ts';
import { unitOf } from '../../../platform/statefulset/read.ts';
import { type Command, noteWith, WHERE_PHRASES } from '../../../step.ts';
import { plural } from '../../../util/words.ts';
import { command } from '../../../util/quote.ts';
import { and, described, enclosed, loop, pipe } from '../../../util/script.ts';
import { memberPlans } from '../members.ts';
import { clientFactsOf, clientSteps, LOGINS_AFTER_ROLLBACK_NOTE, stopClientsNotes } from '../clients.ts';
import { OPTIONAL_BACKUP_NOTE, step } from '../step.ts';
import type { PlanInput, PlanParts, PlanStep } from '../types.ts';
import { argoOf, fluxOf, gitOpsOf } from './gitops.ts';
import { createCommands, JOB_LABEL, nameOfJob, restoreSecretName, waitCommand } from './job-manifest.ts';
import {
  cleanUpJob,
  inlineSecretNames,
  type JobPlan,
  jobsOf,
  restoreArguments,
  restoreJob,
  restoreJobName,
  ROLLBACK_VARIABLE,
  rollbackJob,
} from './jobs.ts';
import type { PlannedJob, StatefulSetInput } from './types.ts';

/** The number of cluster ID digits in the Job names. The cluster ID differs for each backup and attempt. */
const JOB_ID_LENGTH = 6;

export function planStatefulSet(input: PlanInput, pods: StatefulSetInput): PlanParts {
  const plan: JobPlan = { input, pods, id: input.cluster.clusterId.toString(16).padStart(16, '0').slice(0, JOB_ID_LENGTH) };
  const jobs = jobsOf(plan);
  const members = memberPlans(input).map((member) => {
    const found = pods.members.find(({ name }) => name === member.name)!;
    const etcdutl = { possible: false, reason: 'a Job restores the volume' } as const;
    return { ...member, fetch: [], restore: command('etcd-warden', ...restoreArguments(plan, found)), etcdutl };
  });
  return { members, steps: statefulSetSteps(plan, jobs), jobs };
}

const KUBECTL_HOST = 'a host with kubectl';
const EXAMPLES = [argoOf('argocd', 'NAME'), fluxOf('helmrelease', 'NAMESPACE', 'NAME')];

function statefulSetSteps(plan: JobPlan, jobs: readonly PlannedJob[]): PlanStep[] {
  const { input, pods } = plan;
  const kubectl = (...args: readonly string[]): string => kubectlFor(unitOf(pods.set), ...args);
  const object = `statefulset/${pods.set.name}`;
  const podNames = pods.members.map(({ pod }) => `pod/${pod.name}`);
  const waitForPodDeletion = kubectl('wait', '--for=delete', ...podNames, '--timeout=10m');
  const count = String(pods.members.length);
  const secrets = pods.warden === undefined ? [] : inlineSecretNames(pods.warden);
  const names = jobs.filter((job) => job.step === 'restore').map(({ manifest }) => nameOfJob(manifest));
  const readJob = jobs.find((job) => job.step === 'read-backup')!.manifest;
  const wasRead = kubectl('wait', '--for=condition=complete', nameOfJob(readJob), '--timeout=5s');
  const retainClaims = kubectl('patch', object, ...policy({ whenDeleted: 'Retain', whenScaled: 'Retain' }));
  const stopPods = [wasRead, kubectl('scale', object, '--replicas=0'), waitForPodDeletion];
  const startPods = [
    kubectl('scale', object, `--replicas=${count}`),
    kubectl('wait', `--for=jsonpath={.status.readyReplicas}=${count}`, object, '--timeout=10m'),
  ];
  const rollback = rollbackCommands(plan, kubectl);
  const gitOps = gitOpsOf(pods.set.object);
  const before = pods.set.object.spec?.persistentVolumeClaimRetentionPolicy;
  const [first, ...others] = [
    ...(pods.set.isBitnami ? [backupFirst(plan, kubectl)] : []),
    ...createSecretSteps(pods, kubectl),
    readBackup(pods, readJob, kubectl),
    pauseGitOps(gitOps),
    step({
      name: 'keep-claims',
      title: 'retain the PVCs when the pods are removed',
      why: 'with the retention policy Delete, Kubernetes would delete the PVCs along with the pods',
      where: KUBECTL_HOST,
      commands: [retainClaims],
      answer: '"patched", possibly with "(no change)"',
    }),
    step({
      name: 'stop-clients',
      title: 'stop everything that writes to this cluster',
      why: 'new writes would be lost in the restore, and clients would act on a partially restored cluster',
      where: WHERE_PHRASES.clients,
      notes: stopClientsNotes(input),
    }),
    step({
      name: 'stop-etcd',
      title: 'stop all etcd pods',
      why: 'two pods on the same node can mount the same volume, so all etcd pods must be gone before the volumes are restored',
      where: KUBECTL_HOST,
      commands: [described('Stop the pods, but only if a Job has read the backup.', and(...stopPods))],
      answer: '"condition met" for the Job that read the backup, and for each pod that was running',
      notes: [
        `a pod on a dead node stays Terminating. Make sure that the node is powered off, and only then force-delete the pod:\n${kubectl('delete', '--force', 'pod', 'NAME')}`,
      ],
    }),
    step({
      name: 'restore',
      title: 'restore each volume',
      why: 'each Job builds the new data directory next to the old one and verifies the backup. Only then does it swap in the new directory. The old directory is kept',
      where: KUBECTL_HOST,
      commands: [...guarded(waitForPodDeletion, createCommands(...manifests(plan, jobs, 'restore'))), waitCommand(names, kubectl)],
      answer: '"condition met" for each Job',
      notes: [
        ...(secrets.length === 0 ? [] : [`keep this plan secret: like the manifest, it contains the values of ${secrets.join(', ')}`]),
        [
          'if a Job does not complete, check its logs and events. Fix the cause and rerun this step',
          kubectl('logs', '--prefix', '--tail=20', '-l', `${JOB_LABEL}=${pods.set.name}`),
          kubectl('describe', 'job,pod', '-l', `${JOB_LABEL}=${pods.set.name}`),
        ].join('\n'),
      ],
    }),
    step({
      name: 'start-etcd',
      title: 'start all etcd pods',
      why: 'the pods need no configuration changes: etcd reads the membership from the restored data directory',
      where: KUBECTL_HOST,
      commands: startPods,
      answer: '"condition met"',
    }),
    check(plan, jobs, kubectl),
    step({
      name: 'start-clients',
      title: 'start the clients',
      why: 'do this only after the check, which cannot distinguish new writes from incorrect data',
      where: WHERE_PHRASES.sameClients,
    }),
    ...clientSteps(clientFactsOf(input, [], input.source.kubernetes === true ? { lacksNewerObjects: true } : undefined)),
    step({
      name: 'resume-gitops',
      title: gitOps.length === 0 ? 'resume Argo CD or Flux, if you paused it' : `resume ${controllerNames(gitOps)}`,
      why: 'it applies no changes while it is paused',
      where: KUBECTL_HOST,
      commands: gitOps.flatMap(({ resume }) => resume),
      ...(gitOps.length === 0
        ? { decision: true, notes: EXAMPLES.map(({ controller, resume }) => [`${controller}:`, ...resume].join('\n')) }
        : {}),
    }),
    // Scripts run the commands of every step, so these are notes.
    step({
      name: 'roll-back',
      title: 'ONLY TO UNDO THIS RESTORE: put the old data back',
      why: 'the cluster then lacks all writes since the restore. This needs the logs of the restore Jobs, which stay for 7 days',
      where: KUBECTL_HOST,
      decision: true,
      notes: [
        noteWith(
          'repeat the steps that pause Argo CD or Flux and stop the clients. Then swap the data:',
          // GitOps or the clean-up may have put the policy Delete back.
          described('Retain the PVCs, and stop the pods.', and(retainClaims, ...stopPods)),
          ...guarded(waitForPodDeletion, rollback.create),
          rollback.wait,
        ),
        [
          'the Job of a volume that had no data fails: replace its member afterwards. When each volume that had data is "rolled back" or "already back", start the pods. Then repeat the steps between the check and this one:',
          ...startPods,
        ].join('\n'),
        ...(input.rejectsOldTokens === true ? [LOGINS_AFTER_ROLLBACK_NOTE] : []),
      ],
    }),
    step({
      name: 'clean-up',
      title: 'after a few days, if the cluster is healthy: remove the old data directories',
      why: 'until then, you need them to roll back. They contain all data of the old cluster',
      where: KUBECTL_HOST,
      commands: [
        ...createCommands(...manifests(plan, jobs, 'clean-up')),
        ...(pods.files.length === 0 ? [] : [kubectl('delete', 'secret', restoreSecretName(pods.set.name), '--ignore-not-found')]),
        ...(isObject(before) && Object.values(before).includes('Delete') ? [kubectl('patch', object, ...policy(before))] : []),
      ],
      notes: ['the Jobs remove every *.before-restore-* on the volumes, also those of earlier restores and recoveries'],
    }),
  ];
  return [{ ...first, notes: [contextNote(pods.set.namespace), ...first.notes] }, ...others];
}

/** A manifest does not identify its Kubernetes cluster. In the wrong context, the plan would stop a different etcd. */
function contextNote(namespace: string | undefined): string {
  const given = namespace === undefined ? 'context and namespace' : 'context';
  return `all steps use the current kubectl ${given}. To target a different cluster, first run this in the same shell:\nkubectl() { command kubectl --context=CONTEXT "$@"; }`;
}

function policy(persistentVolumeClaimRetentionPolicy: JsonObject): string[] {
  return ['--type=merge', '-p', JSON.stringify({ spec: { persistentVolumeClaimRetentionPolicy } })];
}

/** Makes each command run only if no pod is left. */
function guarded(waitForPodDeletion: string, creations: readonly Command[]): Command[] {
  return creations.map((each) => described('Create the Jobs, but only if no etcd pod is left.', and(waitForPodDeletion, each)));
}

type Manifests = Parameters<typeof createCommands>;

function manifests(plan: JobPlan, jobs: readonly PlannedJob[], wanted: 'restore' | 'clean-up'): Manifests {
  const { members, pattern } = plan.pods;
  const own = jobs.filter((job) => job.step === wanted).map(({ manifest }, index) => [members[index]!.pod.ordinal, manifest] as const);
  const make = wanted === 'restore' ? restoreJob : cleanUpJob;
  return [new Map(own), pattern && make(plan, pattern)];
}

function backupFirst(plan: JobPlan, kubectl: (...args: readonly string[]) => string): PlanStep {
  return step({
    name: 'backup',
    title: 'take a fresh backup, if a member still responds',
    why: 'a pod of the Bitnami chart can remove its member from the cluster when it stops, so the old data directories alone may not be enough to roll back',
    ...backupProcedure(plan, kubectl),
    notes: ['without quorum, the backup is stored, but exits with code 3. In that case, continue', OPTIONAL_BACKUP_NOTE],
  });
}

/** The configuration in an etcd-warden container uses pod addresses, which other hosts cannot reach. */
function backupProcedure(
  { pods, input }: JobPlan,
  kubectl: (...args: readonly string[]) => string,
): Pick<PlanStep, 'where' | 'commands' | 'answer'> {
  const { warden, backup, flags } = pods;
  if (warden === undefined || !flags.includes('--config')) return { where: 'this host', commands: [backup], answer: '"complete"' };
  if (warden.workload.startsWith('cronjob/')) {
    // If the Job were named after the restore, the finished Job from an earlier plan would be mistaken for the fresh backup.
    const name = `etcd-backup-${input.time.replaceAll(/\D/g, '')}`;
    const commands = [kubectl('create', 'job', name, `--from=${warden.workload}`), waitCommand([`job/${name}`], kubectl)];
    return { where: KUBECTL_HOST, commands, answer: '"condition met"' };
  }
  return { where: KUBECTL_HOST, commands: [kubectl(...execArgs(pods, warden.workload), 'backup', ...flags)], answer: '"complete"' };
}

function execArgs({ warden }: StatefulSetInput, target: string): string[] {
  return ['exec', target, '-c', textOf(warden!.container.name), '--', '/nodejs/bin/node', 'bin/etcd-warden'];
}

function readBackup({ warden, secret }: StatefulSetInput, job: Job, kubectl: (...args: readonly string[]) => string): PlanStep {
  const name = nameOfJob(job);
  const credentialsNote =
    "the Jobs do not get the credentials in this shell's environment or profile. If the store needs keys, put them in a Secret, and plan again with --credentials SECRET";
  return step({
    name: 'read-backup',
    title: 'check that a Job can read the backup',
    why: 'this Job has the image, credentials and keys of the restore Jobs, and changes nothing. Do not stop anything until it completes',
    where: KUBECTL_HOST,
    commands: [...createCommands(new Map([['', job]]), undefined), waitCommand([name], kubectl, [kubectl('logs', name)])],
    answer: '"condition met"',
    notes: [
      ...(warden === undefined && secret === undefined ? [credentialsNote] : []),
      `if the Job does not start, its events show why:\n${kubectl('describe', 'job,pod', '-l', `${JOB_LABEL}=${textOf(job.metadata?.labels?.[JOB_LABEL])}`)}`,
    ],
  });
}

function controllerNames(gitOps: ReturnType<typeof gitOpsOf>): string {
  return [...new Set(gitOps.map(({ controller }) => controller))].join(' and ');
}

function pauseGitOps(gitOps: ReturnType<typeof gitOpsOf>): PlanStep {
  const common = { name: 'pause-gitops', why: 'it would restart the pods during the restore', where: KUBECTL_HOST } as const;
  if (gitOps.length > 0)
    return step({
      ...common,
      title: `pause ${controllerNames(gitOps)}`,
      commands: gitOps.flatMap(({ pause }) => pause),
      notes: gitOps.flatMap(({ notes }) => notes),
    });
  return step({
    ...common,
    title: 'pause Argo CD or Flux, if one of them manages the StatefulSet',
    decision: true,
    notes: EXAMPLES.flatMap(({ controller, pause, notes }) => [noteWith(`${controller}:`, ...pause), ...notes]),
  });
}

function createSecretSteps({ files, set }: StatefulSetInput, kubectl: (...args: readonly string[]) => string): PlanStep[] {
  if (files.length === 0) return [];
  return [
    step({
      name: 'create-secret',
      title: 'create a Secret with the files that the Jobs need',
      why: 'the Job manifests contain no secrets',
      where: 'this host',
      commands: [
        kubectl('create', 'secret', 'generic', restoreSecretName(set.name), ...files.map(({ key, path }) => `--from-file=${key}=${path}`)),
      ],
      answer: '"created"',
      notes: [
        `if the Secret exists from an earlier attempt, delete it first:\n${kubectl('delete', 'secret', restoreSecretName(set.name))}`,
      ],
    }),
  ];
}

function check(plan: JobPlan, jobs: readonly PlannedJob[], kubectl: (...args: readonly string[]) => string): PlanStep {
  const { pods } = plan;
  const common = {
    name: 'check',
    title: 'check the restored cluster',
    why: 'the check compares the member list, alarms, revision and HashKV of every member with the restore record. The cluster is restored only if the check succeeds',
    where: KUBECTL_HOST,
    answer: `"restored: ${plural(pods.members.length, 'the member', `all ${pods.members.length} members`)} of cluster ..."`,
  } as const;
  const job = jobs.find((each) => each.step === 'check');
  if (job === undefined) {
    return step({ ...common, commands: [kubectl(...execArgs(pods, pods.members[0]!.pod.name), 'restore', '--check', ...pods.flags)] });
  }
  const name = nameOfJob(job.manifest);
  return step({
    ...common,
    commands: [...createCommands(new Map([['', job.manifest]]), undefined), waitCommand([name], kubectl, [kubectl('logs', name)])],
  });
}

// Builds the commands that put the old data of each volume back. Only its restore Job knows where that data is, so a
// second Job runs the line from the log of the first.

export interface RollbackCommands {
  readonly create: readonly Command[];
  readonly wait: Command;
}

/** @param kubectl builds a kubectl command for the namespace */
function rollbackCommands(plan: JobPlan, kubectl: (...args: readonly string[]) => string): RollbackCommands {
  const { members, pattern } = plan.pods;
  const jobs = new Map(members.map((member) => [member.pod.ordinal, rollbackJob(plan, member)]));
  const names = [...jobs.values()].map(nameOfJob);
  const addLine = (ordinal: string): Command => {
    // A Job that was retried has several pods, and `logs job/NAME` would read only one.
    const log = `${kubectl('logs', '--tail=-1', '-c', 'etcd-warden')} -l job-name=${restoreJobName(plan, ordinal)}`;
    return enclosed(`kubectl set env --local -f - -o yaml ${ROLLBACK_VARIABLE}="$(`, pipe(log, "grep -m 1 '^ *sh -ec '"), ')"');
  };
  const showLogs = loop(`for job in ${names.join(' ')}`, [`${kubectl('logs', '--prefix', '-c', 'etcd-warden')} $job`]);
  return {
    create: createCommands(jobs, pattern && rollbackJob(plan, pattern), addLine),
    wait: waitCommand(names, kubectl, [showLogs]),
  };
}
