/**
 * Assigns each event to the member that logged it. A file can contain the logs of several members, concatenated or
 * interleaved. raft's lines name their member, and so do many others. Any other line belongs to the member that logged
 * last, as long as the logs are not interleaved.
 */
import type { Elections, Names } from './elections.ts';
import type { LogEvent } from '../../etcd/log/events.ts';
import type { LoggedEvent } from '../../etcd/log/reader.ts';
import { isSubsecondRequest, LogHistory } from './history.ts';

/** A file with more members is not the log of a real cluster. */
const MAX_MEMBERS = 200;

/** A stream of lines: the whole file, or what one host or pod logged. */
interface Stream {
  history: LogHistory;
  /** The members that have logged to this stream since the last process start. */
  readonly seen: Set<LogHistory>;
  /** Whether the lines of several members are interleaved. */
  mixed: boolean;
  /** Whether the process has logged its name, but not yet its ID. */
  starting: boolean;
  /** The member of the previous process. */
  previous?: LogHistory;
}

export class Members {
  readonly #elections: Elections;
  readonly #names: Names;
  readonly #byId = new Map<string, LogHistory>();
  readonly #all = new Set<LogHistory>();
  readonly #streams = new Map<string, Stream>();
  #unknown: LogHistory | undefined;
  /** The number of lines that could belong to any of several members. */
  unassigned = 0;

  constructor(elections: Elections, names: Names) {
    this.#elections = elections;
    this.#names = names;
  }

  /** Returns the members that logged something relevant. */
  list(): readonly LogHistory[] {
    const all = [...this.#all];
    const identified = new Set(all.filter(({ id }) => id !== '').map(({ id }) => this.#names.nameOf(id)));
    return all.filter(
      ({ id, name, exits, leaderless }) => id !== '' || (exits.last ?? leaderless) !== undefined || (name !== '' && !identified.has(name)),
    );
  }

  take({ event, origin, timeMs }: LoggedEvent): void {
    const stream = this.#stream(origin);
    if (event.self !== undefined && event.self !== stream.history.id) this.#identify(stream, event.self);
    if (event.kind === 'member') {
      this.#names.learn(event.id, event.name, event.urls);
      if (event.id !== '' && stream.history.listed.size < MAX_MEMBERS) stream.history.listed.add(event.id);
      return;
    }
    if (event.kind === 'settings') {
      if (event.initialCluster !== undefined) this.#names.learnCluster(event.initialCluster);
      if (isConcurrentStart(stream.history, event.name)) stream.mixed = true;
    }
    const isAmbiguous = stream.mixed && (event.self === undefined || event.kind === 'fault');
    if (isAmbiguous) this.#takeAmbiguous(event, timeMs);
    else this.#assign(stream, event, timeMs);
  }

  /** Handles an event that any of several members could have logged. */
  #takeAmbiguous(event: LogEvent, timeMs: number | undefined): void {
    if (event.kind === 'handshake-failed' || isSubsecondRequest(event)) return;
    // An exit is reported even if the log does not show whose it is.
    if (event.kind === 'fault') {
      this.#unknown ??= this.#history();
      this.#unknown.take(event, timeMs);
      return;
    }
    if (event.kind === 'serving') this.#unknown?.take(event, timeMs);
    if (event.kind === 'peer-back') {
      for (const history of this.#all) history.take(event, timeMs);
    }
    this.unassigned += 1;
  }

  #assign(stream: Stream, event: Exclude<LogEvent, { kind: 'member' }>, timeMs: number | undefined): void {
    if (event.kind === 'settings') {
      // Every process reports its version first.
      if (event.version !== undefined) this.#start(stream);
      stream.history.learn(event);
      if (event.name !== undefined) this.#rename(stream, event.name);
      return;
    }
    if (event.kind === 'cluster') {
      stream.history.cluster = event.cluster;
      return;
    }
    // etcd 3.4 can fail before it logs its name. Such a fault belongs to the member of the previous process.
    const failedEarly = event.kind === 'fault' && isAnonymous(stream.history);
    if (failedEarly && stream.previous !== undefined) this.#become(stream, stream.previous);
    stream.history.take(event, timeMs);

    // A member that serves has got past the exits of all earlier members with its name.
    const { name } = stream.history;
    if (event.kind !== 'serving' || name === '') return;
    for (const earlier of this.#all) {
      if (earlier.name === name) earlier.exits.take(event, timeMs);
    }
  }

  #stream(origin: string): Stream {
    const known = this.#streams.get(origin) ?? (this.#streams.size > MAX_MEMBERS ? this.#streams.values().next().value : undefined);
    if (known !== undefined) return known;
    const history = this.#history();
    const stream: Stream = { history, seen: new Set([history]), mixed: false, starting: false };
    this.#streams.set(origin, stream);
    return stream;
  }

  #history(): LogHistory {
    const history = new LogHistory(this.#elections);
    if (this.#all.size < MAX_MEMBERS) this.#all.add(history);
    return history;
  }

  /** The new process may belong to a different member, whose log follows in the same file. */
  #start(stream: Stream): void {
    const { history } = stream;
    stream.seen.clear();
    stream.starting = true;
    // A process that failed before it logged its name is taken for the same member.
    if (isAnonymous(history)) return;
    stream.previous = history;
    stream.history = this.#history();
    stream.seen.add(stream.history);
  }

  /** A process that failed before it knew its ID is matched by its name. */
  #rename(stream: Stream, name: string): void {
    const known = [...this.#all].find((history) => history !== stream.history && history.name === name);
    if (known === undefined || stream.history.id !== '') stream.history.name = name;
    else this.#become(stream, known);
  }

  #identify(stream: Stream, id: string): void {
    const known = this.#byId.get(id);
    const { history } = stream;
    if (history.id === '' && known !== undefined) {
      this.#become(stream, known);
    } else if (history.id === '') {
      history.id = id;
      this.#byId.set(id, history);
    } else {
      // The line is from a different member, with no process start before it.
      const other = known ?? this.#history();
      if (known === undefined && this.#byId.size < MAX_MEMBERS) this.#byId.set(id, other);
      other.id = id;
      // The member was replaced: it has its old name and a new ID.
      if (stream.starting && !stream.mixed) {
        other.continueWith(history);
      }
      stream.mixed ||= stream.seen.has(other);
      stream.history = other;
    }
    stream.starting = false;
    stream.seen.add(stream.history);
  }

  /** The new process belongs to a member that is already known. */
  #become(stream: Stream, known: LogHistory): void {
    this.#all.delete(stream.history);
    known.exits.adopt(stream.history.exits);
    known.continueWith(stream.history);
    stream.history = known;
    stream.seen.add(known);
  }
}

function isAnonymous({ id, name }: LogHistory): boolean {
  return id === '' && name === '';
}

/** Whether a second member logs its name while the first one is still starting. */
function isConcurrentStart({ id, name, exits }: LogHistory, loggedName: string | undefined): boolean {
  const isStarting = name !== '' && id === '' && exits.last === undefined;
  return isStarting && loggedName !== undefined && loggedName !== name;
}
