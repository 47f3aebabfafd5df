/** Implements `doctor --log`, which analyzes an etcd log. It needs neither etcd nor a store. */
import { createReadStream, statSync } from 'node:fs';
import { addAbortSignal, type Readable } from 'node:stream';
import { readFailure } from '../../config/load/file-access.ts';
import { count, times } from '../../util/words.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import type { JobContext } from '../../context.ts';
import { completeCommand } from '../../suggest/complete.ts';
import { headlineOf } from '../../doctor/problems.ts';
import { findingJson, verdictOf } from '../../doctor/report.ts';
import { type Election, electionCauseOf, MAX_KEPT_ELECTIONS, type Names, reasonOf } from '../../doctor/log/elections.ts';
import { diskClaim, isoSecond, labelOf, NO_ENDPOINTS_NOTE } from '../../doctor/log/evaluate.ts';
import { type LogReport, readLog } from '../../doctor/log/read.ts';
import type { Finding } from '../../doctor/types.ts';
import { ERRORS, usageError } from '../../errors.ts';
import { quote } from '../../util/quote.ts';
import { lineOf, type Step } from '../../step.ts';
import { findingDetails, titleLine } from '../output/problems.ts';
import { type Column, table } from '../output/table.ts';
import { indented, type Text } from '../output/text.ts';
import type { CommandResult } from '../command.ts';
import type { DoctorInvocation } from './flags.ts';
import { orUndefined } from '../../util/values.ts';
import { permissionHintFor } from '../../util/permission.ts';

const CHUNK_BYTES = 1024 * 1024;
const PROGRESS_BYTES = 64 * CHUNK_BYTES;
/** The table shows this many recent elections, after the elections with the longest leaderless periods. */
const RECENT_ELECTIONS = 20;

export async function explainLog(
  file: string,
  invocation: Pick<DoctorInvocation, 'context' | 'options' | 'loadWithStores'>,
): Promise<CommandResult> {
  const { context, options } = invocation;
  if (options.upgrade !== undefined) throw usageError('--upgrade does not work with --log', 'run them as separate commands');
  const { signal, now, progress } = context;
  const { input, size } = openInput(file);
  // A pipe can block for a long time.
  addAbortSignal(signal, input);
  let reportedBytes = 0;
  try {
    const read = await readLog(input, {
      signal,
      now,
      onBytes(bytes) {
        if (bytes - reportedBytes < PROGRESS_BYTES) return;
        reportedBytes = bytes;
        progress({
          step: 'read',
          message: `reading the log: ${formatBytes(bytes)}`,
          bytes,
          ...(size === undefined ? {} : { totalBytes: size }),
        });
      },
    });
    const findings = read.findings.some(({ code }) => code === 'other-cluster')
      ? await (await import('./log-recovery.ts')).deferToRecovery(read, invocation)
      : read.findings;
    const report = { ...read, findings: findings.map((finding) => withCompletedCommands(finding, context)) };
    const { verdict } = report;
    const fails = verdict === 'bad' || (options.strict === true && verdict !== 'ok');
    return { exitCode: fails ? ERRORS.sick.exit : 0, json: logJson(report), text: logText(report) };
  } catch (error) {
    const { code, syscall } = error as NodeJS.ErrnoException;
    if (code === undefined || syscall === undefined) throw error;
    throw usageError(`cannot read the log ${file}: ${readFailure(error)}`, permissionHintFor(error));
  } finally {
    input.destroy();
  }
}

/** The cluster is not probed, so only the flags of this command show how to reach it. */
function withCompletedCommands(finding: Finding, { flagsFor = () => [] }: Pick<JobContext, 'flagsFor'>): Finding {
  const steps = (finding.steps ?? []).map((step): Step => {
    const commands = step.commands.map((each) => (typeof each === 'string' ? completeCommand(each, flagsFor) : each));
    const hasConnectionFlags = commands.some((line) => /\s--(?:config|endpoints)\b/.test(lineOf(line)));
    return { ...step, commands, notes: (step.notes ?? []).filter((note) => note !== NO_ENDPOINTS_NOTE || !hasConnectionFlags) };
  });
  return { ...finding, steps };
}

function openInput(file: string): { readonly input: Readable; readonly size: number | undefined } {
  if (file === '-') {
    if (process.stdin.isTTY) throw usageError('standard input is a terminal, not a log', 'journalctl -u etcd | etcd-warden doctor --log -');
    return { input: process.stdin, size: undefined };
  }
  if (file === '') throw usageError('--log needs a file, or `-` for standard input');
  // The read reports why a file is inaccessible.
  const stat = orUndefined(() => statSync(file));
  if (stat?.isDirectory() === true)
    throw usageError(
      `--log needs a file, but ${file} is a directory`,
      `to read all files in it: cat ${quote(file)}/* | etcd-warden doctor --log -`,
    );
  return { input: createReadStream(file, { highWaterMark: CHUNK_BYTES }), size: stat?.isFile() === true ? stat.size : undefined };
}

/** The fields are documented in docs/reference/json.md. */
function logJson(report: LogReport): unknown {
  const { verdict, findings, gaps, members, names, elections, lines, unrecognizedLines, subsecondSlowRequests, startMs, endMs } = report;
  return {
    verdict,
    start: isoTime(startMs),
    end: isoTime(endMs),
    lines,
    unrecognizedLines,
    subsecondSlowRequests,
    members: members.map((member) => ({
      name: names.nameOf(member.id) ?? (member.name || null),
      id: member.id || null,
      clusterId: member.cluster || null,
      version: member.version || null,
      restarts: member.restarts,
      contactLosses: member.contactLosses,
      slowRequests: member.slowRequests,
      longestRequestMs: Math.round(member.longestRequestMs),
      readWaits: member.readWaits,
    })),
    findings: findings.map(findingJson),
    gaps,
    electionCount: elections.count,
    losses: elections.losses.map(({ id, times }) => ({ member: names.label(id), times })),
    elections: elections.kept.map((election) => ({
      time: isoTime(election.timeMs),
      term: election.term,
      from: election.from === '' ? null : names.label(election.from),
      to: names.label(election.to),
      leaderlessMs: election.leaderlessMs === undefined ? null : Math.round(election.leaderlessMs),
      cause: electionCauseOf(election),
      reason: reasonOf(election, names),
    })),
  };
}

function logText(report: LogReport): Text {
  const { findings, gaps, members, names, unrecognizedLines } = report;
  return [
    `log of ${members.map((member) => labelOf(member, names)).join(', ') || 'an unnamed member'}, ${periodText(report)}${unrecognizedLines === 0 ? '' : `, ${unrecognizedLines} not understood`}`,
    findings.map((finding) => ['', titleLine(headlineOf(finding), verdictOf(finding) === 'bad'), indented(findingDetails(finding), 2)]),
    gaps.map((gap) => ['', `not measured: ${gap}`]),
    '',
    electionsText(report),
  ];
}

function periodText({ startMs, endMs, lines }: LogReport): string {
  if (startMs === undefined || endMs === undefined) return count(lines, 'line');
  return `${isoSecond(startMs)} to ${isoSecond(endMs)} (${formatDurationShort(endMs - startMs)}), ${count(lines, 'line')}`;
}

function slowRequestsText({ members, names, subsecondSlowRequests, unassignedSlowRequests }: LogReport): Text {
  const byMember = members.map((member) => {
    const { slowRequests, longestRequestMs, readWaits } = member;
    const parts = [
      slowRequests > 0 && `${count(slowRequests, 'request')} took over a second (longest: ${formatDurationShort(longestRequestMs)})`,
      readWaits > 0 && `${count(readWaits, 'read')} waited for the leader`,
    ].filter((part) => part !== false);
    return parts.length > 0 && `${labelOf(member, names)}: ${parts.join(', ')}`;
  });
  return [
    byMember,
    unassignedSlowRequests > 0 && `${count(unassignedSlowRequests, 'request')} took over a second; the log does not show on which member`,
    subsecondSlowRequests > 0 && `etcd logged ${count(subsecondSlowRequests, 'slow request')} that took under a second`,
  ];
}

function electionsText(report: LogReport): Text {
  const { names, members, startMs = 0, endMs = 0, findings, elections, gaps } = report;
  const { count: all, kept, longest, losses } = elections;
  const contact = members
    .filter(({ contactLosses }) => contactLosses > 0)
    .map(
      (member) =>
        `only ${labelOf(member, names)} lost contact with the leader ${times(member.contactLosses)}, for up to ${formatDurationShort(member.longestContactLossMs)}, and reconnected to the same leader: check its network and CPU`,
    );
  const slow = slowRequestsText(report);
  const disk = findings.some(({ code }) => code === 'leader-changes' || code === 'slow-disk') ? undefined : diskClaim(members);
  const isLeaderless = members.some(({ leaderless }) => leaderless !== undefined);
  const none = isLeaderless ? 'no new leader was elected' : 'no leader changes';
  if (all === 0) return [`${none}${gaps.length === 0 ? '' : ' in the part that could be read'}`, contact, disk, slow];
  const days = (endMs - startMs) / 86_400_000;
  const columns = columnsFor(names);
  return [
    [
      `${count(all, 'election')}${days >= 2 ? `, ${(all / days).toFixed(1)} per day` : ''}`,
      longest[0] !== undefined && `; longest time without a leader: ${gapText(longest[0])}`,
    ]
      .filter((part) => part !== false)
      .join(''),
    losses.length > 0 &&
      `lost leadership: ${losses
        .slice(0, 10)
        .map(({ id, times: number }) => `${names.label(id)} ${times(number)}`)
        .join(', ')}`,
    contact,
    disk,
    slow,
    '',
    kept.length > RECENT_ELECTIONS && [
      longest.length > 0 && ['longest periods without a leader:', table(columns, longest), ''],
      `last ${RECENT_ELECTIONS} elections (--json has up to ${MAX_KEPT_ELECTIONS}):`,
    ],
    table(columns, kept.slice(-RECENT_ELECTIONS)),
  ];
}

function columnsFor(names: Names): readonly Column<Election>[] {
  return [
    { title: 'TIME', value: ({ timeMs }) => (timeMs === undefined ? undefined : isoSecond(timeMs)) },
    { title: 'TERM', type: 'number', spare: 1, value: 'term' },
    { title: 'FROM', value: ({ from }) => (from === '' ? undefined : names.label(from)) },
    { title: 'TO', value: ({ to }) => names.label(to) },
    { title: 'NO LEADER', spare: 2, value: gapText },
    { title: 'WHY', wrap: true, value: (election) => reasonOf(election, names) },
  ];
}

/** Text logs of etcd 3.4 have a resolution of one second. */
function gapText({ leaderlessMs }: Election): string | undefined {
  if (leaderlessMs === undefined) return undefined;
  return leaderlessMs === 0 ? '<1s' : formatDurationShort(leaderlessMs);
}

function isoTime(ms: number | undefined): string | null {
  return ms === undefined ? null : new Date(ms).toISOString();
}
