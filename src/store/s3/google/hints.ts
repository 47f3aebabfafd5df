/** Explains the faults of Google Cloud Storage in Google's terms. See "HTTP status and error codes for XML". */
import { GOOGLE_ENDPOINT, isGoogleEndpoint } from '../../../config/formats/store-address.ts';
import type { BucketConfig, GsStoreConfig } from '../../../config/types.ts';
import { certificateFaultOf } from '../../../util/net/tls-faults.ts';
import { command } from '../../../util/quote.ts';
import type { Diagnosis, FaultText } from '../../faults.ts';
import { maskQuery } from '../../../util/net/mask-query.ts';

export const SETTINGS_PERMISSION = 'storage.buckets.get (roles/storage.legacyBucketReader)';

/** Google's permissions for the requests that need these of AWS. */
const PERMISSIONS: Readonly<Record<string, string>> = {
  's3:DeleteObject': 'storage.objects.delete',
  's3:ListBucketVersions': 'storage.objects.list',
  's3:GetObjectRetention': 'storage.objects.get',
  's3:GetObjectLegalHold': 'storage.objects.get',
};

const SCOPE_HINT =
  'the token lacks the scope, whatever the roles allow: give the VM or the node pool the access scope cloud-platform or devstorage.read_write, or use Workload Identity';
const KMS_HINT =
  'check that the Cloud KMS key is enabled and in the location of the bucket, and that the Cloud Storage service agent has roles/cloudkms.cryptoKeyEncrypterDecrypter on it: `gcloud storage service-agent --authorize-cmek=KEY`';
const CUSTOMER_KEY_HINT = '`customerKey` of this store must be the key with which the object was written, or unset if there was none';
const PERIMETER_HINT = 'a VPC Service Controls perimeter blocks this host or identity: add an ingress rule for it';
const BILLING_HINT = 'check the billing account of the project, and that the account is not disabled';
const USER_PROJECT_HINT =
  'set GOOGLE_CLOUD_QUOTA_PROJECT to the project that pays for the requests. The account needs roles/serviceusage.serviceUsageConsumer there';

/** Whether the bucket is at Google, with a token or with an HMAC key. */
export function isAtGoogle(config: BucketConfig): boolean {
  return config.type === 'gs' || isGoogleEndpoint(config.endpoint);
}

/** Names a permission of AWS as the provider of the bucket does. All others that we ask for are about bucket settings. */
export function permissionName(config: BucketConfig, permission: string): string {
  return isAtGoogle(config) ? (PERMISSIONS[permission] ?? SETTINGS_PERMISSION) : permission;
}

export function describeGoogleFault(config: GsStoreConfig, diagnosis: Diagnosis, response: string): FaultText {
  const hint = googleHintFor(config, diagnosis);
  switch (diagnosis.fault) {
    case 'no-container':
      return { sentence: 'failed: the bucket does not exist', hint: 'create the bucket, or correct its name' };
    case 'tls':
      return { hint: certificateFaultOf(diagnosis.code, '--gs-cacert, or caFile of this store')?.hint };
    case 'login':
      return {
        sentence: `was denied: ${response}`,
        hint:
          hint ??
          `${maskQuery(config.endpoint ?? GOOGLE_ENDPOINT)} rejects even a new token: check that the account is enabled, and that no proxy removes the Authorization header`,
      };
    default:
      return { hint };
  }
}

/** Returns the hint for a response of Google. It applies to HMAC keys too. */
export function googleHintFor(
  { type, bucket }: BucketConfig,
  { fault, code, message }: Pick<Diagnosis, 'fault' | 'code' | 'message'>,
): string | undefined {
  if (code.startsWith('CloudKms') || (fault === 'denied' && /\bCloud KMS\b/.test(message))) return KMS_HINT;
  if (code.includes('CustomerEncryptionKey')) return CUSTOMER_KEY_HINT;
  if (code.endsWith('AccountProblem')) return BILLING_HINT;
  if (type === 'gs' && (code.startsWith('UserProject') || message.includes('serviceusage.services.use'))) return USER_PROJECT_HINT;
  if (fault !== 'denied') return undefined;
  // Only the details distinguish these causes from a missing role.
  if (/\bscope\(s\)|\bauthentication scopes\b/.test(message)) return SCOPE_HINT;
  if (code === 'SecurityPolicyViolated' || message.includes('vpcServiceControlsUniqueIdentifier')) return PERIMETER_HINT;
  const grant = command('gcloud', 'storage', 'buckets', 'add-iam-policy-binding', `gs://${bucket}`, '--role', 'roles/storage.objectUser');
  return `the account needs roles/storage.objectUser on the bucket: \`${grant} --member PRINCIPAL\`. A new role can take minutes to take effect`;
}
