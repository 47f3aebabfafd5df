/** Collects the input for a restore plan. */
import { resolve } from 'node:path';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { dataKey, manifestKey } from '../../format/object-keys.ts';
import type { PlanInput, PlanSource } from '../../restore-plan/types.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from '../prepare.ts';

/** The flags that the commands in a plan repeat. */
export interface PlanFlags {
  /** For reading the backup. */
  readonly source: readonly string[];
  /** For connecting to etcd. */
  readonly access: readonly string[];
  /** The certificates that were found on this host. Only the members of that cluster may get them. */
  readonly detectedTls: readonly string[];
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
  return {
    time: context.now().toISOString(),
    source: planSource(options, prepared, inputs),
    cluster: request.cluster,
    tokenGiven: options.token !== undefined,
    attempt: options.attempt,
    // Every host must apply the same changes.
    content: { ...request.content, revision: prepared.chosen?.recoveryPoint?.revision ?? request.content.revision },
    minor: minor.minor,
    minorReason: minor.reason,
    builder: { name: builder.name, reason: builder.reason },
    requestedBuilder: options.builder,
    platform: platform.platform,
    platformReason: platform.reason,
    unit: platform.unit,
    units: platform.local?.flatMap(({ unit }) => unit ?? []),
    apiServer: platform.apiServer,
    settings: platform.settings,
    form: platform.form,
    targets: everyTarget.map((target) => ({ ...target, here: hasLocalMember ? target.here : undefined })),
    endpoints: (inputs.access?.endpoints ?? []).filter((endpoint) => !prepared.foreign.includes(endpoint)),
    owner: options.owner,
    acceptSuspect: options.acceptSuspect,
    skipHashCheck: options.skipHashCheck && request.source.backup === undefined,
    sourceFlags: flags.source,
    configured: context.config.file !== undefined,
    accessFlags: [...flags.access, ...(platform.local === undefined ? [] : flags.detectedTls)],
  };
}

function planSource(options: RestoreOptions, { request, chosen, summary }: PreparedRestore, { stores }: RestoreInputs): PlanSource {
  const { backup, name, databaseBytes, kubernetes, encrypted } = request.source;
  const manifest = backup?.manifest;
  const storesWithCopy = backup?.copies.filter((copy) => copy.manifest === 'present' && copy.data === 'present').map(({ store }) => store);
  return {
    kind: backup === undefined ? 'file' : 'backup',
    name: backup?.id ?? resolve(options.directory, name),
    time: manifest?.time,
    askedTime: chosen?.requested?.time,
    cluster: backup?.cluster,
    revision: manifest?.revision ?? (summary && String(summary.head.revision)),
    compactRevision: manifest?.compactRevision ?? (summary && String(summary.head.compactRevision)),
    databaseBytes,
    storedBytes: manifest?.stored.bytes,
    etcdVersion: manifest?.etcdVersion,
    kubernetes,
    auth: summary?.auth,
    suspect: backup?.suspect,
    alarms: [...new Set(summary?.head.alarms.map(({ type }) => type))],
    encrypted,
    ...(manifest?.files === undefined ? {} : { files: manifest.files }),
    ...(manifest?.kubernetes === undefined ? {} : { apiServer: manifest.kubernetes }),
    ...(chosen?.leftOut === undefined ? {} : { leftOut: chosen.leftOut }),
    stores: stores
      .filter((store) => storesWithCopy?.includes(store.name))
      .map((store) => ({
        name: store.name,
        address: store.location,
        local: store.kind === 'local',
        objects: [...objectsOf(chosen?.recoveryPoint?.backup ?? backup!), ...segmentsOn(store.name, chosen)],
      })),
  };
}

function objectsOf({ cluster, id, manifest }: Backup): string[] {
  return [dataKey(cluster, id, manifest.stored.encryption), manifestKey(cluster, id, manifest.revision)];
}

function segmentsOn(store: string, chosen: PreparedRestore['chosen']): string[] {
  const { segments = [], others = [] } = chosen?.recoveryPoint ?? {};
  return [...segments, ...others].filter(({ stores }) => stores.includes(store)).map(({ key }) => key);
}
