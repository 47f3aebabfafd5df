/** Identifies one record and holds 16 bits of its hash. src/catalog/history/fingerprints.ts explains how it is used. */
export interface Fingerprint {
  readonly main: bigint;
  readonly sub: bigint;
  readonly digest: string;
}

/** The limit applies to each manifest. */
export const MAX_FINGERPRINTS = 48;

const PATTERN = /^(\d{1,19})\.(\d{1,19}):([0-9a-f]{4})$/;

export function parseFingerprint(text: string): Fingerprint | undefined {
  const [, main, sub, digest] = PATTERN.exec(text) ?? [];
  return main === undefined || sub === undefined || digest === undefined ? undefined : { main: BigInt(main), sub: BigInt(sub), digest };
}

export function formatFingerprint({ main, sub, digest }: Fingerprint): string {
  return `${main}.${sub}:${digest}`;
}
