/** Runs etcd as a Docker container. Docker cannot change the settings of a container, so an operator recreates it for that. */
import { rm } from 'node:fs/promises';
import { makeDirectory, writeAtomically, writeWithMode } from '../../disk/small-file.ts';
import { asError } from '../../errors.ts';
import { partOf, textOf } from '../../kubernetes/json.ts';
import { command } from '../../util/quote.ts';
import { type Hold, holdPathOf, readHold, restartPolicyOf } from '../attempts/container-holds.ts';
import { JOURNAL_DIRECTORY } from '../attempts/journals.ts';
import { type ContainerFiles, findContainer, listContainers } from '../instances/containers.ts';
import type { Launch } from '../instances/types.ts';
import { serviceCommands } from '../platform-table.ts';
import { runHostCommand, runTool } from '../start/tools.ts';
import { missingChangesOf, type OperatedEtcd, type Operator, operatorService, withoutSecrets } from './operator.ts';
import type { EtcdService } from './types.ts';

const LOG_LINES = 400;
/** Docker's default of 10 s would kill a leader that is still handing over. */
const STOP_SECONDS = 60;

export function containerService(name: string, etcd: OperatedEtcd, operator: Operator): EtcdService {
  const process = operatorService(etcd, operator);
  const isRunning = async (): Promise<boolean> => (await findContainer(name))?.isRunning === true;

  /** A start script hides the settings, so then they are those of the process. */
  async function readLaunch(signal: AbortSignal): Promise<Launch> {
    const defined = (await listContainers('/')).find(({ unit }) => unit === name)?.next;
    return defined?.complete === true ? withoutSecrets(defined) : process.readLaunch(signal);
  }

  return {
    ...process,
    commands: { ...serviceCommands('docker', name), log: command('docker', 'logs', name) },
    async findObstacle(signal) {
      const found = await runHostCommand('docker', ['version', '--format', '{{.Server.Version}}'], signal).catch(asError);
      signal.throwIfAborted();
      return found instanceof Error ? `Docker cannot stop and start ${etcd.label}: ${found.message}` : undefined;
    },
    isStarted: async (signal) => (await isRunning()) || process.isStarted(signal),
    readLaunch,
    hold: (signal) => hold(name, signal),
    release: (signal) => releaseContainer(name, signal),
    async stop(signal) {
      await hold(name, signal);
      const wasRunning = await isRunning();
      if (wasRunning) await docker(['stop', '-t', String(STOP_SECONDS)], name, signal);
      // A unit may start it again. Another container, or a process of the host, may use the same data.
      if (wasRunning || (await process.isStarted(signal))) await process.stop(signal);
    },
    async start(signal, changes = []) {
      const container = await findContainer(name);
      const launch = await readLaunch(signal);
      if (container === undefined || missingChangesOf(launch, changes).length > 0) {
        const request = {
          ...etcd,
          launch: { ...etcd.launch, settings: launch.settings },
          startAdvice: recreationAdviceOf(name, container),
        };
        await operatorService(request, operator).start(signal, changes);
        return releaseContainer(name, signal);
      }
      await releaseContainer(name, signal);
      await docker(['start'], name, signal);
    },
    async findExit(sinceMs, signal) {
      const container = await findContainer(name);
      const isRestarting = partOf(container?.config, 'State', 'Restarting') === true;
      if (container?.isRunning === true && !isRestarting) return undefined;
      const exit = await process.findExit(sinceMs, signal);
      return exit && `${exit}${isRestarting ? ', and Docker keeps restarting it' : ''}`;
    },
    async readLog(signal, sinceMs) {
      const since = sinceMs === undefined ? [] : ['--since', String(sinceMs / 1000)];
      const { stdout, stderr } = await runTool(['docker', 'logs', '--tail', String(LOG_LINES), ...since, '--', name], signal);
      return `${stdout}${stderr}`.trimEnd().split('\n');
    },
  };
}

function docker(args: readonly string[], container: string, signal: AbortSignal): Promise<string> {
  return runHostCommand('docker', [...args, '--', container], signal);
}

function recreationAdviceOf(name: string, container: ContainerFiles | undefined): string {
  const service = textOf(partOf(container?.config, 'Config', 'Labels', 'com.docker.compose.service'));
  if (service === '') return `For that, create the container ${name} again, with the same volumes.`;
  return `For that, edit its Compose file, and run: ${command('docker', 'compose', 'up', '--detach', '--no-deps', service)}`;
}

/** With a restart policy, a reboot would start etcd on old or unfinished data. */
async function hold(name: string, signal: AbortSignal): Promise<void> {
  const container = await findContainer(name);
  const restartPolicy = container && restartPolicyOf(container);
  if (container === undefined || restartPolicy === undefined) return;
  const text = JSON.stringify({ containerId: container.id, restartPolicy } satisfies Hold);
  await makeDirectory(JOURNAL_DIRECTORY, 0o700);
  await writeAtomically(holdPathOf(name), (temporary) => writeWithMode(temporary, text, 0o600));
  await docker(['update', '--restart', 'no'], name, signal);
}

/** A container that was created again has its own policy. */
export async function releaseContainer(name: string, signal: AbortSignal): Promise<void> {
  const held = await readHold(name);
  if (held === undefined) return;
  if ((await findContainer(name))?.id === held.containerId) await docker(['update', '--restart', held.restartPolicy], name, signal);
  await rm(holdPathOf(name), { force: true });
}
