/**
 * A finding without steps of its own becomes one step: its remedy is the title. A remedy of several sentences uses
 * these helpers to say which part is the title and which part is a note.
 */

export type RemedyParts = readonly [action: string, note: string];

/** For the table of findings. */
export function actWithNote(...parts: RemedyParts): { readonly act: string; readonly actParts: RemedyParts } {
  return { act: parts.join(' '), actParts: parts };
}

/** For a single finding. */
export function remedyWithNote(...parts: RemedyParts): { readonly remedy: string; readonly remedyParts: RemedyParts } {
  return { remedy: parts.join(' '), remedyParts: parts };
}
