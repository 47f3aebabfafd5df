/**
 * Keeps the progress of a recovery in a ConfigMap, so that any workstation continues it. The ConfigMap is also the lock.
 * A holder counts as gone when it has not renewed for a while, as measured by the next run, so no clocks are compared.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { textOf } from '../../kubernetes/json.ts';
import type { ConfigMap } from '../../kubernetes/objects.ts';
import type { Json } from '../../kubernetes/types.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import type { Kubectl } from '../../platform/statefulset/kubectl.ts';
import { omissionsOf } from '../../restore/loss/stored.ts';
import { poll, AGAIN } from '../../util/waiting.ts';
import type { Histories, PastPodRun } from '../decide/pods/types.ts';
import type { BuiltCluster } from '../succession/records.ts';
import type { Rebuild } from '../journal.ts';
import type { BuiltDatabase } from './protocol.ts';

export const JOURNAL_SCHEMA = 1;
const RENEW_MS = 5_000;
/** A holder that cannot renew stops after this time, well before another run takes over. */
const GIVE_UP_MS = 20_000;
const EXPIRY_MS = 30_000;

export interface PodJournal extends PastPodRun, BuiltCluster {
  readonly schema: number;
  readonly stamp: string;
  /** A StatefulSet that is created again with the same name does not inherit the journal. */
  readonly uid: string;
  /** A StatefulSet without replicas does not show its members. */
  readonly initialCluster: string;
  readonly replicas: number;
  readonly rebuild: Rebuild;
  /** The name of the cluster in the stores. */
  readonly cluster: string;
  retention?: Json | undefined;
  restoreRecord?: RestoreRecord;
  database?: BuiltDatabase;
  ownKeyCount?: number;
  /** By member: where its old data is, or after an undo its new data. */
  setAside?: Readonly<Record<string, DataPaths | undefined>>;
  /** The snapshots that a salvage has left on the builder's volume. */
  olderVersions?: readonly string[];
  /** The PersistentVolumes of lost members, which were released but not deleted. */
  retained: readonly string[];
}

/** Older journals lack `mode` and `histories`. The fields that they lack in `before` stay optional, because nothing can supply them. */
type StoredJournal = Omit<PodJournal, 'mode' | 'histories'> & Partial<Pick<PodJournal, 'histories'>>;

/** Returns what the step `restore` has recorded, for the steps after it. */
export function builtOf({ restoreRecord, database }: PodJournal): Required<Pick<PodJournal, 'restoreRecord' | 'database'>> {
  if (restoreRecord === undefined || database === undefined) throw new TypeError('the new data has not been built');
  return { restoreRecord, database };
}

/**
 * Supplies what an older journal lacks. Pure.
 * @throws WardenError `newer-schema`
 */
export function parseJournal(text: string, object: string): PodJournal {
  const stored = JSON.parse(text) as StoredJournal;
  if (stored.schema === JOURNAL_SCHEMA) return { ...stored, mode: 'rebuild', histories: stored.histories ?? assumedHistoriesOf(stored) };
  throw new WardenError('newer-schema', `${object} has schema ${stored.schema}, and this release knows only ${JOURNAL_SCHEMA}`, {
    hint: 'use the release of etcd-warden that started that recovery',
  });
}

function assumedHistoriesOf({ rebuild }: StoredJournal): Histories {
  const { source, revision } = rebuild;
  const kept = { kind: source.kind, name: 'id' in source ? source.id : source.path, revision };
  const later = { certainty: 'unknown', message: 'all writes that this data lacks, if there were any' } as const;
  return { kept, others: [], omissions: [...omissionsOf(rebuild), later] };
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
  /** Until it was read, the ConfigMap may have one, and must not be deleted. */
  #hasJournal = true;

  constructor(kubectl: Kubectl, set: string, signal: AbortSignal) {
    this.#kubectl = kubectl;
    this.#name = `${set}-recover`;
    this.signal = AbortSignal.any([signal, this.#lost.signal]);
  }

  get object(): string {
    return `configmap/${this.#name}`;
  }

  /** @throws WardenError `newer-schema` */
  async read(uid: string): Promise<Record<'journal' | 'retired', PodJournal | undefined>> {
    const { journal = '', retired = '' } = (await this.#get()) ?? {};
    this.#hasJournal = journal !== '' || retired !== '';
    const ofThisSet = (text: string): PodJournal | undefined => {
      const parsed = text === '' ? undefined : parseJournal(text, this.object);
      return parsed?.uid === uid ? parsed : undefined;
    };
    return { journal: ofThisSet(journal), retired: ofThisSet(retired) };
  }

  /** @throws WardenError `locked` */
  async lock(progress: JobContext['progress']): Promise<void> {
    const { signal } = this;
    const seen = await this.#get();
    this.#hasJournal = seen !== undefined;
    const locked = (holder: string | undefined): WardenError =>
      new WardenError('locked', `another \`recover\` is working on this StatefulSet${holder ? `, on ${holder}` : ''}`, {
        hint: 'wait until it has finished, or stop it there',
      });
    if (seen?.holder)
      await poll({ timeoutMs: EXPIRY_MS, intervalMs: RENEW_MS / 2, signal }, async ({ attempt, isOverdue }) => {
        const now = attempt === 1 ? seen : await this.#get();
        if (now?.renewed !== seen.renewed) throw locked(now?.holder);
        if (isOverdue()) return;
        progress({ step: 'lock', message: `checking whether the \`recover\` on ${seen.holder} still runs` });
        return AGAIN;
      });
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

  /** No later run acts on it, but it still shows where the old data is. */
  async retire(journal: PodJournal): Promise<void> {
    await this.#renew({ journal: '', retired: JSON.stringify(journal) });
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

  async #get(): Promise<Record<'holder' | 'renewed' | 'journal' | 'retired', string> | undefined> {
    const [found] = await this.#kubectl.get<ConfigMap>([this.object], this.signal);
    const field = (name: string): string => textOf(found?.data?.[name]);
    return found && { holder: field('holder'), renewed: field('renewed'), journal: field('journal'), retired: field('retired') };
  }
}
