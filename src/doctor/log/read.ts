/** Reads an etcd log for leader elections and fatal errors. */
import type { Readable } from 'node:stream';
import { interruption } from '../../etcd/client/call-errors.ts';
import { usageError } from '../../errors.ts';
import { reportOf } from '../report.ts';
import type { Finding, Verdict } from '../types.ts';
import { openLog } from './decode.ts';
import { Elections, type ElectionSummary } from './elections.ts';
import { type Entry, parseEntry } from '../../etcd/log/entry.ts';
import { eventOf } from '../../etcd/log/events.ts';
import { textFormat } from './formats.ts';
import { findingsOf } from './evaluate.ts';
import type { History } from './history.ts';
import { Members } from './members.ts';
import { Names } from './names.ts';
import { LineScanner } from './scan.ts';

export interface LogReport {
  readonly verdict: Verdict;
  readonly findings: readonly Finding[];
  /** What cannot be determined from the log, and why. */
  readonly gaps: readonly string[];
  /** The members whose logs the file contains. */
  readonly members: readonly History[];
  readonly names: Names;
  readonly elections: ElectionSummary;
  readonly lines: number;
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

/** @throws WardenError `usage` if the input is not an etcd log */
export async function readLog(input: Readable, { signal, now, onBytes }: LogContext): Promise<LogReport> {
  const nowMs = now().getTime();
  const names = new Names();
  const elections = new Elections();
  const members = new Members(elections, names);
  let [startMs, endMs]: (number | undefined)[] = [];
  let isEtcdLog = false;
  const recordTime = ({ timeMs }: Entry): void => {
    if (timeMs === undefined) return;
    startMs = Math.min(startMs ?? Infinity, timeMs);
    endMs = Math.max(endMs ?? 0, timeMs);
  };
  const scanner = new LineScanner((line) => {
    const entry = parseEntry(line, nowMs);
    if (entry === undefined) return;
    const event = eventOf(entry);
    // The last output of a crashing process has no timestamp.
    if (event !== undefined) members.take(event, { origin: entry.origin, timeMs: entry.timeMs ?? endMs });
    if (event !== undefined || startMs === undefined) recordTime(entry);
    isEtcdLog ||= entry.etcd;
  });
  let sample = '';
  let bytes = 0;
  const log = await openLog(input, signal);
  for await (const chunk of log.text) {
    if (signal.aborted) throw interruption(signal, 'reading the log');
    if (sample.length < SAMPLE_BYTES) sample += chunk.slice(0, SAMPLE_BYTES - sample.length);
    scanner.feed(chunk);
    bytes += chunk.length;
    onBytes?.(bytes);
    if (!isEtcdLog && bytes > MAX_UNRECOGNIZED_BYTES) break;
  }
  scanner.end();
  const last = parseEntry(scanner.last, nowMs);
  if (last !== undefined) recordTime(last);
  if (!isEtcdLog) {
    const { name, hint } = textFormat(sample);
    throw usageError(`this is not an etcd log, but ${name}`, hint);
  }
  const parsed = { members: members.list(), names, elections: elections.summary(), endMs };
  // Member addresses identify names more reliably than the order of lines does.
  for (const { id, name } of parsed.members) if (names.nameOf(id) === undefined) names.learn(id, name);
  const { verdict, findings, gaps } = reportOf('leadership', {
    measured: '',
    findings: findingsOf(parsed),
    gaps: gapsOf(members, log.damage()),
  });
  return { ...parsed, verdict, findings, gaps, lines: scanner.lines, startMs };
}

function gapsOf(members: Members, damage: string | undefined): string[] {
  const gaps: string[] = [];
  if (damage !== undefined) gaps.push(`${damage}, so the rest of the log is unknown`);
  if (members.unassigned > 0)
    gaps.push(
      `the file mixes the logs of several members, and ${members.unassigned} ${members.unassigned === 1 ? 'line does not name its' : 'lines do not name their'} member: read each member's log separately`,
    );
  return gaps;
}
