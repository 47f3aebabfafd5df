import type { Manifest, Proof } from './types.ts';

/**
 * Whether the members' HashKV can be compared with a hash of the snapshot file. The file must have the same revision,
 * and must contain everything that the members hashed. The members were queried after the snapshot was taken, so they
 * can only have compacted further.
 * @param file `compactRevision` is 0n if the file was never compacted
 */
export function isComparable(
  { revision, compactRevision }: Pick<Proof, 'revision' | 'compactRevision'>,
  file: { readonly revision: bigint; readonly compactRevision: bigint },
): boolean {
  const compacted = BigInt(compactRevision);
  return (
    BigInt(revision) === file.revision && compacted <= file.revision && (compacted >= file.compactRevision || file.compactRevision === 0n)
  );
}

/** Whether a proof applies to the file of a manifest. A member may have compacted past its revision before it computed the hash. */
export function provesFile(
  proof: Proof | undefined,
  { revision, compactRevision }: Pick<Manifest, 'revision' | 'compactRevision'>,
): boolean {
  return proof !== undefined && isComparable(proof, { revision: BigInt(revision), compactRevision: BigInt(compactRevision) });
}
