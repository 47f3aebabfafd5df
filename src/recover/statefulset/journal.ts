/**
 * Keeps the progress of a recovery in a ConfigMap, so that any workstation continues it. The ConfigMap is also the lock.
 * A holder counts as gone when it has not renewed for a while, as measured by the next run, so no clocks are compared.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { partOf, textOf } from '../../kubernetes/manifest-draft.ts';
import type { Json } from '../../kubernetes/types.ts';
import type { LossAccount } from '../../loss/types.ts';
import type { Kubectl } from '../../platform/statefulset/kubectl.ts';
import { wait } from '../../util/waiting.ts';
import type { RunProgress } from '../decide/types.ts';
import type { BuiltCluster } from '../succession.ts';
import type { BuiltDatabase, VolumeBefore } from './tasks.ts';

export const JOURNAL_SCHEMA = 1;
const RENEW_MS = 5_000;
/** A holder that cannot renew stops after this time, well before another run takes over. */
const GIVE_UP_MS = 20_000;
const EXPIRY_MS = 30_000;

export interface PodJournal extends RunProgress, BuiltCluster {
  loss?: LossAccount;
  readonly schema: number;
  readonly stamp: string;
  /** A StatefulSet that is created again with the same name does not inherit the journal. */
  readonly uid: string;
  /** A StatefulSet without replicas does not show its members. */
  readonly initialCluster: string;
  readonly replicas: number;
  /** The member on whose volume the database is built. */
  readonly builder: string;
  /** The other members whose data was found to be older. */
  readonly compared: readonly string[];
  /** The values of `--lost`. They may name a node, which no pod shows any more once it is stopped. */
  readonly lostAs: readonly string[];
  /** The name of the cluster in the stores. */
  readonly cluster: string;
  readonly hasStores: boolean;
  /** The `persistentVolumeClaimRetentionPolicy` to put back. */
  retention?: Json | undefined;
  /** The GitOps objects that this recovery has paused, and has to resume. */
  paused: readonly string[];
  /** By member. It is set before any data is moved. */
  before?: Readonly<Record<string, VolumeBefore>>;
  database?: BuiltDatabase;
  ownKeyCount?: number;
  /** The members that have their new data, with the paths of the old data. */
  oldData: Record<string, readonly string[]>;
  /** The PersistentVolumes of lost members, which were released but not deleted. */
  retained: readonly string[];
  /** Set before the pods start. Clients may have written to the new cluster since. */
  mayHaveServed?: boolean;
}

export class JournalStore {
  /** Aborts if the lock is lost. */
  readonly signal: AbortSignal;
  readonly #lost = new AbortController();
  readonly #kubectl: Kubectl;
  readonly #name: string;
  readonly #holder = `${hostname()} (process ${process.pid}, ${randomBytes(4).toString('hex')})`;
  #timer: NodeJS.Timeout | undefined;
  #expiry: NodeJS.Timeout | undefined;
  #hasJournal = false;

  constructor(kubectl: Kubectl, set: string, signal: AbortSignal) {
    this.#kubectl = kubectl;
    this.#name = `${set}-recover`;
    this.signal = AbortSignal.any([signal, this.#lost.signal]);
  }

  get object(): string {
    return `configmap/${this.#name}`;
  }

  /** @throws WardenError `newer-schema` */
  async read(): Promise<PodJournal | undefined> {
    const text = (await this.#get())?.journal ?? '';
    this.#hasJournal = text !== '';
    const journal = text === '' ? undefined : (JSON.parse(text) as PodJournal);
    if (journal === undefined || journal.schema === JOURNAL_SCHEMA) return journal;
    throw new WardenError('newer-schema', `${this.object} has schema ${journal.schema}, and this release knows only ${JOURNAL_SCHEMA}`, {
      hint: 'use the release of etcd-warden that started that recovery',
    });
  }

  /** @throws WardenError `locked` */
  async lock(progress: JobContext['progress']): Promise<void> {
    const { signal } = this;
    const seen = await this.#get();
    const locked = (holder: string | undefined): WardenError =>
      new WardenError('locked', `another \`recover\` is working on this StatefulSet${holder ? `, on ${holder}` : ''}`, {
        hint: 'wait until it has finished, or stop it there',
      });
    const deadlineMs = seen?.holder ? performance.now() + EXPIRY_MS : 0;
    while (performance.now() < deadlineMs) {
      progress({ step: 'lock', message: `checking whether the \`recover\` on ${seen?.holder} still runs` });
      await wait(RENEW_MS / 2, signal);
      const now = await this.#get();
      if (now?.renewed !== seen?.renewed) throw locked(now?.holder);
    }
    const data = { holder: this.#holder, renewed: new Date().toISOString() };
    const input = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: this.#name }, data };
    const taken =
      seen === undefined ? this.#kubectl.run(['create', '-f', '-'], { signal, input }) : this.#patch('renewed', seen.renewed, data);
    await taken.catch(async (error: unknown) => {
      const now = await this.#get();
      throw now?.renewed === seen?.renewed ? error : locked(now?.holder);
    });
    const lost = new WardenError('locked', `the lock in ${this.object} could not be renewed`);
    this.#expiry = setTimeout(() => this.#lost.abort(lost), GIVE_UP_MS);
    // The expiry reports failures.
    this.#timer = setInterval(() => void this.#renew({}).catch(asError), RENEW_MS);
  }

  /** @throws WardenError if another run has the lock by now */
  async save(journal: PodJournal): Promise<void> {
    this.#hasJournal = true;
    await this.#renew({ journal: JSON.stringify(journal) });
  }

  /** It also works after Ctrl-C. A lock that stays expires. */
  async unlock(signal: AbortSignal): Promise<void> {
    if (this.#timer === undefined) return;
    clearInterval(this.#timer);
    clearTimeout(this.#expiry);
    await this.#patch('holder', this.#holder, { holder: '' }, signal);
    if (!this.#hasJournal) await this.#kubectl.run(['delete', this.object, '--wait=false'], { signal });
  }

  async #renew(data: Readonly<Record<string, string>>): Promise<void> {
    await this.#patch('holder', this.#holder, { ...data, renewed: new Date().toISOString() });
    this.#expiry?.refresh();
  }

  /** Changes the fields only if the field `tested` still has this value. */
  #patch(tested: string, value: string, data: Readonly<Record<string, string>>, signal = this.signal): Promise<string> {
    const changes = Object.entries(data).map(([name, text]) => ({ op: 'add', path: `/data/${name}`, value: text }));
    const patch = JSON.stringify([{ op: 'test', path: `/data/${tested}`, value }, ...changes]);
    return this.#kubectl.run(['patch', this.object, '--type=json', '-p', patch], { signal });
  }

  async #get(): Promise<Record<'holder' | 'renewed' | 'journal', string> | undefined> {
    const [found] = await this.#kubectl.get([this.object], this.signal);
    const field = (name: string): string => textOf(partOf(found, 'data', name));
    return found && { holder: field('holder'), renewed: field('renewed'), journal: field('journal') };
  }
}
