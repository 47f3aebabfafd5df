/** Lets the commands of root reach the stores and receivers of the service. `sudo` drops the variables that `init` saved. */
import type { LoadedConfig } from '../config/load/load.ts';
import { lackingProviderVariablesOf } from '../init/store-variables.ts';
import { borrowNetworkVariables } from '../util/net/proxy.ts';
import { readInstalledUnits } from './units.ts';

/** Changes `env` in place, because the SDKs read `process.env` themselves. */
export async function borrowServiceEnvironment(file: string, { config, origins }: LoadedConfig, env: NodeJS.ProcessEnv): Promise<void> {
  const units = await readInstalledUnits(file);
  const unit = units.find(({ isEnabled }) => isEnabled) ?? units[0];
  const service = unit?.environment.outside ?? {};
  borrowNetworkVariables(service, env);
  // A flag can name any endpoint, which must not get a token of the service.
  const hasOnlyStoresOfFile = Object.keys(config.stores).every((name) => origins[`stores.${name}.type`]?.kind === 'file');
  if (hasOnlyStoresOfFile) Object.assign(env, lackingProviderVariablesOf(service, env));
}
