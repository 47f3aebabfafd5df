/**
 * Builds the queries that say which targets are etcd members, and whether etcd or only its scraping is down.
 * docs/contributing/decisions/alerts.md has the reasons.
 */
import { firedLately, previousAlerts } from './alert-state.ts';

export const JOB = 'job=~".*etcd.*",job!~".*warden.*"';

const WAS_UP = `max_over_time(up{${JOB}}[1d]) == 1`;
const WAS_MEMBER = `last_over_time(etcd_server_has_leader{${JOB}}[1d])`;
/** After a day, only their alerts show that a job had members. */
const HAD_DEAD_MEMBERS = firedLately(['EtcdNoLeader', 'EtcdInsufficientMembers', 'EtcdMemberDown', 'EtcdNotScraped'], 'job');
/** Metric relabeling does not apply to `up`. If it changes `instance`, nothing says which targets of that job are members. */
const RELABELED_MEMBERS = `${WAS_MEMBER} unless on (job, instance) ${WAS_UP}`;
/** These targets have responded without the metrics of etcd, as a node exporter does. */
const OTHER_TARGETS = `${WAS_UP} unless on (job, instance) ${WAS_MEMBER} unless on (job) (${RELABELED_MEMBERS})`;
const OTHER_JOBS = `${WAS_UP} unless on (job) (${WAS_MEMBER} or ${HAD_DEAD_MEMBERS})`;

/** The series `up` of each target that is a member, or may be one. */
export const MEMBERS_UP = `(up{${JOB}} unless on (job, instance) (${OTHER_TARGETS}) unless on (job) (${OTHER_JOBS}))`;

const QUORUM = 'etcd_warden_etcd_quorum';
const LEADER = 'etcd_warden_leader';
/** A daemon probes its clusters every minute while its scheduler runs. A standby that is cut off does not count against a quorum. */
const WITH_QUORUM = `(${QUORUM} == 1 unless on (instance) time() - etcd_warden_scheduler_last_tick_timestamp_seconds > 180) unless on (cluster) (${QUORUM} == 0 unless on (cluster, instance) ${LEADER} == 0)`;

/** A cluster whose daemons went down with it has no series, so it counts for another day. */
const RECENT_CLUSTERS = `(last_over_time(${LEADER}[1d]) or last_over_time(${QUORUM}[1d]))`;
/** Their job still has a daemon, and their target is up or was replaced. So they may have been renamed or removed. */
const MAYBE_REMOVED = `${RECENT_CLUSTERS} and on (job, namespace) etcd_warden_build_info unless on (job, instance) up == 0`;
/** This alert tells a removed cluster from a lost one, and lasts as long as the target is down. A pending one counts too. */
const LOST_CLUSTERS = previousAlerts('alertname="EtcdWardenGone",cluster!=""');
/** A daemon that starts while etcd is down exports the counter before it has probed the cluster. */
const CURRENT_CLUSTERS = `${QUORUM} or ${LEADER} or etcd_warden_etcd_leader_changes_total`;
const CLUSTERS = `${CURRENT_CLUSTERS} or ${LOST_CLUSTERS} or ${RECENT_CLUSTERS} unless on (cluster) (${MAYBE_REMOVED})`;
const WITHOUT_QUORUM = `(${CLUSTERS}) unless on (cluster) (${WITH_QUORUM})`;

/** The jobs without any member that is up, while every cluster has a quorum. Nothing reliably links a job to a cluster, hence every cluster. */
export const NOT_SCRAPED = `(max by (job) ${MEMBERS_UP} == 0 and on () ${QUORUM} unless on () (${WITHOUT_QUORUM}))`;
