/** A rule that cannot fire looks like good health, and so does a finding that fires nothing. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { isShortfall } from '../../src/format/backup-warnings.ts';
import { hasAlert } from '../../src/telemetry/findings/types.ts';
import { codesWhere, FINDINGS } from '../../src/telemetry/findings/findings.ts';
import { UPGRADE_FINDINGS } from '../../src/telemetry/findings/upgrade.ts';
import { METRICS, type MetricDefinition } from '../../src/telemetry/metric-table.ts';
import { ETCD_ALERTS } from '../../tools/monitoring/alerts-etcd.ts';
import { RUN_ALERTS } from '../../tools/monitoring/alerts-runs.ts';
import { ALERT_GROUPS } from '../../tools/monitoring/alerts.ts';
import { PANELS } from '../../tools/monitoring/dashboard.ts';
import { loadableFrom, readSources } from './import-graph.ts';

const ROOT = join(import.meta.dirname, '../..');
const ALERTS = ALERT_GROUPS.flatMap(({ alerts }) => alerts);

/** The daemon's doctor runs load these checks, but never run them. */
const MANUAL_CHECKS = ['doctor/checks/backups.ts', 'doctor/backups/old-versions.ts', 'doctor/upgrade/preflight.ts'];
const EXPORTERS = ['daemon/daemon.ts', 'daemon/child-main.ts', 'cli/backup-metrics.ts'];
const LOADED = loadableFrom(readSources(join(ROOT, 'src')), EXPORTERS, MANUAL_CHECKS);

/** Elsewhere, a code is only looked up, or is a warning of a command. */
const MAKES_FINDINGS = /^(?:daemon|doctor(?!\/advice|\/problems|\/urgency)|backup\/inventory|catalog|format|etcd\/log|maintenance)\//;
/** It lists the codes of warnings, some of which are findings too, and finds none. */
const WARNING_TABLE = 'format/backup-warnings.ts';
const FINDERS = LOADED.filter(({ path }) => MAKES_FINDINGS.test(path) && path !== WARNING_TABLE);
const WRITERS = LOADED.filter(({ path }) => path !== 'telemetry/metric-table.ts');

const isFoundByDaemon = (code: string): boolean => FINDERS.some(({ text }) => text.includes(`'${code}'`));
const CODES_WITH_ALERT: readonly string[] = codesWhere(hasAlert);

/** Returns the selectors of our metrics in a query that can match no series. */
function deadSelectorsIn(query: string): string[] {
  const selectors = [...query.matchAll(/(etcd_warden_\w+)(?:\{([^}]*)\})?/g)];
  return selectors.filter(([, metric = '', matchers = '']) => !canBeExported(metric, matchers)).map(([selector]) => selector);
}

function canBeExported(metric: string, matchers: string): boolean {
  const definition = (METRICS as Readonly<Record<string, MetricDefinition>>)[metric];
  if (definition === undefined || !WRITERS.some(({ text }) => text.includes(`'${metric}'`))) return false;
  return [...matchers.matchAll(/(\w+)([=!~]+)"([^"]*)"/g)].every(([, label = '', operator, value = '']) => {
    if (!definition.labels.includes(label)) return false;
    if (operator !== '=' || value === '') return true;
    if (metric === 'etcd_warden_finding' && label === 'code') return CODES_WITH_ALERT.includes(value) && isFoundByDaemon(value);
    return labelValuesOf(definition).includes(value);
  });
}

/** The table lists the values, or names the page that does. */
function labelValuesOf({ values = '' }: MetricDefinition): string[] {
  const pages = values.match(/docs\/[\w/-]+\.md/g) ?? [];
  const quoted = pages.flatMap((page) => readFileSync(join(ROOT, page), 'utf8').match(/(?<=`)[\w-]+(?=`)/g) ?? []);
  return [...values.split(/[^\w-]+/), ...quoted];
}

describe('a process can export every series', () => {
  test('that an alert or the dashboard needs', () => {
    const queries = [...ALERTS.map(({ expr }) => expr), ...PANELS.flatMap((panel) => Object.values(panel.queries))];
    expect(queries.flatMap(deadSelectorsIn)).toEqual([]);
  });

  test.each([
    'etcd_warden_backup_age_seconds',
    'etcd_warden_disk_full{store="s3"}',
    'etcd_warden_etcd_alarms{alarm="NOSPACE"}',
    'etcd_warden_finding{code="leader-changed"}',
    'etcd_warden_finding{code="stopping"}',
  ])('but not %s', (selector) => {
    expect(deadSelectorsIn(`max(${selector}) == 1`)).toEqual([selector]);
  });

  test('but no finding of the manual backups check, whatever its row says', () => {
    expect(['shared-device', 'old-versions-stay', 'store-refuses', 'root-role-missing'].filter(isFoundByDaemon)).toEqual([]);
  });
});

describe('a finding', () => {
  test('has an alert on the metrics of the daemon alone, unless its row says why not', () => {
    const ofDaemon = ALERT_GROUPS.filter((group) => group !== ETCD_ALERTS && group !== RUN_ALERTS).flatMap(({ alerts }) => alerts);
    const independent = ofDaemon.filter(({ expr }) => !/\bup\{|\betcd_(?!warden_)/.test(expr));
    const covered = new Set(independent.flatMap((alert) => ('finding' in alert ? alert.finding : [])));
    expect([...covered].toSorted()).toEqual(CODES_WITH_ALERT.toSorted());
  });

  test('that is serious, and has no alert because only a command reports it, is not found by a daemon', () => {
    const excused = codesWhere(({ alert }) => alert === 'none-command-only').filter((code) => FINDINGS[code].verdict === 'bad');
    // `doctor --upgrade` shares its files with the scheduled check.
    expect(excused.filter((code) => !(code in UPGRADE_FINDINGS) && isFoundByDaemon(code))).toEqual([]);
  });

  test('leaves the alert to that for failed backups only if it is a shortfall', () => {
    expect(codesWhere(({ alert }) => alert === 'none-shortfall-alerts').filter((code) => !isShortfall({ code }))).toEqual([]);
  });

  test('leaves the alert to its symptom only if it is a cause on a host', () => {
    expect(codesWhere(({ alert, scope }) => alert === 'none-symptom-alerts' && scope !== 'host')).toEqual([]);
  });
});
