/** Implements the `doctor` command. */
import { runDoctor } from '../../doctor/run-checks.ts';
import { failsStrictly, worst } from '../../doctor/report.ts';
import { CHECKS } from '../../doctor/types.ts';
import { parseTarget } from '../../doctor/upgrade/releases.ts';
import { ERRORS } from '../../errors.ts';
import { findSetupWarnings } from '../../init/setup-warnings.ts';
import { clusterOf } from '../../store/stores.ts';
import { chosenCluster } from '../selection.ts';
import { withWarnings } from '../output/json.ts';
import { labelled } from '../output/text.ts';
import { readDaemonView } from '../status/schedule.ts';
import type { CommandResult } from '../command.ts';
import { pushAll } from '../../util/values.ts';
import type { DoctorInvocation } from './flags.ts';
import { doctorRunJson, doctorRunText, doctorSummaryOf } from './text.ts';

export async function doctor(invocation: DoctorInvocation): Promise<CommandResult> {
  const { loaded, context, options } = invocation;
  const { log } = options;
  if (log !== undefined) return (await import('./log.ts')).explainLog(log, invocation);
  const cluster = clusterOf(loaded.config, chosenCluster(loaded));
  const upgradeTo = options.upgrade;
  // Validates the version first, so that a typo does not cost a full doctor run.
  if (upgradeTo !== undefined) parseTarget(upgradeTo);
  const doctorRun = await runDoctor(cluster, { by: 'operator', checks: CHECKS, upgradeTo }, context);
  const verdict = worst(doctorRun.checks.map((check) => check.verdict));
  const fails = verdict === 'bad' || (options.strict === true && doctorRun.checks.some(failsStrictly));
  const election = { work: doctorRun.daemon, hasAlarm: doctorRun.daemon?.hasAlarm === true };
  const daemon = await readDaemonView(loaded, cluster, election, context);
  const daemonWarnings = [daemon?.schedule.difference, daemon?.absence].filter((warning) => warning !== undefined);
  pushAll(daemonWarnings, await findSetupWarnings(loaded.config, context.signal));
  // The check for an upgrade is a report that the operator has asked for in full.
  const isVerbose = options.verbose === true || upgradeTo !== undefined;
  return {
    exitCode: fails ? ERRORS.sick.exit : 0,
    json: withWarnings(doctorRunJson(doctorRun), [...loaded.warnings, ...daemonWarnings]),
    text: [doctorRunText(doctorRun, isVerbose), labelled('warning', daemonWarnings)],
    summary: doctorSummaryOf(doctorRun, daemonWarnings, isVerbose),
  };
}
