/** Reads an etcd log for leader elections and fatal errors. */
import type { Readable } from 'node:stream';
import { usageError } from '../../errors.ts';
import { interruption } from '../../etcd/client/call-errors.ts';
import { EventReader, type LoggedEvent } from '../../etcd/log/reader.ts';
import { count } from '../../util/words.ts';
import { reportOf } from '../report.ts';
import type { Finding, Verdict } from '../types.ts';
import { openLog, textFormat } from './decode.ts';
import { Elections, Names } from './elections.ts';
import { findingsOf, type ParsedLog } from './evaluate.ts';
import { isStalledRequest, isSubsecondRequest } from './history.ts';
import { Members } from './members.ts';
import { LineScanner } from './scan.ts';

export interface LogReport extends ParsedLog {
  readonly verdict: Verdict;
  readonly findings: readonly Finding[];
  /** What cannot be determined from the log, and why. */
  readonly gaps: readonly string[];
  readonly lines: number;
  /** Lines in no format of etcd, such as those of other services. */
  readonly unrecognizedLines: number;
  /** The requests of all members that etcd logged as slow, but that took under a second. They affect no finding. */
  readonly subsecondSlowRequests: number;
  /** The requests that took over a second, on none of `members` as far as the log shows. */
  readonly unassignedSlowRequests: number;
  readonly startMs: number | undefined;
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

// Restores the order of events. `journalctl -r` and log viewers show the newest line first, `cat etcd.log*` starts with
// the newest file, and exports may have no order at all.

/** Within one log, times can go back by this much: etcd 3.4 logs some lines in whole seconds. */
const JITTER_MS = 2_000;
/** More breaks than this share mean that the lines are shuffled, not that files were concatenated. */
const MAX_BREAK_SHARE = 0.15;

/** Also gives events without a time that of the event before them: a crashing process prints none. */
function inOrder(logged: readonly LoggedEvent[]): readonly LoggedEvent[] {
  const isReversed = directionOf(logged) < 0;
  let lastMs: number | undefined;
  const events = (isReversed ? logged.toReversed() : logged).map((each) => {
    lastMs = each.timeMs ?? lastMs;
    return each.timeMs === lastMs ? each : { ...each, timeMs: lastMs };
  });
  const runs: LoggedEvent[][] = [];
  for (const each of events) {
    const run = runs.at(-1);
    if (run === undefined || timeOf(each) < timeOf(run.at(-1)!) - JITTER_MS) runs.push([each]);
    else run.push(each);
  }
  if (runs.length <= 1) return events;
  // Many lines do not name their member, so the logs of several members must stay in one piece each.
  const keepsRuns = runs.length <= Math.max(3, events.length * MAX_BREAK_SHARE) && hasSeveralMembers(events);
  return keepsRuns ? runs.sort((a, b) => timeOf(a[0]!) - timeOf(b[0]!)).flat() : sortEvents(runs);
}

function timeOf({ timeMs }: LoggedEvent): number {
  return timeMs ?? 0;
}

/** Negative if the time goes back more often than forward. Without times, the raft terms tell. */
function directionOf(events: readonly LoggedEvent[]): number {
  const trend = (values: readonly number[]): number =>
    values.reduce((sum, value, at) => sum + Math.sign(value - (values[at - 1] ?? value)), 0);
  const times = events.flatMap(({ timeMs }) => timeMs ?? []);
  return trend(times) || trend(events.flatMap(({ event }) => (event.kind === 'leader' ? [event.term] : [])));
}

function hasSeveralMembers(events: readonly LoggedEvent[]): boolean {
  const seen = new Map<string, string>();
  const differs = (key: string, value: string | undefined): boolean => {
    if (value === undefined) return false;
    if (!seen.has(key)) seen.set(key, value);
    return seen.get(key) !== value;
  };
  return events.some(
    ({ event, origin }) =>
      differs(`id ${origin}`, event.self) || differs(`name ${origin}`, event.kind === 'settings' ? event.name : undefined),
  );
}

/** Files can overlap, so an event that an earlier run has too is dropped. */
function sortEvents(runs: readonly (readonly LoggedEvent[])[]): LoggedEvent[] {
  const seen = new Set<string>();
  const events = runs.flatMap((run) => {
    const keys = run.map((each) => JSON.stringify(each));
    const fresh = run.filter((_, at) => !seen.has(keys[at]!));
    for (const key of keys) seen.add(key);
    return fresh;
  });
  // Within one tick of the clock, a leader is lost before the next one is elected.
  const rankOf = ({ event }: LoggedEvent): number => (event.kind === 'leader' ? 2 * event.term - (event.to === '' ? 1 : 0) : 0);
  events.sort((a, b) => timeOf(a) - timeOf(b));
  const leaders = events.filter(({ event }) => event.kind === 'leader').sort((a, b) => timeOf(a) - timeOf(b) || rankOf(a) - rankOf(b));
  let next = 0;
  return events.map((each) => (each.event.kind === 'leader' ? leaders[next++]! : each));
}

/** Rejoins JSON log entries that a pretty-printer, such as `jq .`, has spread over several lines. */
const SAMPLE_LENGTH = 64 * 1024;
const MAX_LINE_LENGTH = 64 * 1024;

/** Passes other text through unchanged, at full speed. */
async function* rejoinLines(text: AsyncIterable<string>): AsyncGenerator<string, void, undefined> {
  const chunks = text[Symbol.asyncIterator]();
  let sample = '';
  while (sample.length < SAMPLE_LENGTH) {
    const next = await chunks.next();
    if (next.done === true) break;
    sample += next.value;
  }
  async function* all(): AsyncGenerator<string, void, undefined> {
    yield sample;
    yield* { [Symbol.asyncIterator]: () => chunks };
  }
  const indent = entryIndentOf(sample.slice(0, SAMPLE_LENGTH));
  yield* indent === undefined ? all() : join(all(), indent);
}

/** Returns what precedes the braces of each entry, which are indented in an array. Undefined unless the log is pretty-printed. */
function entryIndentOf(sample: string): string | undefined {
  const hasMessageField = /^ +"(?:msg|log|line|MESSAGE|message|textPayload)":/m.test(sample);
  return hasMessageField ? /^( *)\{\r?\n +"/m.exec(sample)?.[1] : undefined;
}

async function* join(text: AsyncIterable<string>, indent: string): AsyncGenerator<string, void, undefined> {
  let rest = '';
  let isFirst = true;
  const joined = (line: string): string => {
    const continuesEntry = line.startsWith(`${indent} `) || line.startsWith(`${indent}}`);
    const separator = isFirst || continuesEntry ? '' : '\n';
    isFirst = false;
    return separator + line;
  };
  for await (const chunk of text) {
    const lines = (rest + chunk).split(/\r?\n/);
    rest = lines.pop()!.slice(0, MAX_LINE_LENGTH);
    yield lines.map(joined).join('');
  }
  if (rest !== '') yield joined(rest);
}
