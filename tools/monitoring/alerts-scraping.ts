/** Defines the alerts on daemons from which Prometheus receives no metrics. docs/contributing/decisions/alerts.md has the reasons. */
import { firedLately } from './alert-state.ts';
import type { Alert } from './types.ts';

const BUILD = 'etcd_warden_build_info';
/** Each daemon exports this for each of its clusters, and so does a metrics file. */
const LEADER = 'etcd_warden_leader';
const INSTALLATION = 'cluster, job, namespace';
const JOB = 'job, namespace';
const TARGET = 'job, namespace, instance';

const DAY_S = 86_400;
/** A new cluster name in a job replaces those that end within this time. It covers a rolling update. */
const RENAME_OVERLAP_S = 15 * 60;

/** Returns the time at which each group of series was first (`min`) or last (`max`) scraped, to five minutes. */
function seen(end: 'min' | 'max', metric: string, by: string): string {
  return `${end}_over_time((time() * group by (${by}) (${metric}))[27h:5m])`;
}

const TARGET_LAST_SEEN = seen('max', BUILD, TARGET);
const DOWN_TARGETS = `${TARGET_LAST_SEEN} and on (${TARGET}) up == 0`;
/** A pod that gets a new cluster name is a new target too. `seen` lacks a name for its first minutes. */
const NEWEST_NAME_SINCE = `max by (${JOB}) (${seen('min', LEADER, INSTALLATION)} or time() * group by (${INSTALLATION}) (${LEADER}))`;
const RECENT_TARGETS = `${TARGET_LAST_SEEN} > time() - ${DAY_S} > on (${JOB}) group_left () (${NEWEST_NAME_SINCE} + ${RENAME_OVERLAP_S})`;

const EXPORTERS = seen('max', LEADER, `cluster, ${TARGET}`);
/** If one of its clusters still has a daemon, a pod was replaced, and its other clusters were removed. */
const ABANDONED_TARGETS = `${RECENT_TARGETS} unless on (${TARGET}) (${EXPORTERS} and on (${INSTALLATION}) ${LEADER})`;

const LAST_EXPORTER = `topk by (${INSTALLATION}) (1, ${EXPORTERS})`;
/** If the last daemon of a cluster ran on without it, the cluster was renamed or removed. */
const ENDED_WITH_DAEMON = `group by (${INSTALLATION}) (${LAST_EXPORTER} >= on (${TARGET}) group_left () (${DOWN_TARGETS} or ${ABANDONED_TARGETS}))`;

const WAS_GONE = firedLately(['EtcdWardenGone'], INSTALLATION);
/** This takes over shortly before the range of `seen` ends. By then, the alert on a target that has left is over. */
const STILL_DOWN = `${WAS_GONE} and on (${JOB}) up == 0 unless on (${INSTALLATION}) last_over_time(${LEADER}[26h])`;
/** For the only installation, `absent` fires already. */
const HAS_OTHERS = `${BUILD} or count(group by (${INSTALLATION}) (last_over_time(${LEADER}[1d]))) > 1 or ${WAS_GONE}`;

/** The name does not match jobs such as `vaultwarden`. */
const DOWN_BY_NAME = 'up{job=~"(.*[^a-z]|.*etcd)?warden.*"} == 0';
/** A metrics file has no scheduler, and its target belongs to node_exporter. */
const WAS_DAEMON = `last_over_time(etcd_warden_scheduler_last_tick_timestamp_seconds[1d]) or ${firedLately(['EtcdWardenTargetDown'], TARGET)}`;

export const SCRAPING_ALERTS: readonly Alert[] = [
  {
    name: 'EtcdWardenGone',
    expr: `absent(${BUILD}) or (${ENDED_WITH_DAEMON} or ${STILL_DOWN}) and on () (${HAS_OTHERS}) unless on (${INSTALLATION}) ${LEADER}`,
    after: '10m',
    severity: 'critical',
    summary:
      'Prometheus receives no metrics from etcd-warden{{ with $labels.cluster }} for cluster {{ . }} in job {{ $labels.job }}{{ end }}: it may have stopped',
    means:
      'All daemons of a cluster are down, or Prometheus cannot reach them. No other alert on its backups or maintenance works in the meantime.',
    check:
      '`systemctl status etcd-warden`, the daemon log, and the target in Prometheus. If `http.listen` is 127.0.0.1, it is reachable only from the same host.',
    act: 'Start the daemon. If its log shows exit code 2, `etcd-warden config check` lists the configuration errors.',
    ends: 'It lasts as long as the target is down. **If the target has left service discovery, as a deleted pod does, it ends after a day, even without a daemon.** After you uninstall a daemon, rename its job, or switch between a daemon and a timer, silence it for that day. Do so too if new pods return to a cluster name of the last day. A cluster counts as removed, and does not fire, if its target has left and another cluster of that target still has a daemon in the same job. If Prometheus sees no daemon at all, the alert has no labels, and lasts until one returns.',
  },
  {
    name: 'EtcdWardenTargetDown',
    expr: `${DOWN_BY_NAME} or up == 0 and on (${TARGET}) (${WAS_DAEMON})`,
    after: '10m',
    severity: 'warning',
    summary: 'etcd-warden on {{ $labels.instance }} is down, or cannot be scraped',
    means:
      'A standby may have taken over. But if another installation has the same cluster name and job, this is the only sign that a cluster gets no backups.',
    check: '`systemctl status etcd-warden` on this host, and the error of the target in Prometheus.',
    act: 'Start the daemon, or remove its target from Prometheus.',
  },
];
