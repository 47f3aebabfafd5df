/** The steps that all modes share on a host, and what a failure says about that host. */
import { asError, errorDetails, ERRORS, WardenError } from '../errors.ts';
import { probePort } from '../etcd/cluster/address-probes.ts';
import { runHostCommand } from '../platform/start/tools.ts';
import { controlKubelet, locateManifest } from '../platform/service/static-pods.ts';
import type { HostStepName } from './decide/types.ts';
import { hasChangedHost } from './decide/progress.ts';
import { Refusal } from './decide/refusal.ts';
import { serviceOf, START_TIMEOUT_MS, startClients, stopClients } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import { type SavedJournal, saveJournal } from './journal.ts';
import { adaptCluster } from './kubeadm/adapt.ts';
import { waitForApiServer, waitForApiServerUnit } from './kubeadm/api-server.ts';
import type { StepWork } from './run/runner.ts';

/** It takes no signal, because it also reports after Ctrl-C. The probe has its own deadline. */
export async function describeEtcdState({ localUrl }: LocalMember): Promise<string> {
  return `etcd is ${(await probePort(localUrl, new AbortController().signal)) === 'open' ? 'running' : 'DOWN'} on this host`;
}

/** Its message says whether etcd is down. */
export class HostStateError extends WardenError {}

/**
 * Says whether etcd is down on this host, and how to go on.
 * @param journal undefined if no run is unfinished
 * @param hasBegun this command has run a step, so exit code 14, which promises that nothing was changed, is wrong
 */
export async function withHostState(
  error: unknown,
  member: LocalMember,
  journal: SavedJournal | undefined,
  hasBegun: boolean,
): Promise<HostStateError> {
  const { code, message, hint } = errorDetails(error);
  const isChanged = journal !== undefined && hasChangedHost(journal);
  const state = `${await describeEtcdState(member)}, ${isChanged ? 'where a recovery is unfinished' : 'and nothing was changed'}`;
  const undo = '`etcd-warden recover --undo`';
  const ways =
    journal?.state === 'undoing'
      ? `Run ${undo} again to continue`
      : `Run the same command again to continue, or ${undo} to go back${isChanged ? '' : ' on the hosts that have stopped'}`;
  const advice = error instanceof Refusal ? [hint] : [code === 'interrupted' ? undefined : hint, journal && ways];
  const isBrokenPromise = hasBegun && isChanged && ERRORS[code].exit === ERRORS.refused.exit;
  return new HostStateError(isBrokenPromise ? 'surprise' : code, `${message}; ${state}`, {
    hint: advice.filter(Boolean).join('. ') || undefined,
    cause: asError(error).cause,
  });
}

/** The steps that a rebuild, a join and an undo share. */
export function hostWorkOf({ platform, label, pods, units = [], dependents }: LocalMember): Record<HostStepName, StepWork<SavedJournal>> {
  const stopped = [label, ...dependents].join(', ');
  const controlPlane = [...pods, ...units];
  return {
    'stop-clients': {
      title: 'stop the control plane of this host',
      async run({ member }, { signal }) {
        await stopClients(member, signal);
        return [`stopped ${controlPlane.join(', ')}`];
      },
    },
    'stop-etcd': {
      title: platform === 'plain' ? `ask you to stop ${label}, if it runs` : `stop ${stopped}`,
      async run({ member }, context) {
        await serviceOf(member, context).stop(context.signal);
        return [`stopped ${stopped}`];
      },
    },
    'start-clients': {
      title: `start ${controlPlane.length > 0 ? 'the control plane of this host' : dependents.join(', ')}`,
      async run(journal, { signal, now }) {
        journal.clientsStartedMs ??= now().getTime();
        await saveJournal(journal);
        await startClients(journal.member, signal);
        // The undo of a new host has removed its manifests.
        const manifests = await Promise.all(pods.map(locateManifest));
        const started = [...pods.filter((_, index) => manifests[index] !== undefined), ...units, ...dependents];
        return started.length === 0 ? [] : [`started ${started.join(', ')}`];
      },
    },
    // The kubelet may have listed its pods from an API server of the old cluster. Its restart restarts no pod.
    'restart-kubelet': {
      title: `wait for the API server, ${units.length > 0 ? '' : "correct its kubelet access and the cluster's endpoint if needed, "}and restart the kubelet`,
      async run(journal, { signal }) {
        if (units[0] !== undefined) {
          const problem = await waitForApiServerUnit(units[0], signal);
          // 5: this host has no kubelet.
          await runHostCommand('systemctl', ['try-restart', '--no-block', 'kubelet'], signal, [5]);
          return [problem === undefined ? 'the API server responds' : { warning: problem }];
        }
        await waitForApiServer({ timeoutMs: START_TIMEOUT_MS, signal });
        const adapted = await adaptCluster(journal, signal);
        await controlKubelet('restart', signal);
        return [...adapted, 'the API server is ready, and the kubelet was restarted'];
      },
    },
  };
}
