/**
 * Proves a new backup by comparing its hash with the cluster. A member computes its hash while the rest of the file is
 * checked, and the result goes into the manifest. If the comparison fails, the backup is published with the reason why
 * it has no proof.
 */
import { createScratch } from '../../archive/scratch.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, errorDetails, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView, MemberStatus } from '../../etcd/types.ts';
import type { IntegrityScanResult } from '../../mvcc/integrity-scan/types.ts';
import type { Head } from '../../mvcc/head.ts';
import {
  evaluateProof,
  type HashResults,
  NO_HASH_RESULTS,
  type ProofSubject,
  requestHashesByPlan,
  subjectOf,
  type Verdict,
} from '../../verify/proof/verdict.ts';
import { type KeyEstimate, prepareProofPlan, proofHistory, unprovableSchema } from '../../verify/proof/history.ts';
import { labelOf, type ProofPlan } from '../../verify/proof/policy.ts';
import { maximum } from '../../util/values.ts';
import type { AttemptResult } from './snapshot.ts';

export interface ProofContext {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly view: ClusterView;
  readonly catalog: Catalog;
  readonly generationId: string;
  readonly directory: string;
  readonly context: JobContext;
}

export interface BackupVerdict extends Verdict {
  /** The predicted and the measured write stall that the proof caused on a member. */
  readonly stall?: { readonly predictedMs: number; readonly longestMs?: number };
}

interface HashRequests {
  readonly plan: ProofPlan;
  readonly results: HashResults;
}

export class BackupProof {
  readonly #proofContext: ProofContext;
  readonly #stop = new AbortController();
  #requests: Promise<HashRequests> | undefined;
  /** The member that streams the snapshot. */
  #source: string | undefined;

  constructor(proofContext: ProofContext) {
    const signal = AbortSignal.any([proofContext.context.signal, this.#stop.signal]);
    this.#proofContext = { ...proofContext, context: { ...proofContext.context, signal } };
  }

  close(): void {
    this.#stop.abort(new WardenError('interrupted', 'the backup ended before its proof'));
  }

  /**
   * Requests hashes from members in the background, after any requests for an earlier snapshot have finished.
   * @param source the member that streamed the snapshot
   */
  begin(head: Head, keys: KeyEstimate, source: Pick<MemberStatus, 'name' | 'memberId' | 'balanced'>): void {
    // Behind a load balancer, the next response may come from a different member.
    this.#source = source.balanced === true ? undefined : labelOf(source);
    if (!this.#proofContext.cluster.proof.enabled || unprovableSchema(head) !== undefined) return;
    this.#requests = this.#requestHashes(keys, head, this.#requests);
    this.#requests.catch(() => {}); // `finish` handles the rejection, unless the backup fails first
  }

  async settled(): Promise<void> {
    await this.#requests?.catch(() => {}); // `finish` handles the rejection
  }

  /** @throws only when the signal aborts */
  async finish({ head, scanResult, file }: Pick<AttemptResult, 'head' | 'scanResult' | 'file'>): Promise<BackupVerdict> {
    const { cluster, context, access } = this.#proofContext;
    const unproved = unprovableSchema(head);
    const isProvable = cluster.proof.enabled && unproved === undefined;
    const subject = 'failure' in scanResult || !isProvable ? undefined : this.#subject(scanResult, file);
    // Start the local hash now, while the members are still hashing. {@link evaluateProof} reuses the same promise.
    subject?.local.hash(head.compactRevision === 0n ? -1n : head.compactRevision, context.signal).catch(() => undefined);
    const requests = await this.#requests;
    if ('failure' in scanResult) {
      const reason = scanResult.failure.message;
      return { unproved: { code: 'damaged', reason }, suspect: `the snapshot is damaged: ${reason}`, warnings: [] };
    }
    if (!cluster.proof.enabled) return { unproved: { code: 'disabled', reason: 'proof.enabled is false' }, warnings: [] };
    if (unproved !== undefined) return withWarning({ unproved, warnings: [] });
    if (requests === undefined || subject === undefined) throw new Error('`finish` was called before `begin`');
    const { plan, results } = requests;
    if (plan.kind === 'refused') {
      const { code, reason, predictedMs } = plan;
      return withWarning({ unproved: { code, reason }, warnings: [], stall: { predictedMs } });
    }
    const { timeoutMs } = cluster.proof;
    const times = results.responses.map(({ hash }) => hash.tookMs);
    const stall = { predictedMs: plan.predictedMs, ...(times.length === 0 ? {} : { longestMs: Math.round(maximum(times)) }) };
    try {
      const verdict = await evaluateProof(subject, plan, results, { access, timeoutMs, context });
      return withWarning({ ...verdict, ...this.#remainingDisagreement(verdict), stall });
    } catch (error) {
      context.signal.throwIfAborted();
      const { code, message } = errorDetails(error);
      context.logger.error({ error: asError(error) }, 'failed to compare the snapshot with the cluster');
      return withWarning({ unproved: { code, reason: message }, warnings: [], stall });
    }
  }

  #subject(scanResult: IntegrityScanResult, file: RandomAccess): ProofSubject {
    const { cluster, directory, view } = this.#proofContext;
    return subjectOf(
      scanResult,
      file,
      createScratch(directory, { encrypted: cluster.encryption.recipients.length > 0 }),
      view,
      this.#source,
    );
  }

  /** An earlier disagreement persists until its members agree or leave the cluster. */
  #remainingDisagreement({ proof, disagreement }: Verdict): Pick<Verdict, 'disagreement'> {
    const { catalog, generationId, view } = this.#proofContext;
    const before = proofHistory(catalog, generationId).disagreement;
    if (disagreement !== undefined || proof === undefined || before === undefined) return {};
    const present = view.members.map(({ id, name }) => ({ id: hex(id), name: name || hex(id) }));
    // A replaced member has a new ID, and got its data from the other members.
    const isReplaced = (name: string): boolean =>
      before.wrong?.some((member) => member.name === name && member.id !== undefined && !present.some(({ id }) => id === member.id)) ===
      true;
    const members = before.members.filter(
      (name) => present.some((member) => member.name === name) && !isReplaced(name) && !proof.members.includes(name),
    );
    const wrong = before.wrong?.filter(({ name }) => members.includes(name));
    if (members.length === 0) return {};
    return { disagreement: { members, reason: before.reason, ...(wrong === undefined || wrong.length === 0 ? {} : { wrong }) } };
  }

  async #requestHashes(keys: KeyEstimate, head: Head, before: Promise<HashRequests> | undefined): Promise<HashRequests> {
    const { cluster, access, context } = this.#proofContext;
    const earlier = (await before)?.results ?? NO_HASH_RESULTS;
    const plan = await prepareProofPlan({ ...this.#proofContext, keys, source: this.#source });
    // A member that did not respond in time may still be hashing.
    if (earlier.stopped) return { plan, results: { ...earlier, responses: [] } };
    if (plan.kind === 'refused') return { plan, results: NO_HASH_RESULTS };
    const members = plan.order.map(({ label }) => label);
    context.logger.debug({ members, due: [...plan.due], predictedStallMs: plan.predictedMs }, 'requesting hashes for a proof');
    return { plan, results: await requestHashesByPlan(plan, head.revision, { access, timeoutMs: cluster.proof.timeoutMs, context }) };
  }
}

function withWarning(verdict: BackupVerdict): BackupVerdict {
  if (verdict.unproved === undefined) return verdict;
  const warning = { code: 'unproved', message: `not compared with the cluster: ${verdict.unproved.reason}` } as const;
  return { ...verdict, warnings: [...verdict.warnings, warning] };
}
