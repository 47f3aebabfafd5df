/**
 * Implements `restore --plan --platform statefulset`: reads the Kubernetes manifest, and collects what the Jobs need to
 * read the backup.
 */
import { createReadStream } from 'node:fs';
import { resolve } from 'node:path';
import { addAbortSignal } from 'node:stream';
import { readFailure } from '../../config/load/file-access.ts';
import { flagName } from '../../config/options/option.ts';
import { OPTIONS } from '../../config/options/table.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { refused, usageError } from '../../errors.ts';
import { listOf, textOf } from '../../kubernetes/json.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import { MAX_MANIFEST_BYTES, readManifests } from '../../kubernetes/read-yaml.ts';
import { viaKubectlExec } from '../../platform/statefulset/hosts.ts';
import { type EtcdStatefulSet, findEtcdStatefulSet, podOf, unitOf } from '../../platform/statefulset/read.ts';
import { pushAll } from '../../util/values.ts';
import { command } from '../../util/quote.ts';
import { type FoundMembers, membersOf, refuseUnstartable, targetsOf } from '../../restore/plan/statefulset/members.ts';
import { SECRETS_MOUNT_PATH } from '../../restore/plan/statefulset/job-manifest.ts';
import { planStatefulSet } from '../../restore/plan/statefulset/plan.ts';
import type { JobInput, StatefulSetInput, WardenContainer } from '../../restore/plan/statefulset/types.ts';
import { findWardenContainer } from '../../restore/plan/statefulset/jobs.ts';
import type { PlanInput } from '../../restore/plan/types.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from '../../restore/prepare/prepare.ts';
import type { RestoreInvocation } from './flags.ts';
import { commandBuilderFor } from './commands.ts';
import { givenFlags, ETCD_ACCESS_FLAGS, BACKUP_READ_FLAGS } from '../../suggest/given-flags.ts';
import { backupsReadBy, type PortableSource, readPortableSource, TRANSFER_FLAGS } from '../../restore/flows/portable-source.ts';
import { withQueryPlaceholders } from '../../util/net/mask-query.ts';
import { decodeText } from '../../util/decode-text.ts';

export interface GivenStatefulSet {
  /** The StatefulSet as `NAMESPACE/NAME`. */
  readonly unit: string;
  /** A separate etcd-warden workload, whose manifest determines how the Jobs read the backup. */
  readonly beside: string | undefined;
  /** @throws WardenError `usage` if the manifest lacks required information, `refused` if the pods could not start afterwards */
  podRestoreFor(restoreOptions: RestoreOptions): PodRestore;
}

interface PodRestore {
  readonly restoreOptions: RestoreOptions;
  /** @throws WardenError `refused` if no pod can read the backup */
  plannerFor(settings: ClusterConfig | undefined, prepared: PreparedRestore, inputs: RestoreInputs): Promise<PlanInput['planPods']>;
}

type ManifestContents = Pick<JobInput, 'set' | 'warden' | 'image'>;

const MANIFEST_HINT = 'add `--manifest -` to the same command, and pipe `kubectl get statefulset NAME -n NAMESPACE -o yaml` into it';

/** @throws WardenError `usage` */
export async function readStatefulSet(invocation: RestoreInvocation): Promise<GivenStatefulSet> {
  const objects = await loadManifests(invocation);
  return statefulSetOf(invocation, objects, findEtcdStatefulSet(objects));
}

/**
 * @param objects may contain an etcd-warden workload
 * @throws WardenError `usage`
 */
export function statefulSetOf(invocation: RestoreInvocation, objects: readonly JsonObject[], set: EtcdStatefulSet): GivenStatefulSet {
  const found = contentsOf(objects, set, invocation.options.image);
  return {
    unit: unitOf(found.set),
    beside: found.warden?.isSidecar === false ? found.warden.workload : undefined,
    podRestoreFor(restoreOptions) {
      const members = membersFor(restoreOptions, found.set);
      return {
        restoreOptions: optionsForPods(restoreOptions, found.set, members),
        async plannerFor(settings, prepared, inputs) {
          const portable = await readPortableSource(invocation, settings, backupsReadBy(prepared, inputs));
          refuseUnreadable(prepared, inputs, found.warden);
          const pods: StatefulSetInput = {
            ...jobInputOf(invocation, found, { ...portable, flags: withQueryPlaceholders(portable.flags) }),
            ...members,
            image: found.image,
            owner: prepared.request.owner,
            backup: viaKubectlExec(unitOf(found.set), commandBuilderFor(invocation)('backup')),
          };
          return (input) => planStatefulSet(input, pods);
        },
      };
    },
  };
}

async function loadManifests(invocation: RestoreInvocation): Promise<JsonObject[]> {
  const { context } = invocation;
  const files = invocation.options.manifest ?? [];
  const platform = invocation.options.platform ?? 'auto';
  if (!/^(?:auto|statefulset)$/i.test(platform))
    throw usageError(`--manifest does not work with --platform ${platform}`, '--manifest is for etcd in a StatefulSet: omit --platform');
  if (files.length === 0) throw usageError('a plan for a StatefulSet requires its manifest', MANIFEST_HINT);
  const objects: JsonObject[] = [];
  for (const file of files)
    pushAll(objects, readManifests(await readManifestText(file, context.signal), file === '-' ? 'standard input' : file));
  return objects;
}

/** @throws WardenError `usage` */
function contentsOf(objects: readonly JsonObject[], set: EtcdStatefulSet, named: string | undefined): ManifestContents {
  const warden = findWardenContainer(objects, set);
  const image = named ?? warden?.image;
  if (image === undefined || image === '')
    throw usageError(
      'no etcd-warden container was found with the StatefulSet, so the image that works on its volumes is unknown',
      'specify it with --image REGISTRY/etcd-warden:VERSION (docs/guides/kubernetes.md explains how to build it), or add the manifest of an etcd-warden Deployment in the same namespace',
    );
  return { set, warden, image };
}

async function readManifestText(file: string, signal: AbortSignal): Promise<string> {
  if (file === '-' && process.stdin.isTTY) throw usageError('standard input is a terminal, not a manifest', MANIFEST_HINT);
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    const input = file === '-' ? process.stdin : createReadStream(file);
    for await (const chunk of addAbortSignal(signal, input)) {
      chunks.push(chunk as Buffer);
      bytes += (chunk as Buffer).length;
      if (bytes > MAX_MANIFEST_BYTES) break;
    }
  } catch (error) {
    signal.throwIfAborted();
    throw usageError(`the manifest ${file} cannot be read: ${readFailure(error)}`);
  }
  if (bytes > MAX_MANIFEST_BYTES)
    throw usageError(
      `${file} is larger than ${MAX_MANIFEST_BYTES / 2 ** 20} MiB`,
      'pass only the etcd StatefulSet: kubectl get statefulset NAME -n NAMESPACE -o yaml',
    );
  return decodeText(Buffer.concat(chunks));
}

export function membersFor(restoreOptions: RestoreOptions, set: EtcdStatefulSet): FoundMembers {
  if ('member' in restoreOptions.source || 'file' in restoreOptions.source) {
    const file = 'file' in restoreOptions.source ? restoreOptions.source.file : 'FILE';
    const store = `\`${command('etcd-warden', 'import', file, '--to', 's3://BUCKET/PREFIX')}\``;
    throw refused(
      'the data exists only on this host, where the pods cannot read it',
      `import it into a store that the pods can read: ${store}${'file' in restoreOptions.source ? '' : ', after `etcd-warden export DIRECTORY FILE`'}`,
    );
  }
  const { members, dataDir, walDir } = restoreOptions;
  const found = membersOf(set, { initialCluster: members.initialCluster, dataDir, walDir });
  refuseUnstartable(set, found.members.length);
  return found;
}

function optionsForPods(restoreOptions: RestoreOptions, set: EtcdStatefulSet, { members, initialCluster }: FoundMembers): RestoreOptions {
  return {
    ...restoreOptions,
    platform: 'statefulset',
    members: { ...restoreOptions.members, initialCluster },
    etcdVersion: restoreOptions.etcdVersion ?? set.release,
    purpose: { kind: 'pod-plan', targets: targetsOf(members), quotaSetting: podOf(set, '0').setting('quota-backend-bytes') },
  };
}

export function jobInputOf(
  invocation: RestoreInvocation,
  { set, warden }: Omit<ManifestContents, 'image'>,
  portable: PortableSource,
): Omit<JobInput, 'members' | 'owner' | 'image'> {
  const { options } = invocation;
  const files = new Map<string, string>();
  const flags = inPod(readFlags(invocation, warden, portable), files);
  const access = inPod(givenFlags(options, 'cluster', ETCD_ACCESS_FLAGS, { directory: process.cwd(), stores: [] }), files);
  const secrets = { secret: options.credentials, files: [...files].map(([key, path]) => ({ key, path })) };
  return { set, warden, azureIdentity: portable.azureIdentity, flags, access, ...secrets };
}

/** The etcd-warden container has its own configuration, with its own stores and keys. */
function readFlags({ options, loaded }: RestoreInvocation, warden: WardenContainer | undefined, portable: PortableSource): string[] {
  const given = { directory: process.cwd(), stores: [] };
  if (warden !== undefined && loaded.selected.from.length === 0)
    return [
      '--config',
      warden.config,
      ...givenFlags(options, 'call', ['cluster', 'include-deleted'], given),
      ...givenFlags(options, 'cluster', BACKUP_READ_FLAGS, given),
      ...(options.acceptUnsigned === true ? ['--accept-unsigned'] : []),
    ];
  return [
    ...portable.flags,
    ...givenFlags(options, 'store', TRANSFER_FLAGS, given),
    ...portable.secrets.flatMap(({ flag, secret: { file } }) => (file === undefined ? [] : [flag, file])),
    '--state-dir',
    '/tmp/etcd-warden',
  ];
}

const FILE_FLAGS: ReadonlySet<string> = new Set(
  [OPTIONS.cluster, OPTIONS.s3, OPTIONS.gs, OPTIONS.azure]
    .flat()
    .flatMap((option) => (option.format === 'file' ? (flagName(option) ?? []) : [])),
);

/** This flag accepts either keys or key files. */
const KEYS_OR_FILE = 'signing-trusted';

/** @param files receives the local files that the flags refer to */
function inPod(flags: readonly string[], files: Map<string, string>): string[] {
  return flags.map((arg, index) => {
    const flag = flags[index - 1]?.replace(/^--/, '') ?? '';
    if (arg.startsWith('--') || !(FILE_FLAGS.has(flag) || (flag === KEYS_OR_FILE && /^\.{0,2}\//.test(arg)))) return arg;
    // A flag can be repeated.
    const key = files.has(flag) ? `${flag}-${index}` : flag;
    files.set(key, resolve(arg));
    return `${SECRETS_MOUNT_PATH}/${key}`;
  });
}

/** A directory that the etcd-warden container mounts is also readable in a Job. */
function refuseUnreadable({ request: { source } }: PreparedRestore, { stores }: RestoreInputs, warden: WardenContainer | undefined): void {
  const names = source.backup?.copies.filter(({ data }) => data === 'present').map(({ store }) => store) ?? [];
  const holding = stores.filter(({ name }) => names.includes(name));
  const mounts = listOf(warden?.container.volumeMounts).map((mount) => textOf(mount?.mountPath));
  const isReadable = holding.some(
    ({ kind, location }) => kind !== 'local' || mounts.some((path) => path !== '' && `${location}/`.startsWith(`${path}/`)),
  );
  if (holding.length === 0 || isReadable) return;
  throw refused(
    `the pods cannot read ${holding[0]!.location}, a directory on this host, and no other store has ${source.name}`,
    `copy the backup to a store that the pods can reach: \`${command('etcd-warden', 'copy', source.name, '--from', holding[0]!.location, '--to', 's3://BUCKET/PREFIX')}\``,
  );
}
