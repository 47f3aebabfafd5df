/**
 * Finds the relevant lines of a log at disk speed. Nearly all lines of a large log report slow requests and rejected
 * connections, so those are skipped before anything is parsed. Slow requests of under a second are only counted.
 */

/** Longer lines are truncated. etcd's longest lines end with a stack trace or a request. */
const MAX_LINE_LENGTH = 64 * 1024;
/** The first lines of a file are always reported, because they show its format, its wrapper and its first timestamp. */
const FIRST_LINES = 50;

/** Prefixes of messages that are irrelevant to elections, indexed by their first character. */
const NOISE_PREFIXES: ReadonlyMap<number, readonly string[]> = byFirst([
  'trace[',
  'rejected connection',
  'finished scheduled compaction',
  'compact tree index',
  'request stats',
  'purged file',
  'saved snapshot',
  'triggering snapshot',
  'compacted Raft logs',
  'dropped internal Raft message',
  'dropped Raft message',
  'set message encoder',
  'started ',
  'stopped ',
  'stopping ',
  'established TCP streaming connection',
  'closed TCP streaming connection',
  'failed to reach the peer URL',
  'failed to get version',
  'etcdserver: failed to reach the peerURL',
  'etcdserver: cannot get the version',
  'rafthttp: established a TCP streaming connection',
  'rafthttp: started ',
  'rafthttp: stopped ',
  'embed: rejected connection',
  'mvcc: finished scheduled compaction',
  'mvcc: store.index: compact',
  'etcdserver/api/etcdhttp: /health OK',
  'etcdserver: start to snapshot',
  'etcdserver: saved snapshot',
  'etcdserver: compacted raft log',
]);
/** Prefixes of irrelevant raft messages, which follow the member ID. */
const VOTES = ['received Msg', 'has received ', 'became ', 'switched to ', '[term: '];
const SLOW = 'apply request took too long';
/** What follows that message if the request took under a second, such as `","took":"123.4ms`. That is a delay, but not a stall. */
const TOOK_MILLISECONDS = /[\\", ]+took[\\": ]+[\d.]+ms/y;
const SLOW_TEXT_END = 'ms) to execute';

/** A peer with a bad certificate is rejected 20 times a second, so a sample of these lines is enough. */
const REJECTION = 'rejected connection';
const REJECTION_SAMPLE = 17;

/** In capnslog's format, the message follows this separator. */
const BAR = ' | ';
const RAFT_PREFIX_LENGTH = 'raft2026/12/21 05:41:47 INFO: '.length;

const CARRIAGE_RETURN = 13;
const SPACE = 32;
const QUOTE = 34;
const BACKSLASH = 92;

/** Only `relevant` lines need the parser. */
type LineKind = 'relevant' | 'noise' | 'subsecond-request';

function byFirst(prefixes: readonly string[]): ReadonlyMap<number, readonly string[]> {
  return Map.groupBy(prefixes, (prefix) => prefix.charCodeAt(0));
}

export class LineScanner {
  readonly #take: (line: string) => void;
  #rest = '';
  #truncated = false;
  #lines = 0;
  #last = '';
  #skipped = 0;
  #subsecondRequests = 0;

  /** @param take receives each line that may be relevant */
  constructor(take: (line: string) => void) {
    this.#take = take;
  }

  get lines(): number {
    return this.#lines;
  }

  /** The slow requests of under a second in the lines that were not reported. */
  get subsecondRequests(): number {
    return this.#subsecondRequests;
  }

  /** The last line so far, whether it was reported or not. */
  get last(): string {
    return this.#last;
  }

  feed(chunk: string): void {
    const end = chunk.lastIndexOf('\n');
    if (end === -1) {
      this.#keep(chunk);
      return;
    }
    let from = 0;
    if (this.#rest !== '' || this.#truncated) {
      from = chunk.indexOf('\n') + 1;
      this.#keep(chunk.slice(0, from - 1));
      this.#finish();
    }
    this.#scan(chunk, from, end + 1);
    this.#keep(chunk.slice(end + 1));
  }

  /** Reports a final line that has no line break. */
  end(): void {
    if (this.#rest !== '') this.#finish();
  }

  #keep(part: string): void {
    const remaining = MAX_LINE_LENGTH - this.#rest.length;
    this.#truncated ||= part.length > remaining;
    if (remaining > 0) this.#rest += part.slice(0, remaining);
  }

  #finish(): void {
    const line = this.#rest;
    this.#rest = '';
    this.#truncated = false;
    this.#scan(`${line}\n`, 0, line.length + 1);
  }

  /** Every `indexOf` resumes where the previous one stopped, so the text is scanned once per marker. */
  #scan(text: string, from: number, to: number): void {
    let field = -1;
    let bar = -1;
    let last = from;
    for (let start = from; start < to;) {
      const end = text.indexOf('\n', start);
      if (field < start) field = positionOf(text, 'msg', start);
      const isJson = field < end;
      if (!isJson && bar < start) bar = positionOf(text, BAR, start);
      this.#lines += 1;

      const kind = isJson ? kindOfJson(text, field) : kindOfText(text, start, bar, end);
      if (kind !== 'relevant') this.#skipped += 1;
      if (kind === 'relevant' || this.#isSample(text, start, end)) this.#take(lineOf(text, start, end));
      else if (kind === 'subsecond-request') this.#subsecondRequests += 1;
      last = start;
      start = end + 1;
    }
    // Copy the line, because a slice would keep the whole chunk in memory.
    if (from < to) this.#last = Buffer.from(lineOf(text, last, to - 1), 'latin1').toString('latin1');
  }

  /** Whether a line is reported although it is noise. */
  #isSample(text: string, start: number, end: number): boolean {
    if (this.#lines <= FIRST_LINES) return true;
    return this.#skipped % REJECTION_SAMPLE === 0 && isRejection(text.slice(start, end));
  }
}

function lineOf(text: string, start: number, end: number): string {
  return text.slice(start, Math.min(end, start + MAX_LINE_LENGTH));
}

function isRejection(line: string): boolean {
  return line.includes(REJECTION) && !line.includes('on client endpoint');
}

function positionOf(text: string, marker: string, from: number): number {
  const position = text.indexOf(marker, from);
  return position === -1 ? Infinity : position;
}

/** @param at the position of `msg` in `"msg":"` or, inside another JSON string, `\"msg\":\"`. A space can follow the colon. */
function kindOfJson(text: string, at: number): LineKind {
  const nameEnd = at + 'msg'.length;
  const isEscaped = text.charCodeAt(nameEnd) === BACKSLASH;
  if (!isEscaped && text.charCodeAt(nameEnd) !== QUOTE) return 'relevant';
  const quoteLength = isEscaped ? 2 : 1;
  const afterColon = nameEnd + quoteLength + 1;
  const spaces = text.charCodeAt(afterColon) === SPACE ? 1 : 0;
  const message = afterColon + spaces + quoteLength;
  if (!text.startsWith(SLOW, message)) return kindOfMessage(text, message);

  TOOK_MILLISECONDS.lastIndex = message + SLOW.length;
  return TOOK_MILLISECONDS.test(text) ? 'subsecond-request' : 'relevant';
}

/** @param bar the position of the next {@link BAR} */
function kindOfText(text: string, start: number, bar: number, end: number): LineKind {
  if (text.startsWith('raft2', start)) return kindOfMessage(text, start + RAFT_PREFIX_LENGTH);
  if (bar > end) return 'relevant';
  const last = text.charCodeAt(end - 1) === CARRIAGE_RETURN ? end - 1 : end;
  if (text.startsWith(SLOW_TEXT_END, last - SLOW_TEXT_END.length)) return 'subsecond-request';
  return kindOfMessage(text, bar + BAR.length);
}

function kindOfMessage(text: string, at: number): LineKind {
  return isNoise(text, at) ? 'noise' : 'relevant';
}

function isNoise(text: string, at: number): boolean {
  const prefixes = NOISE_PREFIXES.get(text.charCodeAt(at));
  if (prefixes !== undefined) for (const prefix of prefixes) if (text.startsWith(prefix, at)) return true;
  // raft's lines start with the member ID.
  for (const space of [at + 16, at + 15]) if (text.charCodeAt(space) === SPACE) return isNoiseVote(text, space + 1);
  return false;
}

/** Most lines of an election report individual votes. */
function isNoiseVote(text: string, at: number): boolean {
  if (text.startsWith('[logterm: ', at)) return text.startsWith('] sent Msg', text.indexOf(']', at));
  return VOTES.some((prefix) => text.startsWith(prefix, at));
}
