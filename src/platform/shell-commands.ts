/** Builds the printed commands that move etcd's data, and those that wait. */
import { join } from 'node:path/posix';
import { hex } from '../etcd/ids.ts';
import { varintBytes } from '../mvcc/protobuf.ts';
import type { Command } from '../step.ts';
import { command, quote } from '../util/quote.ts';
import { described, group, ifThen, loop, or, pipe, runBy } from '../util/script.ts';

// Builds the printed commands that move etcd's data. After a lost connection, an operator cannot know whether a command
// has run. So each is safe to repeat, also after an interruption and on another host, and deletes no data.
//
// Each is one `sh -ec`: it stops at its first error, works after `sudo`, and does nothing if only a part of it is pasted.

/** The time at which the command runs, in the form of `stampOf`. */
export const SHELL_STAMP = '$(date -u +%Y%m%dT%H%M%SZ)';

export interface Swap {
  /** The data directory, or its `member` directory. */
  readonly data: string;
  readonly isMemberDirectory: boolean;
  /** The directory that takes its place. */
  readonly old: string;
  /** Set if the WAL is outside of `data`. */
  readonly wal: WalSwap | undefined;
}

/** A WAL directory can be a mount point, so only its files are moved. */
export interface WalSwap {
  readonly directory: string;
  /** Undefined if the old data had no WAL there. */
  readonly old: string | undefined;
  /** The current files go to this path plus `.rolled-back-TIME`. */
  readonly aside: string;
  /** The name of the file that keeps etcd from starting without a WAL. */
  readonly blocker: string;
}

/** Without `sudo`, the data would seem to be absent, and the command would report that its work is done. */
const REFUSE_IF_DENIED = '! LC_ALL=C ls -d "$data/." 2>&1 | grep "Permission denied" || exit 1';
const NOTHING_TO_SWAP = 'exec echo "nothing changed: $old is already back, or on another host"';
const SWAP_DATA = ['[ ! -e "$data" ] || mv -T "$data" "$data.rolled-back-$now"', 'mv -T "$old" "$data"'];

/** Puts old data back, and keeps the current data as `NAME.rolled-back-TIME`. */
export function swapCommand({ data, isMemberDirectory, old, wal }: Swap): Command {
  const database = isMemberDirectory ? '"$data/snap/db"' : '"$data/member/snap/db"';
  const prepare = [refuseIfLocked(database), `now=${SHELL_STAMP}`];
  const moves = wal === undefined ? [`[ -e "$old" ] || ${NOTHING_TO_SWAP}`, ...prepare, ...SWAP_DATA] : swapWithWal(wal, prepare);
  const statements = [`old=${quote(old)} data=${quote(data)}`, REFUSE_IF_DENIED, ...moves, 'echo rolled back'];
  return script('Put the old data back, unless etcd is running. The current data is kept.', statements);
}

/** Uses the order of a restore, which restore/build/directory/publish.ts explains. The blocker also marks a swap as unfinished. */
function swapWithWal({ directory, old, aside, blocker }: WalSwap, prepare: readonly Command[]): Command[] {
  const variables = `wal=${quote(directory)} blocker=${quote(join(directory, blocker))}`;
  const swapData = [
    'touch "$blocker"',
    `aside=${quote(aside)}.rolled-back-$now`,
    'mkdir -p -m 700 "$aside"',
    'for file in "$wal"/[0-9]*.wal; do [ ! -e "$file" ] || mv "$file" "$aside"; done',
    ...SWAP_DATA,
  ];
  if (old === undefined) return [variables, `[ -e "$old" ] || ${NOTHING_TO_SWAP}`, ...prepare, ...swapData, 'rm "$blocker"'];
  return [
    `${variables} oldwal=${quote(old)}`,
    or('[ -e "$old" ]', '[ -e "$blocker" ]', NOTHING_TO_SWAP),
    'ls "$oldwal" >/dev/null',
    ...prepare,
    ifThen('[ -e "$old" ]', swapData),
    'ls -Ar "$oldwal" | while read -r file; do mv "$oldwal/$file" "$wal"; done',
    'rm "$blocker"',
    'rmdir "$oldwal"',
  ];
}

/**
 * Renames the data of a stopped member. With a fixed suffix, a repeated command leaves the new data alone.
 * @param directories the data directory or its `member` directory, and any separate WAL directory
 * @param suffix is expanded by the shell
 */
export function setAsideCommand(dataDir: string, directories: readonly string[], suffix: string): Command {
  const move = ifThen('[ -e "$dir" ] && [ ! -e "$dir$suffix" ]', ['mv -T "$dir" "$dir$suffix"'], ['echo "nothing to move: $dir"']);
  // An operator who fills in the data directory has to do so only once.
  const names: Readonly<Record<string, string>> = { [dataDir]: '"$data"', [`${dataDir}/member`]: '"$data/member"' };
  return script('Rename the data, unless etcd is running. Nothing is deleted.', [
    `data=${quote(dataDir)} suffix=${suffix}`,
    REFUSE_IF_DENIED,
    refuseIfLocked('"$data/member/snap/db"'),
    loop(`for dir in ${directories.map((path) => names[path] ?? quote(path)).join(' ')}`, [move]),
  ]);
}

/** For the sidecar, which cannot stop etcd. The data is moved only if it is of that cluster, whose ID is at the start of each WAL file. */
export function setAsideClusterCommand(dataDir: string, clusterId: bigint): Command {
  const storedId = Buffer.from(varintBytes(clusterId)).toString('hex');
  const isOfCluster = pipe('head -c 64 "$data"/member/wal/*.wal', 'od -An -v -tx1', 'tr -cd 0-9a-f', `grep -q ${storedId}`);
  return script('Rename the data if it belongs to the other cluster. Nothing is deleted.', [
    `data=${quote(dataDir)}`,
    or(isOfCluster, `exec echo "nothing changed: $data has no data of cluster ${hex(clusterId)}"`),
    `mv -T "$data" "$data.replaced-${SHELL_STAMP}"`,
  ]);
}

/**
 * A running etcd locks its database exclusively. flock(1) then exits with 1; any other code means that it cannot tell, or
 * is not installed. The lock is shared, because a waiting command may probe the same file at that moment.
 */
function refuseIfLocked(database: string): Command {
  const refuse = group(['echo "nothing changed: etcd is running"', 'exit 1']);
  return or(`[ ! -e ${database} ]`, `flock -ns ${database} true`, '[ $? != 1 ]', refuse);
}

function script(purpose: string, statements: readonly Command[]): Command {
  return described(purpose, runBy('sh -ec', statements));
}

// Builds printed commands that wait. Each has a deadline, and needs only a shell and coreutils.

export function waitForApiServer(kubectl: string): Command {
  const poll = loop(`until ${kubectl} get --raw /readyz --request-timeout=5s`, ['sleep 1']);
  return described('Wait up to five minutes for the API server.', runBy('timeout 300 sh -c', [poll]));
}

/** The units of RKE2 and k3s have no start timeout, so systemctl could wait forever. The job continues in systemd. */
export function startWithTimeout(verb: 'start' | 'restart', unit: string): string {
  return command('timeout', '15m', 'systemctl', verb, unit);
}
