/** Collects the input for a restore plan. */
import { resolve } from 'node:path';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { hex } from '../../etcd/ids.ts';
import { dataKey, manifestKey } from '../../format/object-keys.ts';
import { type MemberSetup, setupFor } from '../../platform/platform.ts';
import type { PlanInput, PlanSource, PlanStore } from '../plan/types.ts';
import { hasAuthentication } from '../prepare/old-tokens.ts';
import { newStagingDir } from '../build/paths.ts';
import { savedDataIn } from '../plan/staging.ts';
import type { Store } from '../../store/types.ts';
import { startQuotaOf } from './quota.ts';
import { waitingKeysOf } from '../prepare/lease-advice.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from '../prepare/prepare.ts';
import { isStandaloneContainer } from '../../util/container.ts';

/** The flags that the commands in a plan repeat. */
export interface PlanFlags {
  /** For reading the backup. */
  readonly source: readonly string[];
  /** For connecting to etcd. */
  readonly access: readonly string[];
  /** The certificates that were found on this host. Only the members of that cluster may get them. */
  readonly detectedTls: readonly string[];
  /** For signing the restore record. Only this host is known to have the key. */
  readonly signing: readonly string[];
  /** For a command that leads to a backup. */
  readonly backup: readonly string[];
}

export function planInputOf(
  options: RestoreOptions,
  prepared: PreparedRestore,
  inputs: RestoreInputs,
  flags: PlanFlags,
  context: JobContext,
): PlanInput {
  const { request, minor, builder, platform, everyTarget } = prepared;
  // If no peer URL belongs to this host, names may resolve differently here, so it is unknown which members are local.
  const hasLocalMember = everyTarget.some(({ here }) => here);
  const { peers, endpoints } = prepared.running.found;
  const stagingDir = newStagingDir();
  const source = planSource(options, prepared, inputs);
  const isSavedFirst = 'member' in options.source && options.source.member.planned;
  const omitted = new Set(prepared.replacement.omitted.map(({ name }) => name));
  const isOmitted = ({ member = '' }: MemberSetup): boolean => omitted.has(member) && !everyTarget.some((each) => each.member === member);
  const hasOwnSetup = platform.local?.some((setup) => !isOmitted(setup)) === true;
  const setups = hasOwnSetup ? platform.local?.filter((setup) => !isOmitted(setup)) : platform.local;
  return {
    time: context.now().toISOString(),
    stagingDir,
    source: isSavedFirst ? { ...source, name: savedDataIn(stagingDir) } : source,
    cluster: request.cluster,
    givenToken: prepared.givenToken,
    areIdsUnknown: isSavedFirst && request.cluster.members.length > 1,
    attempt: request.attempt,
    rejectsOldTokens: prepared.rejectsOldTokens,
    repeatsClusterId: repeatsClusterId(prepared),
    // Every host must apply the same changes.
    content: { ...request.content, revision: prepared.chosen?.recoveryPoint?.revision ?? request.content.revision },
    waitingKeys: waitingKeysOf(prepared.leases),
    login: inputs.access && { tls: inputs.access.tls, user: inputs.access.user },
    minor: minor.minor,
    minorReason: minor.reason,
    builder: { name: builder.name, reason: builder.reason },
    requestedBuilder: options.builder,
    platform: platform.platform,
    platformReason: platform.reason,
    isFromContainer: isStandaloneContainer(),
    unit: setups?.[0]?.unit ?? platform.unit,
    units: setups?.flatMap(({ unit }) => unit ?? []),
    omittedUnits: Object.fromEntries(platform.local?.filter(isOmitted).map(({ member, unit }) => [member, unit]) ?? []),
    apiServer: platform.apiServer,
    settings: platform.settings,
    quota: startQuotaOf(options, prepared),
    tlsFlags: Object.fromEntries(everyTarget.map(({ member }) => [member, setupFor(platform, member).tlsFlags])),
    form: platform.form,
    targets: everyTarget.map((target) => ({ ...target, here: hasLocalMember ? target.here : undefined })),
    oldMembers: prepared.summary?.members,
    replacement: prepared.replacement,
    livePeerUrls: [...peers.map(({ url }) => url), ...endpoints.flatMap(({ peerUrls }) => peerUrls)],
    endpoints: (inputs.access?.endpoints ?? []).filter((endpoint) => !prepared.running.foreign.includes(endpoint)),
    owner: options.owner,
    acceptSuspect: options.acceptSuspect,
    acceptsNoAuth: options.acceptsNoAuth,
    skipHashCheck: options.skipHashCheck && request.source.backup === undefined,
    sourceFlags: flags.source,
    signingFlags: flags.signing,
    backupFlags: flags.backup,
    configFile: context.config.file,
    accessFlags: [...flags.access, ...(platform.local === undefined ? [] : flags.detectedTls)],
  };
}

/** Several members never repeat an ID, but the stores may know theirs from another host of the same restore. */
function repeatsClusterId({ request: { cluster }, givenToken, clusterIds }: PreparedRestore): boolean {
  return cluster.members.length === 1 && givenToken !== undefined && clusterIds.includes(hex(cluster.clusterId));
}

function planSource(options: RestoreOptions, prepared: PreparedRestore, { stores }: RestoreInputs): PlanSource {
  const { chosen } = prepared;
  const { backup } = prepared.request.source;
  const snapshot = describeSnapshot(prepared, options.directory);
  if (backup === undefined) return snapshot;

  // Add what the catalog knows. The manifest has the revisions even if the first pages could not be read.
  const { manifest } = backup;
  return {
    ...snapshot,
    kind: 'backup',
    name: backup.id,
    time: manifest.time,
    askedTime: chosen?.requested?.time,
    cluster: backup.cluster,
    revision: manifest.revision,
    compactRevision: manifest.compactRevision,
    storedBytes: manifest.stored.bytes,
    etcdVersion: manifest.etcdVersion,
    suspect: backup.suspect,
    ...(manifest.files === undefined ? {} : { files: manifest.files }),
    ...(manifest.kubernetes === undefined ? {} : { apiServer: manifest.kubernetes }),
    ...(chosen?.leftOut === undefined ? {} : { leftOut: chosen.leftOut }),
    stores: storesWithCopy(backup, stores, chosen),
  };
}

/** Describes the source as a file, of which only the contents are known. */
function describeSnapshot({ request, summary, logins }: PreparedRestore, directory: string): PlanSource {
  const { name, databaseBytes, kubernetes, encrypted } = request.source;
  const head = summary?.head;
  return {
    kind: 'file',
    name: resolve(directory, name),
    time: undefined,
    askedTime: undefined,
    cluster: undefined,
    revision: head?.revision.toString(),
    compactRevision: head?.compactRevision.toString(),
    databaseBytes,
    storedBytes: undefined,
    etcdVersion: undefined,
    kubernetes,
    auth: hasAuthentication({ logins, summary }),
    suspect: undefined,
    alarms: [...new Set(head?.alarms.map(({ type }) => type))],
    encrypted,
    stores: [],
  };
}

function storesWithCopy(backup: Backup, stores: readonly Store[], chosen: PreparedRestore['chosen']): PlanStore[] {
  const completeCopies = backup.copies.filter((copy) => copy.manifest === 'present' && copy.data === 'present');
  const base = chosen?.recoveryPoint?.backup ?? backup;
  return stores
    .filter(({ name }) => completeCopies.some((copy) => copy.store === name))
    .map((store) => ({
      name: store.name,
      address: store.location,
      local: store.kind === 'local',
      objects: [...objectsOf(base), ...segmentsOn(store.name, chosen)],
    }));
}

function objectsOf({ cluster, id, manifest }: Backup): string[] {
  return [dataKey(cluster, id, manifest.stored.encryption), manifestKey(cluster, id, manifest.revision)];
}

function segmentsOn(store: string, chosen: PreparedRestore['chosen']): string[] {
  const { segments = [], others = [] } = chosen?.recoveryPoint ?? {};
  return [...segments, ...others].filter(({ stores }) => stores.includes(store)).map(({ key }) => key);
}
