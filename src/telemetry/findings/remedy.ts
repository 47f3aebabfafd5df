/**
 * A finding without its own steps becomes a single step, with the remedy as its title. A remedy of several sentences
 * uses these helpers to mark which part is the title and which part is a note.
 */

export type RemedyParts = readonly [action: string, note: string];

export function actWithNote(...parts: RemedyParts): { readonly act: string; readonly actParts: RemedyParts } {
  return { act: parts.join(' '), actParts: parts };
}

export function remedyWithNote(...parts: RemedyParts): { readonly remedy: string; readonly remedyParts: RemedyParts } {
  return { remedy: parts.join(' '), remedyParts: parts };
}
