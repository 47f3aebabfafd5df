/** Shows, confirms and runs the rebuild of all pods, or the rest of one. */
import { partOf, textOf } from '../../../kubernetes/manifest-draft.ts';
import { stampOf } from '../../../local-data/moved-away.ts';
import { accountOf } from '../../../loss/account.ts';
import { usableDiskOf } from '../../../recover/decide/pods.ts';
import { isUnfinished } from '../../../recover/decide/progress.ts';
import { restartSteps } from '../../../recover/next-steps.ts';
import { JOURNAL_SCHEMA, type PodJournal } from '../../../recover/statefulset/journal.ts';
import { conditionOf } from '../../../recover/statefulset/pod-state.ts';
import { listPods, poll } from '../../../recover/statefulset/pods.ts';
import { type PodRun, type PodStep, rebuildSteps, STOPPING_STEPS } from '../../../recover/statefulset/steps.ts';
import { refused } from '../../../restore/errors.ts';
import { laterWritesOf } from '../../../restore/loss/source.ts';
import type { CommandResult } from '../../command.ts';
import { verbatim } from '../../output/text.ts';
import { clusterJson, resultOf, type Screen } from '../call.ts';
import { QUORUM_TEXT, sourceJson, sourceText } from '../rebuild-screen.ts';
import type { PodRebuild } from './decide.ts';
import { type Decided, type Examined, helperOf } from './examine.ts';
import { askAboutPods, checkNewClaims, needsNewClaim, placeOf, podsJson, podsText, retainedSteps, subjectOf } from './screen.ts';
import type { Session } from './session.ts';
import { openRun, perform } from './run.ts';

/** A chart may delay the first readiness probe by a minute. */
const READY_TIMEOUT_MS = 120_000;
const NO_BACKUP = 'the new cluster has no backup, because no store is configured. docs/kubernetes.md explains how to set backups up';

export async function rebuild(
  session: Session,
  pods: readonly Examined[],
  { pod, skipped }: Decided,
  proposal: PodRebuild,
): Promise<CommandResult> {
  const { set, helpers, kubectl, initialCluster, invocation } = session;
  const { decision, facts, cluster, databaseBytes, hasStores } = proposal;
  const mounted = pods.filter((each) => each !== pod && !needsNewClaim(each));
  await Promise.all(mounted.map(async (each) => helpers.run(await helperOf(session, each), 'checkSpace', databaseBytes)));
  const run = await openRun(session, pods);
  const steps = rebuildSteps(run, { builder: pod.name, hasStores, rebuild: { ...proposal.rebuild, lost: [] } });
  const earlier = isUnfinished(session.journal) ? session.journal : undefined;
  const isIntact = pods.filter(usableDiskOf).length * 2 > pods.length;
  const start = kubectl.line('scale', `statefulset/${set.name}`, `--replicas=${pods.length}`);
  const superseded = decision.clusters.slice(1).map(({ clusterId }) => `cluster ${clusterId} is superseded too`);
  const screen: Screen = {
    action: 'rebuild',
    first:
      set.replicas === 0 && isIntact && earlier === undefined
        ? `the StatefulSet is only scaled to 0. Starting it may be enough: \`${start}\``
        : undefined,
    headline: `Recover cluster ${cluster} in ${placeOf(session)}.`,
    facts: [
      [
        'found',
        [`cluster ${decision.clusters[0]!.clusterId ?? 'of unknown ID'} ${QUORUM_TEXT[decision.quorum]}`, podsText(pods), superseded],
      ],
      [
        'data',
        facts['data']!.map((line, index) => (index === 0 && proposal.rebuild.source.kind === 'disk' ? `${pod.claim}: ${line}` : line)),
      ],
      ['clients', facts['clients']],
    ],
    loss: proposal.loss,
    details: proposal.details !== '' && verbatim(proposal.details),
    warnings: [
      ...skipped.map(({ claim }) => `the data on ${claim} is damaged, so it is not used`),
      ...proposal.warnings,
      ...run.warnings,
      ...(await checkNewClaims(session, pods)),
    ],
    steps,
    json: { ...proposal.json, oldClusters: decision.clusters.map(clusterJson), ...podsJson(session, pods) },
  };
  const question = { what: `recover the cluster in ${set.name}`, pods, touched: pods, clusters: decision.clusters };
  const lost = await askAboutPods(subjectOf(session, cluster, pod), screen, question);
  if (!Array.isArray(lost)) return lost;
  const journal: PodJournal = {
    schema: JOURNAL_SCHEMA,
    stamp: stampOf(invocation.context.now()),
    uid: textOf(partOf(set.object, 'metadata', 'uid')),
    state: 'running',
    done: [],
    cluster,
    hasStores,
    initialCluster,
    replicas: earlier?.replicas ?? set.replicas,
    builder: pod.name,
    lostAs: invocation.options.lost ?? [],
    compared: pods.flatMap((each) => (usableDiskOf(each) === undefined || skipped.includes(each) ? [] : [each.name])),
    rebuild: { ...proposal.rebuild, lost },
    earlier: proposal.earlier,
    retention: earlier?.retention,
    paused: earlier?.paused ?? [],
    retained: earlier?.retained ?? [],
    oldData: {},
  };
  return finish(session, run, journal, screen, steps);
}

/** The source stays as it was confirmed. */
export async function resume(session: Session, journal: PodJournal, pods: readonly Examined[]): Promise<CommandResult> {
  const { set, invocation } = session;
  const { builder, rebuild: confirmed, restoreRecord, mayHaveServed = false } = journal;
  const touched = mayHaveServed ? [] : pods;
  const pod = pods.find(({ name }) => name === builder);
  if (pod === undefined || (!mayHaveServed && needsNewClaim(pod) && (restoreRecord !== undefined || confirmed.source.kind === 'disk')))
    throw refused(
      `the data of this recovery is on the volume of ${builder}, which cannot be read`,
      'fix that, or run `etcd-warden recover --undo`',
    );
  const run = await openRun(session, pods);
  if (!mayHaveServed)
    journal.done = journal.done.filter((name) => ![...STOPPING_STEPS, ...(pods.some(needsNewClaim) ? ['copy'] : [])].includes(name));
  const steps = rebuildSteps(run, journal).filter(
    ({ name }) => !journal.done.includes(name) && !(mayHaveServed && STOPPING_STEPS.includes(name)),
  );
  const revision = restoreRecord?.raisedFrom ?? restoreRecord?.revision ?? confirmed.revision;
  const loss =
    journal.loss ?? accountOf({ kind: 'disk', name: pod.claim, revision }, [], [laterWritesOf(confirmed, invocation.context.now())]);
  const screen: Screen = {
    action: 'rebuild',
    headline: `Continue the recovery that started at ${journal.stamp} in ${placeOf(session)}.`,
    facts: [
      ['found', podsText(pods, journal.successor)],
      ['data', `${confirmed.source.kind === 'disk' ? `${pod.claim}: ` : ''}${sourceText(confirmed.source, revision)}, as confirmed then`],
    ],
    loss,
    warnings: [...run.warnings, ...(await checkNewClaims(session, touched))],
    steps,
    json: {
      oldClusters: confirmed.clusters.map(clusterJson),
      source: { ...sourceJson(confirmed.source), revision: revision ?? null },
      ...podsJson(session, pods),
    },
  };
  const question = {
    what: `continue the recovery in ${set.name}`,
    pods,
    touched,
    clusters: confirmed.clusters.map((each) => ({ ...each, members: [] })),
    declared: confirmed.lost,
  };
  const lost = await askAboutPods(subjectOf(session, journal.cluster, pod), screen, question);
  return Array.isArray(lost) ? finish(session, run, journal, screen, steps) : lost;
}

async function finish(
  session: Session,
  run: PodRun,
  journal: PodJournal,
  screen: Screen,
  steps: readonly PodStep[],
): Promise<CommandResult> {
  const { kubectl, members } = session;
  journal.loss = screen.loss;
  const done = await perform(session, journal, steps);
  const outcome = { ...done, warnings: [...done.warnings, ...(journal.hasStores ? [] : [NO_BACKUP])] };
  run.progress({ step: 'ready', message: 'waiting until the pods are ready' });
  let ready = 0;
  const isReady = async (): Promise<boolean> =>
    (ready = (await listPods(kubectl, members, run.signal)).filter((pod) => conditionOf(pod, 'Ready') === 'True').length) ===
    members.length;
  const isComplete = await poll(isReady, READY_TIMEOUT_MS, run.signal);
  const kept = run.pods.flatMap(({ name, claim }) => (journal.oldData[name] ?? []).map((path) => `${claim}:${path}`));
  const { clusterId, revision } = journal.restoreRecord!;
  const late = {
    title: 'see why the other pods are not ready; `recover` repairs one whose data is the cause',
    commands: [kubectl.line('get', 'pods')],
  };
  return resultOf(
    subjectOf(
      session,
      journal.cluster,
      run.pods.find(({ name }) => name === journal.builder)!,
    ),
    screen,
    outcome,
    {
      summary: `RECOVERED: cluster ${clusterId} runs from revision ${revision}, and ${ready} of ${members.length} pods are ready.`,
      next: [...(isComplete ? [] : [late]), ...restartSteps(journal, 'recovered')],
      later: retainedSteps(session, journal.retained),
      kept,
      cleanUp: [],
      isPartial: journal.owesStores === true || !journal.hasStores || !isComplete,
      json: { clusterId, revision, oldData: kept, endpoint: null, kubernetes: null },
    },
  );
}
