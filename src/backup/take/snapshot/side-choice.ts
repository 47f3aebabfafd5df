/**
 * Chooses the source of a backup while members have diverged: a side that continues the backed-up history, and
 * otherwise the majority. The majority alone is not enough, because it may be the side that lost its data.
 */
import { newestFor } from '../../../catalog/choice.ts';
import { type Backup, type Catalog, isProved } from '../../../catalog/types.ts';
import { WardenError } from '../../../errors.ts';
import { divergenceText, labelOf, leadingMajority, namesIn, sideOf } from '../../../etcd/cluster/cluster-view.ts';
import { unrepaired } from '../../../etcd/hashkv/recorded-difference.ts';
import { hex } from '../../../etcd/ids.ts';
import type { Candidate, ClusterView, Divergence, Side } from '../../../etcd/types.ts';
import { DIVERGED_WARNING, divergedWarningOf } from '../../../format/stored-texts.ts';
import type { Verdict } from '../../../verify/proof/verdict.ts';
import type { GenerationAssignment } from '../../../catalog/generations/assignment.ts';

export class SideChoice {
  readonly #sides: Divergence;
  /** The last good backup of this history. */
  readonly #reference: Backup | undefined;
  /** The sides that do not continue it. */
  readonly #refuted: Set<Side>;
  /** These candidates are accepted only if they continue it. Each stands for its side. */
  readonly #trials = new Map<Candidate, Side>();

  constructor(sides: Divergence, { backups }: Pick<Catalog, 'backups'>, { generationId }: Pick<GenerationAssignment, 'generationId'>) {
    this.#sides = sides;
    this.#reference = newestFor('reference', backups, (backup) => backup.generationId === generationId);
    const backedUp = BigInt(this.#reference?.manifest.revision ?? 0);
    this.#refuted = new Set(sides.filter(({ revision }) => revision < backedUp));
  }

  /** Puts a trial of each side first. All members follow, because a backup of any data is better than none. */
  order(candidates: readonly Candidate[]): Candidate[] {
    const membersOf = (side: Side | undefined): Candidate[] => candidates.filter((candidate) => this.#sideOf(candidate) === side);
    const possible = this.#sides.filter((side) => !this.#refuted.has(side));
    for (const side of possible) {
      const [member] = membersOf(side);
      // The trial is a copy, because the same member comes again later without the condition.
      if (this.#reference !== undefined && member !== undefined) this.#trials.set({ ...member }, side);
    }
    const withoutSide = membersOf(undefined);
    const refuted = [...this.#refuted].flatMap(membersOf);
    return [...this.#trials.keys(), ...possible.flatMap(membersOf), ...withoutSide, ...refuted];
  }

  /** @throws WardenError `history-broken` if the next candidate should be tried */
  async requireHistory(candidate: Candidate, continuesHistory: () => Promise<boolean>): Promise<void> {
    const side = this.#trials.get(candidate);
    if (side === undefined) return;
    if (await continuesHistory()) return;
    this.#refuted.add(side);
    throw new WardenError('history-broken', `the data of ${namesIn(side).join(', ')} does not continue backup ${this.#reference?.id}`);
  }

  /** Adds the divergence to the verdict of the proof, which has compared only the members of the source's side. */
  conclude<T extends Verdict>(verdict: T, source: Candidate): T {
    const right = this.#rightSide(source);
    const others = this.#sides.filter((side) => side !== right);
    const reason = divergenceText(this.#sides);
    const wrong = others.flatMap(({ members }) => members.map(({ id, name }) => ({ id: hex(id), name })));
    const names = namesIn(...others);
    const disagreement = { members: names, reason, ...(right && { wrong }) };
    const conclusion = right === undefined ? 'it is unclear which data is correct' : `${names.join(', ')} had different data`;
    const message = `${conclusion}; this backup has the data of ${source.status.name || source.status.endpoint}: ${reason}`;
    const isGood = right !== undefined && right === this.#sideOf(source);
    return {
      ...verdict,
      disagreement,
      ...(isGood ? {} : { suspect: verdict.suspect ?? message, matchesMajority: undefined }),
      warnings: [...verdict.warnings, { code: DIVERGED_WARNING, message }],
    };
  }

  /** A minority overrules the other sides only with a backup that does not rest on its own word. */
  #rightSide(source: Candidate): Side | undefined {
    const leading = leadingMajority(this.#sides);
    const own = this.#trials.get(source);
    if (own === undefined || this.#reference === undefined) return leading;
    const isConfirmed = isProved(this.#reference) || this.#reference.difference !== undefined;
    const areOthersRefuted = this.#sides.every((side) => side === own || this.#refuted.has(side));
    if (own.isMajority || (areOthersRefuted && isConfirmed)) return own;
    return leading !== undefined && this.#refuted.has(leading) ? undefined : leading;
  }

  #sideOf({ status }: Candidate): Side | undefined {
    return sideOf(this.#sides, status.memberId);
  }
}

/** A divergence lasts while one of its members does not respond. With a proof, `BackupProof` carries it over instead. */
export function withUnseenDivergence<T extends Verdict>(
  verdict: T,
  view: ClusterView,
  { parent }: Pick<GenerationAssignment, 'parent'>,
): T {
  if (parent === undefined || divergedWarningOf(parent.manifest) === undefined || verdict.proof !== undefined) return verdict;
  const disagreement = unrepaired(parent.manifest.disagreement, view);
  const unseen = view.members.filter((member) => !member.reachable && disagreement?.members.includes(labelOf(member)) === true);
  if (unseen.length === 0) return verdict;
  const message = `${unseen.map(labelOf).join(', ')} had diverged, and could not be compared again`;
  return { ...verdict, disagreement, warnings: [...verdict.warnings, { code: DIVERGED_WARNING, message }] };
}
