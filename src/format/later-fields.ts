/**
 * Handles the optional fields that an older copy of a manifest may lack. Two stores can therefore have different
 * manifests for the same backup. Today a copy keeps every byte, so add no field here.
 */
import type { Manifest } from './types.ts';

export function countLaterFields({ files, follows, imported, disagreement, kubernetes, voters }: Manifest): number {
  return [files, files?.caKeys, follows, imported?.undated, disagreement?.wrong, kubernetes, voters].filter((field) => field !== undefined)
    .length;
}

/** Returns the manifest without the later fields that the other manifest lacks. */
export function comparableWith(manifest: Manifest, other: Manifest): object {
  const { files, follows, imported, disagreement, kubernetes, voters } = manifest;
  return {
    ...manifest,
    files: other.files && files && { ...files, caKeys: other.files.caKeys && files.caKeys },
    follows: other.follows && follows,
    disagreement: disagreement && { ...disagreement, wrong: other.disagreement?.wrong && disagreement.wrong },
    kubernetes: other.kubernetes && kubernetes,
    voters: other.voters === undefined ? undefined : voters,
    imported: imported && { ...imported, undated: other.imported?.undated && imported.undated },
  };
}
