/** Chooses the etcd that `init` sets up backups for. */
import { FILE_SETS } from '../config/formats/file-sets.ts';
import { type Environment, etcdctlGiven, type Flags, mergeGiven } from '../config/load/given-values.ts';
import { OPTIONS } from '../config/options/table.ts';
import { usageError, WardenError } from '../errors.ts';
import { listFlagFiles } from '../platform/instances/api-server.ts';
import { findLocalConnection } from '../platform/instances/connection.ts';
import { listInstances } from '../platform/instances/list.ts';
import type { EtcdInstance } from '../platform/instances/types.ts';
import { readUnitBinary, type UnitBinary } from '../platform/instances/units.ts';

export interface ChosenEtcd {
  /** Undefined if the endpoints are not those of an etcd on this host. */
  readonly name: string | undefined;
  /** Its addresses on this host. */
  readonly urls: readonly string[];
  readonly dataDir: string | undefined;
  readonly binary: UnitBinary | undefined;
  /** The preset of `backup.files` for its control plane. */
  readonly filesPreset: string | undefined;
  /** The connection flags that the operator has not given. */
  readonly flags: Flags;
}

export interface InitRequest {
  readonly flags: Flags;
  readonly env: Environment;
  /** Returns the operator's response, or the suggestion for an empty one. Undefined if there is nobody to prompt. */
  readonly ask: ((question: string, suggestion: string) => Promise<string>) | undefined;
}

const NOT_LOCAL: ChosenEtcd = { name: undefined, urls: [], dataDir: undefined, binary: undefined, filesPreset: undefined, flags: {} };

/** @throws WardenError `usage` if several run and nothing chooses; `unreachable` if all are stopped */
export async function chooseEtcd({ flags, env, ask }: InitRequest, signal: AbortSignal): Promise<ChosenEtcd> {
  const etcdctl = etcdctlGiven(OPTIONS.cluster, env, { problems: [], warnings: [] });
  const given = mergeGiven(OPTIONS.cluster, { etcdctl, env, flags });
  const endpoints = [given.get('endpoints')?.value ?? []].flat().flatMap((each) => String(each).split(','));
  const instances = await listInstances(signal);
  // Certificates would turn an endpoint without a scheme into https.
  const isPlain = ({ effective }: EtcdInstance): boolean =>
    effective.listenClientUrls.some((url) => url.startsWith('http:') && endpoints.some((each) => addressOf(each) === addressOf(url)));
  const running = await Promise.all(
    instances
      .filter((each) => each.running !== undefined)
      .map(async (instance) => ({ instance, ...(await findLocalConnection(instance, '/', isPlain(instance) ? false : undefined)) })),
  );
  type Found = (typeof running)[number];
  const serves = ({ instance: { effective }, connection }: Found, endpoint: string): boolean =>
    [...effective.clientUrls, ...(connection?.endpoints ?? [])].some((url) => addressOf(url) === addressOf(endpoint));
  let candidates = endpoints.length === 0 ? running : running.filter((found) => endpoints.some((endpoint) => serves(found, endpoint)));
  if (endpoints.length === 0 && running.length === 0 && instances.length > 0)
    throw new WardenError('unreachable', `no etcd is running on this host; stopped: ${instances.map(({ label }) => label).join(', ')}`, {
      hint: 'start it, or add --endpoints',
    });
  if (endpoints.length === 0 && running.length > 1) {
    const lines = running.map(
      ({ instance, connection }, index) => `${index + 1}: ${instance.label} at ${connection?.endpoints[0] ?? urlOf(instance)}`,
    );
    const chosen = running[Number(await ask?.(`${lines.join('\n')}\nEtcd to back up`, '1')) - 1];
    if (chosen === undefined)
      throw usageError(`several etcd instances run on this host (${lines.join('; ')})`, 'choose one with --endpoints');
    candidates = [chosen];
  }
  const [found, ...others] = candidates;
  if (found === undefined || others.length > 0) return { ...NOT_LOCAL, filesPreset: await findFilesPreset(endpoints, signal) };
  const { instance, connection, obstacle } = found;
  const hasTls = [...given.keys()].some((option) => option.startsWith('tls.'));
  if (connection === undefined && endpoints.length === 0)
    throw usageError(`cannot connect to the etcd on this host: ${obstacle}`, 'add --endpoints, and for TLS --cacert, --cert and --key');
  // The certificates of an instance go only to its own cluster.
  const usesOwnTls = !hasTls && endpoints.every((endpoint) => serves(found, endpoint));
  const urls = [...endpoints, ...instance.effective.clientUrls, ...(connection?.endpoints ?? [])];
  return {
    name: instance.label,
    urls,
    dataDir: instance.effective.dataDir,
    binary: await readUnitBinary(instance),
    filesPreset: Object.hasOwn(FILE_SETS, instance.platform) ? instance.platform : await findFilesPreset(urls, signal),
    flags: {
      ...(endpoints.length === 0 ? { endpoints: connection?.endpoints } : {}),
      ...(usesOwnTls ? { cacert: connection?.caFile, cert: connection?.certFile, key: connection?.keyFile } : {}),
    },
  };
}

/** The preset `kubeadm` follows the flags of the API server, so it also fits the control planes of other installers. */
async function findFilesPreset(urls: readonly string[], signal: AbortSignal): Promise<string | undefined> {
  const files = await listFlagFiles(urls, signal);
  return files.some(({ component }) => component === 'kube-apiserver') ? 'kubeadm' : undefined;
}

function urlOf({ effective }: EtcdInstance): string {
  return effective.clientUrls[0] ?? 'an unknown address';
}

export function addressOf(endpoint: string): string {
  return endpoint
    .trim()
    .toLowerCase()
    .replace(/^https?:\/\//, '')
    .replace(/^localhost:/, '127.0.0.1:')
    .replace(/\/$/, '');
}
