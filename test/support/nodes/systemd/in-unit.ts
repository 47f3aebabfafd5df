/** Runs a command of etcd-warden with the user, the sandbox and the credentials of the installed daemon. */
import type { SystemdHost } from './host.ts';

const DROP_IN = '/run/systemd/system/etcd-warden.service.d/one-command.conf';
const OUTPUT = '/run/one-command.out';

/** The daemon must not run. @returns the standard output, whatever the exit code is */
export async function runInUnit(host: SystemdHost, args: string): Promise<string> {
  const lines = ['[Service]', 'Type=oneshot', 'Restart=no', 'WatchdogSec=0', 'ExecStart=', `ExecStart=-etcd-warden ${args}`];
  await host.write(DROP_IN, [...lines, `StandardOutput=truncate:${OUTPUT}`, 'StandardError=journal', ''].join('\n'));
  const output = await host.sh(`systemctl daemon-reload; systemctl start etcd-warden; rm ${DROP_IN}; cat ${OUTPUT}`);
  if (output === '') throw new Error(`${args} printed nothing in the unit:\n${await host.journal('etcd-warden')}`);
  return output;
}
