/** Follows the links that alerts and findings give an operator. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { FINDINGS } from '../../src/telemetry/findings/findings.ts';
import { ALERT_GROUPS } from '../../tools/monitoring/alerts.ts';
import { withDocLinks } from '../../tools/monitoring/findings-page.ts';
import { anchorOf } from '../support/markdown-anchor.ts';

const read = (path: string): string => readFileSync(join(import.meta.dirname, '../..', path), 'utf8');

/** Returns the text from the heading that a link leads to, up to the next heading. */
function sectionAt(link: string): string | undefined {
  const [page, anchor] = link.split('#');
  const sections = read(`docs/${page}`).split(/^#+ /m);
  return sections.find((text) => anchorOf(text.slice(0, text.indexOf('\n'))) === anchor);
}

/** Returns the action that a reader finds at a link, or one click from there. */
function remedyAt(link: string): string | undefined {
  const section = sectionAt(link) ?? '';
  const onward = /\*\*Problem and remedy:\*\* \[.+?\]\((.+?)\)/.exec(section)?.[1];
  const entry = onward === undefined ? section : (sectionAt(`reference/${onward}`) ?? '');
  return /^\* \*\*Action:\*\* (.+)/m.exec(entry)?.[1];
}

test('the runbook link of every alert leads to the remedy for that alert', () => {
  const rules = read('deploy/prometheus/etcd-warden.rules.yaml');
  const runbooks = new Map(Array.from(rules.matchAll(/- alert: (\w+)[^]*?runbook: docs\/(\S+)/g), ([, name, link]) => [name, link!]));
  for (const alert of ALERT_GROUPS.flatMap(({ alerts }) => alerts)) {
    const { act } = 'finding' in alert ? FINDINGS[alert.finding] : alert;
    expect(remedyAt(runbooks.get(alert.name)!), alert.name).toBe(withDocLinks(act));
  }
});

test('the link of every finding leads to its remedy', () => {
  for (const [code, { act }] of Object.entries(FINDINGS)) expect(remedyAt(`reference/findings.md#${code}`), code).toBe(withDocLinks(act));
});

test('docs/reference/alerts.md does not repeat the reason or the remedy of a finding', () => {
  const page = read('docs/reference/alerts.md');
  const texts = Object.values(FINDINGS).flatMap(({ why, act }) => [withDocLinks(why), withDocLinks(act)]);
  expect(texts.filter((text) => page.includes(text))).toEqual([]);
});
