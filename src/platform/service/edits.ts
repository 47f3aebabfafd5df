/** Changes the settings of an etcd, whichever service runs it, and predicts its next start. */
import { basename, dirname, isAbsolute, join } from 'node:path';
import { exists, findWriteObstacle, keepCopy, writeEdit } from '../../data-dir/files.ts';
import { stampOf } from '../../data-dir/moved-away.ts';
import type { Launch } from '../instances/types.ts';
import { NeedsManualSteps } from '../manual-steps.ts';
import { configFileOf, type Setting, settingOf } from '../settings.ts';
import { unknownIn } from '../statefulset/unknown-values.ts';
import { HELD } from '../static-pods.ts';
import type { SettingChange } from './settings-text.ts';
import type { EtcdService } from './types.ts';

/**
 * Tries the edits without writing them.
 * @param others more files that must be writable
 * @returns the files that would change
 * @throws WardenError `refused`
 */
export async function tryEdits(
  service: EtcdService,
  changes: readonly SettingChange[],
  signal: AbortSignal,
  others: readonly string[] = [],
): Promise<string[]> {
  const paths = (await service.planEdits(changes, signal)).map(({ path }) => path);
  for (const path of [...paths, ...others]) {
    const directory = (await exists(dirname(path))) ? dirname(path) : dirname(dirname(path));
    const reason = await findWriteObstacle(directory);
    if (reason !== undefined)
      throw new NeedsManualSteps(
        `cannot change the settings of ${service.name}: ${directory} is not writable (${reason})`,
        'make it writable',
      );
  }
  return paths;
}

/**
 * A static pod must be stopped.
 * @param keepOriginal is called before a file is changed or created
 * @returns the files that were changed
 */
export async function applyEdits(
  service: EtcdService,
  changes: readonly SettingChange[],
  keepOriginal: (path: string) => Promise<unknown>,
  signal: AbortSignal,
): Promise<string[]> {
  const edits = await service.planEdits(changes, signal);
  for (const edit of edits) {
    await keepOriginal(edit.path);
    await writeEdit(edit, signal);
  }
  await service.reload?.(signal);
  return edits.map(({ path }) => path);
}

/** Copies a file that is about to be edited, under a name that no service reads. Returns undefined for a new file. */
export async function keepBeside(path: string, now: Date): Promise<string | undefined> {
  return (await exists(path)) ? keepCopy(path, `${path.replace(HELD, '')}.replaced-${stampOf(now)}`) : undefined;
}

const URL_FIELDS = new Map<string, readonly [field: keyof Launch, fallback: string]>([
  ['initial-advertise-peer-urls', ['peerUrls', 'http://localhost:2380']],
  ['advertise-client-urls', ['clientUrls', 'http://localhost:2379']],
  ['listen-client-urls', ['listenClientUrls', 'http://localhost:2379']],
]);
const TLS_FILE_FLAG = /(?:cert|key|trusted-ca)-file$/;

/** The change must leave the name and the directories alone. */
export function withChange(launch: Launch, change: SettingChange): Launch {
  const edited = { ...launch, settings: settingsWith(launch, change), tlsFiles: tlsFilesWith(launch, change) };
  const urlField = URL_FIELDS.get(change.flag);
  if (urlField === undefined) return edited;
  const [field, fallback] = urlField;
  return { ...edited, [field]: (change.value ?? fallback).split(',') };
}

/** Returns the settings that a process lacks, or has in another form than its definition. What is unknown does not differ. */
export function differingFlagsOf(defined: Launch, running: Launch): string[] {
  if (!defined.complete || !running.complete) return [];
  // The entry point of an image may add flags, and Kubernetes adds environment variables.
  const added = defined.binary === undefined ? [] : running.settings.filter(({ source }) => source === 'flag');
  const names = new Set([...defined.settings, ...added].map(({ name }) => name));
  const isKnown = (name: string): boolean => unknownIn(settingOf(defined, name) ?? '') === undefined;
  return [...names].filter((name) => isKnown(name) && settingOf(defined, name) !== settingOf(running, name));
}

/** The new value always counts as a flag too, because the binary can check a flag without starting. */
function settingsWith({ settings }: Launch, { flag, value }: SettingChange): Setting[] {
  const kept = settings.filter(({ name }) => name !== flag);
  if (value === undefined) return kept;
  const sources: Setting['source'][] = configFileOf(settings) === undefined ? ['flag'] : ['flag', 'file'];
  return [...kept, ...sources.map((source) => ({ name: flag, value, source }))];
}

function tlsFilesWith(launch: Launch, { flag, value }: SettingChange): Record<string, string> {
  const { [flag]: _replaced, ...kept } = launch.tlsFiles ?? {};
  const path = value !== undefined && TLS_FILE_FLAG.test(flag) ? hostPathOf(value, launch) : undefined;
  return path === undefined ? kept : { ...kept, [flag]: path };
}

/** In a container, only the directories of the present TLS files are known to be mounted. */
function hostPathOf(written: string, launch: Launch): string | undefined {
  for (const [flag, onHost] of Object.entries(launch.tlsFiles ?? {}))
    if (dirname(settingOf(launch, flag) ?? '') === dirname(written)) return join(dirname(onHost), basename(written));
  return launch.image === undefined && isAbsolute(written) ? written : undefined;
}
