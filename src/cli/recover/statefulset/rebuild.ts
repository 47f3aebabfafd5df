/** Shows and confirms the rebuild of all pods, or the rest of one, and reports its result. */
import type { SetRebuild, SetResume } from '../../../recover/decide/pods/types.ts';
import { keptLeaderWarnings, restartSteps } from '../../../recover/next-steps.ts';
import { abandonedDataOf } from '../../../recover/statefulset/export.ts';
import { builtOf, type PodJournal } from '../../../recover/statefulset/journal.ts';
import { podNamed, verdictOf } from '../../../recover/statefulset/plan.ts';
import type { ExaminedPod } from '../../../recover/statefulset/pod-state.ts';
import { perform, type PreparedRun, prepareRebuild } from '../../../recover/statefulset/run.ts';
import { waitUntilReady } from '../../../recover/statefulset/start-watch.ts';
import { hasUncheckedValues } from '../../../restore/from-member/reconstruction.ts';
import type { CommandResult } from '../../command.ts';
import { verbatim } from '../../output/text.ts';
import { clusterJson, resultOf, type Screen } from '../call.ts';
import { QUORUM_TEXT, sourceJson, sourceText, uncheckedText } from '../rebuild-screen.ts';
import { olderVersionsWarningOf, saveWarningsOf } from './export.ts';
import { confirmPlan, placeOf, podsJson, podsText, retainedSteps, type SetCall, subjectOf } from './screen.ts';

const NO_BACKUP = 'the new cluster has no backup, because no store is configured. docs/guides/kubernetes.md explains how to set backups up';

export async function rebuild(call: SetCall, plan: SetRebuild): Promise<CommandResult> {
  const { session, readings } = call;
  const { set, kubectl } = session;
  const { pods } = readings;
  const prepared = await prepareRebuild(session, plan, readings);
  const { cluster, quorum, texts, warnings } = verdictOf(plan, readings);
  const [own, ...further] = plan.clusters;
  const superseded = further.map(({ clusterId }) => `cluster ${clusterId} is superseded too`);
  const [source = '', ...reasons] = texts.facts['data'] ?? [];
  const damaged = plan.skipped.map((name) => `the data on ${podNamed(name, pods).claim} is damaged, so it is not used`);
  const start = kubectl.line('scale', `statefulset/${set.name}`, `--replicas=${pods.length}`);
  const screen: Screen = {
    action: 'rebuild',
    first: plan.startMaySuffice ? `the StatefulSet is only scaled to 0. Starting it may be enough: \`${start}\`` : undefined,
    headline: `Recover cluster ${cluster} in ${placeOf(session)}.`,
    facts: [
      ['found', [`cluster ${own?.clusterId ?? 'of unknown ID'} ${QUORUM_TEXT[quorum]}`, podsText(pods), superseded]],
      ['data', [withPvc(source, prepared.journal, pods), reasons]],
      ['clients', texts.facts['clients']],
    ],
    loss: plan.loss,
    details: texts.details !== '' && verbatim(texts.details),
    warnings: [...damaged, ...warnings, ...prepared.warnings],
    steps: prepared.steps,
    json: { ...texts.json, ...podsJson(session, pods) },
  };
  return confirmAndRun(call, prepared, screen, `recover the cluster in ${set.name}`);
}

export async function resume(call: SetCall, plan: SetResume): Promise<CommandResult> {
  const { session, readings } = call;
  const { pods } = readings;
  const prepared = await prepareRebuild(session, plan, readings);
  const { journal } = prepared;
  const { rebuild: confirmed, restoreRecord } = journal;
  const revision = restoreRecord?.raisedFrom ?? restoreRecord?.revision ?? confirmed.revision;
  const screen: Screen = {
    action: 'rebuild',
    headline: `Continue the recovery that started at ${journal.stamp} in ${placeOf(session)}.`,
    facts: [
      ['found', podsText(pods, journal.successor)],
      ['data', `${withPvc(sourceText(confirmed.source, revision), journal, pods)}, as confirmed then`],
    ],
    loss: plan.loss,
    warnings: [...prepared.warnings, ...keptLeaderWarnings(confirmed)],
    steps: prepared.steps,
    json: {
      oldClusters: plan.clusters.map(clusterJson),
      source: { ...sourceJson(confirmed.source), revision: revision ?? null },
      ...podsJson(session, pods),
    },
  };
  return confirmAndRun(call, prepared, screen, `continue the recovery in ${session.set.name}`);
}

/** All pods have the same paths. */
function withPvc(text: string, { rebuild: { source }, builder }: PodJournal, pods: readonly ExaminedPod[]): string {
  const pod = pods.find(({ name }) => name === builder);
  return source.kind === 'disk' ? `${pod?.claim ?? builder}: ${text}` : text;
}

function exportWarningsOf({ invocation, readings: { pods } }: SetCall, { journal, plan }: PreparedRun): string[] {
  const { builder, olderVersions = [] } = journal;
  return [
    ...saveWarningsOf(invocation, abandonedDataOf(journal, pods, plan.loss)),
    ...olderVersions.map((path) => olderVersionsWarningOf(invocation, podNamed(builder, pods).claim, path)),
  ];
}

async function confirmAndRun(call: SetCall, prepared: PreparedRun, screen: Screen, what: string): Promise<CommandResult> {
  const { session } = call;
  const { pods } = call.readings;
  const { journal, plan } = prepared;
  const subject = subjectOf(call, journal.cluster, journal.builder);
  const answer = await confirmPlan(call, plan, { what, subject, screen });
  if (answer.kind === 'dry-run') return answer.result;

  const done = await perform(prepared, answer);
  const { ready, warnings } = await waitUntilReady(session);
  const outcome = {
    ...done,
    warnings: [...done.warnings, ...exportWarningsOf(call, prepared), ...warnings, ...(journal.hasStores ? [] : [NO_BACKUP])],
  };
  const isComplete = ready === pods.length;
  const kept = pods.flatMap(({ name, claim }) => (journal.oldData[name] ?? []).map((path) => `${claim}:${path}`));
  const { clusterId, revision } = builtOf(journal).restoreRecord;
  const late = {
    title: 'see why the other pods are not ready; `recover` repairs one whose data is the cause',
    commands: [session.kubectl.line('get', 'pods')],
  };
  return resultOf(subject, screen, outcome, {
    summary: `RECOVERED: cluster ${clusterId} runs from revision ${revision}, and ${ready} of ${pods.length} pods are ready.`,
    details: uncheckedText(journal.rebuild.source),
    next: [...(isComplete ? [] : [late]), ...restartSteps(journal, 'recovered')],
    later: retainedSteps(session, journal.retained),
    kept,
    cleanUp: [],
    isPartial: journal.owesStores === true || !isComplete || hasUncheckedValues(journal.rebuild.source.valueCheck),
    json: { clusterId, revision, oldData: kept, endpoint: null, kubernetes: null },
  });
}
