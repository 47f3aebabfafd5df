/** The settings of each provider that have no option, so that the service gets them as environment variables. */
export const PROVIDER_VARIABLES: Readonly<Record<'s3' | 'gs' | 'azure', readonly string[]>> = {
  s3: ['AWS_USE_FIPS_ENDPOINT', 'AWS_USE_DUALSTACK_ENDPOINT'],
  gs: ['GCE_METADATA_HOST', 'GCE_METADATA_IP', 'GOOGLE_CLOUD_QUOTA_PROJECT', 'GOOGLE_EXTERNAL_ACCOUNT_ALLOW_EXECUTABLES'],
  azure: ['AZURE_TENANT_ID', 'AZURE_CLIENT_ID', 'AZURE_CLIENT_SECRET', 'AZURE_AUTHORITY_HOST'],
};
