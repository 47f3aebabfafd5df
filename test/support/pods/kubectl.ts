/**
 * A `kubectl` wrapper for tests. The real kubectl handles everything except `exec` and `logs`, which need a kubelet and
 * instead read the files that the test writes for each pod.
 */
import { quote } from '../../../src/util/quote.ts';

/**
 * In `shown`, each pod has a directory with `default` (a container name), `CONTAINER.log` and `CONTAINER.exec` (a
 * command line). A symlink `KIND-NAME` points from a Job or StatefulSet to its newest pod.
 */
export function kubectlScript(real: string, shown: string): string {
  return `#!/bin/sh
shown=${quote(shown)}
verb=
skip=
for word; do
  if [ -n "$skip" ]; then skip=; continue; fi
  case $word in
    -n | --namespace) skip=1 ;;
    -*) ;;
    *) verb=$word; break ;;
  esac
done
case $verb in exec | logs) ;; *) exec ${quote(real)} "$@" ;; esac
target=
container=
follow=
while [ $# -gt 0 ]; do
  case $1 in
    --) shift; break ;;
    -n | --namespace) shift ;;
    -c | --container) container=$2; shift ;;
    --container=*) container=\${1#*=} ;;
    -f | --follow) follow=1 ;;
    -* | "$verb") ;;
    *) target=$1 ;;
  esac
  shift
done
target=$(printf %s "$target" | sed 's#^pods*/##; s#^jobs*\\(\\.batch\\)*/#job-#; s#^\\(sts\\|statefulsets*\\(\\.apps\\)*\\)/#statefulset-#')
pod=$shown/$target
if [ ! -d "$pod" ]; then echo "Error from server (NotFound): pods \\"$target\\" not found" >&2; exit 1; fi
container=\${container:-$(cat "$pod/default")}
if [ "$verb" = logs ]; then
  while [ -n "$follow" ] && [ ! -e "$pod/ended" ]; do sleep 0.1; done
  exec cat "$pod/$container.log"
fi
. "$pod/$container.exec"
`;
}
