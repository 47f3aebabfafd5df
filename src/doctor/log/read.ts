/** Reads an etcd log for leader elections and fatal errors. */
import type { Readable } from 'node:stream';
import { interruption } from '../../etcd/client/call-errors.ts';
import { usageError } from '../../errors.ts';
import { count } from '../../util/plural.ts';
import { reportOf } from '../report.ts';
import type { Finding, Verdict } from '../types.ts';
import { openLog } from './decode.ts';
import { Elections, type ElectionSummary } from './elections.ts';
import { EventReader } from '../../etcd/log/reader.ts';
import { textFormat } from './formats.ts';
import { findingsOf } from './evaluate.ts';
import type { LogHistory } from './history.ts';
import { Members } from './members.ts';
import { Names } from './names.ts';
import { inOrder } from './order.ts';
import { rejoinLines } from './rejoin.ts';
import { LineScanner } from './scan.ts';
import { isStalledRequest, isSubsecondRequest } from './slow-requests.ts';

export interface LogReport {
  readonly verdict: Verdict;
  readonly findings: readonly Finding[];
  /** What cannot be determined from the log, and why. */
  readonly gaps: readonly string[];
  /** The members whose logs the file contains. */
  readonly members: readonly LogHistory[];
  readonly names: Names;
  readonly elections: ElectionSummary;
  readonly lines: number;
  /** Lines in no format of etcd, such as those of other services. */
  readonly unrecognizedLines: number;
  /** The requests of all members that etcd logged as slow, but that took under a second. They affect no finding. */
  readonly subsecondSlowRequests: number;
  /** The requests that took over a second, on none of `members` as far as the log shows. */
  readonly unassignedSlowRequests: number;
  readonly startMs: number | undefined;
  readonly endMs: number | undefined;
}

export interface LogContext {
  readonly signal: AbortSignal;
  readonly now: () => Date;
  /** Receives the number of bytes read so far, at most once per chunk. */
  readonly onBytes?: (bytes: number) => void;
}

/**
 * Reading stops after this much text without an etcd line. A log shared by several services can have more, in which
 * case `grep etcd` helps.
 */
const MAX_UNRECOGNIZED_BYTES = 32 * 1024 * 1024;
const SAMPLE_BYTES = 64 * 1024;
/** Events are put in order in batches of this size, which bounds memory. */
const MAX_SORTED_EVENTS = 100_000;
/** What shows that a line that was not understood is from etcd. */
const FRAGMENT = /"(?:caller|level)\\?": ?\\?"|raft\.node|(?:elected|changed|lost) leader|Msg(?:Pre)?Vote|at term \d/;
const CUT_ADVICE = 'save the log without a pager or terminal that cuts or wraps lines, as with `journalctl --no-pager -u etcd > etcd.log`';
/** A log may be cut at both ends. */
const MAX_FRAGMENTS = 2;

/** @throws WardenError `usage` if the input is not an etcd log */
export async function readLog(input: Readable, { signal, now, onBytes }: LogContext): Promise<LogReport> {
  const reader = new EventReader(now().getTime());
  const names = new Names();
  const elections = new Elections();
  const members = new Members(elections, names);
  let [unrecognizedLines, fragments, batches] = [0, 0, 0];
  let [subsecondRequests, stalledRequests] = [0, 0];
  let isSortedInParts = false;
  let replayedMs = -Infinity;
  const replay = (): void => {
    const logged = reader.drain();
    // The scanner counts only the lines that it skips. Like it, count before duplicates are dropped.
    subsecondRequests += logged.filter(({ event }) => isSubsecondRequest(event)).length;
    const events = inOrder(logged);
    stalledRequests += events.filter(({ event }) => isStalledRequest(event)).length;
    isSortedInParts ||= batches > 0 && (events[0]?.timeMs ?? Infinity) < replayedMs - 60_000;
    replayedMs = events.at(-1)?.timeMs ?? replayedMs;
    for (const each of events) members.take({ ...each, timeMs: each.timeMs ?? reader.period.startMs });
    batches += 1;
  };
  const scanner = new LineScanner((line) => {
    if (!reader.read(line)) {
      if (line.trim() !== '') unrecognizedLines += 1;
      if (FRAGMENT.test(line)) fragments += 1;
    }
    if (reader.pending >= MAX_SORTED_EVENTS) replay();
  });
  let sample = '';
  let bytes = 0;
  const log = await openLog(input, signal);
  for await (const chunk of rejoinLines(log.text)) {
    if (signal.aborted) throw interruption(signal, 'reading the log');
    if (sample.length < SAMPLE_BYTES) sample += chunk.slice(0, SAMPLE_BYTES - sample.length);
    scanner.feed(chunk);
    bytes += chunk.length;
    onBytes?.(bytes);
    if (!reader.isEtcdLog && bytes > MAX_UNRECOGNIZED_BYTES) break;
  }
  scanner.end();
  replay();
  reader.recordTime(scanner.last);
  const { startMs, endMs } = reader.period;
  if (!reader.isEtcdLog) {
    if (fragments > MAX_FRAGMENTS && sample.includes('"caller":"etcd'))
      throw usageError('the lines of this etcd log are incomplete', CUT_ADVICE);
    const { name, hint } = textFormat(sample);
    throw usageError(`this is not an etcd log, but ${name}`, hint);
  }
  const parsed = { members: members.list(), names, elections: elections.summary(), endMs };
  // Member addresses identify names more reliably than the order of lines does.
  for (const { id, name } of parsed.members) if (names.nameOf(id) === undefined) names.learn(id, name);
  const { verdict, findings, gaps } = reportOf('leadership', {
    measured: '',
    findings: findingsOf(parsed),
    gaps: [
      ...gapsOf(members, log.damage()),
      ...(fragments > MAX_FRAGMENTS
        ? [`${fragments} lines look like parts of etcd's lines, so elections may be missing: ${CUT_ADVICE}`]
        : []),
      ...(isSortedInParts
        ? ['the log is not in order, and too long to be sorted at once: read each file separately, oldest line first']
        : []),
    ],
  });
  const assignedRequests = parsed.members.reduce((sum, { slowRequests }) => sum + slowRequests, 0);
  return {
    ...parsed,
    verdict,
    findings,
    gaps,
    lines: scanner.lines,
    unrecognizedLines,
    subsecondSlowRequests: scanner.subsecondRequests + subsecondRequests,
    unassignedSlowRequests: stalledRequests - assignedRequests,
    startMs,
  };
}

function gapsOf(members: Members, damage: string | undefined): string[] {
  const gaps: string[] = [];
  if (damage !== undefined) gaps.push(`${damage}, so the rest of the log is unknown`);
  if (members.unassigned > 0)
    gaps.push(
      `the file mixes the logs of several members, and ${count(members.unassigned, 'line does not name its', 'lines do not name their')} member: read each member's log separately`,
    );
  return gaps;
}
