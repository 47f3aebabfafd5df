/** Says which cluster a command is about to change. */
import type { LoadedConfig } from '../../config/load/load.ts';
import { findEndpointsWarning, targetText } from '../../installed/endpoints-variable.ts';
import type { Reporter } from './reporter.ts';
import type { CommandRequest } from './request.ts';

const VARIABLE = 'ETCDCTL_ENDPOINTS';

export async function reportTarget(request: CommandRequest, loaded: LoadedConfig, reporter: Reporter, signal: AbortSignal): Promise<void> {
  const { definition, env, json, isDaemon } = request;
  const { config, selected, origins } = loaded;
  const clusters = Object.values(config.clusters).filter(({ name }) => name === (selected.cluster ?? name));
  const [first] = clusters;
  // The command itself asks for --cluster.
  const isAmbiguous = clusters.length > 1 && !isDaemon;
  if (first === undefined || isAmbiguous) return;
  const origin = origins[`clusters.${first.name}.endpoints`];
  // The command line already shows the target.
  if (origin?.kind === 'flag') return;

  // The daemon's log names its clusters, and `recover` names the member that it finds on this host.
  const namesTargetItself = isDaemon || definition.name === 'recover';
  if (!json && !namesTargetItself) reporter.setTarget(targetText(first));

  const isOverruled = origin?.kind === 'file' || (origin?.kind === 'environment' && origin.name !== VARIABLE);
  const variable = env[VARIABLE]?.trim() ?? '';
  if (isOverruled && variable !== '') reporter.warn(await findEndpointsWarning(variable, clusters, signal));
}
