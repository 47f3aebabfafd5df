/** Plans copy files with `ssh HOST COMMAND`. There is no sshd: the request goes to a process of that host through the shared files. */
import type { Host } from './host.ts';
import { SHARED } from './network.ts';

/** A script that serves in the background. It needs the host's disk in `$DISK`. */
export const SSH_SERVER = `
  serve_ssh() {
    while read -r request; do
      (set +e; bash -c "$(cat $request/command)" <$request/in >$request/out 2>$request/err; echo $? >$request/code) &
    done <>$DISK.ssh
  }
  rm -f $DISK.ssh
  mkfifo $DISK.ssh
  serve_ssh &`;

export const SSH_CLIENT = `#!/bin/bash
host=\${1#root@}
shift
disk=$(grep -lwF -e "$host" ${SHARED}/hosts/*/etc/hosts)
disk=\${disk%/etc/hosts}
[ -e "$disk.pid" ] || { echo "ssh: connect to host $host port 22: No route to host" >&2; exit 255; }
request=$(mktemp -d ${SHARED}/ssh.XXXXXX)
trap 'rm -r $request' EXIT
echo "$*" >$request/command
if [ -t 0 ]; then :; else cat; fi >$request/in
echo $request >$disk.ssh
until [ -s $request/code ]; do sleep 0.1; done
cat $request/out
cat $request/err >&2
exit "$(cat $request/code)"
`;

/** Kubernetes nodes have `ssh` from the start. This gives it to other hosts, until they are powered off. */
export async function connectWithSsh(hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) {
    await host.write(`${host.disk}/etc/hosts`, `${host.address} ${host.name}\n`);
    await host.write('/usr/local/bin/ssh', SSH_CLIENT, '755');
    await host.start(['bash', '-c', `${SSH_SERVER}\nwait`], `${host.disk}.ssh.log`, { DISK: host.disk });
  }
}
