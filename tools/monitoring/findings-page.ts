/** Writes docs/reference/findings.md. */
import { FINDING_TOPICS, FINDINGS } from '../../src/telemetry/findings/findings.ts';
import type { FindingRow } from '../../src/telemetry/findings/types.ts';

const UNREADY_LINKS = Object.entries(FINDINGS).flatMap(([code, { unready }]) => (unready === true ? `[${code}](#${code})` : []));

const PROTECTION_MARKS = { yes: 'not protected', partly: 'partly protected', no: undefined } as const;

const HEADER = `# Findings

This page lists the findings that \`etcd-warden doctor\`, \`status\`, the status page, [\`/readyz\`](api.md), [notifications](../guides/monitoring.md) and [alerts](alerts.md) can report. They all use the same codes.

*bad*: something is failing, or will fail soon. *warn*: investigate today. While a finding marked *not ready* is active, \`/readyz\` returns 503: ${UNREADY_LINKS.toSorted().join(', ')}.

\`status\` and the status page call a cluster protected only while no finding is marked *not protected* or *partly protected*. With *not protected*, or a [shortfall](backups.md#shortfalls) of the newest backup, \`status\` exits with 1. While one store has a recent backup, another that is missing or behind leaves the cluster partly protected, until it has rejected backups for \`backup.maxAge\`.
`;

export function findingsMarkdown(): string {
  const topics = Object.entries(FINDING_TOPICS).map(([title, findings]) => {
    const sections = Object.entries(findings).map(([code, text]) => section(code, text));
    return `## ${title}\n\n${sections.join('\n')}`;
  });
  return `${HEADER}\n${topics.join('\n')}`;
}

function section(code: string, { verdict, unready, endangersRestore = 'no', title, why, act }: FindingRow): string {
  const mark = [verdict, unready === true && 'not ready', PROTECTION_MARKS[endangersRestore]].filter(Boolean).join(', ');
  return `### ${code}\n\n*${mark}.* ${sentence(title)} ${withDocLinks(why)}\n\n* **Action:** ${withDocLinks(act)}\n`;
}

/** Turns page paths, which finding texts give relative to the project root, into links of a reference page. */
export function withDocLinks(text: string): string {
  return text.replaceAll(/\bdocs\/([\w/-]+\.md(?:#[\w-]+)?)/g, (_, page: string) => `[${page}](../${page})`);
}

/** Formats a title as a sentence. */
export function sentence(title: string): string {
  return `${title.replace(/^(?!etcd)./, (letter) => letter.toUpperCase())}.`;
}
