/** What operators and hypervisors do between the runs of `recover`. */
import { mergeSuccessions } from '../../../src/format/succession.ts';
import { overruledBy, withWinner } from '../../../src/backup/succession/verdict.ts';
import { graphOf } from '../../../src/format/succession-graph.ts';
import { responds } from './facts.ts';
import { atAddress, excuseDestroyed, inStore, inUndoneBackups, onDisk, type Seen, showAccount, silentCluster } from './screens.ts';
import { replaceData, start } from './steps.ts';
import { type Data, generationOf, type Host, isPublic, type World } from './world.ts';

/** With its default flags, etcdutl gives every cluster this ID. */
const DEFAULT_CLUSTER_ID = 'cd';

export class ManualOperator {
  readonly #world: World;
  readonly #vmSnapshot: ReadonlyMap<Host, Data | undefined>;

  constructor(world: World) {
    this.#world = world;
    this.#vmSnapshot = new Map(world.hosts.map((host) => [host, host.data && { ...host.data }]));
  }

  /** @returns the name of the action, if it was possible */
  act(): string | undefined {
    const world = this.#world;
    const hosts = world.hosts.filter(({ isUp }) => isUp);
    const host = world.pick(hosts);
    if (host === undefined || hosts.some(({ process }) => process !== undefined)) return undefined;
    const actions: Record<string, () => boolean> = {
      'VM rollback': () => this.#rollBack(),
      'etcdutl snapshot restore': () => this.#restoreSeparately(world.chance(70) ? hosts : [host]),
      '--force-new-cluster': () => this.#forceNewCluster(host),
      'restore --plan': () => this.followPlan(hosts),
      'accept-cluster': () => acceptCluster(world, host),
    };
    const name = world.pick(Object.keys(actions))!;
    if (!actions[name]!()) return undefined;
    world.note(`${host.name}: by hand, ${name}`);
    world.isTampered = world.isManual = true;
    return name;
  }

  #rollBack(): boolean {
    const history = this.#world.next();
    for (const [host, data] of this.#vmSnapshot) {
      Object.assign(host, { journal: undefined, aside: [] });
      startOn(this.#world, host, data && { ...data, history });
    }
    return true;
  }

  #restoreSeparately(hosts: readonly Host[]): boolean {
    const backup = this.#world.pick(this.#world.store.backups);
    if (backup === undefined) return false;
    for (const host of hosts)
      startOn(this.#world, host, { ...this.#alone(host, backup), clusterId: DEFAULT_CLUSTER_ID, index: 1, records: [] });
    return true;
  }

  #forceNewCluster(host: Host): boolean {
    if (host.data === undefined) return false;
    startOn(this.#world, host, this.#alone(host, host.data));
    return true;
  }

  #alone({ name }: Host, data: Data): Data {
    return { ...data, history: this.#world.next(), members: [{ name, learner: false }] };
  }

  /** The plan stops all members, and runs `restore --replace` on each host. */
  followPlan(hosts: readonly Host[]): boolean {
    const world = this.#world;
    const backup = world.pick(world.store.backups);
    if (backup === undefined || hosts.some(({ reachesStore }) => !reachesStore)) return false;
    const members = hosts.map(({ name }) => ({ name, learner: false }));
    const restored = { ...backup, clusterId: `e${world.next()}`, history: world.next(), index: 1, members, records: [] };
    for (const host of hosts) {
      host.isStopped = true;
      showAccount(world, backup, [...onDisk(host), ...inStore(world, true), ...inUndoneBackups(world, backup)]);
      replaceData(host, { ...restored });
      start(host);
    }
    world.store.accepted.add(generationOf(restored));
    world.plan = { generation: generationOf(restored), omitted: world.hosts.filter((host) => !hosts.includes(host)) };
    return true;
  }
}

export function startOn(world: World, host: Host, data: Data | undefined): void {
  // A journal knows the data that it has not moved yet only by its directory.
  const { journal, data: replaced } = host;
  if (journal?.mode === 'rebuild' && journal.source === replaced) Object.assign(journal, { source: data });
  if (journal?.old !== undefined && journal.old === replaced) Object.assign(journal, { old: data });
  Object.assign(host, { data, hasServed: false, onlyJoins: false });
  const dropped = replaced?.writes.filter((write) => data?.writes.includes(write) !== true) ?? [];
  for (const write of dropped) world.overwritten.add(write);
  if (replaced !== undefined) excuseDestroyed(world, replaced);
  start(host);
}

/** Keeps the cluster of this host: with `--cluster-id` if it is superseded, else as a new generation. */
export function acceptCluster(world: World, host: Host): boolean {
  const { data } = host;
  if (data === undefined || !host.reachesStore || world.quorumOf(host) === undefined) return false;
  const responding = world.hosts.filter((each) => responds(host, each));
  const records = mergeSuccessions([...world.store.records, ...responding.flatMap((each) => each.data!.records)]);
  if (!graphOf(records).isSuperseded(data.clusterId)) {
    const isFullyAccepted = world.store.accepted.has(generationOf(data)) && !world.seenBackups.has(generationOf(data));
    if (isFullyAccepted) return false;
    showAccount(world, data, inStore(world, true));
    world.seenBackups.delete(generationOf(data));
    if (hasBackup(world, data)) world.store.accepted.add(generationOf(data));
    else world.announced.set(data.clusterId, { writes: data.writes, seenBackups: world.store.backups.length });
    return true;
  }
  const chosen = withWinner(records, data.clusterId, new Date(0));
  if (graphOf(chosen).isSuperseded(data.clusterId)) return false;
  const losers = overruledBy(data.clusterId, { records, running: responding.map((each) => each.data!.clusterId) });
  const sideOf = (clusterId: string): Seen => {
    const member = responding.find((each) => each.data!.clusterId === clusterId);
    return member === undefined ? silentCluster(world, clusterId) : atAddress(world, host, member.name);
  };
  const backups = losers.flatMap((id) => world.store.backups.findLast(({ clusterId }) => clusterId === id) ?? []);
  showAccount(world, data, [...losers.map(sideOf), ...inStore(world, true, backups)]);
  world.store.records.push(...chosen);
  for (const [id, successor] of world.successors) successor.isEnded ||= losers.includes(id);
  return true;
}

/** One of the two ways that `doctor` prints for a superseded cluster whose successor is gone. */
export function keepInsteadOfLost(world: World, keptId: string, lostId: string): void {
  const mayReturn = world.hosts.some(({ isDead, data }) => !isDead && data?.clusterId === lostId);
  const host = world.hosts.find((each) => isPublic(each) && each.data!.clusterId === keptId);
  if (mayReturn || host === undefined) return;
  if (acceptCluster(world, host)) world.note(`${host.name}# doctor; accept-cluster --cluster-id ${keptId}`);
}

function hasBackup({ store }: World, { clusterId, history }: Data): boolean {
  return store.backups.some((each) => each.clusterId === clusterId && each.history === history);
}

/** An early acceptance goes to the first generation that starts with its cluster ID, if that has the last accepted write. */
export function backUp(world: World, data: Data): void {
  const meant = world.announced.get(data.clusterId);
  if (meant !== undefined && !hasBackup(world, data)) {
    world.announced.delete(data.clusterId);
    if (data.writes[meant.writes.length - 1] === meant.writes.at(-1)) {
      world.seenBackups.set(generationOf(data), meant.seenBackups);
      world.store.accepted.add(generationOf(data));
    }
  }
  noteBackupAfterPlan(world, data);
  world.store.backups.push({ ...data });
}

/** The first backup of a restored cluster ends the comparison with all earlier backups, even with those that the plan never saw. */
function noteBackupAfterPlan(world: World, data: Data): void {
  const { plan, store } = world;
  if (plan === undefined) return;
  if (plan.generation === generationOf(data)) world.plan = undefined;
  else if (plan.omitted.some((host) => host.data === data)) {
    const unstored = data.writes.filter((write) => store.backups.every(({ writes }) => !writes.includes(write)));
    for (const write of unstored) world.besidePlan.add(write);
  }
}

/** The members that have nothing to undo leave the cluster of this host, so that its undo can go on. */
export function removeOthers(world: World, host: Host): void {
  const clusterId = host.journal?.successor;
  for (const other of world.hosts.filter((each) => each !== host && isPublic(each) && each.data!.clusterId === clusterId)) {
    if (other.journal !== undefined && other.journal.state !== 'undone') continue;
    const group = world.quorumOf(other);
    if (group !== undefined) world.commit(group, { members: other.data!.members.filter(({ name }) => name !== other.name) });
    other.isStopped = true;
    world.note(`${host.name}# member remove ${other.name}`);
  }
}

/**
 * An operator ends the night with `doctor`, and keeps the cluster that runs.
 * @returns false if `doctor` still reports it as superseded
 */
export function settle(world: World, host: Host): boolean {
  const data = host.data!;
  const isSuperseded = graphOf(mergeSuccessions([...world.store.records, ...data.records])).isSuperseded(data.clusterId);
  world.note(`${host.name}# ${isSuperseded ? 'accept-cluster --cluster-id; ' : ''}doctor`);
  if (isSuperseded && !acceptCluster(world, host)) return false;
  // Without a rollback or manual work, the screens of `recover` must be enough.
  if (world.isTampered) showAccount(world, data, inStore(world, true));
  return true;
}
