/** Findings that an earlier release reported under another code. Probes and alert rules that name that code still cover them. */
import type { FindingCode } from './findings.ts';

const SPLIT_FROM: ReadonlyMap<string, FindingCode> = new Map<FindingCode, FindingCode>([
  ['cluster-unreachable', 'no-quorum'],
  ['backups-unknown', 'no-backup'],
]);

/** Returns the code, followed by the one that it was split from, if any. */
export function withEarlierCode<Code extends string>(code: Code): (Code | FindingCode)[] {
  const earlier = SPLIT_FROM.get(code);
  return earlier === undefined ? [code] : [code, earlier];
}
