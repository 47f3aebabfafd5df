# Groups the alerts of etcd-warden, so that an incident pages once or twice. Merge it into your alertmanager.yml.
# docs/reference/alerts.md#routing explains it.
#
# The label `prometheus` separates clusters that have the same name in different Prometheus servers. If several servers
# send to this Alertmanager, give each its own value, and the replicas of one server the same:
#
#   global:
#     external_labels: { prometheus: paris }
#
# With the Prometheus Operator, set both fields, because it ignores the first alone:
#
#   spec:
#     externalLabels: { prometheus: paris }
#     prometheusExternalLabelName: ""
#
# If another external label does that already, use it instead of `prometheus` below. It must not be `cluster`.
route:
  receiver: tickets
  routes:
    - matchers: ['alertname=~"Etcd.+"']
      receiver: tickets
      group_by: [prometheus, cluster]
      routes:
        # The alerts on etcd's own metrics name a job. Nothing links it to a cluster, so a lost quorum pages twice.
        - matchers: ['job!=""', 'alertname!~"EtcdWarden.+"']
          group_by: [prometheus, cluster, job]
          routes:
            - matchers: ['severity="critical"']
              receiver: pager
        # The alerts of the chart's `cronjob` mode name a CronJob.
        - matchers: ['cronjob!=""']
          group_by: [prometheus, namespace, cronjob]
          routes:
            - matchers: ['severity="critical"']
              receiver: pager
        - matchers: ['severity="critical"']
          receiver: pager

# Each rule mutes only consequences of a critical alert, which pages itself.
inhibit_rules:
  - source_matchers: ['alertname="EtcdNoLeader"']
    target_matchers: ['alertname=~"Etcd(InsufficientMembers|MemberDown|RequestsFail|FailedProposals|SlowRequests|SlowPeers|LeaderChanges)"']
    equal: [prometheus, cluster, job]
  - source_matchers: ['alertname="EtcdWardenNoQuorum"']
    target_matchers: ['alertname=~"Etcd(WardenMemberDown|DoctorNoSpareMember)"']
    equal: [prometheus, cluster]
  # The age of the newest backup is never muted: it says what a restore would lose.
  - source_matchers: ['alertname=~"EtcdWarden(NoQuorum|ClusterUnreachable)"']
    target_matchers: ['alertname=~"EtcdWarden(BackupsFail|MaintenanceFails|ChangesBehind)"']
    equal: [prometheus, cluster]

# Add your integrations, such as `pagerduty_configs` and `email_configs`. Without one, a receiver notifies nobody.
receivers:
  - name: pager
  - name: tickets
