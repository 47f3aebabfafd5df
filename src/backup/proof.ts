/**
 * Proves a new backup by comparing its hash with the cluster. A member computes its hash while the rest of the file is
 * checked, and the result goes into the manifest. If the comparison fails, the backup is published with the reason why
 * it has no proof.
 */
import { createScratch } from '../archive/scratch.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError, errorDetails, WardenError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterAccess, ClusterView, MemberStatus } from '../etcd/types.ts';
import type { Examined } from '../mvcc/examination/types.ts';
import type { Head } from '../mvcc/head.ts';
import { askByPlan, NOT_ASKED, type Asked } from '../verify/proof/ask.ts';
import { proofHistory, unprovableSchema, type Keys } from '../verify/proof/history.ts';
import { subjectOf } from '../verify/proof/local.ts';
import { planNow } from '../verify/proof/plan-now.ts';
import { labelOf, type ProofPlan } from '../verify/proof/policy.ts';
import { judge, type Subject, type Verdict } from '../verify/proof/verdict.ts';
import type { AttemptResult } from './attempt.ts';

export interface ProofSetting {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly view: ClusterView;
  readonly catalog: Catalog;
  readonly lineage: string;
  readonly folder: string;
  readonly context: JobContext;
}

export interface BackupVerdict extends Verdict {
  /** The predicted and the measured write stall that the proof caused on a member. */
  readonly stall?: { readonly predictedMs: number; readonly longestMs?: number };
}

interface Asking {
  readonly plan: ProofPlan;
  readonly asked: Asked;
}

export class BackupProof {
  readonly #setting: ProofSetting;
  readonly #stop = new AbortController();
  #asking: Promise<Asking> | undefined;
  /** The member that streams the snapshot. */
  #source: string | undefined;

  constructor(setting: ProofSetting) {
    const signal = AbortSignal.any([setting.context.signal, this.#stop.signal]);
    this.#setting = { ...setting, context: { ...setting.context, signal } };
  }

  close(): void {
    this.#stop.abort(new WardenError('interrupted', 'the backup ended before its proof'));
  }

  /**
   * Requests hashes from members in the background, after any requests for an earlier snapshot have finished.
   * @param source the member that streamed the snapshot
   */
  begin(head: Head, keys: Keys, source: Pick<MemberStatus, 'name' | 'memberId' | 'balanced'>): void {
    // Behind a load balancer, the next response may come from a different member.
    this.#source = source.balanced === true ? undefined : labelOf(source);
    if (!this.#setting.cluster.proof.enabled || unprovableSchema(head) !== undefined) return;
    this.#asking = this.#ask(keys, head, this.#asking);
    this.#asking.catch(() => {}); // `finish` handles the rejection, unless the backup fails first
  }

  async settled(): Promise<void> {
    await this.#asking?.catch(() => {}); // `finish` handles the rejection
  }

  /** @throws only when the signal aborts */
  async finish({ head, examined, file }: Pick<AttemptResult, 'head' | 'examined' | 'file'>): Promise<BackupVerdict> {
    const { cluster, context, access } = this.#setting;
    const unproved = unprovableSchema(head);
    const isProvable = cluster.proof.enabled && unproved === undefined;
    const subject = 'failure' in examined || !isProvable ? undefined : this.#subject(examined, file);
    // Start the local hash now, while the members are still hashing. {@link judge} reuses the same promise.
    subject?.local.hash(head.compactRevision === 0n ? -1n : head.compactRevision, context.signal).catch(() => undefined);
    const asking = await this.#asking;
    if ('failure' in examined) {
      const reason = examined.failure.message;
      return { unproved: { code: 'damaged', reason }, suspect: `the snapshot is damaged: ${reason}`, warnings: [] };
    }
    if (!cluster.proof.enabled) return { unproved: { code: 'disabled', reason: 'proof.enabled is false' }, warnings: [] };
    if (unproved !== undefined) return withWarning({ unproved, warnings: [] });
    if (asking === undefined || subject === undefined) throw new Error('`finish` was called before `begin`');
    const { plan, asked } = asking;
    if (plan.kind === 'refused') {
      const { code, reason, predictedMs } = plan;
      return withWarning({ unproved: { code, reason }, warnings: [], stall: { predictedMs } });
    }
    const { timeoutMs } = cluster.proof;
    const times = asked.answers.map(({ hash }) => hash.tookMs);
    const stall = { predictedMs: plan.predictedMs, ...(times.length === 0 ? {} : { longestMs: Math.round(Math.max(...times)) }) };
    try {
      const verdict = await judge(subject, plan, asked, { access, timeoutMs, context });
      return withWarning({ ...verdict, ...this.#stillDoubted(verdict), stall });
    } catch (error) {
      context.signal.throwIfAborted();
      const { code, message } = errorDetails(error);
      context.logger.error({ err: asError(error) }, 'failed to compare the snapshot with the cluster');
      return withWarning({ unproved: { code, reason: message }, warnings: [], stall });
    }
  }

  #subject(examined: Examined, file: RandomAccess): Subject {
    const { cluster, folder, view } = this.#setting;
    return subjectOf(examined, file, createScratch(folder, { encrypted: cluster.encryption.recipients.length > 0 }), view, this.#source);
  }

  /** An earlier disagreement persists until its members agree or leave the cluster. */
  #stillDoubted({ proof, disagreement }: Verdict): Pick<Verdict, 'disagreement'> {
    const { catalog, lineage, view } = this.#setting;
    const before = proofHistory(catalog, lineage).disagreement;
    if (disagreement !== undefined || proof === undefined || before === undefined) return {};
    const present = view.members.map(({ id, name }) => ({ id: hex(id), name: name || hex(id) }));
    // A replaced member has a new ID, and got its data from the other members.
    const isReplaced = (name: string): boolean =>
      before.wrong?.some((one) => one.name === name && one.id !== undefined && !present.some(({ id }) => id === one.id)) === true;
    const members = before.members.filter(
      (name) => present.some((one) => one.name === name) && !isReplaced(name) && !proof.members.includes(name),
    );
    const wrong = before.wrong?.filter(({ name }) => members.includes(name));
    if (members.length === 0) return {};
    return { disagreement: { members, reason: before.reason, ...(wrong === undefined || wrong.length === 0 ? {} : { wrong }) } };
  }

  async #ask(keys: Keys, head: Head, before: Promise<Asking> | undefined): Promise<Asking> {
    const { cluster, access, context } = this.#setting;
    const earlier = (await before)?.asked ?? NOT_ASKED;
    const plan = await planNow({ ...this.#setting, keys, source: this.#source });
    // A member that did not respond in time may still be hashing.
    if (earlier.ended) return { plan, asked: { ...earlier, answers: [] } };
    if (plan.kind === 'refused') return { plan, asked: NOT_ASKED };
    const members = plan.order.map(({ label }) => label);
    context.logger.info({ members, due: [...plan.due], predictedStallMs: plan.predictedMs }, 'requesting hashes for a proof');
    return { plan, asked: await askByPlan(plan, head.revision, { access, timeoutMs: cluster.proof.timeoutMs, context }) };
  }
}

function withWarning(verdict: BackupVerdict): BackupVerdict {
  if (verdict.unproved === undefined) return verdict;
  const warning = { code: 'unproved', message: `not compared with the cluster: ${verdict.unproved.reason}` };
  return { ...verdict, warnings: [...verdict.warnings, warning] };
}
