/** The accounts that the modelled commands show, and the acknowledged writes that each of them covers. */
import { mergeSuccessions } from '../../../src/format/succession.ts';
import { graphOf, isReversed } from '../../../src/format/succession-graph.ts';
import { accountOf, unreadable } from '../../../src/restore/loss/account/account.ts';
import {
  compareDigests,
  type Digests,
  evidenceOf,
  openGenerationsOf,
  undoneWithNewerData,
} from '../../../src/restore/loss/account/evidence.ts';
import type { History, OtherHistory } from '../../../src/restore/loss/account/types.ts';
import { responds, revisionOf } from './facts.ts';
import { type Data, generationOf, type Host, isPublic, type World } from './world.ts';

/** Data that a command knows of. */
export interface Seen {
  readonly kind: History['kind'];
  readonly name: string;
  readonly data: readonly Data[];
  readonly isReadable: boolean;
  readonly isWritable?: boolean;
  /** The lost disks of a host that does not respond. */
  readonly destroyed?: readonly Data[];
}

export function onDisk(host: Host, data = host.data): Seen[] {
  if (data === undefined) return [];
  return [
    {
      kind: 'disk',
      name: data === host.data ? '/data' : '/data.old',
      data: [data],
      isReadable: true,
      isWritable: data === host.data && isPublic(host),
    },
  ];
}

/** The data that a run has found, and whatever has taken its place since, unless that belongs to this cluster. */
export function onDisks(host: Host, old: Data | undefined, keptCluster?: string): Seen[] {
  const isLater = host.data !== old && host.data?.clusterId !== keptCluster;
  return [...(old === undefined ? [] : onDisk(host, old)), ...(isLater ? onDisk(host) : [])];
}

export function atAddress(world: World, viewer: Host, name: string): Seen {
  const host = world.host(name);
  if (!responds(viewer, host)) return silentHost(host);
  return { kind: 'member', name, data: [host.data!], isReadable: true, isWritable: world.quorumOf(host) !== undefined };
}

function silentHost(host: Host): Seen {
  return { kind: 'member', name: host.name, data: disksOf(host), isReadable: false, destroyed: host.destroyed };
}

/** @param word a value of `--lost` */
export function declaredLost(world: World, word: string): Seen {
  const host = world.hosts.find(({ name }) => name === word);
  return host === undefined ? silentCluster(world, word) : silentHost(host);
}

export function silentCluster(world: World, clusterId: string): Seen {
  const data = world.hosts.flatMap(disksOf).filter((each) => each.clusterId === clusterId);
  return { kind: 'cluster', name: clusterId, data, isReadable: false };
}

export function inStore(world: World, isListed: boolean, backups = openBackupsOf(world)): Seen[] {
  if (!isListed) return [{ kind: 'store', name: 'store', data: [...world.store.backups], isReadable: false }];
  return backups.map((backup) => ({ kind: 'backup', name: world.idOf(backup), data: [backup], isReadable: true }));
}

/** The backups of undone recoveries, as far as they have the data of the old cluster. */
export function inUndoneBackups(world: World, kept: Data): Seen[] {
  const { records, backups } = world.store;
  const open = openBackupsOf(world).map((backup) => ({ clusterId: backup.clusterId, revision: revisionOf(backup) }));
  return undoneWithNewerData(mergeSuccessions(records), open, revisionOf(kept)).flatMap(({ successor, source }): Seen[] => {
    const first = backups.find(({ clusterId }) => clusterId === successor);
    if (first === undefined) return [];
    const writes = first.writes.slice(0, Number(source.revision) - 1);
    return [{ kind: 'backup', name: world.idOf(first), data: [{ ...first, writes }], isReadable: true }];
  });
}

export function isOverruled({ store }: World, { clusterId }: Data): boolean {
  const records = mergeSuccessions(store.records);
  return graphOf(records).linksTo(clusterId).some(isReversed);
}

function openBackupsOf(world: World): Data[] {
  const { store } = world;
  const byGeneration = Map.groupBy(
    store.backups.filter((backup) => !isOverruled(world, backup)),
    generationOf,
  );
  const lastAccepted = [...byGeneration.keys()].findLast((key) => store.accepted.has(key)) ?? '';
  const unseen = store.backups.slice(world.seenBackups.get(lastAccepted) ?? Infinity);
  const generations = Array.from(byGeneration, ([key, backups]) => ({
    newest: backups.at(-1)!,
    accepted: store.accepted.has(key),
    hasUnseenBackup: unseen.includes(backups.at(-1)!),
  }));
  return openGenerationsOf(generations).map(({ newest }) => newest);
}

/** Makes the real account, and notes what an operator who reads it knows to be at stake. */
export function showAccount(world: World, kept: Data | undefined, seen: readonly Seen[]): void {
  world.overwritten.clear();
  const revision = kept === undefined ? 0n : revisionOf(kept);
  const others = seen.map(({ data: [data], isReadable, ...named }): OtherHistory => {
    if (!isReadable || data === undefined) return unreadable(named.kind, named.name, 'it does not respond');
    const last = revision < revisionOf(data) ? revision : revisionOf(data);
    const comparison = compareDigests(digestsOf(kept, last), digestsOf(data, last), last);
    return { ...named, revision: String(revisionOf(data)), evidence: evidenceOf(comparison) };
  });
  const { givenUp } = accountOf({ kind: 'disk', name: 'the kept data', revision: String(revision) }, others);
  for (const { name, after, until, message } of givenUp) {
    const { data, isWritable = false, destroyed = [] } = seen.find((each) => each.name === name)!;
    const range = { after: Number(after ?? 0), until: isWritable ? Infinity : Number(until ?? Infinity) };
    world.shown.push(...data.map((each) => ({ data: each, ...range })));
    for (const disk of destroyed) world.doubted.add(disk);
    world.note(`  lost: ${message}`);
  }
}

/** "All writes of the last hour, if there were any" excuses only the writes that the command could not see. */
export function showLaterWrites(world: World, source: Data, seen: readonly Seen[]): void {
  const visible = new Set([source, ...seen.flatMap(({ data }) => data), ...world.store.backups].flatMap(({ writes }) => writes));
  const writes = world.acknowledged.filter((write) => !visible.has(write));
  world.shown.push({ data: { ...source, writes }, after: 0, until: Infinity });
}

/** Data that was given up earlier may still have these writes, but no command looks there again. */
export function excuseDestroyed(world: World, destroyed: Data): void {
  const inUse = [
    ...world.hosts.flatMap(({ data, isDead }) => (isDead ? [] : (data ?? []))),
    ...world.store.backups.slice(-1).filter((last) => !isOverruled(world, last)),
  ];
  const writes = destroyed.writes.filter((write) => inUse.every((data) => !data.writes.includes(write)));
  world.shown.push({ data: { ...destroyed, writes }, after: 0, until: Infinity });
}

/** It makes no difference whether the other copies of a write were overwritten before or after a fault took this one. */
export function excuseLastCopy(world: World, lost: Data): void {
  const writes = lost.writes.filter((write) => world.overwritten.has(write));
  if (writes.length > 0) excuseDestroyed(world, { ...lost, writes });
}

/** An acknowledged write is in the final cluster, or a screen has covered its loss. */
export function checkLosses(world: World, final: Data): void {
  const covered = world.shown.flatMap(({ data, after, until }) =>
    data.writes.filter((_, index) => index + 2 > after && index + 2 <= until),
  );
  const accounted = new Set([...final.writes, ...covered]);
  // What an operator or a rollback has destroyed without a trace, no command can report.
  const traces = [...world.hosts.filter(({ isDead }) => !isDead).flatMap(disksOf), ...world.store.backups];
  const owed = world.isTampered ? traces.flatMap(({ writes }) => writes) : world.acknowledged;
  for (const missing of owed.filter((write) => !accounted.has(write))) {
    // If every copy of a write is destroyed, a screen can only name a host that may have had it.
    const hasIt = ({ writes }: Data): boolean => writes.includes(missing);
    const isUnknowable = !traces.some(hasIt) && [...world.doubted].some(hasIt);
    if (isUnknowable) world.limits.add('destroyed writes');
    else if (world.besidePlan.has(missing)) world.limits.add('omitted members');
    else world.fail(`write ${missing} is lost, and no screen said so`);
  }
}

function disksOf({ data, aside }: Host): Data[] {
  return data === undefined ? [...aside] : [data, ...aside];
}

/** The first write has revision 2. */
function digestsOf(data: Data | undefined, revision: bigint): Digests {
  const write = data?.writes[Number(revision) - 2];
  return new Map(write === undefined ? [] : [[revision, [String(write)]]]);
}
