/**
 * The invariant of the damage soak. After the next listing or verification, each point that the daemon promises can be
 * restored; no alert excuses a wrong promise. And after the fault, the cluster is protected again without an operator,
 * unless a documented rule asks for one.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { RecoveryWindowJson } from '../../../src/changes/recovery-window.ts';
import type { Random } from '../../../test/support/random.ts';
import type { Fault, Injected } from './faults.ts';
import { fetchStatus, type Status, waitForJob, waitUntil } from './observe.ts';
import { type Site, STORES } from './site.ts';

const PREFIX = '/soak/';
/** The edges of older gaps were restored in earlier rounds. */
const CHECKED_GAPS = 2;

export class Rounds {
  readonly #site: Site;
  readonly #random: Random;
  readonly #print: (line: string) => void;
  /** The revision of each write. Each creates a key, so they describe the data at any revision. */
  readonly #writes: bigint[] = [];
  /** The number of points that were restored and compared. */
  restored = 0;

  constructor(site: Site, random: Random, print: (line: string) => void = () => {}) {
    this.#site = site;
    this.#random = random;
    this.#print = print;
  }

  /** Waits for the first backup and the first changes. */
  async start(): Promise<void> {
    await waitForJob(this.#site, 'backup', 0);
    await this.#requireProtection();
  }

  /** Injects the faults together, and checks the invariant. @throws at the first violation */
  async run(...faults: readonly Fault[]): Promise<void> {
    const site = this.#site;
    const injected: Injected[] = [];
    for (const fault of faults) injected.push(await fault(site, this.#random));
    for (const { detail } of injected) this.#print(detail);
    await this.#write();

    let detectedMs = Date.now();
    if (injected.some(({ needsVerification }) => needsVerification)) detectedMs = await waitForJob(site, 'verify-changes', detectedMs);
    await waitForJob(site, 'survey', detectedMs);
    await this.#requirePromisesKept(injected.flatMap(({ revisions = [] }) => revisions));

    await this.#requireProtection();
    for (const { confirm } of injected) await confirm?.();
  }

  async #write(): Promise<bigint> {
    const key = `${PREFIX}${String(this.#writes.length).padStart(6, '0')}`;
    const response = await this.#site.cluster.etcdctl(['put', key, 'value', '--write-out=json']);
    const revision = BigInt((JSON.parse(response) as { header: { revision: number } }).header.revision);
    this.#writes.push(revision);
    return revision;
  }

  /** Restores the newest backup, the edges of the window, the damaged revisions, and a random one. */
  async #requirePromisesKept(damaged: readonly bigint[]): Promise<void> {
    const { newest, changes, stores } = await fetchStatus(this.#site);
    const anyWrite = this.#writes[this.#random.below(this.#writes.length)] ?? 0n;
    // The daemon reports a store that it cannot list, and assumes that its backups still exist.
    const areAllListed = stores?.every(({ error }) => error === null) === true;
    if (newest !== null && areAllListed) await this.#requireRestorable(BigInt(newest.revision), [newest.id]);

    const window = changes?.window ?? undefined;
    if (window === undefined) {
      this.#print('  no recovery window is promised');
      return;
    }
    const gapEdges = window.gaps.slice(-CHECKED_GAPS).flatMap(({ after, before }) => [after, before]);
    const edges = [window.first, window.last, ...gapEdges].map(({ revision }) => BigInt(revision));
    const inside = [...damaged, anyWrite].filter((revision) => isPromised(revision, window));
    this.#print(`  promised: revisions ${window.first.revision} to ${window.last.revision}, gaps: ${window.gaps.length}`);
    for (const revision of new Set([...edges, ...inside]))
      await this.#requireRestorable(revision, ['latest', '--revision', String(revision)]);
  }

  /** Protected means that the daemon is ready, no copy is missing, and each store alone restores a new write. */
  async #requireProtection(): Promise<void> {
    const site = this.#site;
    let revision = await this.#write();
    let obstacle: string | undefined;
    await waitUntil(
      async () => {
        const status = await fetchStatus(site);
        if (precedesRepair(revision, status)) revision = await this.#write();
        obstacle = obstacleIn(status, revision) ?? (await this.#restoreFromEachStore(revision));
        return obstacle === undefined;
      },
      () => `the cluster is not protected: ${obstacle}`,
    );
    this.#print('  protected');
    // Otherwise each new backup would hold the whole history, and no restore would need the change log.
    await site.cluster.etcdctl(['compact', String(revision)]);
  }

  /** @returns why a store cannot restore the revision yet */
  async #restoreFromEachStore(revision: bigint): Promise<string | undefined> {
    for (const store of STORES) {
      const failure = await this.#restore(revision, ['latest', '--revision', String(revision), '--from', store]);
      if (failure !== undefined) return `store ${store} alone: ${failure}`;
    }
    return undefined;
  }

  async #requireRestorable(revision: bigint, source: readonly string[]): Promise<void> {
    const failure = await this.#restore(revision, source);
    if (failure !== undefined) throw new Error(`the daemon promises \`${source.join(' ')}\`, which cannot be restored: ${failure}`);
  }

  /**
   * Builds the database of a revision.
   * @returns why that was refused
   * @throws if its data is wrong
   */
  async #restore(revision: bigint, source: readonly string[]): Promise<string | undefined> {
    const file = join(this.#site.directory, 'restored.db');
    for (const path of [file, `${file}.manifest.json`]) rmSync(path, { force: true });
    const built = await this.#site.runElsewhere('export', ...source, file);
    if (built.code !== 0) return built.stderr;

    const listed = await this.#site.runElsewhere('keys', file, PREFIX, '--json');
    const found = listed.json<{ keys: { modRevision: string }[] }>().keys.map(({ modRevision }) => modRevision);
    const expected = this.#writes.filter((write) => write <= revision);
    if (found.join() !== expected.join())
      throw new Error(`revision ${revision} has the writes ${found.join()} instead of ${expected.join()}`);
    this.restored += 1;
    return undefined;
  }
}

function isPromised(revision: bigint, { first, last, gaps }: RecoveryWindowJson): boolean {
  const isInGap = gaps.some(({ after, before }) => BigInt(after.revision) < revision && revision < BigInt(before.revision));
  return BigInt(first.revision) <= revision && revision <= BigInt(last.revision) && !isInGap;
}

/** Whether the recovery window has resumed only after this revision, with a new backup. */
function precedesRepair(revision: bigint, { changes }: Status): boolean {
  const window = changes?.window ?? undefined;
  return window !== undefined && revision < BigInt(window.last.revision) && !isPromised(revision, window);
}

function obstacleIn({ ready, reasons, stores, changes }: Status, revision: bigint): string | undefined {
  if (!ready) return `the daemon is not ready: ${JSON.stringify(reasons)}`;
  const incomplete = stores?.find(({ error, missing }) => error !== null || missing > 0);
  if (incomplete !== undefined) return `a store is incomplete: ${JSON.stringify(incomplete)}`;
  if (changes === null || changes.problem !== null) return `the recorder does not work: ${JSON.stringify(changes)}`;
  if (changes.window === null || !isPromised(revision, changes.window))
    return `revision ${revision} is not promised: ${JSON.stringify(changes)}`;
  return undefined;
}
