/** A real Alertmanager that notifies nobody. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { program } from '../../../tools/programs.ts';
import { freePorts, startProcess, until } from '../processes.ts';

interface Alert {
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
  readonly startsAt: string;
  readonly endsAt: string;
}

export async function startAlertmanager(directory: string, configFile = writeEmptyConfig(directory)) {
  const [port] = await freePorts(1);
  const server = startProcess(program('alertmanager'), [
    `--config.file=${configFile}`,
    `--storage.path=${join(directory, 'alertmanager')}`,
    `--web.listen-address=127.0.0.1:${port}`,
    '--cluster.listen-address=',
  ]);
  const url = `http://127.0.0.1:${port}`;
  const isReady = (): Promise<boolean> =>
    fetch(`${url}/-/ready`).then(
      ({ ok }) => ok,
      () => false,
    );
  await until(isReady, () => server.output());
  return {
    url,
    /** Returns the alerts that fire. */
    alerts: async () => (await (await fetch(`${url}/api/v2/alerts`)).json()) as Alert[],
    stop: () => server.stop(),
  };
}

function writeEmptyConfig(directory: string): string {
  const file = join(directory, 'alertmanager.yml');
  writeFileSync(file, 'route: {receiver: none}\nreceivers: [{name: none}]\n');
  return file;
}
