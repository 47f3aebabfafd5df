#!/usr/bin/env bash
# Prints the transcript of docs/tutorials/demo.md from a real run. It needs root, and `npm run setup -- etcd-3.6 ip`.
# The namespaces hide the host's network, processes and directories, and end everything with this script.
set -eu
if [ $$ != 1 ]; then exec unshare --net --mount --pid --mount-proc --kill-child bash "$0"; fi
cd "$(dirname "$0")/../.."
PATH=$PWD/bin:$PWD/node_modules/.bin:$PATH
directory_of() { dirname "$(node -p "require('./tools/programs.ts').program($1)")"; }
PATH=$PATH:$(directory_of "'etcd', '3.6'"):$(directory_of "'ip'")
ip link set lo up
for directory in /srv /var/lib /run; do mount -t tmpfs tmpfs $directory; done
if [ -d /etc/etcd-warden ]; then mount -t tmpfs tmpfs /etc/etcd-warden; fi
export HOME=/srv/home NO_COLOR=1
unset XDG_STATE_HOME XDG_CACHE_HOME
cd /srv

retry() { timeout 120 bash -c "until $1; do sleep 1; done" >/dev/null 2>&1; }
show() {
  echo "\$ $1"
  eval "$1" 2>&1
}

etcd --name m1 --data-dir /var/lib/etcd 2>/dev/null &
retry 'etcdctl endpoint health'
for number in $(seq 40); do seq "$number" 20000 | etcdctl put "/app/$number" >/dev/null; done

show 'etcd-warden run --to /srv/backups --keep-within 2d --keep-daily 7 --keep-weekly 5 --keep-monthly 12 --log-format text &'
retry 'curl --fail localhost:9378/readyz'
sleep 10
show 'curl -s localhost:9378/readyz'
show 'etcd-warden list --from /srv/backups'
