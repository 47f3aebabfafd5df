/** A modelled StatefulSet: pods with one volume each, a journal, and one store. */
import type { Claim } from '../../../../src/format/claim.ts';
import type { PastPodRun } from '../../../../src/recover/decide/pods/types.ts';
import type { Random } from '../../random.ts';
import { CatalogCache } from '../catalog.ts';
import { Violation } from '../world.ts';

export const FIRST_ID = 'c00000000000';

/** A data directory, or a backup. */
export interface Data {
  readonly clusterId: string;
  /** A restore by hand, or a start on empty volumes, can keep the cluster ID and begin another history. */
  readonly history: number;
  readonly index: number;
  /** The numbers of the acknowledged writes. Each has its own revision. */
  readonly writes: readonly number[];
}

export interface Pod {
  readonly name: string;
  readonly claim: string;
  hasVolume: boolean;
  isNodeUp: boolean;
  data: Data | undefined;
  /** By path, the oldest first. */
  aside: Map<string, Data>;
}

export interface ModelRun extends PastPodRun {
  readonly replicas: number;
  /** Undefined if the source is the builder's volume. */
  readonly backup: Data | undefined;
  built?: Data;
}

export class SetWorld {
  readonly random: Random;
  readonly pods: Pod[];
  readonly catalogs = new CatalogCache<Data>();
  readonly backups: Data[] = [];
  /** Of recoveries of the same cluster elsewhere, until an operator ends them. */
  rivals: Claim[] = [];
  replicas: number;
  readonly hasGitOps: boolean;
  isPaused = false;
  deletesPvcs: boolean;
  journal: ModelRun | undefined;
  /** What the screens of the current recovery have covered: single writes, and histories with all their later writes. */
  covered = { writes: new Set<number>(), histories: new Set<number>() };
  readonly #trace: string[] = [];
  #counter = 0;

  constructor(random: Random, size: number) {
    this.random = random;
    this.replicas = size;
    this.hasGitOps = this.chance(30);
    this.deletesPvcs = this.chance(20);
    const data = { clusterId: FIRST_ID, history: 0, index: 2, writes: [this.next()] };
    this.pods = Array.from({ length: size }, (_, ordinal) => {
      return { name: `etcd-${ordinal}`, claim: `data-etcd-${ordinal}`, hasVolume: true, isNodeUp: true, data, aside: new Map() };
    });
    this.backups.push(data);
  }

  next(): number {
    return ++this.#counter;
  }

  newClusterId(): string {
    return String(this.next()).padStart(12, 'a');
  }

  chance(percent: number): boolean {
    return this.random.below(100) < percent;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.random.below(items.length)]!;
  }

  pod(name: string): Pod {
    return this.pods.find((pod) => pod.name === name)!;
  }

  note(text: string): void {
    this.#trace.push(text);
  }

  fail(rule: string): never {
    throw new Violation(`${rule}\n${this.#trace.join('\n')}`);
  }

  /** Whether the data is that of an empty start, and no operator has ever chosen to go on without data. */
  isEmptied(data: Data | undefined): boolean {
    const wasChosen = this.backups.some(({ clusterId, writes }) => clusterId !== FIRST_ID && writes.length === 0);
    return data?.clusterId === FIRST_ID && data.writes.length === 0 && !wasChosen;
  }

  isRunning({ isNodeUp, data }: Pod): boolean {
    return this.replicas > 0 && isNodeUp && data !== undefined;
  }

  /** Returns the pods that have a quorum, and the data of their leader. */
  quorum(): { readonly pods: Pod[]; readonly data: Data } | undefined {
    const running = this.pods.filter((pod) => this.isRunning(pod));
    for (const { data: own } of running) {
      const pods = running.filter(({ data }) => data!.history === own!.history);
      if (pods.length * 2 <= this.pods.length) continue;
      return { pods, data: pods.map(({ data }) => data!).reduce((best, each) => (each.index > best.index ? each : best)) };
    }
    return undefined;
  }

  write(): void {
    const quorum = this.quorum();
    if (quorum === undefined) return;
    const write = this.next();
    const data = { ...quorum.data, index: quorum.data.index + 1, writes: [...quorum.data.writes, write] };
    for (const pod of quorum.pods) pod.data = data;
    if (this.covered.histories.has(data.history)) this.covered.writes.add(write);
    this.note(`write ${write} reaches ${quorum.pods.map(({ name }) => name).join(', ')}`);
  }

  /** Whether the data directory of any pod has it. */
  hasWrite(write: number): boolean {
    return this.pods.some(({ data }) => data?.writes.includes(write));
  }

  /** Keeps the old data on the volume. */
  replaceData(pod: Pod, data: Data | undefined): void {
    if (pod.data !== undefined) pod.aside.set(`data.before-${this.next()}`, pod.data);
    pod.data = data;
  }
}

export function renewVolume(pod: Pod): void {
  Object.assign(pod, { hasVolume: true, isNodeUp: true, data: undefined, aside: new Map() });
}

export function revisionOf({ writes }: Data): string {
  return String(writes.length + 1);
}
