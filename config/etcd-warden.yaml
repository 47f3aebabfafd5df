# An example configuration. It works unchanged for an etcd on this host without TLS. `etcd-warden init` writes one for any etcd.
#
#   etcd-warden config check --config /etc/etcd-warden/config.yaml    validates it without starting anything
#   etcd-warden config print --config /etc/etcd-warden/config.yaml    shows each value and where it comes from
#   etcd-warden config docs                                           describes every option (docs/reference/configuration.md)
#
# Write durations as 30s, 5m, 6h or 1d12h, and sizes as 512MiB or 8GiB.
#
# Keep secrets out of this directory: the service can read a file here only if every user can. For `credential:NAME`, create the file
# /etc/credstore/etcd-warden.NAME with mode 0600, and restart the service (docs/guides/install.md).

clusters:
  # The name is part of every backup's object key, so do not change it later.
  main:
    # etcd-warden discovers the other members through any endpoint. List several, in case one is down.
    endpoints:
      - http://127.0.0.1:2379
    # For https endpoints, and for client certificates:
    # tls:
    #   caFile: /etc/etcd/pki/ca.crt
    #   certFile: /etc/etcd/pki/etcd-warden.crt
    #   keyFile: credential:etcd-client.key # needs a drop-in with LoadCredential=etcd-client.key:/etc/etcd/pki/etcd-warden.key
    # For a cluster with authentication. etcd allows snapshots only for users with the root role.
    # user: root
    # password: credential:etcd-password

    backup:
      schedule: '0 * * * *' # minute, hour, day of month, month, weekday: every hour
      timeZone: UTC
      stores: [local] # add offsite after you have configured it below

    # The daemon prunes after each backup. It keeps every backup that one of these rules selects, and always the
    # last verified one.
    retention:
      keepWithin: 2d # every backup, so that the ones after a mistake do not displace the one before it
      keepDaily: 7
      keepWeekly: 5
      keepMonthly: 12

    # The daemon can record a change log for point-in-time recovery (docs/reference/change-log.md).
    # changes:
    #   keep: 7d

    # The daemon compares each backup with the hash of one follower, and once a day with all members. Hashing
    # blocks writes on the member. Members that would stall for longer than maxStall are compared during the window.
    # proof:
    #   maxStall: 2s
    #   window: '0 3 * * *' # lasts one hour (windowLength)

    # The daemon re-verifies stored backups: the newest in each store daily, and all others at least this often.
    # verify:
    #   schedule: '30 3 * * *'
    #   every: 30d

    # The daemon restores the newest backup in each store into a temporary etcd and checks the result. /readyz
    # fails if no drill succeeded within maxAge (docs/guides/report.md).
    drill:
      # schedule: '0 4 * * 0'
      # maxAge: 15d
      # On a host with one disk, drills must use the disk of etcd. With a second disk, set folder instead.
      sharedDisk: true
      # folder: /srv/scratch

    # With encryption, only the holder of the private key can read the backups. `age-keygen` generates a key pair.
    # encryption:
    #   recipients: [age1…]

    # With signatures, a restore uses only backups that your key has signed (docs/guides/encryption.md).
    # signing:
    #   key: credential:signing-key
    #   trusted: ['ssh-ed25519 AAAA…']

    # Encrypted backups can also include host files that a rebuild needs, such as certificates. Add them to
    # `backup` above, for example (docs/guides/backups.md):
    #   files: [kubeadm]

stores:
  local:
    type: local
    path: /var/lib/etcd-warden/backups
    # Rules here replace those of the cluster for this store, for example on a small disk.
    # retention: {keepLast: 3}

  # A copy that survives the loss of this host:
  # offsite:
  #   type: s3
  #   bucket: etcd-backups
  #   prefix: production
  #   region: eu-central-1
  #   endpoint: https://s3.example.org # only for services other than Amazon S3
  #   # Without these keys, the default credential chain applies: AWS_ACCESS_KEY_ID and so on, ~/.aws, the instance role.
  #   accessKeyId: credential:s3-access-key-id
  #   secretAccessKey: credential:s3-secret-access-key

  # Or in Google Cloud Storage, with Application Default Credentials:
  # offsite:
  #   type: gs
  #   bucket: etcd-backups

  # Or in Azure Blob Storage:
  # offsite:
  #   type: azure
  #   account: myaccount
  #   container: etcd-backups
  #   # Without this key, the default sources apply: AZURE_STORAGE_KEY and so on, workload and managed identities.
  #   accountKey: credential:azure-account-key

# Notifications about failures (docs/guides/monitoring.md). Send a test notification with `etcd-warden notify test`.
# notify:
#   slackUrl: credential:notify-slack-url

# The listener for probes and metrics: /livez, /health, /readyz, /metrics (docs/reference/health.md).
http:
  listen: 127.0.0.1:9378

# The API that starts backups is disabled unless it has an address and a token.
# api:
#   listen: 127.0.0.1:9379
#   token: credential:api-token
