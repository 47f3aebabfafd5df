/** Formats the candidates from which lost data could be restored, as text and JSON. */
import { memberText } from '../../util/names.ts';
import { hostOf } from '../../util/net/host.ts';
import { plural } from '../../util/words.ts';
import { formatDurationShort } from '../../util/units.ts';
import { acceptStep, safetyCopy } from '../../restore/plan/survivor.ts';
import { withVariables } from '../../recover/runbook/commands.ts';
import { command } from '../../util/quote.ts';
import { inspectMemberData } from '../../restore/from-member/inspect.ts';
import { formatSurvivorArg, inspectDisk } from '../../restore/candidates/collect.ts';
import { rankSources } from '../../restore/candidates/rank.ts';
import type { DataSource, DiskLocation, RankedSources } from '../../restore/candidates/types.ts';
import { memberLocation, type Step, stepJson } from '../../step.ts';
import { stepsText } from '../output/steps.ts';
import { table, type Column } from '../output/table.ts';
import { labelled, type Text, verbatim } from '../output/text.ts';
import type { CommandResult } from '../command.ts';
import { nullable } from '../../util/values.ts';
import { narrow } from './plan-text.ts';
import { protectionVariablesOf } from '../../config/protection.ts';
import type { ClusterConfig } from '../../config/types.ts';

const PROTECTION_NOTE =
  'if that host has no configuration file, the environment variables protect the backup in its plan. Copy the files that they name to that host, or change the paths';

export interface ReportedSources extends RankedSources {
  /** The command that plans a restore of the newest backup. Set if newer data was chosen. */
  readonly backupPlan?: string;
}

/**
 * @param warden builds a command that reads the same stores
 * @param hasDisks whether members have disks on other hosts
 */
export function candidatesText(
  { sources, best, why, open, unknown, backupPlan }: ReportedSources,
  warden: (...args: readonly string[]) => string,
  hasDisks = true,
): Text {
  const otherCheck = hasDisks ? 'compare its disk as shown below' : `check with \`${warden('status')}\``;
  const columns: readonly Column<DataSource>[] = [
    { title: 'SOURCE', value: candidateText },
    { title: 'REVISION', type: 'number', value: revisionText },
    { title: 'LOG END', value: ({ term, index }) => (term === undefined ? undefined : `${index} in term ${term}`), spare: 1 },
    { title: 'TIME', value: 'time' },
    { title: 'CAVEATS', wrap: true, value: ({ doubts }) => (doubts.length === 0 ? undefined : doubts.join('; ')) },
  ];
  return [
    `This plan uses the newest data that was found: ${why}.`,
    unknown !== undefined &&
      `warning: a running member may have newer data: ${unknown}. It is unknown whether the cluster has quorum. Before you stop anything, name its client URL with --endpoints, or ${otherCheck}.`,
    open.map(({ name, place }) => [
      `warning: the disk of ${memberText(name)} is newer, but belongs to a different cluster. If this cluster was rebuilt since the last backup, use that disk:`,
      '',
      verbatim(`    ${warden('recover', '--from-data-dir', place, '--data-dir', place, '--plan')}`),
    ]),
    '',
    table(columns, sources),
    '',
    backupPlan !== undefined && [
      'To roll back to the backup deliberately, for example because the newest data is wrong:',
      '',
      verbatim(`    ${backupPlan}`),
      '',
    ],
    hasDisks && [
      'If another host still has its disk, run this there with its data directory, and add the `--survivor` option that it prints:',
      '',
      verbatim(`    ${command('etcd-warden', 'restore', '--from-data-dir', best?.disk?.dataDir ?? 'DATA_DIR', '--preview')}`),
      '',
    ],
  ];
}

/**
 * On RKE2 and k3s, the plan for a disk is made on its host, because only that host can determine whether etcd is using the disk.
 * @param settings protect the backup step of that plan. As flags, they would be refused on a host with a configuration file
 * @param flags the operator's flags that shape the new cluster
 */
export function planOnOtherHost(
  ranked: ReportedSources,
  source: DataSource,
  warden: (...args: readonly string[]) => string,
  settings: ClusterConfig | undefined,
  flags: readonly string[],
): CommandResult {
  const { kind, name, place, host } = source;
  const where = memberLocation(name, host ?? (kind === 'member' ? hostOf(place) : name));
  const variables = settings === undefined ? new Map<string, string>() : protectionVariablesOf(settings);
  // A running member shows its own directory.
  const planner = command('etcd-warden', 'recover', ...(kind === 'disk' ? ['--data-dir', place] : []), '--plan', ...flags);
  const hasStore = (settings?.backup.stores.length ?? 0) > 0;
  const steps: Step[] = [
    ...(kind === 'member' && hasStore ? [safetyCopy(name, warden('backup', '--accept-no-quorum'))] : []),
    {
      title: 'print the plan on the host that has the newest data, and follow it',
      why: 'only that host can read the disk. It needs etcd-warden, but no configuration',
      where,
      commands: [withVariables(variables, planner)],
      answer: 'the steps that restore its data; it changes nothing',
      notes: variables.size === 0 ? [] : [PROTECTION_NOTE],
    },
    ...(hasStore
      ? [{ ...acceptStep([warden('backup', '--accept-cluster')]), title: 'once it runs: accept the new cluster, and back it up' }]
      : []),
  ];
  return {
    json: { outcome: 'planned', shorter: [], steps: steps.map(stepJson), newest: candidatesJson(ranked) },
    text: narrow([candidatesText(ranked, warden), stepsText(steps)]),
  };
}

/**
 * Plans a backup first, because only a backup can copy the data of one pod to the other volumes.
 * @param replanCommand the command that makes a new plan from that backup
 */
export function planBackupFirst(ranked: ReportedSources, { name }: DataSource, backup: string, replanCommand: string): CommandResult {
  const steps: Step[] = [
    {
      title: `take a backup of ${memberText(name)}, which is still running`,
      why: ranked.why,
      where: 'this host',
      commands: [backup],
      answer: '"complete"',
    },
    {
      title: 'print the plan again, so that it uses this backup',
      commands: [replanCommand],
      answer: 'the remaining steps; it changes nothing',
    },
  ];
  return {
    json: { outcome: 'planned', steps: steps.map(stepJson), newest: candidatesJson(ranked) },
    text: narrow([`The newest data is in a pod: ${ranked.why}.`, '', stepsText(steps)]),
  };
}

function candidateText({ kind, name, place, host }: DataSource): string {
  if (kind === 'member') return `${name}, running at ${place}`;
  if (kind === 'disk') return `disk of ${memberText(name)}: ${host === undefined ? '' : `${host}:`}${place}`;
  return kind === 'backup' ? `backup ${name}` : `backup ${name} plus the change log`;
}

function revisionText({ revision, waiting = 0 }: DataSource): string | undefined {
  return revision === undefined || waiting === 0 ? revision : `${revision} + ${waiting}`;
}

export function candidatesJson({ sources, best, why, unknown, backupPlan }: ReportedSources): Record<string, unknown> {
  return {
    why,
    ...(unknown === undefined ? {} : { unknown }),
    ...(backupPlan === undefined ? {} : { backupPlan }),
    sources: sources.map(
      ({
        disk: _disk,
        foreign: _foreign,
        reported: _reported,
        reconstructed: _reconstructed,
        uncommitted: _uncommitted,
        backupIndex: _backupIndex,
        doubts,
        unfit = false,
        ...facts
      }) => ({
        ...nullable({
          host: undefined,
          term: undefined,
          index: undefined,
          waiting: undefined,
          memberId: undefined,
          ...facts,
        }),
        doubts,
        usable: !unfit,
        newest: best !== undefined && best.kind === facts.kind && best.name === facts.name && best.place === facts.place,
      }),
    ),
  };
}

/** Implements `restore --from-data-dir DIR --preview`, which describes a local disk for a plan on another host. */
export async function previewDisk(disk: DiskLocation, signal: AbortSignal): Promise<CommandResult> {
  await inspectMemberData(disk.dataDir, disk.walDir, signal); // This throws with the reason if the path is not a data directory.
  const found = await inspectDisk(disk, signal);
  const ranked = rankSources(found === undefined ? [] : [found]);
  if (found === undefined || found.unfit === true)
    return { exitCode: 1, json: { outcome: 'previewed', ...candidatesJson(ranked) }, text: found?.doubts.join('; ') };
  const survivorArg = formatSurvivorArg(found, disk.dataDir);
  const ageMs = found.time === undefined ? 0 : Math.max(0, Date.now() - Date.parse(found.time));
  const { waiting = 0 } = found;
  const entries = plural(waiting, 'log entry', `${waiting} log entries`);
  const unapplied = waiting === 0 ? '' : `, and has not applied the last ${entries}`;
  return {
    json: { outcome: 'previewed', ...candidatesJson(ranked), survivor: survivorArg },
    text: [
      `${disk.dataDir} contains the data of ${found.name}, member ${found.memberId ?? 'unknown'} of cluster ${found.clusterId ?? 'unknown'}.`,
      `Its raft log ends at entry ${found.index} in term ${found.term}. Its database is at revision ${found.revision}${unapplied}. etcd last wrote to it ${formatDurationShort(ageMs)} ago.`,
      labelled('note', found.doubts),
      '',
      'To compare it with other disks, add this to `etcd-warden recover --plan`:',
      '',
      verbatim(`    --survivor ${survivorArg}`),
    ],
  };
}
