#!/bin/sh
# Checks that the etcd pods can be created and scheduled with the sidecar. It changes nothing. See docs/reference/sidecar.md.
# Kubernetes itself checks that only after it has deleted a member.
set -eu

if [ $# -lt 2 ]; then
  echo "usage: $0 NAMESPACE STATEFULSET [PATCH_FILE]" >&2
  exit 2
fi
namespace=$1
name=$2
patch_file=${3:-$(dirname "$0")/patch.yaml}
sidecar='.spec.template.spec.containers[?(@.name=="etcd-warden")]'

kube() { kubectl --namespace "$namespace" "$@"; }

refuse() {
  echo "DO NOT ADD THE SIDECAR: $*" >&2
  exit 1
}

# Each takes a JSONPath template.
read_current() { kube get statefulset "$name" -o "jsonpath=$1"; }
read_patched() { kube patch statefulset "$name" --patch-file "$patch_file" --dry-run=server -o "jsonpath=$1"; }

# Takes a patch for the pod template, and prints the API server's response to that pod.
try_pod() {
  pod=$(printf '{"apiVersion":"v1","kind":"Pod","metadata":%s,"spec":%s}' "$pod_metadata" "$pod_spec")
  for change in "{\"metadata\":{\"name\":\"$name-check\"}}" "$1"; do
    pod=$(printf %s "$pod" | kube patch --local -f - --type=merge -p "$change" -o json)
  done
  printf %s "$pod" | kube create --dry-run=server -f - 2>&1
}

check_ready() {
  ready=$(read_current '{.status.readyReplicas}')
  [ "${ready:-0}" = "$replicas" ] || refuse "only ${ready:-0} of $replicas pods are ready, so a restart can lose quorum"
}

# This covers a LimitRange, Pod Security, policies, and a quota that demands limits.
check_admission() {
  volumes=$(read_patched '{range .spec.template.spec.volumes[*]}{@},{end}')
  for claim in $(read_current '{.spec.volumeClaimTemplates[*].metadata.name}'); do
    volumes="$volumes{\"name\":\"$claim\",\"persistentVolumeClaim\":{\"claimName\":\"$claim-$name-0\"}},"
  done
  response=$(try_pod "{\"spec\":{\"volumes\":[${volumes%,}]}}") && return
  case $response in
    # A rollout deletes the old pod first, so it needs no room for an additional one.
    *'exceeded quota'*) ;;
    *) refuse "the new pods would be rejected: $response" ;;
  esac
}

# A pod with one sidecar for each member needs as much of the quota as the rollout adds.
check_quota() {
  container=$(read_patched "\"image\":\"{$sidecar.image}\",\"resources\":{$sidecar.resources},\"securityContext\":{$sidecar.securityContext}")
  containers=
  for number in $(seq "$replicas"); do containers="$containers{\"name\":\"sidecar-$number\",$container},"; done
  response=$(try_pod "{\"spec\":{\"initContainers\":null,\"containers\":[${containers%,}]}}") && return
  case $response in
    *'exceeded quota'*cpu* | *'exceeded quota'*memory* | *'exceeded quota'*storage*)
      refuse "the ResourceQuota has no room for $replicas sidecars: $response" ;;
    *) unchecked="$unchecked the ResourceQuota ($response);" ;;
  esac
}

# Takes a resource, the request of one sidecar, and their number. Reads the output of `kubectl describe node`.
has_room() {
  awk -v resource="$1" -v request="$2" -v count="$3" '
    function amount(text) {
      if (text ~ /m$/) return text / 1000
      if (!match(text, /[kKMGT]/)) return text + 0
      return text * (text ~ /i$/ ? 1024 : 1000) ^ index("KMGT", toupper(substr(text, RSTART, 1)))
    }
    /^[A-Z]/ { section = $1 }
    section == "Allocatable:" && $1 == resource ":" { allocatable = amount($2) }
    section == "Allocated" && $1 == resource { allocated = amount($2) }
    END { exit allocated + count * amount(request) > allocatable }'
}

# A pod with a local volume cannot move to another node.
check_nodes() {
  pods=$(kube get pods --no-headers -o 'custom-columns=OWNER:.metadata.ownerReferences[0].name,NODE:.spec.nodeName')
  for placed in $(echo "$pods" | awk -v name="$name" '$1 == name { pods[$2]++ } END { for (node in pods) print node "=" pods[node] }'); do
    node=${placed%=*}
    description=$(kubectl describe node "$node") || true
    case $description in
      *'Allocated resources'*) ;;
      *) unchecked="$unchecked the room on the node $node;" && continue ;;
    esac
    for resource in cpu memory; do
      request=$(read_patched "{$sidecar.resources.requests.$resource}")
      echo "$description" | has_room $resource "$request" "${placed#*=}" ||
        refuse "the node $node has no room for the $resource request of $request, so its member may stay Pending"
    done
  done
}

replicas=$(read_current '{.spec.replicas}')
pod_metadata=$(read_patched '{.spec.template.metadata}')
pod_spec=$(read_patched '{.spec.template.spec}')
unchecked=

check_ready
check_admission
check_quota
check_nodes
if [ -n "$unchecked" ]; then
  echo "no obstacle was found, but check this manually:${unchecked%;}" >&2
  exit 3
fi
echo "ok: the pods of $namespace/$name can restart with the sidecar"
