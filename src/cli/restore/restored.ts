/** Formats the result of a restore and the way back from it, as text and JSON. */
import type { TimeMark } from '../../changes/point-in-time.ts';
import { stampText } from '../../data-dir/moved-away.ts';
import { hex } from '../../etcd/ids.ts';
import { provesFile } from '../../format/proof.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { ENDED_LEASE_TTL } from '../../mvcc/leases.ts';
import { patroniLinesOf } from '../../restore/build/database/omitted-keys.ts';
import type { BuildResult, BuiltDatabase } from '../../restore/build/types.ts';
import type { FinishedRestore } from '../../restore/flows/restore.ts';
import { reconstructionText } from '../../restore/from-member/reconstruction.ts';
import { hasUncheckedValues } from '../../restore/from-member/value-check.ts';
import { loginLines } from '../../restore/logins/changes.ts';
import { LOGINS_AFTER_ROLLBACK_NOTE } from '../../restore/plan/clients.ts';
import { hasAuthentication } from '../../restore/prepare/old-tokens.ts';
import type { PreparedRestore } from '../../restore/prepare/prepare.ts';
import type { Rollback } from '../../restore/rollback.ts';
import { type Command, lineOf } from '../../step.ts';
import { count } from '../../util/words.ts';
import { formatDurationShort } from '../../util/units.ts';
import { pick } from '../output/json.ts';
import { briefStepsText, indentedCommands } from '../output/steps.ts';
import { indented, type Text, verbatim, warningsText, withWholeCommands } from '../output/text.ts';
import { narrow } from './plan-text.ts';

const UNRECORDED = 'if a store has backups of the old cluster, accept the new one once it runs: `etcd-warden accept-cluster`';

/** The warnings precede the commands, which can fill a screen. */
export function restoredScreen(finished: FinishedRestore): Record<'text' | 'closing', Text> {
  const { prepared, built, remaining, context } = finished;
  const { database, targets } = built;
  const { droppedAlarms, orphanedLeases, leftOutKeys = 0 } = database;
  const warnings = finished.warnings.filter((warning) => !finished.unchangedWarnings.includes(warning));
  const details = [
    dataText(database, prepared, context.now()),
    leftOutKeys > 0 && `left out ${count(leftOutKeys, 'key')}`,
    patroniLinesOf(database),
    hasUncheckedValues(prepared.survivor?.valueCheck) && 'SOME VALUES CANNOT BE CHECKED: a note lists their keys',
    droppedAlarms > 0 && `cleared ${count(droppedAlarms, 'alarm')}`,
    orphanedLeases > 0 &&
      `${count(orphanedLeases, 'key')} had a lease that has ended since, and will expire ${ENDED_LEASE_TTL} s after the start`,
    loginLines(finished.logins),
    targets.map(oldDataText),
    finished.isUnrecorded && withWholeCommands(UNRECORDED),
  ];
  return {
    text: [headlineText(finished), indented(details, 2), warningsText([...warnings, ...remaining.warnings])],
    closing: [rollbackText(finished), '', narrow(nextStepsText(finished))],
  };
}

type BuiltTarget = BuildResult['targets'][number];

function headlineText({ prepared: { request }, built, inputs: { stores } }: FinishedRestore): Text {
  const { source, cluster } = request;
  // Show the location, because the store of --from PATH is named `local`, and a configured store can have the same name.
  const location = stores.length > 1 ? stores.find(({ name }) => name === built.database.source.store)?.location : undefined;
  const what = `restored ${source.backup === undefined ? '' : 'backup '}${source.name}${location === undefined ? '' : ` from ${location}`}`;
  const destinationOf = ({ member, dataDir, walDir }: BuiltTarget): string =>
    `${cluster.members.length > 1 ? `for member ${member} ` : ''}into ${dataDir}${walDir === undefined ? '' : `, its WAL into ${walDir}`}`;
  const destinations = built.targets.map(destinationOf);
  return destinations.length === 1 ? `${what} ${destinations[0]}` : [what, indented(destinations, 2)];
}

function dataText(database: BuiltDatabase, prepared: PreparedRestore, now: Date): string {
  const { revision, raisedFrom, keyCount } = database;
  const { backup } = prepared.request.source;
  // With a change log, the data is newer than its backup.
  const hasAge = backup !== undefined && prepared.chosen?.recoveryPoint === undefined;
  const facts = [
    raisedFrom === undefined ? `revision ${revision}` : `revision ${raisedFrom} (bumped to ${revision})`,
    count(keyCount, 'key'),
    ...(hasAge ? [`taken ${formatDurationShort(Math.max(0, now.getTime() - backup.timeMs))} ago`] : []),
  ];
  return `${facts.join(', ')}; ${comparedText(database, prepared)}`;
}

function oldDataText({ kept, stayed }: BuiltTarget): Text {
  return [kept.map((path) => `old data: ${path}`), stayed.length > 0 && `left in place: ${stayed.join(', ')}`];
}

function nextStepsText({ prepared, remaining: { brief }, notReplaced, planInput, recover }: FinishedRestore): Text {
  const { runningOn } = planInput.host;
  const state = runningOn === undefined ? 'etcd is not started yet' : `etcd STILL RUNS ON THE OLD DATA in ${runningOn}`;
  if (brief === undefined)
    return `${state}. Keep clients away until \`restore --check\` succeeds. The StatefulSet plan has the next steps.`;
  // With several members, `recover` also needs a command on each other host.
  const offersRecover = notReplaced === undefined && prepared.request.cluster.members.length === 1;
  return [
    brief.lastBeforeClients === undefined ? `${state}.` : `${state}. Keep clients away until step ${brief.lastBeforeClients} succeeds.`,
    '',
    briefStepsText(brief.steps),
    offersRecover &&
      recover !== undefined && ["Or skip these steps, and replace the data in etcd's current directory:", indented(verbatim(recover), 5)],
    // This comes last, where it stays on the screen.
    notReplaced !== undefined && [
      '',
      `warning: ${notReplaced.reason}. To replace it, skip the steps above, and run:`,
      indented(verbatim(notReplaced.command), 5),
    ],
  ];
}

function comparedText({ source }: BuiltDatabase, { request, chosen, survivor }: PreparedRestore): string {
  if (survivor !== undefined)
    return `the data of member ${survivor.name}, ${survivor.reconstruction === undefined ? 'as found on its disk' : reconstructionText(survivor.reconstruction)}`;
  if (chosen?.recoveryPoint !== undefined)
    return `its checksum matches, and the change log has no gap${source.provedAt === undefined ? '' : `; the hash matches at revision ${source.provedAt}`}`;
  if (!source.compared) return 'it has no checksum to compare';
  const { proof, backup } = request.source;
  const proved = backup !== undefined && provesFile(proof, backup.manifest);
  return proved ? 'its checksum and hash match' : 'its checksum matches';
}

function changesJson({ chosen }: PreparedRestore, { source }: BuiltDatabase): Record<string, unknown> {
  if (chosen?.recoveryPoint === undefined) return {};
  const { recoveryPoint: point, timeBracket } = chosen;
  const timeOf = (mark: TimeMark | undefined): string | null => (mark === undefined ? null : new Date(mark.timeMs).toISOString());
  const { before, after } = timeBracket ?? {};
  return { changes: { revision: point.revision, seen: timeOf(before), nextSeen: timeOf(after), provedAt: source.provedAt ?? null } };
}

function rollbackJson([newest, ...earlier]: readonly Rollback[] = []): Record<string, unknown> {
  return { rollback: newest === undefined ? [] : [newest.command], earlierRollbacks: earlier.map(({ command }) => command) };
}

export function restoredJson(finished: FinishedRestore): Record<string, unknown> {
  const { prepared, built, announced, warnings, loss, logins, remaining, notReplaced, rollbacks } = finished;
  const { database, targets, builder, record } = built;
  const { source, cluster, minor } = prepared.request;
  return {
    outcome: 'built',
    loss,
    logins: logins ?? null,
    source: {
      kind: source.backup === undefined ? 'file' : 'backup',
      name: source.name,
      time: source.backup?.manifest.time ?? null,
      ...pick(database.source, 'store', 'databaseBytes', 'databaseSha256', 'compared'),
      ...changesJson(prepared, database),
    },
    reconstruction: prepared.survivor?.reconstruction,
    valueCheck: prepared.survivor?.valueCheck,
    clusterId: hex(cluster.clusterId),
    token: cluster.token,
    attempt: record.attempt,
    members: cluster.members.map(({ id, name, peerUrls }) => ({ id: hex(id), name, peerUrls })),
    etcd: minor,
    builder: pick(builder, 'name', 'reason'),
    databaseBytes: database.bytes,
    ...pick(database, 'revision', 'compactRevision', 'hash', 'keyCount', 'raisedFrom', 'kubernetes', 'droppedAlarms', 'orphanedLeases'),
    leftOutKeys: database.leftOutKeys ?? 0,
    omittedLeaderKeys: database.omittedLeaderKeys?.names() ?? [],
    waitingKeys: database.waitingKeys?.map((key) => displayKey(key)) ?? [],
    targets: targets.map((target) => ({ ...target, walDir: target.walDir ?? null, ...rollbackJson(rollbacks.get(target.member)) })),
    announced,
    notes: finished.isUnrecorded ? [...prepared.notes, UNRECORDED] : prepared.notes,
    warnings: notReplaced === undefined ? warnings : [...warnings, `${notReplaced.reason}. To replace it, run \`${notReplaced.command}\``],
    steps: remaining.steps,
  };
}

// Formats the way back from a restore: stop, swap and start.

const INDENT = 3;

function rollbackText({ prepared, rollbacks, remaining: { brief } }: FinishedRestore): Text {
  const byMember = [...rollbacks.values()];
  const swaps = byMember.flatMap(([newest]) => newest?.command ?? []);
  if (swaps.length === 0) return undefined;

  const around = brief?.aroundSwap;
  const hasOtherHosts = prepared.request.cluster.members.length > rollbacks.size;
  const earlier = byMember.flatMap(([, ...older]) => older);
  // The StatefulSet plan takes the command from the log of the restore Job, as one line.
  const printed = (command: Command): Command => (brief === undefined ? lineOf(command) : command);
  const commands = around === undefined ? swaps.map(printed) : [around.stop, ...swaps, around.start];
  const details = [
    indentedCommands(commands, INDENT),
    'this deletes no data, but undoes a bump: restart the clients again',
    hasAuthentication(prepared) !== false && LOGINS_AFTER_ROLLBACK_NOTE,
    [...new Set(byMember.map(destinationText))],
    earlier.map((rollback) => earlierText({ ...rollback, command: printed(rollback.command) })),
    hasOtherHosts && earlier.length > 0 && 'go back to the same cluster on all hosts',
    byMember.flat().some(({ builtBy }) => builtBy === 'recover') && 'after that, `etcd-warden recover --undo` goes back past the recovery',
  ];
  return [headingOf(around !== undefined, hasOtherHosts), indented(details, 2)];
}

function headingOf(hasStopAndStart: boolean, hasOtherHosts: boolean): string {
  if (hasStopAndStart) return hasOtherHosts ? "to roll back, stop all members first, then run each host's own commands:" : 'to roll back:';
  return hasOtherHosts
    ? "to roll back, stop all members, run each host's own command, and start them:"
    : 'to roll back, stop etcd, run this, and start etcd:';
}

/** Says nothing if the only way back leads to the data that was just replaced. */
function destinationText([newest, older]: readonly Rollback[]): string | undefined {
  if (newest === undefined) return undefined;
  if (newest.earlierStamp === undefined && older === undefined) return undefined;
  return `that leads to ${previousDataText(newest)}`;
}

function earlierText(rollback: Rollback): Text {
  return [
    `to go further back, to ${previousDataText(rollback)}, use this \`sh\` command instead:`,
    indentedCommands([rollback.command], INDENT),
  ];
}

/** An earlier restore may be months ago, so the time matters. The cluster ID lets the operator compare the hosts. */
function previousDataText({ clusterId, builtBy, earlierStamp }: Rollback): string {
  const origins = { restore: 'the data of an earlier restore', recover: 'the data of a recovery', none: 'the original data' };
  const cluster = clusterId === undefined ? '' : ` (cluster ${clusterId})`;
  const time = earlierStamp === undefined ? 'just before this restore' : `on ${stampText(earlierStamp)}`;
  return `${origins[builtBy ?? 'none']}${cluster}, as it was ${time}`;
}
