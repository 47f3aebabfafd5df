/** Writes deploy/prometheus/etcd-warden.rules.yaml and docs/reference/alerts.md. */
import { stringify } from 'yaml';
import { BACKUP_ALERTS, reported } from './alerts-backups.ts';
import { FINDINGS, type FindingCode } from '../../src/telemetry/findings/findings.ts';
import { withDocLinks, sentence } from './findings-page.ts';
import { doctorAlerts } from './alerts-doctor.ts';
import { ETCD_ALERTS } from './alerts-etcd.ts';
import { MAINTENANCE_ALERTS } from './alerts-maintenance.ts';
import { RUN_ALERTS } from './alerts-runs.ts';
import type { Alert, AlertGroup } from './types.ts';

const DAEMON_GROUPS: readonly AlertGroup[] = [followingReadiness(BACKUP_ALERTS), followingReadiness(MAINTENANCE_ALERTS)];

/**
 * An alert on a gauge has more labels, and also works with `--metrics-file`. If its finding makes the daemon unready,
 * the finding alone fires it too, so that the alert cannot disagree with /readyz.
 */
function followingReadiness(group: AlertGroup): AlertGroup {
  const alerts = group.alerts.map((alert) => {
    if (!('finding' in alert) || FINDINGS[alert.finding].unready !== true) return alert;
    const usesFinding = alert.expr.includes('etcd_warden_finding');
    return usesFinding ? alert : { ...alert, expr: `${alert.expr} or on (cluster) ${reported(alert.finding)}` };
  });
  return { ...group, alerts };
}

/** An alert on the metrics of etcd covers no finding of the daemon, because etcd may not be scraped. */
const DOCTOR_ALERTS = doctorAlerts(DAEMON_GROUPS.flatMap(({ alerts }) => alerts));

export const ALERT_GROUPS: readonly AlertGroup[] = [...DAEMON_GROUPS, RUN_ALERTS, ETCD_ALERTS, DOCTOR_ALERTS];

const RULES_HEADER = `# Alerting rules for backups, maintenance and etcd, for Prometheus 2.42 or newer.
# docs/reference/alerts.md explains each alert. Generated from tools/monitoring.
# Do not copy rules on etcd_http_* from older guides: etcd 3.5 to 3.7 do not export these metrics.
`;

export function rulesYaml(): string {
  const groups = ALERT_GROUPS.map(({ name, alerts }) => ({
    name,
    rules: alerts.map((alert) => ({
      alert: alert.name,
      expr: alert.expr,
      for: alert.after ?? '0m',
      labels: { severity: alert.severity },
      annotations: { summary: alert.summary, description: descriptionOf(alert), runbook: runbookOf(alert) },
    })),
  }));
  return `${RULES_HEADER}${stringify({ groups }, { lineWidth: 0, singleQuote: true })}`;
}

/** Restores our label `cluster` in a scrape job that has a target label of that name. */
export const CLUSTER_RELABELING = `metric_relabel_configs:
  - source_labels: [__name__, exported_cluster]
    regex: etcd_warden_.+;(.+)
    target_label: cluster
`;

const PAGE_HEADER = `# Alerts

All alerts are in [deploy/prometheus/etcd-warden.rules.yaml](../../deploy/prometheus/etcd-warden.rules.yaml):

    rule_files: [/etc/prometheus/etcd-warden.rules.yaml]
    scrape_configs:
      - job_name: etcd-warden
        static_configs: [{ targets: ['127.0.0.1:9378'] }]
      - job_name: etcd
        static_configs: [{ targets: ['10.0.0.1:2381', '10.0.0.2:2381', '10.0.0.3:2381'] }]

The rules select etcd by job name: the etcd job name must contain \`etcd\`, and the etcd-warden job name must contain \`warden\`. A target without \`etcd_server_has_leader\`, such as a node exporter, is no member, so do not drop that metric. Give etcd a job of its own: beside a live exporter, members that were never scraped fire nothing. The rules work with one daemon or several, and whether etcd is scraped or not. No rule links the series of etcd to those of the daemon, so some problems fire two alerts. Their entries name the *twin* ([why](../contributing/decisions/alerts.md)).

**Give each cluster a name of its own.** \`init\` and the chart call every cluster \`main\`. Alerts cannot tell such clusters apart, and a healthy one can hide a problem of the other. You can [rename a cluster](../reference/reconfigure.md#rename-a-cluster).

There is also a [Grafana dashboard](#dashboard). The Debian package installs the rules, the dashboard and the [Alertmanager example](#routing) under \`/usr/share/etcd-warden\`, and the tarball under \`/usr/local/share/etcd-warden\`.

Each alert names its entry in the annotation \`runbook\`. The rules of a published release also have \`runbook_url\`, which a pager can open. The chart takes another address in \`monitoring.prometheusRule.runbookUrl\`. In a checkout, add the annotation with the address of your copy of \`docs\`:

    DOCS=https://git.example.com/etcd-warden/blob/main/docs
    sed -i -E "s|^( +)runbook: docs/(.*)|&\\n\\1runbook_url: $DOCS/\\2|" deploy/prometheus/etcd-warden.rules.yaml

Respond to a *critical* alert immediately, and to a *warning* on the same day. To read the daemon log: \`journalctl -u etcd-warden\`, or in Kubernetes \`kubectl logs POD -c etcd-warden\`.

## When a member dies

The daemon waits out a reboot before it reports a member as down, and the \`for\` of the alert starts only then. So scrape etcd too, if you want to know sooner. The times count from the failure, with the default schedules.

| what fails | from the daemon | if etcd is scraped, also |
|---|---|---|
| one member of three, or any other after which no spare is left | \`EtcdDoctorNoSpareMember\` (critical), **after about 20 minutes** | \`EtcdMemberDown\` (warning) after 10 minutes |
| one member of five | \`EtcdWardenMemberDown\` (warning), after about 20 minutes | the same |
| so many members that quorum is lost | \`EtcdWardenNoQuorum\` (critical), within 7 minutes | \`EtcdNoLeader\` after 1 minute, and \`EtcdInsufficientMembers\` after 3 (both critical) |

The daemon reports a voter that has been missing for 14 to 16 minutes, and the alert waits another 5. If all hosts are powered off, the daemon fires \`EtcdWardenClusterUnreachable\` instead, because that looks like a firewall. With only a timer, nothing but the metrics of etcd shows a dead member.

## Dashboard

Import [deploy/grafana/etcd-warden.json](../../deploy/grafana/etcd-warden.json) into Grafana. It shows backups, stores, drills, the change log and etcd.

| a tile shows | meaning |
|---|---|
| red | a problem exists now. Tiles do not wait as alerts do, so a slow store is red while it lacks a copy |
| "No data" | the cluster has no current value, for example because its daemon is gone. The old name of a renamed cluster shows this until it leaves the time range |
| "n/a" | nothing reports on this subject: the feature is off, has no result yet, or the cluster has only a timer |

A store that is down turns "Unreachable stores" red with the daemon's next listing: after the next backup, and [within an hour](detection.md#how-long-detection-takes). One that only rejects uploads shows in "Stores that lack copies".

The selector \`cluster\` filters every panel. The last four panels need the metrics of etcd, and find the members of a cluster by \`etcd_server_id\`, so do not drop that metric. The members of a cluster without a daemon appear only while all clusters are selected. Clusters with the same member IDs, such as clones, appear together; separate them with the selector \`job\`.

## Routing

One incident can fire ten alerts. Merge [alertmanager.example.yaml](../../deploy/alertmanager/alertmanager.example.yaml) into your Alertmanager configuration, and add your integrations to its two receivers. It groups the alerts by cluster, and mutes those that only follow from a lost quorum. An incident then pages once, or twice if etcd is scraped too. A later critical alert updates the page of its group.

**If several Prometheus servers share an Alertmanager, give each its own value of the external label \`prometheus\`.** Otherwise a cluster \`main\` of one server mutes the \`main\` of another. The Prometheus Operator sets this label to the namespace and name of the server, which are often the same in each Kubernetes cluster. It ignores an entry \`prometheus\` in \`spec.externalLabels\`, unless you also set \`spec.prometheusExternalLabelName: ""\`. Set both, or use another label in the example.

An \`AlertmanagerConfig\` gets only alerts with its \`namespace\`, which the chart [can add](kubernetes.md#labels-on-alerts).

## If you have a label \`cluster\`

The rules need the label \`cluster\` of etcd-warden.

| yours is | effect | what to set |
|---|---|---|
| a target label | Prometheus renames ours to \`exported_cluster\`. The rules then see one cluster, and a healthy daemon or timer hides a failing one | the relabeling below, in the job of the daemon, or of the node exporter that reads a timer's file |
| an external label | an alert keeps ours, and gets yours only if it has none. Your routes on \`cluster\` miss most alerts, and the same name in two servers gives the same alert | a second external label, \`prometheus\`, and [route](#routing) by that |

${CLUSTER_RELABELING.replaceAll(/^(?=.)/gm, '    ')}
In the chart, that is \`monitoring.serviceMonitor.metricRelabelings\`, with \`sourceLabels\` and \`targetLabel\`. Your label no longer separates these series, so each cluster needs a name of its own.
`;

export function alertsMarkdown(): string {
  const sections = ALERT_GROUPS.map(({ title, introduction, alerts }) => {
    const [explained, others] = [alerts.filter(hasRunbookEntry), alerts.filter((alert) => !hasRunbookEntry(alert))];
    const opening = introduction === undefined ? '' : `${introduction}\n\n`;
    return `## ${title}\n\n${opening}${explained.map(runbookEntryOf).join('\n')}${others.length === 0 ? '' : `\n${otherFindings(others)}`}`;
  });
  return `${PAGE_HEADER}\n${sections.join('\n')}`;
}

/** Returns whether the alert has its own runbook entry. Other alerts only repeat a finding. */
function hasRunbookEntry({ check }: Alert): boolean {
  return check !== undefined;
}

function runbookOf(alert: Alert): string {
  return hasRunbookEntry(alert) || !('finding' in alert)
    ? `docs/reference/alerts.md#${alert.name.toLowerCase()}`
    : `docs/reference/findings.md#${alert.finding}`;
}

function findingLink(code: FindingCode): string {
  return `[${code}](findings.md#${code})`;
}

function otherFindings(alerts: readonly Alert[]): string {
  const list = (severity: Alert['severity']): string =>
    alerts
      .filter((alert) => alert.severity === severity)
      .flatMap((alert) => ('finding' in alert ? `* [\`${alert.name}\`](findings.md#${alert.finding})\n` : []))
      .join('');
  return [
    '### Other findings\n',
    'These alerts fire while the daemon reports the finding of the same name. Each links to its problem and remedy.\n',
    'A finding about a host fires from any daemon. The query `etcd_warden_finding{code="CODE"}` shows which one.\n',
    '**No alert covers the settings of a bucket, or a store on the disk of etcd:** run `etcd-warden doctor`. A daemon reports `backups-hidden` only for a [watched](watch.md) cluster. For its own cluster, a hidden backup counts as [lost](findings.md#backups-lost).\n',
    'The *critical* alerts:\n',
    list('critical'),
    'The *warning* alerts:\n',
    list('warning'),
  ].join('\n');
}

/** An alert on a finding uses that finding's text. */
function meaningOf(alert: Alert): string {
  if (!('finding' in alert)) return alert.means;
  const { title, why } = FINDINGS[alert.finding];
  return `${sentence(title)} ${why}`;
}

function descriptionOf(alert: Alert): string {
  const means = meaningOf(alert);
  return alert.extensive === true ? `${means} This alert requires etcd to run with \`--metrics=extensive\`.` : means;
}

/** An alert on a finding adds only its check to the entry in docs/reference/findings.md. */
function runbookEntryOf(alert: Alert): string {
  const { name, after, delay, severity, check = '' } = alert;
  const when = delay ?? (after === undefined ? 'immediately' : `after ${after}`);
  const opening = `### ${name}\n\n*${severity}, ${when}.*`;
  const problem = 'finding' in alert ? `**Problem and remedy:** ${findingLink(alert.finding)}.` : withDocLinks(descriptionOf(alert));
  const items = {
    Check: check,
    Action: 'act' in alert ? withDocLinks(alert.act) : undefined,
    Ends: alert.ends,
    Twin: twinsOf(alert)
      .map((twin) => `[${twin.name}](#${twin.name.toLowerCase()})`)
      .join(', '),
  };
  const list = Object.entries(items).map(([label, text = '']) => (text === '' ? '' : `* **${label}:** ${text}\n`));
  return `${opening} ${problem}\n\n${list.join('')}`;
}

/** Returns the alerts on the same finding that use the other source of metrics. */
function twinsOf(alert: Alert): Alert[] {
  if (!('finding' in alert)) return [];
  const others = ETCD_ALERTS.alerts.includes(alert) ? [...DAEMON_GROUPS, DOCTOR_ALERTS] : [ETCD_ALERTS];
  return others.flatMap(({ alerts }) => alerts).filter((other) => 'finding' in other && other.finding === alert.finding);
}
