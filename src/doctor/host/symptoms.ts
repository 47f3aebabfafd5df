/** Relates the findings about the cluster to a cause on this host. Pure. */
import type { Finding } from '../types.ts';

const ABSENCE_CODES: ReadonlySet<string> = new Set(['member-down', 'no-spare-member', 'member-unstarted']);

/** A symptom keeps its code, but gets the advice of its cause: "start the member" is wrong while the cause lasts. */
export function deferToCauses(findings: readonly Finding[], causes: readonly Finding[]): Finding[] {
  if (causes.length === 0) return [...findings];
  const remedy = `Fix the cause on this host: ${causes.map(({ measured }) => measured).join('; ')}.`;
  const isExplained = (name: string): boolean => causes.some(({ subject }) => subject === name);
  return findings.map((finding) => {
    const { code, subject = '' } = finding;
    const isSymptom = code === 'no-quorum' || (ABSENCE_CODES.has(code) && subject.split(', ').every(isExplained));
    return isSymptom ? { ...finding, role: 'symptom', remedy, steps: causes.flatMap(({ steps = [] }) => steps) } : finding;
  });
}
