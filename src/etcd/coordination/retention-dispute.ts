/**
 * Only the active daemon prunes, so the retention rules of a standby have no effect. A standby whose rules differ for
 * longer than a rollout says so, and holds a key from which `doctor` learns that on any host.
 */
import { type DaemonSettings, describeHolder, type Holder, isClusterMismatch, type LeasedKey } from './leased-key.ts';

/** A rollout gives the daemons their new rules one after another. */
export const ROLLOUT_MS = 15 * 60_000;

type Rules = Pick<DaemonSettings, 'retention'>;

/** Hosts may have other stores, or other names for them. Unknown rules decide nothing. @returns undefined if they agree */
export function retentionDifferenceOf(active: Rules | undefined, standby: Rules | undefined): string | undefined {
  const [pruning, ignored] = [active?.retention, standby?.retention];
  if (pruning === undefined || ignored === undefined) return undefined;
  const shared = Object.keys(pruning).filter((store) => Object.hasOwn(ignored, store));
  if (shared.length > 0) {
    const differing = shared.filter((store) => pruning[store] !== ignored[store]);
    const texts = differing.map((store) => `store ${store} by "${pruning[store]}", not by "${ignored[store]}"`);
    return texts.length === 0 ? undefined : texts.join(', and ');
  }
  const [theirs, ours] = [pruning, ignored].map((rules) => [...new Set(Object.values(rules))].toSorted().join('" and "'));
  return theirs === ours ? undefined : `by "${theirs}", not by "${ours}"`;
}

/** Returns the sentence of the finding. */
export function describeRetentionDispute(active: Holder, standby: string, rules: Rules | undefined): string | undefined {
  const difference = retentionDifferenceOf(active.settings, rules);
  return difference && `the active daemon, ${describeHolder(active)}, prunes ${difference} as ${standby} would`;
}

type DisputeKey = Pick<LeasedKey, 'alive' | 'acquire' | 'renew' | 'release' | 'setSettings' | 'leave'>;

export class RetentionDispute {
  readonly #key: DisputeKey;
  readonly #rolloutMs: number;
  #sinceMs: number | undefined;
  #isLasting = false;
  #published: DaemonSettings | undefined;

  constructor(key: DisputeKey, rolloutMs = ROLLOUT_MS) {
    this.#key = key;
    this.#rolloutMs = rolloutMs;
  }

  /** @returns the finding, once the rules have differed for longer than a rollout */
  observe(active: Holder, own: DaemonSettings | undefined, nowMs: number): string | undefined {
    const dispute = describeRetentionDispute(active, 'this standby', own);
    this.#sinceMs = dispute === undefined ? undefined : (this.#sinceMs ?? nowMs);
    this.#isLasting = this.#sinceMs !== undefined && nowMs - this.#sinceMs >= this.#rolloutMs;
    return this.#isLasting ? dispute : undefined;
  }

  /** For a daemon that has become active, or resigns. */
  end(): void {
    this.#sinceMs = undefined;
    this.#isLasting = false;
  }

  /**
   * Holds the key while the dispute lasts, and sends no request otherwise. One standby stands for all.
   * @throws WardenError if the key cannot be released. Its lease then expires
   */
  async publish(own: DaemonSettings | undefined, signal?: AbortSignal): Promise<void> {
    const key = this.#key;
    if (!this.#isLasting || own !== this.#published) await key.release(signal);
    this.#published = own;
    if (!this.#isLasting || own === undefined) return;
    if (key.alive && (await key.renew(signal)) !== 'lost') return;
    key.setSettings(own);
    const acquired = await key.acquire(signal);
    // After a restore, the next poll writes the key into the new cluster.
    if (acquired.outcome === 'unavailable' && isClusterMismatch(acquired.error)) key.leave();
  }
}
