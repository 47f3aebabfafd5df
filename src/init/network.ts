/** Gives the service the proxy and the CAs of this shell. Stores, receivers and the heartbeat need them, also those that are added later. */
import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Environment } from '../config/load/given-values.ts';
import { readText } from '../platform/instances/files.ts';
import { pushAll } from '../util/values.ts';
import { CA_VARIABLES, lackingNetworkVariablesOf, NETWORK_VARIABLES, pickVariables, type Variables } from '../util/net/proxy.ts';
import { readUsedPath } from './directories.ts';
import type { Draft, StoreAccess } from './draft.ts';
import { DAEMON_UNIT, UNIT_DIRECTORY } from './installed-service.ts';
import { ENVIRONMENT_FILE, proxyWarningsOf, readUnitEnvironment, type UnitEnvironment } from './unit-environment.ts';
import { isHiddenBySandbox } from './units.ts';

export interface ServiceAccess extends StoreAccess {
  /** The names of credentials, by the environment variable that must have their path. */
  readonly credentialVariables: Variables;
  /** The drop-in of an earlier run names the file, even if the operator has since removed its variables. */
  readonly keepsEnvironmentFile: boolean;
}

/** @returns undefined unless `init` has set up this host before */
export async function readSavedEnvironment(): Promise<UnitEnvironment | undefined> {
  const dropIn = await readText(join(UNIT_DIRECTORY, `${DAEMON_UNIT}.d/init.conf`));
  return dropIn === undefined ? undefined : readUnitEnvironment(DAEMON_UNIT, [dropIn]);
}

/** @param saved `init` overwrites nothing, so a second run keeps to the variables of the first */
export async function addNetworkAccess(
  draft: Draft,
  stores: StoreAccess,
  env: Environment,
  saved: UnitEnvironment | undefined,
): Promise<ServiceAccess> {
  const wanted = pickVariables({ ...env, ...lackingNetworkVariablesOf(saved?.outside ?? {}, env) }, NETWORK_VARIABLES);
  const environment: Record<string, string> = {};
  const credentialVariables: Record<string, string> = {};
  const reads: string[] = [];
  const warnings = [...stores.warnings];

  for (const [name, value] of Object.entries(wanted)) {
    if (saved !== undefined && saved.inside[name] === undefined) {
      warnings.push(
        `init keeps its earlier drop-in, which lacks ${name}: if the service needs it, see docs/reference/systemd.md#proxy-and-private-ca`,
      );
    } else if (!CA_VARIABLES.includes(name)) {
      environment[name] = value;
    } else if (saved?.inside[name] !== value && (await needsCredential(resolve(value)))) {
      const credential = name.toLowerCase().replaceAll('_', '-');
      draft.files.set(credential, resolve(value));
      credentialVariables[name] = credential;
    } else {
      const paths = absolutePathsOf(value);
      environment[name] = paths.join(':');
      pushAll(reads, paths);
    }
  }

  const origin = saved === undefined ? 'this shell' : 'an earlier init';
  pushAll(warnings, proxyWarningsOf(environment, origin));
  const savedCas = CA_VARIABLES.filter((name) => name in environment || name in credentialVariables);
  for (const name of savedCas)
    warnings.push(
      `the service keeps ${name}=${wanted[name]} of ${origin}: to remove it, see docs/reference/systemd.md#proxy-and-private-ca`,
    );
  return {
    environment: { ...environment, ...stores.environment },
    credentialVariables,
    keepsEnvironmentFile: saved?.files.includes(ENVIRONMENT_FILE) === true,
    reads: [...reads, ...stores.reads],
    warnings,
  };
}

/** The service has another working directory. */
function absolutePathsOf(list: string): string[] {
  const paths = list.split(':').filter((path) => path !== '');
  return paths.map((path) => (path.startsWith('/') ? path : resolve(path)));
}

/** A bind mount would not open a file of root to the service, and would keep showing a file that has been replaced. */
async function needsCredential(path: string): Promise<boolean> {
  const found = await stat(path).catch(() => undefined);
  if (found?.isFile() !== true) return false;
  const isPublic = (found.mode & 0o004) !== 0;
  const target = await readUsedPath(path, false);
  return !isPublic || isHiddenBySandbox(target) || isHiddenBySandbox({ ...target, path });
}
