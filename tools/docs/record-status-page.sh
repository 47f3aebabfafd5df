#!/usr/bin/env bash
# Writes docs/images/status-page.png from a real run, in which one of three etcd clusters is stopped. It needs root, and
# `npm run setup -- etcd-3.6 ip chromium`. The namespaces hide the host, and end everything with this script.
set -eu
if [ $$ != 1 ]; then exec unshare --net --mount --pid --mount-proc --kill-child bash "$0"; fi
cd "$(dirname "$0")/../.."
PATH=$PWD/bin:$PWD/node_modules/.bin:$PATH
directory_of() { dirname "$(node -p "require('./tools/programs.ts').program($1)")"; }
PATH=$PATH:$(directory_of "'etcd', '3.6'"):$(directory_of "'ip'")
ip link set lo up
for directory in /srv /mnt /var/lib /run; do mount -t tmpfs -o mode=755 tmpfs $directory; done
if [ -d /etc/etcd-warden ]; then mount -t tmpfs tmpfs /etc/etcd-warden; fi

retry() { timeout 600 bash -c "until $1; do sleep 2; done" >/dev/null 2>&1; }
# Waits until the page has this text, and shows no job.
await_page() { retry "curl -s localhost:9378 >/run/page && grep -q '$1' /run/page && ! grep -q '<progress' /run/page"; }

for number in 1 2 3; do
  host=10.0.$number.11
  ip address add "$host" dev lo
  etcd --name "m$number" --data-dir "/var/lib/etcd-$number" --initial-cluster "m$number=http://$host:2380" \
    --{listen,advertise}-client-urls="http://$host:2379" --{listen,initial-advertise}-peer-urls="http://$host:2380" 2>/dev/null &
  pids[number]=$!
  retry "etcdctl --endpoints $host:2379 endpoint health"
  for key in $(seq 20); do seq "$key" 100000 | etcdctl --endpoints "$host:2379" put "/app/$key" >/dev/null; done
done

cat >/srv/config.yaml <<END
stores:
  nas: { type: local, path: /mnt/nas }
  offsite: { type: local, path: /srv/offsite }
clusterDefaults:
  restore: { platform: systemd }
clusters:
  payments: { endpoints: ['http://10.0.1.11:2379'] }
  prod: { endpoints: ['http://10.0.2.11:2379'] }
  staging: { endpoints: ['http://10.0.3.11:2379'] }
END
etcd-warden run --config /srv/config.yaml >/dev/null 2>&1 &
await_page 'All 3 clusters are protected'
kill "${pids[1]}"
await_page '<span>--no-block</span>'
node tools/docs/screenshot.ts http://localhost:9378/ docs/images/status-page.png
