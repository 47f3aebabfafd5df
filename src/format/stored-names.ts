/** Stored objects call the ID of a generation `lineage`. These functions convert between that name and `generationId`. */

interface OfGeneration {
  readonly generationId: string | undefined;
}

export type WithStoredNames<T extends OfGeneration> = Omit<T, 'generationId'> & { readonly lineage: T['generationId'] };

export function toStoredNames<T extends OfGeneration>({ generationId, ...rest }: T): WithStoredNames<T> {
  return { lineage: generationId, ...rest };
}

export function fromStoredNames<T extends { readonly lineage: string }>({
  lineage,
  ...rest
}: T): Omit<T, 'lineage'> & { readonly generationId: string } {
  return { generationId: lineage, ...rest };
}
