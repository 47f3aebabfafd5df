/** Reads the settings of the AWS tools: the environment first, then the profile in the shared files. */
import { homedir } from 'node:os';
import { join } from 'node:path';
import { loadSharedConfigFiles } from '@smithy/core/config';
import type { S3StoreConfig } from '../../config/types.ts';
import type { CaBundle } from '../http-agent.ts';
import { orUndefined } from '../../util/values.ts';

export interface SharedSettings {
  /** Undefined unless the user has named a profile. */
  readonly profile: string | undefined;
  /** The settings of the profile, or of the default profile. Undefined if it does not exist. */
  readonly section: Readonly<Record<string, string | undefined>> | undefined;
  readonly region: string | undefined;
  readonly endpoint: string | undefined;
  readonly caBundle: CaBundle | undefined;
  /** Undefined for `auto`. */
  readonly pathStyle: boolean | undefined;
  readonly fips: boolean;
  readonly dualStack: boolean;
  readonly accelerate: boolean;
}

export function sharedFiles(env: NodeJS.ProcessEnv = process.env): { readonly filepath: string; readonly configFilepath: string } {
  ensureHome();
  return {
    filepath: expandHome(env['AWS_SHARED_CREDENTIALS_FILE'] || '~/.aws/credentials'),
    configFilepath: expandHome(env['AWS_CONFIG_FILE'] || '~/.aws/config'),
  };
}

/** @param configured the `profile` option of the store */
export async function readSharedSettings(configured: string | undefined, env: NodeJS.ProcessEnv = process.env): Promise<SharedSettings> {
  const { configFile, credentialsFile } = await loadSharedConfigFiles({ ...sharedFiles(), ignoreCache: true });
  // The SDK does not know the CLI's AWS_DEFAULT_PROFILE, and prefers any profile to access keys in the environment.
  const profile = configured ?? (env['AWS_PROFILE'] || (env['AWS_ACCESS_KEY_ID'] ? undefined : env['AWS_DEFAULT_PROFILE']) || undefined);
  const name = profile ?? (env['AWS_DEFAULT_PROFILE'] || 'default');
  const own = { ...credentialsFile[name], ...configFile[name] };
  const services = own['services'] === undefined ? undefined : configFile[`services.${own['services']}`];
  const isOn = (...values: readonly (string | undefined)[]): boolean => values.find(Boolean)?.toLowerCase() === 'true';
  const ignored = isOn(env['AWS_IGNORE_CONFIGURED_ENDPOINT_URLS'], own['ignore_configured_endpoint_urls']);
  const bundles = [
    { from: 'AWS_CA_BUNDLE', path: env['AWS_CA_BUNDLE'] },
    { from: `ca_bundle of profile ${name}`, path: own['ca_bundle'] },
  ];
  const bundle = bundles.find(({ path }) => path);
  const style = own['s3.addressing_style']?.toLowerCase();
  return {
    profile,
    section: name in credentialsFile || name in configFile ? own : undefined,
    region: env['AWS_REGION'] || env['AWS_DEFAULT_REGION'] || own['region'] || undefined,
    endpoint: ignored
      ? undefined
      : env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL'] || services?.['s3.endpoint_url'] || own['endpoint_url'] || undefined,
    caBundle: bundle && { from: bundle.from, path: expandHome(bundle.path!) },
    pathStyle: style === 'path' ? true : style === 'virtual' ? false : undefined,
    fips: isOn(env['AWS_USE_FIPS_ENDPOINT'], own['use_fips_endpoint']),
    dualStack: isOn(env['AWS_USE_DUALSTACK_ENDPOINT'], own['s3.use_dualstack_endpoint'], own['use_dualstack_endpoint']),
    accelerate: isOn(own['s3.use_accelerate_endpoint']),
  };
}

export function isPathStyle({ endpoint, pathStyle, isPathStyleSet }: S3StoreConfig, shared: SharedSettings): boolean {
  if (isPathStyleSet === true) return pathStyle;
  // Few servers other than AWS have a host name for each bucket.
  return shared.pathStyle ?? (pathStyle || (endpoint === undefined && shared.endpoint !== undefined));
}

/**
 * `homedir()` throws without HOME for a user that the user database lacks, such as a dynamic user without nss-systemd.
 * The SDK calls it too, even if it is given both files.
 */
function ensureHome(): void {
  if (orUndefined(homedir) === undefined) process.env['HOME'] = '/';
}

function expandHome(path: string): string {
  return path.startsWith('~/') ? join(homedir(), path.slice(2)) : path;
}
