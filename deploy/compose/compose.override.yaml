# Backs up the service `etcd`. Put this file beside your Compose file, or paste its services there: docs/tutorials/compose.md.
# First create the directory: sudo install -d -m 700 -o 65532 -g 65532 etcd-warden
services:
  etcd-warden:
    image: &etcd-warden-image etcd-warden
    # You build this image. Remove the line if yours is in a registry.
    pull_policy: never
    restart: unless-stopped
    depends_on: [etcd]
    # Running jobs get 30 seconds to finish (daemon.grace). By default, Docker kills them after 10.
    stop_grace_period: 60s
    # These must be the networks of etcd.
    networks: &etcd-warden-networks [default]
    ports: ['127.0.0.1:9378:9378']
    # Unlike a named volume, a directory of the host survives `docker compose down -v`.
    volumes: &etcd-warden-volumes ['./etcd-warden:/var/lib/etcd-warden']
    # For the access key of a bucket.
    env_file: &etcd-warden-files [{ path: etcd-warden.env, required: false }]
    environment: &etcd-warden-environment
      ETCD_WARDEN_ENDPOINTS: http://etcd:2379
      ETCD_WARDEN_TO: ${ETCD_WARDEN_TO:-/var/lib/etcd-warden/backups}
      ETCD_WARDEN_STATE_DIR: /var/lib/etcd-warden/state
      ETCD_WARDEN_HTTP_LISTEN: 0.0.0.0:9378
      ETCD_WARDEN_KEEP_WITHIN: 2d
      ETCD_WARDEN_KEEP_DAILY: 7
      ETCD_WARDEN_KEEP_WEEKLY: 5
      ETCD_WARDEN_KEEP_MONTHLY: 12

  # Only `docker compose run` starts this service. It has etcd's volumes, and root's permissions to replace their data.
  etcd-restore:
    profiles: [restore]
    image: *etcd-warden-image
    pull_policy: never
    command: [restore, --help]
    user: '0'
    volumes_from: [etcd]
    networks: *etcd-warden-networks
    volumes: *etcd-warden-volumes
    env_file: *etcd-warden-files
    environment: *etcd-warden-environment
