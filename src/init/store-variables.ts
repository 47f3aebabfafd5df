import { pickVariables, type Variables } from '../util/net/proxy.ts';

/** The settings of each provider that have no option, so that the service gets them as environment variables. */
export const PROVIDER_VARIABLES: Readonly<Record<'s3' | 'gs' | 'azure', readonly string[]>> = {
  s3: ['AWS_USE_FIPS_ENDPOINT', 'AWS_USE_DUALSTACK_ENDPOINT'],
  gs: ['GCE_METADATA_HOST', 'GCE_METADATA_IP', 'GOOGLE_CLOUD_QUOTA_PROJECT', 'GOOGLE_EXTERNAL_ACCOUNT_ALLOW_EXECUTABLES'],
  azure: ['AZURE_TENANT_ID', 'AZURE_CLIENT_ID', 'AZURE_CLIENT_SECRET', 'AZURE_AUTHORITY_HOST'],
};

/** The variables of one provider are never mixed: the secret of the service must not go to the authority of this shell. */
export function lackingProviderVariablesOf(service: Variables, own: NodeJS.ProcessEnv): Variables {
  const unset = Object.values(PROVIDER_VARIABLES).filter((names) => names.every((name) => own[name] === undefined));
  return pickVariables(service, unset.flat());
}
