/** Findings that can take the place of another one when its problem gets worse. The milder one is then absent, but not resolved. */
import type { FindingCode } from './findings.ts';

/** Each scale runs from the mildest form to the worst. */
const SCALES: readonly (readonly FindingCode[])[] = [
  ['defragmentation-due', 'full-of-data', 'quota-soon', 'quota-near', 'no-space'],
  ['live-data-grows', 'quota-near', 'no-space'],
  ['defrag-lacks-space', 'defrag-paused'],
  ['certificate-expires-soon', 'certificate-expires-very-soon', 'certificate-expired'],
  ['member-down', 'no-spare-member', 'foreign-member'],
  ['member-disk-filling', 'member-disk-low'],
  // A doctor run reports the cause of frequent elections as a part of `leader-changes`.
  ['slow-disk', 'leader-changes'],
  ['starved-member', 'leader-changes'],
  ['late-heartbeats', 'leader-changes'],
  ['slow-peers', 'leader-changes'],
  ['too-old', 'no-backup'],
  ['drill-overdue', 'drill-failed'],
  ['encryption-keys-untried', 'encryption-key-missing'],
];

export function isWorseForm(code: string, milder: string): boolean {
  return SCALES.some((scale: readonly string[]) => scale.includes(milder) && scale.indexOf(code) > scale.indexOf(milder));
}
