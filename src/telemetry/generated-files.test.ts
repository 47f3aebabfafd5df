/** tools/monitoring generates the alerts, the dashboard, and their documentation. */
import { describe, expect, test } from 'vitest';
import { expectGenerated } from '../../test/support/generated-page.ts';
import { BAD_RELEASES } from '../../tools/monitoring/alerts-etcd.ts';
import { RUN_ALERTS } from '../../tools/monitoring/alerts-runs.ts';
import { ALERT_GROUPS, alertsMarkdown, rulesYaml } from '../../tools/monitoring/alerts.ts';
import { dashboardJson, PANELS } from '../../tools/monitoring/dashboard.ts';
import { findingsMarkdown } from '../../tools/monitoring/findings-page.ts';
import { metricsMarkdown } from '../../tools/monitoring/metrics-page.ts';
import { bugsOf } from '../etcd/known-bugs.ts';

test.each([
  ['deploy/prometheus/etcd-warden.rules.yaml', rulesYaml],
  ['deploy/grafana/etcd-warden.json', dashboardJson],
  ['docs/reference/alerts.md', alertsMarkdown],
  ['docs/reference/findings.md', findingsMarkdown],
  ['docs/reference/metrics.md', metricsMarkdown],
])('%s is up to date', (path, write) => expectGenerated(path, write()));

test('dashboard panels do not overlap', () => {
  const { panels } = JSON.parse(dashboardJson()) as { panels: { gridPos: { x: number; y: number; w: number; h: number } }[] };
  expect(panels).toHaveLength(PANELS.length);
  const cells = panels.flatMap(({ gridPos: { x, y, w, h } }) =>
    Array.from({ length: w * h }, (_, cell) => `${x + (cell % w)},${y + Math.floor(cell / w)}`),
  );
  expect(new Set(cells).size).toBe(cells.length);
});

describe('alerts', () => {
  test('have unique names', () => {
    const alerts = ALERT_GROUPS.flatMap((group) => group.alerts);
    expect(new Set(alerts.map(({ name }) => name)).size).toBe(alerts.length);
  });

  test('that only mirror a finding are the only alert of a daemon for that finding', () => {
    const alerts = ALERT_GROUPS.filter((group) => group !== RUN_ALERTS).flatMap((group) => group.alerts);
    const repeated = alerts.flatMap((alert) => ('finding' in alert && alert.check === undefined ? alert.finding : []));
    const explained = alerts.flatMap((alert) => ('finding' in alert && alert.check !== undefined ? alert.finding : []));
    expect(repeated.length).toBeGreaterThan(10);
    expect(repeated.filter((code, index) => explained.includes(code) || repeated.indexOf(code) !== index)).toEqual([]);
  });

  test('list the same bad releases as the table of known bugs', () => {
    const bad = new RegExp(`^(?:${BAD_RELEASES})$`);
    for (const minor of ['3.4', '3.5', '3.6', '3.7']) {
      for (let patch = 0; patch < 45; patch++) {
        const version = `${minor}.${patch}`;
        const isForbidden = bugsOf(version).some(({ affects }) => affects.defragmentation === 'forbid');
        expect(bad.test(version), version).toBe(isForbidden);
      }
    }
  });
});
