/**
 * What the stores record about generations. A stored object has one of six kinds, but its optional fields change the
 * meaning. Only this file knows that: everything else uses the union below, in which each kind has one meaning.
 */
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import type { Acceptance, AcceptedData, RestoreRecord, Succession } from '../../format/types.ts';

export type GenerationFact = Meaning & { readonly clusterId: string; readonly time: string };

/** A fact before it is stored. The writer adds the time. */
export type NewFact = Exclude<Meaning, UnreadableSuccession> & { readonly clusterId: string };

type Meaning =
  /** An operator has accepted the generation. Discontinuities after `backup` are not covered. */
  | { readonly kind: 'acceptance'; readonly generationId: string; readonly backup: string | undefined; readonly reason: string | undefined }
  /** An operator has accepted a running cluster, whose generation starts with its next backup. `backup` was the newest at that time. */
  | {
      readonly kind: 'advance-acceptance';
      readonly reason: string;
      readonly backup?: string | undefined;
      readonly data?: AcceptedData | undefined;
    }
  /** `restore` has created the cluster. It may replace its source, or run beside it as a clone. */
  | { readonly kind: 'restore'; readonly sourceGenerationId: string; readonly record: RestoreRecord }
  /** The same without details. Older stores have one beside each succession, and a restore record of a newer schema reads like this too. */
  | { readonly kind: 'restore-without-record'; readonly sourceGenerationId: string }
  /** `recover` has created the cluster in place of another. */
  | { readonly kind: 'succession'; readonly record: Succession }
  | UnreadableSuccession
  /** The generation is a clone: an earlier one ran beside it from `backup` on. */
  | { readonly kind: 'clone'; readonly generationId: string; readonly backup: string | undefined }
  /** An operator has given up the last backup of the generation. */
  | { readonly kind: 'release'; readonly generationId: string; readonly reason: string | undefined }
  /** An operator has decommissioned the cluster, whose newest backup was `backup`. */
  | { readonly kind: 'dismissal'; readonly generationId: string; readonly backup: string | undefined; readonly reason: string | undefined };

/** The record has a newer schema, so only the ID of the successor is known. */
interface UnreadableSuccession {
  readonly kind: 'succession-without-record';
}

export type FactOf<Kind extends GenerationFact['kind']> = Extract<GenerationFact, { readonly kind: Kind }>;

export function factsOfKind<Kind extends GenerationFact['kind']>(facts: readonly GenerationFact[], ...kinds: Kind[]): FactOf<Kind>[] {
  return facts.filter((fact): fact is FactOf<Kind> => kinds.some((kind) => kind === fact.kind));
}

export function decodeFact(stored: Acceptance): GenerationFact {
  return { ...meaningOf(stored), clusterId: stored.clusterId, time: stored.time };
}

function meaningOf({ kind, lineage: generationId, backup, reason, data, restore, succession }: Acceptance): Meaning {
  switch (kind) {
    case 'accept':
      return { kind: 'acceptance', generationId, backup, reason };
    case 'restore':
      if (restore !== undefined) return { kind: 'restore', sourceGenerationId: generationId, record: restore };
      if (reason !== undefined) return { kind: 'advance-acceptance', reason, backup, data };
      return { kind: 'restore-without-record', sourceGenerationId: generationId };
    case 'succession':
      return succession === undefined ? { kind: 'succession-without-record' } : { kind: 'succession', record: succession };
    case 'clone':
      return { kind: 'clone', generationId, backup };
    case 'release':
      return { kind: 'release', generationId, reason };
    case 'ended':
      return { kind: 'dismissal', generationId, backup, reason };
  }
}

type StoredFields = Omit<Acceptance, 'schema' | 'time' | 'tool' | 'cluster' | 'signature'>;

/** The inverse of {@link decodeFact}. A fact that names no generation stores the ID of the imported one. */
export function storedFieldsOf(fact: NewFact): StoredFields {
  const backup = 'backup' in fact ? fact.backup : undefined;
  const reason = 'reason' in fact ? fact.reason : undefined;
  const common = { clusterId: fact.clusterId, ...(backup !== undefined && { backup }), ...(reason !== undefined && { reason }) };
  switch (fact.kind) {
    case 'acceptance':
      return { ...common, kind: 'accept', lineage: fact.generationId };
    case 'advance-acceptance':
      return { ...common, kind: 'restore', lineage: IMPORTED_GENERATION, ...(fact.data !== undefined && { data: fact.data }) };
    case 'restore':
      return { ...common, kind: 'restore', lineage: fact.sourceGenerationId, restore: fact.record };
    case 'restore-without-record':
      return { ...common, kind: 'restore', lineage: fact.sourceGenerationId };
    case 'succession':
      return { ...common, kind: 'succession', lineage: IMPORTED_GENERATION, succession: fact.record };
    case 'clone':
    case 'release':
      return { ...common, kind: fact.kind, lineage: fact.generationId };
    case 'dismissal':
      return { ...common, kind: 'ended', lineage: fact.generationId };
  }
}
