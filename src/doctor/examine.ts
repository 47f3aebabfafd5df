/** Runs the doctor on a cluster: one probe, two metrics samples, and then all checks concurrently. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { accessOf } from '../etcd/access.ts';
import { asError } from '../errors.ts';
import { interruption } from '../etcd/call-errors.ts';
import { lookAtCluster } from '../etcd/look.ts';
import type { ClusterView } from '../etcd/types.ts';
import { statusesOf } from '../etcd/view.ts';
import { reportMaintenance, type MaintenanceReport } from '../maintenance/status.ts';
import { advise, isOut, nextSteps } from './advice.ts';
import { adviceFacts, dataFacts } from './advice/facts.ts';
import { backups } from './checks/backups.ts';
import { certificates } from './checks/certificates.ts';
import { leadership } from './checks/leadership.ts';
import { members } from './checks/members.ts';
import { catalogOf, quota } from './checks/quota.ts';
import { upgrade } from './checks/upgrade.ts';
import { readFigures } from './figures.ts';
import { verdictOf, worst } from './report.ts';
import { emptyView, examineSilence } from './silent.ts';
import { storedSource } from './stored.ts';
import type { Check, CheckName, CheckReport, Examination, Memory, Scene } from './types.ts';
import { parseTarget, requireUpgrade } from './upgrade/releases.ts';

const ALL: readonly Check[] = [leadership, members, quota, certificates, upgrade, backups];

export interface ExamineOptions extends Pick<Scene, 'by'> {
  readonly checks: readonly CheckName[];
  readonly upgradeTo?: string | undefined;
  readonly newestBackup?: string | undefined;
  /** The state of the previous doctor run. Without it, the metrics are sampled twice now. */
  readonly memory?: Memory | undefined;
  /** The interval between the two metrics samples. */
  readonly apartMs?: number | undefined;
}

/** Long enough for several heartbeats and commits, and short enough for interactive use. */
const APART_MS = 5_000;

/**
 * @throws WardenError if etcd-warden cannot connect with these settings (`login-failed`, `tls-failed`, ...), or `usage`
 *   for an invalid `upgradeTo`
 */
export async function examine(cluster: ClusterConfig, options: ExamineOptions, context: JobContext): Promise<Examination> {
  const { signal, logger, progress } = context;
  const { memory: before, by, upgradeTo, newestBackup } = options;
  const access = accessOf(cluster);
  const checks = ALL.filter(({ name }) => options.checks.includes(name));
  const stored = storedSource(cluster, context);
  const memory: Memory = { learned: { ...before?.learned } };
  const shared = { cluster, access, by, upgradeTo, newestBackup, stored, memory, context, lookedAtMs: context.now().getTime() };
  let maintenance: Promise<MaintenanceReport> | undefined;
  const sceneOf = (view: ClusterView, figures: Scene['figures']): Scene => ({
    ...shared,
    view,
    figures,
    maintenance: () => (maintenance ??= reportMaintenance(cluster, context, { view, catalog: catalogOf({ by, stored, cluster, view }) })),
  });
  const finish = async (reports: readonly CheckReport[], scene: Scene): Promise<Examination> => ({
    cluster: cluster.name,
    atMs: context.now().getTime(),
    ...(await withAdvice(reports, scene)),
    memory,
  });
  try {
    progress({ step: 'look', message: `probing the members of ${cluster.name}` });
    const view = await lookAtCluster(access, { signal, logger, reads: true }).catch(asError);
    signal.throwIfAborted();
    if (view instanceof Error) {
      const scene = sceneOf(emptyView(cluster.name), new Map());
      return await finish(await examineSilence(scene, view, checks), scene);
    }
    if (upgradeTo !== undefined)
      requireUpgrade(
        parseTarget(upgradeTo),
        statusesOf(view).map(({ version }) => version),
      );
    const figures = await measure(cluster, view, options, context);
    memory.figures = Object.fromEntries([...figures].map(([id, [, last]]) => [id, last]));
    const scene = sceneOf(view, figures);
    return await finish(await Promise.all(checks.map((check) => check.run(scene))), scene);
  } finally {
    await stored.close();
  }
}

/** Attaches steps to the findings, and orders the steps. */
async function withAdvice(reports: readonly CheckReport[], scene: Scene): Promise<Pick<Examination, 'checks' | 'steps'>> {
  const findings = reports.flatMap((report) => report.findings);
  const facts = await adviceFacts(scene, findings, await dataFacts(scene, findings));
  const checks = reports.map((report): CheckReport => {
    const advised = advise(report.findings, facts, isOut(findings));
    // Findings that were dropped for lack of quorum cannot be evaluated now.
    const verdict = advised.length === report.findings.length ? report.verdict : worst([...advised.map(verdictOf), 'unknown']);
    return { ...report, verdict, findings: advised };
  });
  return { checks, steps: nextSteps(checks.flatMap((report) => report.findings)) };
}

/** Samples the metrics of the members: twice if there is no earlier sample. */
async function measure(
  cluster: ClusterConfig,
  view: ClusterView,
  { memory, apartMs = APART_MS }: ExamineOptions,
  { signal, progress }: JobContext,
): Promise<Scene['figures']> {
  const first = memory?.figures ?? (await readFigures(cluster, view, signal));
  if (memory?.figures === undefined && Object.keys(first).length > 0) {
    progress({ step: 'measure', message: `sampling the metrics of the members for ${Math.round(apartMs / 1000)} s` });
    await sleep(apartMs, undefined, { signal }).catch(() => {
      throw interruption(signal, 'the doctor run');
    });
  }
  const last = await readFigures(cluster, view, signal);
  return new Map(Object.entries(last).map(([id, figures]) => [id, [first[id] ?? figures, figures]]));
}
