/** Adapts a plan that is printed in a pod to the hosts where it runs. They have neither the pod's configuration nor its Secrets. */
import { FROM_ENVIRONMENT } from '../../config/store-secrets.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { KEYS_DIR } from '../plan/commands.ts';
import type { PlanInput } from '../plan/types.ts';
import type { PreparedRestore, RestoreInputs } from '../prepare/prepare.ts';
import { backupsReadBy, type GivenSettings, readPortableSource } from './portable-source.ts';
import { withQueryPlaceholders } from '../../util/net/mask-query.ts';

export async function adaptToHosts(
  input: PlanInput,
  given: GivenSettings,
  settings: ClusterConfig | undefined,
  prepared: PreparedRestore,
  inputs: RestoreInputs,
): Promise<PlanInput> {
  const { source, platform, targets } = input;
  // A plain etcd at this address runs in the pod itself. With the host network, a node's etcd has the pod's address too.
  if (source.kind !== 'backup' || (platform === 'plain' && targets.some(({ here }) => here === true))) return input;
  const { flags, stores, secrets } = await readPortableSource(given, settings, backupsReadBy(prepared, inputs));
  const keys = new Set([
    ...secrets.map(({ credential }) => credential),
    ...stores.flatMap(({ type }) =>
      Object.entries(FROM_ENVIRONMENT[type]).flatMap(([name, variable]) => (process.env[variable] ? name : [])),
    ),
  ]);
  const keyFile = (name: string): string => (keys.add(name), `${KEYS_DIR}/${name}`);
  const sourceFlags = withQueryPlaceholders(flags).map((arg, index) =>
    flags[index - 1]?.endsWith('-cacert') === true ? keyFile(flags[index - 1]!.slice(2)) : arg,
  );
  const own = certificatesOnHost(input, settings);
  const { tls, user } = settings ?? {};
  const certificates = own ?? {
    ca: tls?.caFile && keyFile('etcd-ca.crt'),
    cert: tls?.certFile && keyFile('etcd-client.crt'),
    key: tls?.keyFile && keyFile('etcd-client.key'),
  };
  const access = {
    cacert: certificates.ca,
    cert: certificates.cert,
    key: certificates.key,
    'tls-server-name': tls?.serverName,
    user,
    'password-file': user === undefined || settings?.password === undefined ? undefined : keyFile('etcd-password'),
  };
  return {
    ...input,
    source: { ...source, stores: source.stores.map((store) => ({ ...store, local: false })) },
    targets: targets.map((target) => ({ ...target, here: false, occupied: undefined })),
    sourceFlags,
    peers: undefined,
    accessFlags: [
      ...Object.entries(access).flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}`, value])),
      ...(tls?.insecureSkipVerify === true ? ['--insecure-skip-tls-verify'] : []),
    ],
    configFile: undefined,
    fromPod: {
      keys: [...keys],
      volumes: source.stores.flatMap(({ local, address }) => (local ? address : [])),
      certificates: own === undefined ? [] : [own.ca, own.cert, own.key],
    },
  };
}

/** A pod that reaches etcd on the loopback address runs on a member's node, and mounts the certificates at the paths of that node. */
function certificatesOnHost(
  { platform }: PlanInput,
  settings: ClusterConfig | undefined,
): { ca: string; cert: string; key: string } | undefined {
  const { certificates } = PLATFORM_TABLE[platform];
  if (certificates === undefined || settings === undefined || !areLocal(settings.endpoints)) return certificates;
  const { caFile = certificates.ca, certFile = certificates.cert, keyFile = certificates.key } = settings.tls;
  return { ca: caFile, cert: certFile, key: keyFile };
}
